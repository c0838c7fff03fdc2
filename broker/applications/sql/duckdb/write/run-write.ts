// Runs an INSERT, UPDATE, DELETE or MERGE in parts of bounded size, where its meaning allows that. All relations,
// the target too, are already views of the log, so its subqueries see neither the copy nor its own writes.

import type { DuckDBDataChunk, DuckDBResult } from '@duckdb/node-api'
import type { SqlColumn } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import type { Job, ScanFilter } from '../../session/messages.ts'
import { connection, query, sideConnection } from '../duckdb.ts'
import { withBound } from '../parameters.ts'
import type { Plan } from '../plan.ts'
import { recordsOf, type ScannedRecord } from '../records.ts'
import type { TypedRelation } from '../relations.ts'
import { columnsOf } from '../results.ts'
import { CastGuard } from './lossy-casts.ts'
import type { Source, Write } from './parse-write.ts'
import { WorkTable, workSchema } from './work-table.ts'

const partRowsMax = 32_768
const partBytesMax = 8 << 20
const sourceTable = 'logloom source'

/** @returns the row count */
export async function runWrite(
  job: Job,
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
  const casts = new CastGuard(job, target)
  // A bulk import checks the whole file before it commits any of it.
  if (!isInsert || (job.isBulk && casts.readsFile))
    for (const source of write.sources) write = withUpdate(write, source, await casts.check(source))
  const [source] = write.sources
  if (isInsert && source !== undefined) return insertQuery(job, write, source, target, casts)
  const text = textOf(write, target, casts)
  const canSplit = !isInsert && write.isRowWise
  const table = new WorkTable(job, write, target, canSplit ? sideConnection : connection)
  const parts = isInsert ? [[]] : partsOf(target, plan.scans.get(target.name) ?? {}, canSplit)
  let rowCount = 0
  for (const rows of parts)
    rowCount += await table.withSchemas(() => table.run(text, rows, write.valuesCount))
  return rowCount
}

/** Only the columns of a `BY NAME` source show what it updates. */
function withUpdate(write: Write, source: Source, columns: readonly SqlColumn[]): Write {
  if (!source.isUpdate || source.columns !== 'byName') return write
  const update = new Map(columns.map(({ name }) => [name.toLowerCase(), name]))
  return { ...write, updates: [...write.updates, update] }
}

function textOf(
  write: Write,
  { columns }: TypedRelation,
  casts: CastGuard,
  source?: string,
): string {
  return write.textFor({
    schema: workSchema,
    source,
    assigned: (expression, column) => casts.guard(expression, column),
    // The copy has one more column. A column of the same name takes precedence.
    row: alias =>
      columns.some(({ name }) => name.toLowerCase() === alias)
        ? undefined
        : `struct_pack(${columns.map(({ name }) => `${quoteName(alias)}.${quoteName(name)}`).join()})`,
  })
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
function insertQuery(
  job: Job,
  write: Write,
  from: Source,
  target: TypedRelation,
  casts: CastGuard,
): Promise<number> {
  const source = `${workSchema}."${sourceTable}"`
  return withBound(from.query, job.values, async prepared => {
    const result = await prepared.stream()
    const columns = columnsOf(result)
    const list = columns.map(({ name, type }) => `${quoteName(name)} ${type}`)
    const guarded = casts
      .guardAll(from, columns)
      .map((each, i) => `${each} as ${quoteName(columns[i]?.name ?? '')}`)
    const insert = textOf(
      write,
      target,
      casts,
      `select ${guarded.join()} from ${source} where true`,
    )
    const table = new WorkTable(job, withUpdate(write, from, columns), target, sideConnection)
    let chunk: DuckDBDataChunk | undefined
    // Small parts come first, since the size of the rows is unknown.
    let rowsMax = 1
    const insertPart = async (): Promise<number> => {
      await query(`create table ${source} (${list.join()})`, undefined, sideConnection)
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
      chunk = await nextChunk(result)
      let rowCount = 0
      for (;;) {
        rowCount += await table.withSchemas(insertPart)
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
