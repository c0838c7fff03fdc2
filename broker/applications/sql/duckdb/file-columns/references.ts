// The lineage of the columns that a name, a position or a star refers to.

import { columnAt, isUnknown } from '../lineage/columns.ts'
import { resolveName } from '../lineage/scope.ts'
import { expandStar, qualifierOf, type StarColumn, starInputs } from '../lineage/stars.ts'
import type { Node } from '../syntax/nodes.ts'
import {
  extract,
  type Lineage,
  type LineageColumn,
  type LineageColumns,
  type LineageScope,
  nest,
  noLineage,
  type Site,
  toUnknown,
  withSite,
} from './lineage.ts'

/** `isAlias` is set for an earlier item of the select list. */
export function nameLineage(
  scope: LineageScope,
  names: readonly string[],
): Lineage & { isAlias?: true | undefined } {
  const { match, row, unknown } = resolveName(scope, names)
  if (match !== undefined) {
    const { column, length, isAlias } = match
    return { ...names.slice(length).reduce<Lineage>(extract, column), isAlias }
  }
  const columns = row ?? unknown
  return { flows: columns.flatMap(each => (isUnknown(each) ? each.flows : nest(each, each.name))) }
}

/** After an unknown column, the position may be that of another column, so it gets no conversion. */
export function positionLineage(columns: LineageColumns, position: number, site?: Site): Lineage {
  return withSite(columns[position - 1] ?? noLineage, columnAt(columns, position) && site)
}

/** The columns of a `*` or `COLUMNS(…)`. */
export function starColumns(star: Node, scope: LineageScope): readonly StarColumn<LineageColumn>[] {
  const inputs = starInputs(star, scope)
  const { columns, isExact } = expandStar(star, scope, inputs ?? [])
  if (inputs !== undefined && isExact) return columns
  const column = toUnknown(
    inputs ? columns.map(each => each.column) : [nameLineage(scope, [qualifierOf(star)])],
  )
  return [{ column, name: column.name, replacement: undefined }]
}
