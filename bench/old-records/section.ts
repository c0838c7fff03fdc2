// The report of the scenario old-records.

import { isAbsolute } from 'node:path'
import { pluralize } from '../../wire/text/plural.ts'
import { blocks, bytesText, count, number, spread, table } from '../report/text.ts'
import type { Comparison, Section } from '../scenario.ts'
import { spreadOf } from '../stats.ts'
import { type ConditionName, conditions, stepRecords, valueBytes } from './conditions.ts'
import {
  type Figure,
  figureOf,
  pairingRatio,
  pairings,
  partitionCountsOf,
  ratioTo,
} from './ratios.ts'
import {
  clientLabels,
  groupMembers,
  liveRate,
  type OldRecordsParams,
  type OldRecordsResult,
  type ReadRow,
  type SideName,
  sideLabels,
} from './result.ts'

export const oldRecordsIntro = blocks(
  `A producer writes keyed records of ${valueBytes} B to a large topic with Kafka's protocol. Each request has
    ${stepRecords} records for random partitions, so most batches have one or two. It also has one record for a small
    topic. Another 80 MB follow. Once Logloom has sorted its files and has been restarted, new consumers read the
    records from the beginning. Brokers and clients have default settings.`,
  `- The clients are Kafka's *Java* client, the *SDK*, and @platformatic/kafka (*platformatic*), a Kafka client for
    Node. Each runs in one process. The ${groupMembers} consumers of the *Java group* are assigned ranges of
    partitions, while the ${groupMembers} of the *SDK group* join a consumer group.
- The time of a read includes the start of its consumers, but not their *close*. Each read is checked by its count and
    a checksum. After a warm-up, all clients and brokers take turns in each round.
- Before a *cold* read, the broker's files are evicted from the page cache. Device bytes are given per byte of the
    batches that are read, and device requests per 1,000 records. The requests are those of the whole machine.
- For the *acks*, a Java producer in another process sends ${liveRate} records a second to a third topic, with
    \`linger.ms=0\`. Only Logloom syncs before the ack.
- CPU is in µs per record, without the JVM's compiler. A ratio divides two medians. Unless noted, *vs Kafka* compares
    with the Java client on Kafka, or with the Java group for a group.`,
)

/** Above this, a read that should have come from the page cache is shown with the cold ones. */
const warmDeviceBytesMax = 0.05

export function oldRecordsSection(result: OldRecordsResult, p: OldRecordsParams): Section {
  const kafka = result.kafkaVersion === undefined ? '' : ` Kafka is version ${result.kafkaVersion}.`
  const build = isAbsolute(p.baseline) ? 'another checkout' : `\`${p.baseline}\``
  const baseline = p.baseline === '' ? '' : ` The *baseline* is the broker and the SDK of ${build}.`
  return {
    body: blocks(
      `A large topic has ${count(p.records)} records. A row has ${pluralize(p.rounds, 'round')}, or fewer if its reads
        have taken ${p.rowSeconds} s.${kafka}${baseline}`,
      pairingsTable(result),
      readsTable(result),
      baselineTable(result),
      devicesTable(result),
      acksTable(result),
      fillsTable(result),
    ),
    comparisons: comparisonsOf(result),
  }
}

/** Omits the columns that have no figure, and the whole table if it has no rows. */
const sparseTable: typeof table = (headers, rows) => {
  const isUsed = (_: unknown, i: number): boolean => rows.some(row => row[i] !== '')
  return rows.length === 0
    ? ''
    : table(
        headers.filter(isUsed),
        rows.map(row => row.filter(isUsed)),
      )
}

const times = (ratio: number): string => (Number.isNaN(ratio) ? '' : `${number(ratio)}×`)

function ratioCell(side: SideName, result: OldRecordsResult, row: ReadRow, figure: Figure): string {
  return row.side === 'logloom' ? times(ratioTo(side, result, row, figure)) : ''
}

const conditionOf = (row: ReadRow) => conditions[row.condition as ConditionName]

const keyHeaders = ['read', 'partitions', 'client'] as const
const keyCells = (row: ReadRow): readonly string[] => [
  conditionOf(row).label,
  count(row.partitions),
  clientLabels[row.client],
]

function pairingsTable(result: OldRecordsResult): string {
  const counts = partitionCountsOf(result)
  return sparseTable(
    ['all partitions: throughput, unless noted', ...counts.map(n => `${count(n)} partitions`)],
    pairings.flatMap(pairing => {
      const cells = counts.map(partitions => times(pairingRatio(result, pairing, partitions)))
      return cells.some(cell => cell !== '') ? [[pairing.label, ...cells]] : []
    }),
  )
}

