// The goals for reading old records, checked after a run. The report shows only figures.

import { type Goal, goalsText } from '../report/goals.ts'
import { count } from '../report/text.ts'
import type { ConditionName } from './conditions.ts'
import {
  type Figure,
  figureOf,
  findRow,
  pairingRatio,
  pairings,
  partitionCountsOf,
  ratioTo,
} from './ratios.ts'
import type { ClientName, OldRecordsResult } from './result.ts'

export function goalsTable(result: OldRecordsResult): string {
  const fill = result.fills.find(({ log, side }) => log === 'standalone' && side === 'logloom')
  const sortingUs = fill?.sorting && (fill.sorting.cpuSeconds * 1e6) / fill.records
  const goals: readonly Goal[] = [
    ...partitionCountsOf(result).flatMap(partitions =>
      goalsAt(result, partitions).map(goal => ({
        ...goal,
        label: `${count(partitions)} partitions, ${goal.label}`,
      })),
    ),
    { label: 'sorting: µs per record', value: sortingUs, max: 2 },
  ]
  return goalsText(goals.filter(({ value }) => Number.isFinite(value)))
}

function goalsAt(result: OldRecordsResult, partitions: number): readonly Goal[] {
  const rowOf = (condition: ConditionName, client: ClientName) =>
    findRow(result, { condition, partitions, client, side: 'logloom' })
  const ratio = (condition: ConditionName, client: ClientName, figure: Figure) => {
    const row = rowOf(condition, client)
    return row && ratioTo('kafka', result, row, figure)
  }
  const coldRate = (condition: ConditionName) => ratio(condition, 'java', 'recordsPerSecond')
  const cold = (figure: Figure): number => figureOf(rowOf('cold-partition', 'java'), figure)
  return [
    ...pairings.map(pairing => ({
      label: pairing.label,
      value: pairingRatio(result, pairing, partitions),
      ...pairing.goal,
    })),
    { label: 'Java: CPU vs Kafka', value: ratio('warm', 'java', 'cpuUs'), max: 3 },
    { label: 'Java group: CPU vs Kafka', value: ratio('warm', 'java-group', 'cpuUs'), max: 4 },
    { label: 'cold partition: rate vs Kafka', value: coldRate('cold-partition'), min: 0.6 },
    { label: 'cold topic: rate vs Kafka', value: coldRate('cold-topic'), min: 0.6 },
    { label: 'cold partition: device bytes per byte', value: cold('deviceBytes'), max: 1.5 },
    { label: 'cold partition: requests per 1,000 records', value: cold('deviceRequests'), max: 3 },
    { label: 'acks: p50 vs Kafka', value: ratio('acks', 'java-group', 'p50'), max: 3 },
    { label: 'acks: p99 vs Kafka', value: ratio('acks', 'java-group', 'p99'), max: 3 },
  ]
}
