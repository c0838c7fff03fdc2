// Records where the columns of files end up: in the result of a query, or in the columns that a write assigns.

import type { DuckDBType } from '@duckdb/node-api'
import type { SqlParameter } from '../../../../../wire/sql.ts'
import { DuckDBTypeId } from '../duckdb-api.ts'
import type { TypedRelation } from '../relations.ts'
import { typeName } from '../results.ts'
import { nameMergeColumns } from '../syntax/merge-columns.ts'
import { isWrite, type Node, pathOf, tableRef } from '../syntax/nodes.ts'
import {
  addConversion,
  addUse,
  isUntyped,
  type Lineage,
  type SourceColumn,
  withSite,
} from './lineage.ts'
import { QueryLineage } from './query-lineage.ts'
import {
  findNamed,
  isUnknown,
  type LineageColumn,
  type LineageColumns,
  type LineageScope,
  type LineageTables,
  toUnknown,
} from './scope.ts'

const emptyScope: LineageScope = { tables: [], columns: [], ctes: [] }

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
  const queries = new QueryLineage(sources, relations, parameters)
  if (!isWrite(statement)) {
    for (const column of queries.visit(statement, emptyScope)) addUse(column, 'result')
    return
  }
  const { expressions } = queries
  const {
    table_ref,
    target: merged,
    table,
    source,
    from_table,
    using_clauses,
    select_statement,
  } = statement
  const reference = (table_ref ??
    merged ??
    (typeof table === 'string' ? tableRef(table) : table)) as Node
  const target = findNamed(relations, pathOf(reference).at(-1))
  if (target === undefined) return
  const outer = queries.withCtes(statement, emptyScope)
  if (select_statement !== undefined) {
    const columns = queries.visit((select_statement as Node)['node'] as Node, outer)
    assignAll(target, columns, statement['columns'], statement['column_order'])
  }
  const actions = ((statement['actions'] ?? []) as { value: Node[] }[]).flatMap(
    ({ value }) => value,
  )
  if (source !== undefined) {
    await nameCopiedColumns(statement, actions, target, queries.from(source as Node, outer))
  }
  const others = ([source, from_table, using_clauses].flat().filter(Boolean) as Node[]).map(each =>
    queries.from(each, outer),
  )
  const join = { condition: statement['join_condition'], using_columns: statement['using_columns'] }
  const tables = others.reduce(
    (left, right) => queries.join(join, left, right, outer),
    queries.from(reference, outer),
  )
  const scope = { ...outer, ...tables }
  for (const clause of [statement, (statement['on_conflict_info'] ?? {}) as Node, ...actions]) {
    const update = (clause['set_info'] ?? clause['update_info']) as Node | undefined
    const isInsert = clause['action_type'] === 'MERGE_INSERT'
    // A row that is not matched has only the columns of the source.
    const own = isInsert ? { ...outer, ...others[0] } : scope
    addUse(expressions.visitAll([clause['condition'], update?.['condition']], own), 'compute')
    if (update === undefined && !isInsert && clause['action_type'] !== 'MERGE_UPDATE') continue
    const values = (update ?? clause)['expressions'] as Node[]
    const columns =
      values.length > 0 || clause['default_values'] === true
        ? values.map(value => ({ ...expressions.visit(value, own), name: '' }))
        : (others[0]?.columns ?? []).map(column => ({
            ...withSite(column, undefined),
            name: column.name,
          }))
    assignAll(
      target,
      columns,
      update?.['columns'] ?? clause['insert_columns'],
      update ? undefined : clause['column_order'],
    )
  }
}

/** A conversion needs an expression, which `INSERT *` and `UPDATE BY NAME` in a MERGE do not have. */
async function nameCopiedColumns(
  merge: Node,
  actions: readonly Node[],
  target: TypedRelation,
  { tables, columns }: LineageTables,
): Promise<void> {
  if (
    tables.length > 1 ||
    columns.some(column => !column.name || findNamed(columns, column.name) !== column)
  ) {
    return
  }
  const targetNames = target.columns.map(({ name }) => name)
  // DuckDB reports a wrong number of columns.
  const valid = actions.filter(
    ({ column_order }) =>
      column_order === 'INSERT_BY_NAME' || columns.length === targetNames.length,
  )
  await nameMergeColumns(merge, valid, targetNames, async () =>
    columns.map(({ name = '' }) => name),
  )
}

function toLineageColumn(source: SourceColumn): LineageColumn {
  const { name, kind, isEmpty } = source
  return {
    name,
    type: isEmpty ? 'null' : kind === 'text' ? 'text' : undefined,
    flows: kind === undefined ? [] : [{ source, site: undefined, state: 'unchanged', path: [] }],
  }
}

function assignAll(
  target: TypedRelation,
  columns: LineageColumns,
  listed: unknown,
  order: unknown,
): void {
  const names =
    (listed as string[]).length > 0 ? (listed as string[]) : target.columns.map(({ name }) => name)
  const [first, last] = [columns.findIndex(isUnknown), columns.findLastIndex(isUnknown)]
  const shift = names.length - columns.length
  for (const [i, column] of columns.entries()) {
    if (order === 'INSERT_BY_NAME') {
      const own =
        column.name === undefined ? names.filter(name => !findNamed(columns, name)) : [column.name]
      for (const name of own) assign(target, name, column)
    } else if (first < 0 || i < first) assign(target, names[i], column)
    else if (i > last) assign(target, names[i + shift], column)
    else {
      for (const name of names.slice(first, last + shift + 1)) {
        assign(target, name, toUnknown([column]))
      }
    }
  }
}

function assign(target: TypedRelation, name: string | undefined, lineage: Lineage): void {
  const column = findNamed(target.columns, name)
  if (column === undefined || (target.isTypedByQuery && column.field)) {
    return addUse(lineage, 'result')
  }
  const { field } = column
  for (const flow of lineage.flows) {
    const type =
      field === undefined ? column.type : typeName(flow.path.reduce(innerType, field.type))
    // An inferred VARCHAR may hold dates or decimals, which must not get a local notation.
    const isInferred = field !== undefined && target.definition === undefined
    const isLocal = !flow.source.isPlain && !isUntyped(flow.source)
    if (isInferred && type === 'VARCHAR' && isLocal) addUse({ flows: [flow] }, 'compute')
    else if (flow.state === 'value' && /\bVARCHAR\b/.test(type)) addUse({ flows: [flow] }, 'text')
    else if (type === 'JSON' && flow.source.isJsonString) addUse({ flows: [flow] }, 'json')
    else addConversion(flow, type)
  }
}

function innerType(type: DuckDBType, step: string): DuckDBType {
  if (type.typeId !== DuckDBTypeId.STRUCT) return 'valueType' in type ? type.valueType : type
  const index = type.entryNames.findIndex(
    (name, i) => step === `#${i}` || step === name.toLowerCase(),
  )
  return type.entryTypes[index] ?? type
}
