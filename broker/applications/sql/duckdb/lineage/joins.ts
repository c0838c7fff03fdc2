// The columns of a join. `USING` and `NATURAL` turn the two columns of each key into one.

import type { Node } from '../syntax/nodes.ts'
import { findNamed, type Named } from './columns.ts'
import type { Sources } from './scope.ts'

/** A column is undefined if it is among the unknown ones of its side. */
export interface JoinKey<C> extends Named {
  readonly left: C | undefined
  readonly right: C | undefined
}

/** The columns that a `USING` or `NATURAL` join compares. */
export function joinKeysOf<C extends Named>(
  join: Node,
  left: Sources<C>,
  right: Sources<C>,
): JoinKey<C>[] {
  const isCommon = ({ name }: C): boolean => findNamed(right.columns, name) !== undefined
  const names =
    join['ref_type'] === 'NATURAL'
      ? left.columns.filter(isCommon).map(({ name }) => name)
      : ((join['using_columns'] ?? []) as string[])
  return names.map(name => ({
    name,
    left: findNamed(left.columns, name),
    right: findNamed(right.columns, name),
  }))
}

export const crossJoin = <C>(left: Sources<C>, right: Sources<C>): Sources<C> => ({
  tables: [...left.tables, ...right.tables],
  columns: [...left.columns, ...right.columns],
})

/** @param merged for each key, the column that replaces its two; undefined if an unknown column stands for it */
export function mergeKeys<C extends Named>(
  { tables, columns }: Sources<C>,
  keys: readonly JoinKey<C>[],
  merged: readonly (C | undefined)[],
): Sources<C> {
  const replaceKey = (column: C): C[] => {
    const i = keys.findIndex(({ left, right }) => left === column || right === column)
    const [key, result] = [keys[i], merged[i]]
    if (key === undefined) return [column]
    return result !== undefined && column === (key.left ?? key.right) ? [{ ...result }] : []
  }
  return { tables, columns: columns.flatMap(replaceKey) }
}
