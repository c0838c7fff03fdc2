// Resolves the names of a statement as DuckDB does, as far as needed to follow fields through subqueries and joins.
// Where it cannot be sure, it finds nothing.

import { columnRef, type Node } from '../syntax/nodes.ts'
import { mergeLineages, type ScopeColumn } from './lineage.ts'

/** Stands for any number of columns with any names. */
export const unknownColumns: ScopeColumn = { name: '\0' }

/** For unknown columns, among which these may be. */
export const someOf = (columns: readonly ScopeColumn[]): ScopeColumn[] => [
  unknownColumns,
  ...columns.map(column => ({ ...column, isCandidate: true })),
]

/** What a `FROM` clause provides. */
export interface Sources {
  /** By lower-case name. */
  readonly tables: readonly (readonly [name: string, columns: readonly ScopeColumn[]])[]
  /** Those of `*`. */
  readonly columns: readonly ScopeColumn[]
}

export interface Scope extends Sources {
  readonly parent: Scope | undefined
  /** By lower-case name. */
  readonly ctes: ReadonlyMap<string, readonly ScopeColumn[]>
  /** The items of the select list so far. */
  readonly aliases?: readonly ScopeColumn[]
  /** In `HAVING` and `QUALIFY`, outside of aggregates. */
  readonly prefersAliases?: boolean
}

export const noSources: Sources = { tables: [], columns: [] }

const sameName = (a: string, b: string): boolean => a.toLowerCase() === b.toLowerCase()

export const findColumn = (
  columns: readonly ScopeColumn[],
  name: string,
): ScopeColumn | undefined => columns.find(column => sameName(column.name, name))

export const findTable = (scope: Sources, name: string): readonly ScopeColumn[] | undefined =>
  scope.tables.find(([each]) => each === name.toLowerCase())?.[1]

export const innerScope = (parent: Scope, sources: Sources): Scope => ({
  ...sources,
  parent,
  ctes: parent.ctes,
})

export function tableOf(name: string, columns: readonly ScopeColumn[]): Sources {
  const own = columns.map(column => (column.joinKey ? { ...column, joinKey: undefined } : column))
  return { tables: [[name.toLowerCase(), own]], columns: own }
}

/** A reference to one of their columns, with the name of its table if it has one. */
export function referenceTo({ tables }: Sources, column: ScopeColumn): Node {
  const [table] = tables.find(([, columns]) => columns.includes(column)) ?? []
  return (
    structuredClone(column.joinKey?.reference) ?? columnRef(...(table ? [table] : []), column.name)
  )
}

/** @returns the column that a dotted name starts with, and how many of its parts name that column */
export function resolve(
  scope: Scope | undefined,
  names: readonly string[],
  onMissing?: (name: string, columns: readonly ScopeColumn[]) => void,
): { column: ScopeColumn; length: number } | undefined {
  const [first = ''] = names
  for (; scope !== undefined; scope = scope.parent) {
    // Before the table, there can be a catalog and a schema.
    for (let at = Math.min(2, names.length - 2); at >= 0; at--) {
      if (names.slice(0, at).some(name => !/^(memory|public)$/i.test(name))) continue
      const table = findTable(scope, names[at] as string)
      const column = table && findColumn(table, names[at + 1] as string)
      if (column !== undefined) return { column, length: at + 2 }
      if (table?.includes(unknownColumns)) return undefined
    }
    const column = findColumn(scope.columns, first)
    if (column !== undefined) return { column, length: 1 }
    onMissing?.(first, scope.columns)
    const isQualified = (outer: Scope | undefined): boolean =>
      outer !== undefined && (findTable(outer, first) !== undefined || isQualified(outer.parent))
    if (scope.columns.includes(unknownColumns) && !isQualified(scope.parent)) return undefined
    const alias = names.length === 1 ? findColumn(scope.aliases ?? [], first) : undefined
    if (alias !== undefined) return { column: alias, length: 1 }
  }
  return undefined
}

/** As in `t(a, b)`. */
export function renamed(columns: readonly ScopeColumn[], names: unknown): readonly ScopeColumn[] {
  const aliases = (names ?? []) as readonly string[]
  if (columns.slice(0, aliases.length).includes(unknownColumns)) return [unknownColumns]
  return columns.map((column, i) =>
    i < aliases.length ? { ...column, name: aliases[i] as string } : column,
  )
}

/** The names that a join compares. */
export function commonNames(join: Node, left: Sources, right: Sources): string[] {
  if (join['ref_type'] !== 'NATURAL') return (join['using_columns'] ?? []) as string[]
  return left.columns.flatMap(({ name }) => (findColumn(right.columns, name) ? name : []))
}

export function joined(join: Node, left: Sources, right: Sources): Sources {
  if (/SEMI|ANTI/.test(String(join['join_type']))) return left
  const common = commonNames(join, left, right)
  const isCommon = ({ name }: ScopeColumn): boolean => common.some(each => sameName(each, name))
  const merged = (column: ScopeColumn): ScopeColumn => ({
    ...mergeLineages([column, findColumn(right.columns, column.name)]),
    name: column.name,
    origin: column.origin,
  })
  return {
    tables: [...left.tables, ...right.tables],
    columns: [
      ...left.columns.map(column =>
        isCommon(column) && column !== unknownColumns ? merged(column) : column,
      ),
      ...right.columns.filter(column => !isCommon(column)),
    ],
  }
}

/** The columns of a `UNION`, `INTERSECT` or `EXCEPT`. */
export function combined(
  operands: readonly (readonly ScopeColumn[])[],
  isByName: boolean,
): readonly ScopeColumn[] {
  const [first = []] = operands
  if (operands.flat().includes(unknownColumns)) return [unknownColumns]
  const all = isByName ? operands.flat() : first
  return all
    .filter(column => !isByName || findColumn(all, column.name) === column)
    .map(({ name }, i) => {
      const columns = operands.flatMap(each => (isByName ? findColumn(each, name) : each[i]) ?? [])
      const { origin } = columns.find(column => column.origin) ?? {}
      return { ...mergeLineages(columns), name, origin }
    })
}
