// Resolves column names and `*` to their lineage.

import { columnRef, type Node, stringOf } from '../syntax/nodes.ts'
import { extract, type Lineage, nest, takeValue } from './lineage.ts'

export interface LineageColumn extends Lineage {
  /** Undefined for any number of columns with unknown names. */
  readonly name: string | undefined
  /** For an item of a select list that is only a column reference: a copy of that. */
  readonly reference?: Node | undefined
}

export type LineageColumns = readonly LineageColumn[]

/** What a `FROM` clause provides. */
export interface LineageTables {
  readonly tables: readonly { readonly name: string; readonly columns: LineageColumns }[]
  /** Those of `*`. */
  readonly columns: LineageColumns
}

export interface LineageScope extends LineageTables {
  readonly parent?: LineageScope
  /** The innermost first. */
  readonly ctes: LineageTables['tables']
  readonly aliases?: LineageColumns
  /** In `HAVING`, outside of aggregates. */
  readonly prefersAliases?: boolean
  /** The column that `COLUMNS(…)` currently stands for. */
  readonly expanded?: Lineage
}

export function findNamed<T extends { readonly name: string | undefined }>(
  items: readonly T[],
  name: string | undefined,
): T | undefined {
  const lower = name?.toLowerCase()
  return items.find(item => lower !== undefined && item.name?.toLowerCase() === lower)
}

export const isUnknown = ({ name }: LineageColumn): boolean => name === undefined

/** Columns that cannot be told apart keep their inferred types. */
export function toUnknown(inputs: readonly Lineage[]): LineageColumn {
  return { ...takeValue({ flows: inputs.flatMap(({ flows }) => flows) }), name: undefined }
}

/** As in `t(a, b)`. */
export function withAliases(columns: LineageColumns, aliases: unknown = []): LineageColumns {
  const names = aliases as readonly string[]
  if (!columns.slice(0, names.length).some(isUnknown)) {
    return columns.map((column, i) => ({ ...column, name: names[i] ?? column.name }))
  }
  const unknown = toUnknown(columns)
  return [...names.map(name => ({ ...unknown, name })), unknown]
}

/** `isAlias` is set for an earlier item of the select list. */
export function resolveName(
  start: LineageScope,
  names: readonly string[],
): Lineage & { isAlias?: true } {
  const unknown: LineageColumn[] = []
  const qualified = names.slice(
    names.findIndex((name, i) => i >= names.length - 2 || !/^(memory|public)$/i.test(name)),
  )
  const [first, second] = qualified
  const preferred =
    start.prefersAliases && second === undefined && findNamed(start.aliases ?? [], first)
  if (preferred && preferred.reference === undefined) return { ...preferred, isAlias: true }
  for (let scope: LineageScope | undefined = start; scope !== undefined; scope = scope.parent) {
    const table = findNamed(scope.tables, first)?.columns
    const own = findNamed(table ?? [], second)
    const column = own ?? findNamed(scope.columns, first)
    if (column !== undefined) return qualified.slice(own ? 2 : 1).reduce<Lineage>(extract, column)
    if (table !== undefined) {
      const members = second === undefined ? table : table.filter(isUnknown)
      return {
        flows: members.flatMap(each =>
          each.name === undefined ? each.flows : nest(each, each.name),
        ),
      }
    }
    const alias = findNamed(scope.aliases ?? [], first)
    if (alias !== undefined) {
      return { ...qualified.slice(1).reduce<Lineage>(extract, alias), isAlias: true }
    }
    unknown.push(...scope.columns.filter(isUnknown))
  }
  return { flows: unknown.flatMap(({ flows }) => flows) }
}

/** The columns of a `*` or `COLUMNS(…)`, before `REPLACE` and `RENAME`. */
export function expandStar(star: Node, scope: LineageScope): LineageColumns {
  const table = star['relation_name'] as string | undefined
  const all = table ? findNamed(scope.tables, table)?.columns : scope.columns
  if (all === undefined) return [toUnknown([resolveName(scope, [table ?? ''])])]
  const names = ((star['exclude_list'] ?? []) as string[]).map(name => ({ name }))
  const excluded = (
    (star['qualified_exclude_list'] ?? []) as { table: string; column: string }[]
  ).map(each => findNamed(findNamed(scope.tables, each.table)?.columns ?? [], each.column))
  const columns = all.filter(column => !findNamed(names, column.name) && !excluded.includes(column))
  if (star['expr'] === undefined) return columns
  const pattern = stringOf(star['expr'] as Node)
  // These patterns mean the same in JavaScript and in RE2.
  if (pattern === undefined || !/^([\w |^$]|\.\*?)*$/.test(pattern)) return [toUnknown(columns)]
  return columns.filter(({ name }) => name === undefined || new RegExp(pattern).test(name))
}

/** A reference to one column of a `*`. */
export function starColumn(star: Node, name: string): Node {
  const table = star['relation_name'] as string | undefined
  return table ? columnRef(table, name) : columnRef(name)
}
