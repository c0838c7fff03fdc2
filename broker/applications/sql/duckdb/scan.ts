// The table function through which DuckDB reads records. It fetches them when DuckDB asks for rows, so `LIMIT` ends the
// reading, and it parses and checks only the fields that DuckDB asks for.
//
// Fields are passed as text and cast in SQL. The SQL has no checks of its own, since those would hinder the optimizer.

import { pluralize } from '../../../../wire/text/plural.ts'
import { quoteName } from '../session/lexer.ts'
import type { ExecutionResult, ScanFilter } from '../session/messages.ts'
import { castText } from './conversions.ts'
import { connection } from './duckdb.ts'
import { DuckDBTableFunction, INTEGER } from './duckdb-api.ts'
import type { Column, TypedRelation } from './relations.ts'
import { nativeTypeOf, Scan, type ScanPolicy, type Source } from './scan-rows.ts'
import { takeSchemaWarnings } from './schema-versions.ts'

let sources: Source[] = []
let scans: Scan[] = []
let failure: unknown
let policy: ScanPolicy

/** The text of a `SELECT` that reads these columns of a relation. It is valid until {@link forgetSources}. */
export function selectRecords(
  relation: TypedRelation,
  filter: ScanFilter,
  columns: readonly Column[] = relation.columns,
  chunks?: Source['chunks'],
): string {
  const list = columns.map(({ name, type }) => {
    const text = quoteName(name) + (type === 'VARIANT' ? '::JSON' : '')
    return `${castText(text, type)} as ${quoteName(name)}`
  })
  return `select ${list.join()} from logloom_scan(${sources.push({ relation, filter, columns, chunks }) - 1})`
}

export function beginScans(next: ScanPolicy): void {
  endScans()
  forgetSources()
  policy = next
}

export function forgetSources(): void {
  sources = []
}

/** The error that has ended a scan, or will once DuckDB asks for more rows. */
export const scanFailure = (): unknown => failure ?? scans.find(scan => scan.error)?.error

/**
 * Forgets the scans of an execution. `failure` is the error that ended one, of which DuckDB passes on only the message.
 */
export function endScans(): Pick<ExecutionResult, 'recordsUnreadable' | 'warnings'> & {
  failure: unknown
} {
  for (const scan of scans) scan.stop()
  // A self-join sees the same records twice.
  const worst = new Map<string, Scan>()
  for (const scan of scans)
    if (scan.unreadable > (worst.get(scan.relation.name)?.unreadable ?? 0))
      worst.set(scan.relation.name, scan)
  const warnings = Array.from(worst.values(), ({ relation, unreadable, firstProblem }) => {
    const records = pluralize(unreadable, relation.isTable ? 'unreadable row' : 'unreadable record')
    return `${quoteName(relation.name)} has ${records}, read as nulls; the first is at ${firstProblem}`
  })
  warnings.push(...takeSchemaWarnings())
  warnings.push(...new Set(scans.flatMap(scan => [...scan.warnings.values()])))
  const recordsUnreadable = [...worst.values()].reduce((sum, scan) => sum + scan.unreadable, 0)
  const result = { recordsUnreadable, warnings, failure }
  scans = []
  failure = undefined
  return result
}

connection.registerTableFunction(
  DuckDBTableFunction.create({
    name: 'logloom_scan',
    parameterTypes: [INTEGER],
    supportsProjectionPushdown: true,
    bindFunction(info) {
      const source = sources[info.getParameter(0) as number]
      if (source === undefined) return info.setError('logloom_scan is internal')
      // DuckDB asks for the first column if it needs none, and that one must not make us parse.
      info.addResultColumn('logloom row', INTEGER)
      for (const column of source.columns) info.addResultColumn(column.name, nativeTypeOf(column))
      info.setCardinality(estimateOf(source), false)
      info.setBindData(source)
    },
    initFunction(info) {
      const source = info.bindData as Source
      const columns = info.getColumnIndexes().map(index => source.columns[index - 1])
      info.setInitData(scans[scans.push(new Scan(source, columns, policy)) - 1] as Scan)
    },
    mainFunction(info, output) {
      try {
        output.rowCount = (info.initData as Scan).fill(output.chunk)
      } catch (error) {
        failure ??= error
        info.setError((error as Error).message)
      }
    },
  }),
)

function estimateOf({ relation, filter }: Source): number {
  const { partitions, fromOffset = 0, toOffset = Infinity, keys } = filter
  const count = partitions?.length ?? relation.partitions
  const records = Math.min(
    (relation.recordsEstimate * count) / relation.partitions,
    (toOffset - fromOffset) * count,
    (relation.isTable ? keys?.length : undefined) ?? Infinity,
  )
  return records > 1 ? Math.ceil(records) : 1
}
