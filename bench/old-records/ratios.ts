// Relates Logloom's figures to those of Kafka, whose client is always the Java client.

import { medianOf } from '../stats.ts'
import type { AckRow, OldRecordsResult, ReadRound, ReadRow } from './result.ts'

/** NaN if it was not measured. */
export function medianFigure(row: ReadRow | undefined, figure: keyof ReadRound): number {
  return medianOf(row?.rounds.flatMap(round => round[figure] ?? []) ?? [])
}

/** The ratio of the medians, since the SDK's rounds are not those of Kafka. NaN without Kafka. */
export function readRatio(result: OldRecordsResult, row: ReadRow, figure: keyof ReadRound): number {
  const kafka = result.reads.find(({ read, side }) => read === row.read && side === 'kafka')
  return medianFigure(row, figure) / medianFigure(kafka, figure)
}

/** NaN without Kafka. */
export function ackRatio(result: OldRecordsResult, row: AckRow, figure: 'p50' | 'p99'): number {
  const kafka = result.acks.find(
    ({ client, side }) => side === 'kafka' && client === (row.client && 'java'),
  )
  return row[figure] / (kafka?.[figure] ?? Number.NaN)
}
