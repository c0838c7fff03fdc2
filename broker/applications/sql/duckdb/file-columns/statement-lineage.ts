// Records where the columns of files end up: in the result of a query, or in the columns that a write assigns.

import type { SqlParameter } from '../../../../../wire/sql.ts'
import { findNamed } from '../lineage/columns.ts'
import { emptyScope, type Sources } from '../lineage/scope.ts'
import type { TypedRelation } from '../relations.ts'
import { nameMergeColumns } from '../syntax/merge-columns.ts'
import type { Node } from '../syntax/nodes.ts'
import { addUse, type LineageColumn, type SourceColumn } from './lineage.ts'
import { QueryLineage } from './query-lineage.ts'
import { findTarget } from './write-lineage.ts'

/** Adds to the `uses` of the columns in `files`, whose keys are table references of the statement. */
export async function recordUses(
  statement: Node,
  files: ReadonlyMap<Node, readonly SourceColumn[]>,
  relations: readonly TypedRelation[],
  parameters: readonly SqlParameter[],
): Promise<void> {
  const sources = new Map(
    Array.from(files, ([node, columns]) => [node, columns.map(toLineageColumn)]),
  )
  const { tracker } = new QueryLineage(sources, relations, parameters)
  const source = statement['source'] as Node | undefined
  const target = source && findTarget(statement, relations)
  if (target !== undefined) {
    const scope = tracker.withCtes(statement, emptyScope)
    await nameCopiedColumns(statement, target, tracker.from(source, scope))
  }
  for (const column of tracker.query(statement, emptyScope)) addUse(column, 'result')
}

/** A conversion needs an expression, which `INSERT *` and `UPDATE BY NAME` in a MERGE do not have. */
async function nameCopiedColumns(
  merge: Node,
  target: TypedRelation,
  { tables, columns }: Sources<LineageColumn>,
): Promise<void> {
  if (
    tables.length > 1 ||
    columns.some(column => !column.name || findNamed(columns, column.name) !== column)
  ) {
    return
  }
  const targetNames = target.columns.map(({ name }) => name)
  const actions = (merge['actions'] as { value: Node[] }[]).flatMap(({ value }) => value)
  // DuckDB reports a wrong number of columns.
  const valid = actions.filter(
    ({ column_order }) =>
      column_order === 'INSERT_BY_NAME' || columns.length === targetNames.length,
  )
  await nameMergeColumns(merge, valid, targetNames, async () => columns.map(({ name }) => name))
}

function toLineageColumn(source: SourceColumn): LineageColumn {
  const { name, kind, isEmpty } = source
  return {
    name,
    type: isEmpty ? 'null' : kind === 'text' ? 'text' : undefined,
    flows: kind === undefined ? [] : [{ source, site: undefined, state: 'unchanged', path: [] }],
  }
}
