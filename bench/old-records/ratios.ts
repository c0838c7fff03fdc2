// Relates Logloom's figures to those of Kafka and of the baseline. Ratios divide medians, because rows can have
// different numbers of rounds.

import { medianOf } from '../stats.ts'
import type { ClientName, OldRecordsResult, ReadRound, ReadRow, SideName } from './result.ts'

export type Figure = keyof ReadRound | 'p50' | 'p99'

/** A ratio between two rows of the condition `warm`. The first is on Logloom. */
export interface Pairing {
  readonly label: string
  readonly figure: Figure
  readonly client: ClientName
  readonly other: readonly [ClientName, SideName]
  readonly goal: { readonly min: number } | { readonly max: number }
}

export const pairings: readonly Pairing[] = [
  {
    label: 'the SDK vs platformatic on Kafka',
    figure: 'recordsPerSecond',
    client: 'sdk',
    other: ['platformatic', 'kafka'],
    goal: { min: 3 },
  },
  {
    label: 'the SDK vs Java on Kafka',
    figure: 'recordsPerSecond',
    client: 'sdk',
    other: ['java', 'kafka'],
    goal: { min: 0.9 },
  },
  {
    label: 'an SDK group vs a Java group on Kafka',
    figure: 'recordsPerSecond',
    client: 'sdk-group',
    other: ['java-group', 'kafka'],
    goal: { min: 0.7 },
  },
  {
    label: 'a Java group vs the same on Kafka',
    figure: 'recordsPerSecond',
    client: 'java-group',
    other: ['java-group', 'kafka'],
    goal: { min: 0.7 },
  },
  {
    label: "Logloom's CPU for the SDK vs for Java",
    figure: 'cpuUs',
    client: 'sdk',
    other: ['java', 'logloom'],
    goal: { max: 1.3 },
  },
]

/** NaN if it was not measured. */
export function figureOf(row: ReadRow | undefined, figure: Figure): number {
  if (figure === 'p50' || figure === 'p99') return row?.acks?.[figure] ?? Number.NaN
  return medianOf(row?.rounds.flatMap(round => round[figure] ?? []) ?? [])
}

export function findRow(
  { rows }: OldRecordsResult,
  key: Omit<ReadRow, 'rounds'>,
): ReadRow | undefined {
  const fields = ['condition', 'partitions', 'client', 'side'] as const
  return rows.find(row => fields.every(field => row[field] === key[field]))
}

/** On Kafka, the other row is that of the Java client or its group. NaN if there is none. */
export function ratioTo(
  side: SideName,
  result: OldRecordsResult,
  row: ReadRow,
  figure: Figure,
): number {
  const java = row.client.endsWith('-group') ? 'java-group' : 'java'
  const other = findRow(result, { ...row, side, client: side === 'kafka' ? java : row.client })
  return figureOf(row, figure) / figureOf(other, figure)
}

/** NaN if one of its rows was not measured. */
export function pairingRatio(
  result: OldRecordsResult,
  { figure, client, other }: Pairing,
  partitions: number,
): number {
  const of = (name: ClientName, side: SideName): number =>
    figureOf(findRow(result, { condition: 'warm', partitions, client: name, side }), figure)
  return of(client, 'logloom') / of(...other)
}

export function partitionCountsOf({ rows }: OldRecordsResult): readonly number[] {
  return [...new Set(rows.map(row => row.partitions))]
}
