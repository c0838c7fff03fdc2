// Resolves column names in the order of DuckDB's binder. In each scope, from the innermost, a name is a table's column
// (`t.a`), a lambda parameter, a column, a table's whole row, or an alias of the select list.

import { argumentsOf, type Node } from '../syntax/nodes.ts'
import { findNamed, isUnknown, type Named, namesOf } from './columns.ts'

export interface Table<C> extends Named {
  readonly columns: readonly C[]
}

/** What a `FROM` clause provides. No two tables share a column object. */
export interface Sources<C> {
  readonly tables: readonly Table<C>[]
  /** Those of `*`. A key of a `USING` join is one column, which belongs to no table. */
  readonly columns: readonly C[]
}

export interface Scope<C> extends Sources<C> {
  readonly parent?: Scope<C>
  /** The innermost first. */
  readonly ctes: readonly Table<C>[]
  /** Those of the enclosing lambdas, the innermost first. */
  readonly parameters?: readonly C[]
  /** Those of the select list so far. */
  readonly aliases?: readonly C[]
  /** The aliases that take precedence over columns, as in `HAVING`. */
  readonly preferredAliases?: readonly C[]
}

export interface ColumnMatch<C> {
  readonly column: C
  /** How many parts of the name refer to the column. The others are members of its value. */
  readonly length: number
  readonly isAlias?: true
}

export interface Resolution<C> {
  readonly match?: ColumnMatch<C>
  /** The columns of the table that the name stands for as a whole row. */
  readonly row?: readonly C[]
  /** The unknown columns that may have the name. If one does, it takes precedence over `match`. */
  readonly unknown: readonly C[]
}

export const noSources: Sources<never> = { tables: [], columns: [] }
export const emptyScope: Scope<never> = { ...noSources, ctes: [] }

export const innerScope = <C>(parent: Scope<C>, sources: Sources<C>): Scope<C> => ({
  tables: sources.tables,
  columns: sources.columns,
  parent,
  ctes: parent.ctes,
})

/** The scope of a lambda's body. */
export function lambdaScope<C>(
  scope: Scope<C>,
  lambda: Node,
  toColumn: (name: string, index: number) => C,
): Scope<C> {
  const lhs = lambda['lhs'] as Node
  const own = (lhs.class === 'COLUMN_REF' ? [lhs] : argumentsOf(lhs)).map((parameter, i) =>
    toColumn(namesOf(parameter)[0] ?? '', i),
  )
  return { ...scope, parameters: [...own, ...(scope.parameters ?? [])] }
}

export function tableOf<C extends Named>(name: string, columns: readonly C[]): Sources<C> {
  const own = columns.map(column => ({ ...column }))
  return { tables: [{ name, columns: own }], columns: own }
}

export const findTable = <C>({ tables }: Sources<C>, name: string): readonly C[] | undefined =>
  findNamed(tables, name)?.columns

/** Whether these parts of a name are the catalog and the schema of all relations. */
export const isOwnSchema = (parts: readonly string[]): boolean =>
  parts.every(part => /^(memory|public)$/i.test(part))

/** @param onMissing is called with the columns of each scope that does not have the name, up to an unknown column */
export function resolveName<C extends Named>(
  start: Scope<C>,
  names: readonly string[],
  onMissing?: (name: string, columns: readonly C[]) => void,
): Resolution<C> {
  const [first, second] = names
  const unknown: C[] = []
  if (first === undefined) return { unknown }
  const findAlias = (aliases: readonly C[] = []): ColumnMatch<C> | undefined => {
    const column = second === undefined ? findNamed(aliases, first) : undefined
    return column && { column, length: 1, isAlias: true }
  }
  for (let scope: Scope<C> | undefined = start; scope !== undefined; scope = scope.parent) {
    const { match, row, unknown: inTable } = resolveQualified(scope, names)
    if (match !== undefined) return { match, unknown }
    const parameter = findNamed(scope.parameters ?? [], first)
    if (parameter !== undefined) return { match: { column: parameter, length: 1 }, unknown }
    if (inTable.length > 0) return { unknown: inTable }
    const preferred = scope === start ? findAlias(scope.preferredAliases) : undefined
    if (preferred !== undefined) return { match: preferred, unknown }
    const column = findNamed(scope.columns, first)
    if (column !== undefined) return { match: { column, length: 1 }, unknown }
    if (unknown.length === 0) onMissing?.(first, scope.columns)
    if (row !== undefined) return { row, unknown }
    // An unknown column is unlikely to have the name of a table.
    if (!hasTable(scope.parent, first)) unknown.push(...scope.columns.filter(isUnknown))
    const alias = findAlias(scope.aliases)
    if (alias !== undefined) return { match: alias, unknown }
  }
  return { unknown }
}

/** The column that a dotted name starts with, if that is certain. */
export function resolveColumn<C extends Named>(
  scope: Scope<C>,
  names: readonly string[],
): ColumnMatch<C> | undefined {
  const { match, unknown } = resolveName(scope, names)
  return unknown.length === 0 ? match : undefined
}

/** For a name that starts with a table of this scope, after an optional catalog and schema. */
function resolveQualified<C extends Named>(
  sources: Sources<C>,
  names: readonly string[],
): Resolution<C> {
  let row: readonly C[] | undefined
  for (let at = Math.min(2, names.length - 1); at >= 0; at--) {
    const table = isOwnSchema(names.slice(0, at)) && findTable(sources, names[at] as string)
    if (!table) continue
    const column = findNamed(table, names[at + 1])
    if (column !== undefined) return { match: { column, length: at + 2 }, unknown: [] }
    if (at === names.length - 1) row = table
    else if (table.some(isUnknown)) return { unknown: table.filter(isUnknown) }
  }
  return { ...(row && { row }), unknown: [] }
}

const hasTable = <C>(scope: Scope<C> | undefined, name: string): boolean =>
  scope !== undefined && (findTable(scope, name) !== undefined || hasTable(scope.parent, name))
