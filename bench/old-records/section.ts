// The report of the scenarios old-records*.

import { pluralize } from '../../wire/text/plural.ts'
import { blocks, bytesText, count, number, spread, table } from '../report/text.ts'
import type { Comparison, Section } from '../scenario.ts'
import { spreadOf } from '../stats.ts'
import { ackRatio, medianFigure, readRatio } from './ratios.ts'
import {
  type ClientName,
  clientLabels,
  groupMembers,
  liveRate,
  type OldRecordsParams,
  type OldRecordsResult,
  type ReadRound,
  type ReadRow,
  reads,
  type SideName,
  sideLabels,
  stepRecords,
  valueBytes,
} from './result.ts'

export const oldRecordsIntro = blocks(
  `Kafka's Java client writes keyed records of ${valueBytes} B to a large topic, ${stepRecords} in each request, and one
    more to a small topic. Another 80 MB push them out of Logloom's tail cache. Once Logloom has sorted its files, new
    consumers read the records from the beginning. Brokers and clients have default settings.`,
  `- The time of a read includes the start of its consumers. The ${groupMembers} Java consumers of the *group* are
    assigned ranges of partitions, while those of the SDK join a consumer group. Each client runs in one process.
- Before a *cold* read, the broker's files are evicted from the page cache. Device bytes are given per byte of the
    batches that are read, and device requests per 1,000 records. The requests are those of the whole machine.
- For the *acks*, a Java producer in another process sends ${liveRate} records a second to a third topic, with
    \`linger.ms=0\`. Only Logloom syncs before the ack.
- CPU is that of all nodes, without the JVM's compiler. A ratio divides a median by Kafka's with the Java client.`,
)

/** `variant` is a short name for the summary. */
export function oldRecordsSection(
  result: OldRecordsResult,
  p: OldRecordsParams,
  variant: string,
): Section {
  const baseline = p.baseline === '' ? '' : ` The *baseline* is the broker of \`${p.baseline}\`.`
  return {
    body: blocks(
      `${count(p.records)} records in ${count(p.partitions)} partitions, over ${pluralize(p.rounds, 'round')}, with Kafka
        ${result.kafkaVersion}.${p.nodes > 1 ? ` Each of the ${p.nodes} nodes has a replica.` : ''}${baseline}`,
      readsTable(result),
      devicesTable(result),
      acksTable(result),
      fillsTable(result, p),
    ),
    comparisons: comparisonsOf(result, variant),
  }
}

const tableOrNothing: typeof table = (headers, rows) =>
  rows.length === 0 ? '' : table(headers, rows)

const times = (ratio: number, side: SideName): string =>
  side === 'kafka' || Number.isNaN(ratio) ? '' : `${number(ratio)}×`

const readCells = ({ client, read, side }: ReadRow): readonly string[] => [
  reads[read].label,
  clientLabels[client],
  sideLabels[side],
]

function readsTable(result: OldRecordsResult): string {
  return tableOrNothing(
    [
      'read',
      'client',
      'broker',
      '1,000 records/s',
      'ratio',
      'CPU µs per record',
      'ratio',
      'close ms',
    ],
    result.reads.map(row => [
      ...readCells(row),
      spread(spreadOf(row.rounds.map(round => round.recordsPerSecond)), 1000),
      times(readRatio(result, row, 'recordsPerSecond'), row.side),
      number(medianFigure(row, 'cpuUs')),
      times(readRatio(result, row, 'cpuUs'), row.side),
      row.client === 'java' ? number(medianFigure(row, 'closeMs')) : '',
    ]),
  )
}

function devicesTable(result: OldRecordsResult): string {
  return tableOrNothing(
    ['read', 'client', 'broker', 'device bytes per byte', 'requests per 1,000 records'],
    result.reads
      .filter(({ read }) => reads[read].isCold)
      .map(row => [
        ...readCells(row),
        number(medianFigure(row, 'deviceBytes')),
        number(medianFigure(row, 'deviceRequests')),
      ]),
  )
}

function acksTable(result: OldRecordsResult): string {
  return tableOrNothing(
    ['acks', 'broker', 'sends', 'p50 ms', 'ratio', 'p99 ms', 'ratio'],
    result.acks.map(row => [
      row.client === undefined
        ? 'at rest'
        : `during the ${clientLabels[row.client]} group's replay`,
      sideLabels[row.side],
      count(row.sends),
      ...(['p50', 'p99'] as const).flatMap(figure => [
        number(row[figure]),
        times(ackRatio(result, row, figure), row.side),
      ]),
    ]),
  )
}

function fillsTable({ fills }: OldRecordsResult, p: OldRecordsParams): string {
  const perRecord = (seconds: number): string => number((seconds * 1e6) / p.records / p.nodes)
  return blocks(
    tableOrNothing(
      ['writing the records', 'seconds', 'CPU µs per record', 'size on disk'],
      fills.map(({ cpuUs, diskBytes, seconds, side }) => [
        sideLabels[side],
        number(seconds),
        number(cpuUs),
        bytesText(diskBytes),
      ]),
    ),
    ...fills.map(({ side, sorting }) =>
      sorting === undefined
        ? ''
        : `${sideLabels[side]}: sorting wrote another ${bytesText(sorting.writtenBytes)}, and caught up
          ${number(sorting.catchUpSeconds)} s after the last write. That includes ten idle seconds before the open file
          is closed. Meanwhile each whole process used ${perRecord(sorting.cpuSeconds)} µs of CPU per sorted record.`,
    ),
  )
}

/** The variants have the same labels, so that the summary shows the worst case of all. */
function comparisonsOf(result: OldRecordsResult, variant: string): readonly Comparison[] {
  const caseOf = (name: string, client: ClientName, value: number) =>
    Number.isNaN(value) ? [] : [{ name: `${name}, ${clientLabels[client]}, ${variant}`, value }]
  const readCases = (figure: keyof ReadRound) =>
    result.reads
      .filter(({ side }) => side === 'logloom')
      .flatMap(row => caseOf(row.read, row.client, readRatio(result, row, figure)))
  const ackCases = result.acks.flatMap(row =>
    (['p50', 'p99'] as const).flatMap(figure =>
      row.side === 'logloom' && row.client !== undefined
        ? caseOf(figure, row.client, ackRatio(result, row, figure))
        : [],
    ),
  )
  return [
    { label: 'Replay vs Kafka', cases: readCases('recordsPerSecond') },
    { label: 'Replay: CPU vs Kafka', isLowerBetter: true, cases: readCases('cpuUs') },
    { label: 'Replay: acks vs Kafka', isLowerBetter: true, cases: ackCases },
  ]
}
