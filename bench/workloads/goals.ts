// The project's performance goals, checked after a run. The report itself shows only figures.

import { type Goal, goalsText } from '../report/goals.ts'
import type { Spread } from '../stats.ts'
import {
  type Cost,
  figureOf,
  figureRatioOf,
  type WorkloadResult,
  type WorkloadsResult,
} from './result.ts'

interface Limit {
  readonly workloads: RegExp
  /** CPU time is relative to Kafka's. */
  readonly figure: keyof typeof labels
  readonly max: number
}

const labels = {
  readAmplification: 'bytes read per byte delivered',
  writtenBytes: 'bytes written per record',
  networkBytes: 'network bytes per record',
  cpuUs: "CPU relative to Kafka's",
} as const satisfies Partial<Record<keyof Cost, string>>

const limits: readonly Limit[] = [
  { workloads: /^(?:replay|catch-up)/, figure: 'readAmplification', max: 2 },
  { workloads: /^keyed/, figure: 'writtenBytes', max: 400 },
  { workloads: /^tail:1000$/, figure: 'networkBytes', max: 1000 },
  { workloads: /^(?:keyed:100$|producers|tail)/, figure: 'cpuUs', max: 1 },
  { workloads: /^keyed:1000$/, figure: 'cpuUs', max: 0.65 },
  { workloads: /^replay:100$/, figure: 'cpuUs', max: 4 },
  { workloads: /^replay:1000$/, figure: 'cpuUs', max: 2.5 },
  { workloads: /^kafka-to-sdk/, figure: 'cpuUs', max: 2 },
]
const syncedRatioMin = 10

export function goalsTable({ workloads, synced }: WorkloadsResult): string {
  const costs = limits.flatMap(limit =>
    workloads.filter(({ name }) => limit.workloads.test(name)).flatMap(w => goalsOf(w, limit)),
  )
  const throughputs = (synced?.loads ?? []).map(
    ({ name, rounds }): Goal => ({
      label: `synced, ${name}: throughput relative to Kafka's`,
      value: figureRatioOf(rounds.default, rounds.flush, 'recordsPerSecond')?.median,
      min: syncedRatioMin,
    }),
  )
  return goalsText([...costs, ...throughputs])
}

function goalsOf({ name, rounds }: WorkloadResult, { figure, max }: Limit): readonly Goal[] {
  return (['unsynced', 'default'] as const).map(side => {
    const value: Spread | undefined =
      figure === 'cpuUs'
        ? figureRatioOf(rounds[side], rounds.kafka, figure)
        : figureOf(rounds[side], figure)
    return { label: `${name}, ${side}: ${labels[figure]}`, value: value?.median, max }
  })
}
