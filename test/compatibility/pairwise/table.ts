// The table of the compatibility test: its dimensions, the pairs that cannot be combined, and the cases.

import { pairwise, type Row } from './pairwise.ts'
import { cliReaders } from './readers/cli.ts'
import { httpReaders } from './readers/http.ts'
import { kafkaReaders } from './readers/kafka.ts'
import type { Reader } from './readers/reader.ts'
import { rowReaders } from './readers/rows.ts'
import { sdkReaders } from './readers/sdk.ts'
import { sqlRowReader, sqlTopicReader } from './readers/sql.ts'
import { type RecordKind, recordKinds } from './records.ts'
import { regressions } from './regressions.ts'
import { addedPartitions, compactions, type Step, steps, trim } from './steps.ts'
import { type TopicKind, topicKinds } from './topics.ts'
import { kafkajsWriter, scheduledWriter, type Writer, writers } from './writers.ts'

/** One combination. */
export type Case = readonly [Writer, Reader, Step, RecordKind, TopicKind]

const readers = [
  ...sdkReaders,
  ...httpReaders,
  ...cliReaders,
  ...kafkaReaders,
  ...rowReaders,
  sqlTopicReader,
  sqlRowReader,
]

export const dimensions: readonly (readonly Row[])[] = [
  writers,
  readers,
  steps,
  Object.values(recordKinds),
  Object.values(topicKinds),
]

/** No case combines `row` with one of the `others`. */
interface Exclusion {
  readonly row: Row
  readonly others: readonly Row[]
  readonly reason: string
}

const rowWriters = writers.filter(({ writesRows }) => writesRows)
/** The rows that require a table, and those that a table rejects. */
const tableOnly: readonly Row[] = [...rowWriters, ...rowReaders, sqlRowReader]
const notForTables: readonly Row[] = [
  ...writers.filter(({ transaction }) => transaction !== undefined),
  trim,
  addedPartitions,
  recordKinds.empty,
  recordKinds.expanding,
]
const { binaryKeys, farApart, largest, microseconds, text, tombstones, unordered } = recordKinds
const keysAndValues: readonly Row[] = [binaryKeys, largest, text, tombstones]

export const exclusions: readonly Exclusion[] = [
  { row: topicKinds.plain, others: tableOnly, reason: 'only a table has rows' },
  ...[topicKinds.table, ...tableOnly].map(row => ({
    row,
    others: notForTables,
    reason:
      'a table rejects Kafka transactions, trims, more partitions, empty keys and large values',
  })),
  {
    row: sqlTopicReader,
    others: [topicKinds.table, ...rowWriters],
    reason: 'SQL reads a table as rows',
  },
  ...rowWriters.map(row => ({
    row,
    others: Object.values(recordKinds).filter(kind => !keysAndValues.includes(kind)),
    reason: 'a put has no headers or timestamp',
  })),
  {
    row: scheduledWriter,
    others: [topicKinds.table, ...rowReaders, sqlRowReader, ...compactions],
    reason: 'a topic of jobs is not compacted',
  },
  {
    row: scheduledWriter,
    others: [addedPartitions, tombstones, unordered, farApart, microseconds],
    reason: 'a job has a value, and the broker chooses its partition and timestamp',
  },
  { row: scheduledWriter, others: [largest], reason: 'jobBytesMax is below the probed sizes' },
  {
    row: recordKinds.nullHeaders,
    others: writers.filter(({ isKafka }) => !isKafka),
    reason: "only Kafka's format has null header values",
  },
  { row: recordKinds.nullHeaders, others: [kafkajsWriter], reason: 'kafkajs fails to encode them' },
  {
    row: recordKinds.noTimestamp,
    others: writers.filter(({ isKafka }) => !isKafka),
    reason: 'other writers use the current time if a record has none',
  },
  {
    row: recordKinds.farApart,
    others: writers.filter(writer => writer.isKafka && writer !== kafkajsWriter),
    reason:
      '@platformatic/kafka encodes a timestamp wrongly if it is 2^31 ms from the first of its batch',
  },
  {
    row: recordKinds.microseconds,
    others: writers.filter(({ isKafka }) => isKafka),
    reason:
      'like Kafka, the broker rejects timestamps of Kafka clients that are more than an hour ahead',
  },
  {
    row: recordKinds.expanding,
    others: writers.filter(({ isKafka, compresses }) => !(isKafka && compresses)),
    reason: 'other writers do not compress, or apply the limit before they compress',
  },
  {
    row: recordKinds.expanding,
    others: sdkReaders.filter(({ name }) => name.startsWith('searchRecords')),
    reason: 'a search truncates large records',
  },
]

export function isPossible(a: Row, b: Row): boolean {
  return !exclusions.some(
    ({ row, others }) => (row === a && others.includes(b)) || (row === b && others.includes(a)),
  )
}

const regressionCases = regressions.map(
  ([writer, reader, step, kind, topic = topicKinds.plain.name]) =>
    [writer, reader, step, kind, topic].map((name, i) => {
      const row = dimensions[i]?.find(each => each.name === name)
      if (row === undefined)
        throw new Error(`regressions.ts names a row that does not exist: ${name}`)
      return row
    }),
) as unknown as Case[]

/** Cases that contain every possible pair. Each seed combines the pairs differently. */
export function allCases(seed = 1): Case[] {
  return [...(pairwise(dimensions, isPossible, seed) as unknown as Case[]), ...regressionCases]
}

/** A few of the cases, which contain every row and regression that is not slow. */
export function quickCases(): Case[] {
  const isQuick = (rows: Case): boolean => rows.every(row => !('isSlow' in row))
  const quick = allCases().filter(isQuick)
  const chosen = regressionCases.filter(isQuick)
  for (;;) {
    const covered = new Set<Row>(chosen.flat())
    const gain = (rows: Case): number => rows.filter(row => !covered.has(row)).length
    const best = quick.reduce((a, b) => (gain(b) > gain(a) ? b : a))
    if (gain(best) === 0) return chosen
    chosen.push(best)
  }
}
