// The goals for reading old records with the Java client, checked after a run. The report shows only figures.

import { type Goal, goalsText } from '../report/goals.ts'
import { ackRatio, medianFigure, readRatio } from './ratios.ts'
import type { OldRecordsParams, OldRecordsResult, ReadName, ReadRound } from './result.ts'

export function goalsTable(result: OldRecordsResult, p: OldRecordsParams): string {
  const isOwn = (row: { side: string; client?: string }): boolean =>
    row.side === 'logloom' && row.client === 'java'
  const rowOf = (name: ReadName) => result.reads.find(row => isOwn(row) && row.read === name)
  const ratio = (name: ReadName, figure: keyof ReadRound): number | undefined => {
    const row = rowOf(name)
    return row && readRatio(result, row, figure)
  }
  const cold = (figure: keyof ReadRound): number => medianFigure(rowOf('partition'), figure)
  const acks = result.acks.find(isOwn)
  const sorting = result.fills.find(({ side }) => side === 'logloom')?.sorting
  const sortingUs = sorting && (sorting.cpuSeconds * 1e6) / p.records / p.nodes
  const goals: readonly Goal[] = [
    { label: 'all partitions: CPU vs Kafka', value: ratio('all', 'cpuUs'), max: 3 },
    { label: 'group: CPU vs Kafka', value: ratio('group', 'cpuUs'), max: 4 },
    { label: 'group: rate vs Kafka', value: ratio('group', 'recordsPerSecond'), min: 0.7 },
    {
      label: 'cold partition: rate vs Kafka',
      value: ratio('partition', 'recordsPerSecond'),
      min: 0.6,
    },
    { label: 'cold topic: rate vs Kafka', value: ratio('topic', 'recordsPerSecond'), min: 0.6 },
    { label: 'cold partition: device bytes per byte', value: cold('deviceBytes'), max: 1.5 },
    { label: 'cold partition: requests per 1,000 records', value: cold('deviceRequests'), max: 3 },
    {
      label: 'ack during a replay: p50 vs Kafka',
      value: acks && ackRatio(result, acks, 'p50'),
      max: 3,
    },
    {
      label: 'ack during a replay: p99 vs Kafka',
      value: acks && ackRatio(result, acks, 'p99'),
      max: 3,
    },
    { label: 'sorting: µs per record and node', value: sortingUs, max: 2 },
  ]
  return goalsText(goals.filter(({ value }) => Number.isFinite(value)))
}