function readsTable(result: OldRecordsResult): string {
  return sparseTable(
    [
      ...keyHeaders,
      'broker',
      '1,000 records/s',
      'vs Kafka',
      'CPU',
      'vs Kafka',
      'client CPU',
      'close ms',
    ],
    result.rows.map(row => [
      ...keyCells(row),
      sideLabels[row.side],
      spread(spreadOf(row.rounds.map(round => round.recordsPerSecond)), 1000),
      ratioCell('kafka', result, row, 'recordsPerSecond'),
      number(figureOf(row, 'cpuUs')),
      ratioCell('kafka', result, row, 'cpuUs'),
      number(figureOf(row, 'clientUs')),
      number(figureOf(row, 'closeMs')),
    ]),
  )
}

function baselineTable(result: OldRecordsResult): string {
  const figures = ['recordsPerSecond', 'cpuUs', 'p50', 'p99'] as const
  return sparseTable(
    ['Logloom vs baseline', ...keyHeaders.slice(1), 'throughput', 'CPU', 'ack p50', 'ack p99'],
    result.rows.flatMap(row => {
      const cells = figures.map(figure => ratioCell('baseline', result, row, figure))
      return cells[0] === '' ? [] : [[...keyCells(row), ...cells]]
    }),
  )
}

function devicesTable(result: OldRecordsResult): string {
  return sparseTable(
    [...keyHeaders, 'broker', 'device bytes per byte', 'requests per 1,000 records'],
    result.rows
      .filter(row => conditionOf(row).isCold || figureOf(row, 'deviceBytes') > warmDeviceBytesMax)
      .map(row => [
        ...keyCells(row),
        sideLabels[row.side],
        number(figureOf(row, 'deviceBytes')),
        number(figureOf(row, 'deviceRequests')),
      ]),
  )
}

function acksTable(result: OldRecordsResult): string {
  const atRest = result.acksAtRest.map(({ side, sends, p50, p99 }) => [
    'at rest',
    '',
    sideLabels[side],
    count(sends),
    ...[p50, p99].flatMap(ms => [number(ms), '']),
  ])
  const duringReplays = result.rows
    .filter(row => row.acks !== undefined)
    .map(row => [
      `during the ${clientLabels[row.client]}'s replay`,
      count(row.partitions),
      sideLabels[row.side],
      count(row.acks?.sends ?? 0),
      ...(['p50', 'p99'] as const).flatMap(figure => [
        number(figureOf(row, figure)),
        ratioCell('kafka', result, row, figure),
      ]),
    ])
  return sparseTable(
    ['acks', 'partitions', 'broker', 'sends', 'p50 ms', 'vs Kafka', 'p99 ms', 'vs Kafka'],
    [...atRest, ...duringReplays],
  )
}

function fillsTable({ fills }: OldRecordsResult): string {
  return blocks(
    sparseTable(
      ['writing the log', 'broker', 'records', 'CPU', 'size on disk'],
      fills.map(({ log, side, records, cpuUs, diskBytes }) => [
        log,
        sideLabels[side],
        count(records),
        number(cpuUs),
        bytesText(diskBytes),
      ]),
    ),
    ...fills.map(({ log, nodes, records, side, sorting }) =>
      sorting === undefined
        ? ''
        : `${sideLabels[side]}, ${log}: sorting wrote another ${bytesText(sorting.writtenBytes)}, and caught up
          ${number(sorting.catchUpSeconds)} s after the last write. That includes ten idle seconds before the open file
          is closed. Meanwhile each whole process used ${number((sorting.cpuSeconds * 1e6) / records / nodes)} µs
          of CPU per sorted record.`,
    ),
  )
}

function comparisonsOf(result: OldRecordsResult): readonly Comparison[] {
  const own = result.rows.filter(({ side }) => side === 'logloom')
  const casesOf = (rows: readonly ReadRow[], figure: Figure, name?: string) =>
    rows
      .map(row => ({
        name: [name ?? row.condition, ...keyCells(row).slice(1).toReversed()].join(', '),
        value: ratioTo('kafka', result, row, figure),
      }))
      .filter(({ value }) => !Number.isNaN(value))
  const reads = own.filter(row => row.acks === undefined)
  const acks = [...casesOf(own, 'p50', 'p50'), ...casesOf(own, 'p99', 'p99')]
  return [
    { label: 'Replay vs Kafka', cases: casesOf(reads, 'recordsPerSecond') },
    { label: 'Replay: CPU vs Kafka', isLowerBetter: true, cases: casesOf(reads, 'cpuUs') },
    { label: 'Replay: acks vs Kafka', isLowerBetter: true, cases: acks },
  ]
}
