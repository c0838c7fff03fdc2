// Runs an INSERT, UPDATE, DELETE or MERGE in parts of bounded size, where its meaning allows that. All relations,
// the target too, are already views of the log, so its subqueries see neither the copy nor its own writes.

import type { DuckDBDataChunk, DuckDBResult } from '@duckdb/node-api'
import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import type { Execution, ScanFilter } from '../../session/messages.ts'
import { requireEmptyTable } from '../catalog.ts'
import { connection, sideConnection } from '../duckdb.ts'
import { withBound } from '../parameters.ts'
import type { Plan } from '../plan.ts'
import { readAll } from '../read-all.ts'
import { recordsOf, type ScannedRecord } from '../records.ts'
import type { TypedRelation } from '../relations.ts'
import { columnsOf } from '../results.ts'
import { nameMergeColumns } from '../syntax/merge-columns.ts'
import { columnRef, type Node, nodesOf, replace, selectOf } from '../syntax/nodes.ts'
import { parse, template } from '../syntax/tree.ts'
import { Assignments } from './assignments.ts'
import { warnOfLostHeaders } from './copies.ts'
import {
  actionsOf,
  isRowWise,
  namesOf,
  type SetList,
  setListOf,
  setSchema,
  updatesOf,
  type Write,
} from './parse-write.ts'
import { writeWarnings } from './warnings.ts'
import { WorkTable, type WriteContext, workSchemaOf } from './work-table.ts'

const partRowsMax = 32_768
const partBytesMax = 8 << 20
const sourceTable = 'logloom source'

/** @returns the row count */
export async function runWrite(
  execution: Execution,
  write: Write,
  target: TypedRelation,
  plan: Plan,
): Promise<number> {
  const isInsert = write.command === 'INSERT'
  if (!target.isTable && (!isInsert || write.isUpsert))
    throw sqlError(
      'featureNotSupported',
      `${target.name} is a topic, so it takes only a plain INSERT`,
      'CREATE TABLE with a primary key makes a table, whose rows can change',
    )
  // The execution may have started over with wider types.
  writeWarnings.clear()
  const assignments = new Assignments(target, execution.values, execution.readsFile === true)
  const source = structuredClone(write.query ?? write.tree['source'])
  const run = write.query === undefined ? runOnRows : insertQuery
  const rowCount = await assignments.during(() =>
    run({ execution, write, target, assignments }, plan),
  )
  const topics = execution.relations.filter(({ name, isTable }) => !isTable && plan.scans.has(name))
  if (source !== undefined) warnOfLostHeaders([source, write.tree['cte_map']], topics, target)
  return rowCount
}

async function runOnRows(context: WriteContext, plan: Plan): Promise<number> {
  const { execution, write, target, assignments } = context
  const { tree, rows = [] } = write
  await nameMergeColumns(tree, actionsOf(write), namesIn(target), async select => {
    const text = await write.render(withCtes(select, tree))
    return (await readAll(`from (${text}) limit 0`, execution.values)).columns.map(
      ({ name }) => name,
    )
  })
  const columns = insertedColumns(context)
  const inserts = actionsOf(write)
    .filter(({ action_type }) => action_type === 'MERGE_INSERT')
    .map(({ insert_columns, expressions }) => setListOf(insert_columns, expressions))
  const canSplit = isRowWise(write)
  const table = new WorkTable(
    context,
    setListsOf(write, columns),
    canSplit ? sideConnection : connection,
  )
  await assignments.apply([...inserts, ...rows.map(row => setListOf(columns, row))])
  const text = await textOf(context)
  const parts =
    write.command === 'INSERT' ? [[]] : partsOf(target, plan.scans.get(target.name) ?? {}, canSplit)
  let rowCount = 0
  for (const part of parts)
    rowCount += await table.withSchemas(() => table.run(text, part, rows.length))
  return rowCount
}

const namesIn = ({ columns }: TypedRelation): string[] => columns.map(({ name }) => name)

/** @param sourceNames those of the columns of its query */
function insertedColumns({ write, target }: WriteContext, sourceNames: string[] = []): string[] {
  const { column_order, columns = [] } = write.tree
  if (column_order === 'INSERT_BY_NAME') return sourceNames
  const listed = columns as string[]
  return listed.length > 0 ? listed : write.tree['default_values'] ? [] : namesIn(target)
}

/** `OR REPLACE` is short for setting each column that it inserts. */
function setListsOf(write: Write, inserted: readonly string[]): SetList[] {
  if (!write.isReplace) return updatesOf(write)
  return [
    setListOf(
      inserted,
      inserted.map(name => columnRef('excluded', name)),
    ),
  ]
}

function withCtes(select: Node, statement: Node): Node {
  const { cte_map } = statement
  const subquery = { type: 'SUBQUERY', subquery: { node: select } }
  return { ...selectOf([{ class: 'STAR', type: 'STAR' }], subquery), cte_map }
}

