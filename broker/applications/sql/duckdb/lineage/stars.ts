// Expands `*` and `COLUMNS(…)`, with their `EXCLUDE`, `REPLACE` and `RENAME` clauses.

import { type Node, stringOf } from '../syntax/nodes.ts'
import { findNamed, isUnknown, type Named } from './columns.ts'
import { findTable, type Sources } from './scope.ts'

/** The table is empty if the statement does not name one. */
interface QualifiedColumn {
  readonly table?: string
  readonly column: string
}

export interface StarColumn<C> {
  readonly column: C
  /** After `RENAME`. */
  readonly name: string
  /** The expression of `REPLACE`. */
  readonly replacement: Node | undefined
}

export interface Expansion<C> {
  readonly columns: readonly StarColumn<C>[]
  /** Otherwise `COLUMNS(…)` selects only some of them, with an expression that only DuckDB can evaluate. */
  readonly isExact: boolean
}

/** These patterns mean the same in JavaScript and in RE2. */
const portablePattern = /^([\w |^$]|\.\*?)*$/

/** The `t` of `t.*`, or an empty string. */
export const qualifierOf = (star: Node): string => (star['relation_name'] ?? '') as string

export function replacementsOf(star: Node): { name: string; value: Node }[] {
  const list = (star['replace_list'] ?? []) as { key: string; value: Node }[]
  return list.map(({ key, value }) => ({ name: key, value }))
}

/** `name` is the new name. */
export function renamesOf(star: Node): { name: string; from: QualifiedColumn }[] {
  const list = (star['rename_list'] ?? []) as { key: QualifiedColumn; value: string }[]
  return list.map(({ key, value }) => ({ name: value, from: key }))
}

/** The columns that a star selects from. Undefined if its qualifier is no table, but a struct. */
export function starInputs<C>(star: Node, sources: Sources<C>): readonly C[] | undefined {
  return qualifierOf(star) ? findTable(sources, qualifierOf(star)) : sources.columns
}

/** @param inputs those of {@link starInputs}, or the members of the struct */
export function expandStar<C extends Named>(
  star: Node,
  sources: Sources<C>,
  inputs: readonly C[],
): Expansion<C> {
  const find = ({ table = '', column }: QualifiedColumn): C | undefined =>
    findNamed(findTable(sources, table) ?? [], column)
  const excluded = ((star['exclude_list'] ?? []) as string[]).map(name => ({ name }))
  const omitted = ((star['qualified_exclude_list'] ?? []) as QualifiedColumn[]).map(find)
  const pattern = star['expr'] === undefined ? '' : stringOf(star['expr'] as Node)
  const isExact = pattern !== undefined && portablePattern.test(pattern)
  const selected = new RegExp(isExact ? pattern : '')
  const [renames, replacements] = [renamesOf(star), replacementsOf(star)]
  // A key of a `USING` join has the first position that a table has for it, among those that are not excluded.
  const positions =
    inputs === sources.columns ? sources.tables.flatMap(({ columns }) => columns) : inputs
  const [visible, own] = [new Set(inputs), new Set(positions)]
  const keys = inputs.filter(column => !own.has(column))
  const columns = new Map<C, StarColumn<C>>()
  for (const original of positions) {
    const column = visible.has(original) ? original : findNamed(keys, original.name)
    if (column === undefined || columns.has(column) || omitted.includes(original)) continue
    if (findNamed(excluded, column.name)) continue
    if (!isUnknown(column) && !selected.test(column.name)) continue
    const rename = renames.find(({ from }) =>
      from.table ? find(from) === original : findNamed([column], from.column),
    )
    const replacement = findNamed(replacements, column.name)?.value
    columns.set(column, { column, name: rename?.name ?? column.name, replacement })
  }
  return { columns: [...columns.values()], isExact }
}
