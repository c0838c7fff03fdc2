// Which columns of its source a `PIVOT` or `UNPIVOT` reads, and which it passes on.

import { type Node, nodesOf, stringOf } from '../syntax/nodes.ts'
import { findNamed, isUnknown, type Named, namesOf } from './columns.ts'
import type { Sources } from './scope.ts'
import { expandStar, starInputs } from './stars.ts'

/** The names of an `UNPIVOT`'s value columns. Empty for a `PIVOT`. */
export const valueNamesOf = (pivot: Node): readonly string[] =>
  (pivot['unpivot_names'] ?? []) as string[]

/** The expressions that an `UNPIVOT` turns into rows. A string among them is the name of a column. */
export function unpivotEntriesOf(pivot: Node): Node[] {
  const clauses = valueNamesOf(pivot).length > 0 ? (pivot['pivots'] as Node[]) : []
  const entries = clauses.flatMap(each => each['entries'] as { star_expr?: Node }[])
  return entries.map(({ star_expr }) => star_expr).filter(entry => entry !== undefined)
}

/** The known columns that it reads. @param expand returns the columns of a star */
export function pivotInputs<C extends Named>(
  pivot: Node,
  { columns }: Sources<C>,
  expand: (star: Node) => readonly C[],
): C[] {
  const entries = unpivotEntriesOf(pivot)
  return [...nodesOf([pivot['pivots'], pivot['aggregates']])].flatMap(node => {
    if (node.class === 'STAR') return expand(node).filter(column => !isUnknown(column))
    const name = entries.includes(node) ? stringOf(node) : undefined
    return findNamed(columns, name ?? namesOf(node).at(-1)) ?? []
  })
}

/** The columns that come first in its result. There may be fewer, if it reads a star that is not exact. */
export function keptColumns<C extends Named>(pivot: Node, sources: Sources<C>): C[] {
  const groups = (pivot['groups'] ?? []) as string[]
  const listed = groups.flatMap(name => findNamed(sources.columns, name) ?? [])
  if (listed.length > 0) return listed
  const inputs = pivotInputs(pivot, sources, star => {
    const { columns, isExact } = expandStar(star, sources, starInputs(star, sources) ?? [])
    return isExact ? columns.map(({ column }) => column) : []
  })
  return sources.columns.filter(column => !inputs.includes(column))
}