/** The statement for the work table. */
async function textOf({ write, target, assignments }: WriteContext): Promise<string> {
  const { tree, alias } = write
  const updates = updatesOf(write)
  // The work table has one more column. A column of the same name takes precedence over the row.
  if (write.command !== 'INSERT' && namesIn(target).every(name => name.toLowerCase() !== alias))
    for (const root of [
      ...updates.flatMap(list => [...list.values()]),
      tree['returning_list'],
    ].flat())
      await expandRows(root as Node, alias, namesIn(target))
  await assignments.apply(updates)
  setSchema(write, workSchemaOf(write))
  return write.render(tree)
}

/** An expression with a subquery is left alone, since the name may mean a table there. */
async function expandRows(expression: Node, alias: string, columns: string[]): Promise<void> {
  const nodes = [...nodesOf(expression)]
  const rows = nodes.filter(node => namesOf(node).join('\0') === alias)
  if (rows.length === 0 || nodes.some(node => node.class === 'SUBQUERY')) return
  const members = columns.map(name => `${quoteName(alias)}.${quoteName(name)}`)
  const pack = await template(`struct_pack(${members.join()})`)
  for (const row of rows) replace(row, () => pack())
}

/** At least one part. */
function* partsOf(
  table: TypedRelation,
  filter: ScanFilter,
  canSplit: boolean,
): Generator<ScannedRecord[]> {
  let part: ScannedRecord[] = []
  let bytes = 0
  for (const rows of recordsOf(table, filter))
    for (const row of rows) {
      if (canSplit && (part.length === partRowsMax || bytes > partBytesMax)) {
        yield part
        part = []
        bytes = 0
      }
      part.push(row)
      bytes += (row.key?.length ?? 0) + (row.value?.length ?? 0)
    }
  yield part
}

/** A streamed result occupies its connection, so the side connection inserts its parts. */
async function insertQuery(context: WriteContext): Promise<number> {
  const { execution, write, assignments } = context
  const { tree } = write
  const workSchema = workSchemaOf(write)
  const source = `${workSchema}."${sourceTable}"`
  const text = await write.render(withCtes(write.query as Node, tree))
  const converted = (result: Pick<DuckDBResult, 'columnNames' | 'columnType'>): string[] => {
    const names = result.columnNames()
    const columns = insertedColumns(context, names)
    return names.map((name, i) => assignments.ofColumn(name, result.columnType(i), columns[i]))
  }
  // A bulk import checks the whole file before it commits any of it.
  if (execution.isBulk && execution.readsFile === true) {
    const checks = await withBound(`from (${text}) limit 0`, execution.values, async prepared => {
      const result = await prepared.run()
      try {
        return converted(result).filter(each => !each.startsWith('"'))
      } finally {
        result.closeSync()
      }
    })
    if (checks.length > 0)
      await readAll(
        `select ${checks.map(each => `count(${each})`).join()} from (${text})`,
        execution.values,
      )
  }
  return withBound(text, execution.values, async prepared => {
    const result = await prepared.stream()
    const columns = columnsOf(result)
    const list = columns.map(({ name, type }) => `${quoteName(name)} ${type}`)
    const updates = setListsOf(write, insertedColumns(context, result.columnNames()))
    const table = new WorkTable(context, updates, sideConnection)
    const selected = converted(result).map(
      (each, i) => `${each} as ${quoteName(result.columnName(i))}`,
    )
    let chunk: DuckDBDataChunk | undefined
    // Small parts come first, since the size of the rows is unknown.
    let rowsMax = 1
    const insertPart = async (insert: string): Promise<number> => {
      await requireEmptyTable(source, list.join(), sideConnection)
      const appender = await sideConnection.createAppender(sourceTable, workSchema)
      let rows = 0
      try {
        for (; chunk !== undefined && rows < rowsMax; chunk = await nextChunk(result)) {
          rows += chunk.rowCount
          appender.appendDataChunk(chunk)
          chunk.reset()
        }
      } finally {
        appender.closeSync()
      }
      const { lengthWritten } = table
      const count = await table.run(insert, [], rows)
      const fitting = (rows * partBytesMax) / (table.lengthWritten - lengthWritten + 1)
      rowsMax = Math.min(partRowsMax, 4 * rows, fitting)
      return count
    }
    try {
      const node = await parse(`select ${selected.join()} from ${source} where true`)
      Object.assign(tree, { cte_map: {}, select_statement: { node } })
      const insert = await textOf(context)
      chunk = await nextChunk(result)
      let rowCount = 0
      for (;;) {
        rowCount += await table.withSchemas(() => insertPart(insert))
        if (chunk === undefined) return rowCount
      }
    } finally {
      result.closeSync()
    }
  })
}

async function nextChunk(result: DuckDBResult): Promise<DuckDBDataChunk | undefined> {
  const chunk = await result.fetchChunk()
  return chunk === null || chunk.rowCount === 0 ? undefined : chunk
}
