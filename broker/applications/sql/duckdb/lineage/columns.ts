// The column lists of tables and query results. The tracker knows only the name of a column; an analysis adds the rest.

import { integerOf, type Node } from '../syntax/nodes.ts'

export interface Named {
  /** Empty for a column that DuckDB names after its expression. */
  readonly name: string
}

/** A column with this name stands for any number of columns with any names. */
export const unknownName = '\0'

export const isUnknown = ({ name }: Named): boolean => name === unknownName

/** The first item with that name, ignoring case. It is never an unknown column. */
export function findNamed<T extends Named>(
  items: readonly T[],
  name: string | undefined,
): T | undefined {
  const lower = name?.toLowerCase()
  return name === unknownName ? undefined : items.find(item => item.name.toLowerCase() === lower)
}

/** The parts of a column reference. Empty for any other node. */
export const namesOf = (node: Node): readonly string[] => (node['column_names'] ?? []) as string[]

/** The name of the column that an item of a select list returns. */
export const itemName = (item: Node): string => item.alias || namesOf(item).at(-1) || ''

/** Positions start at 1. They are not known after an unknown column. */
export function columnAt<C extends Named>(columns: readonly C[], position: number): C | undefined {
  return columns.slice(0, position).some(isUnknown) ? undefined : columns[position - 1]
}

/** The column of a result that a position or a bare name stands for, as in `ORDER BY`. */
export function resultColumn<C extends Named>(columns: readonly C[], key: Node): C | undefined {
  const [name, member] = namesOf(key)
  const position = integerOf(key)
  if (position !== undefined) return columnAt(columns, position)
  return member === undefined ? findNamed(columns, name) : undefined
}

/**
 * Aligns the operands of a `UNION`, `INTERSECT` or `EXCEPT`.
 * @returns for each column of the result, those that it combines; undefined if an operand has unknown columns
 */
export function alignOperands<C extends Named>(
  query: Node,
  operands: readonly (readonly C[])[],
): { name: string; inputs: C[] }[] | undefined {
  const all = operands.flat()
  if (all.some(isUnknown)) return undefined
  const isByName = query['setop_type'] === 'UNION_BY_NAME'
  const named = isByName ? all.filter(each => findNamed(all, each.name) === each) : operands[0]
  return (named ?? []).map(({ name }, i) => ({
    name,
    inputs: operands.flatMap(each => (isByName ? findNamed(each, name) : each[i]) ?? []),
  }))
}
