// The report's section on three nodes, and its goals.

import { baselineText } from '../compare/baseline.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, number, spread, table } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, ratioOf, spreadOf } from '../stats.ts'
import {
  loglets,
  partitions,
  type ReplicatedParams,
  type ReplicatedResult,
  type Round,
  type SideName,
  sides,
  type WorkloadName,
  warmJitShare,
  workloads,
} from './result.ts'

export function replicatedSection(result: ReplicatedResult, p: ReplicatedParams): Section {
  const legend = result.workloads.map(({ name }) => `\`${name}\`: ${workloads[name].description}`)
  const rows = result.workloads.flatMap(({ name, rounds }) =>
    (Object.keys(sides) as SideName[]).map((side, i) => {
      const figures = (key: keyof Round): number[] => rounds[side].map(round => round[key])
      const medians = (['p50', 'p99', 'cpuUs', 'machineUs'] as const).map(key =>
        number(medianOf(figures(key))),
      )
      const jitShare = medianOf(rounds[side].map(({ cpuUs, jitUs }) => jitUs / cpuUs))
      return [
        i === 0 ? `\`${name}\`` : '',
        sides[side],
        spread(spreadOf(figures('recordsPerSecond'))),
        ...medians,
        side.startsWith('kafka') ? `${Math.round(100 * jitShare)}%` : '',
      ]
    }),
  )
  const times = (name: WorkloadName, key: keyof Round): string =>
    `${number(ratio(result, name, key, 'synced', 'kafka') ?? Number.NaN)}×`
  return {
    body: blocks(
      `${result.versions}. One producer with \`acks=all\` writes keyed records of 200 B to ${partitions} partitions
      with three replicas, for ${p.seconds} s a round, or half that at a peak. ${legend.join('; ')}. \`single\` and
      \`end-to-end\` set \`linger.ms=0\`.`,
      `By default Kafka waits for all in-sync replicas and does not sync; *synced* sets \`flush.messages=1\`. Logloom
      waits until a majority has synced; *unsynced* is \`${loglets.unsynced}\`, and *striped* \`${loglets.striped}\`.
      CPU is that of all nodes per record, with V8's compiler but without the JVM's. The last column adds that. Below
      the peaks, Kafka first runs each load until this is under ${100 * warmJitShare}%, for at most
      ${p.warmUpsMax * p.warmSeconds} s.`,
      table(
        ['load', 'broker', 'records/s', 'p50 ms', 'p99 ms', 'CPU µs', 'machine µs', 'JIT'],
        rows,
      ),
      ...(['recordsPerSecond', 'cpuUs'] as const).map(key =>
        baselineText(
          p.baseline,
          key === 'cpuUs' ? 'CPU µs' : 'records/s',
          result.workloads
            .filter(({ name }) => key === 'cpuUs' || isUnpaced(name))
            .map(({ name, rounds }) => ({
              label: `\`${name}\``,
              now: rounds.synced.map(round => round[key]),
              baseline: rounds.baseline?.map(round => round[key]) ?? [],
            })),
        ),
      ),
    ),
    comparisons: (['kafka', 'kafka-synced'] as const).map(base => ({
      label: `Three nodes vs three of ${sides[base]}`,
      cases: result.workloads
        .filter(({ name }) => isUnpaced(name))
        .map(({ name }) => ({
          name: `\`${name}\``,
          value: ratio(result, name, 'recordsPerSecond', 'synced', base) as number,
        })),
    })),
    headlines: [
      {
        label: 'Three nodes vs three Kafka nodes, default: keyed peak, bulk peak, one at a time',
        value: (['peak-keyed', 'peak-bulk', 'single'] as const)
          .map(name => times(name, 'recordsPerSecond'))
          .join(', '),
      },
      {
        label:
          'Three nodes vs three Kafka nodes, default: end-to-end latency and CPU at 500 records/s',
        value: `${times('end-to-end', 'p50')}, ${times('end-to-end', 'cpuUs')}`,
      },
    ],
  }
}

const isUnpaced = (name: WorkloadName): boolean => !('rate' in workloads[name].load)

export function goalsTable(result: ReplicatedResult): string {
  const goal = (
    name: WorkloadName,
    key: keyof Round,
    side: SideName,
    base: SideName = 'kafka',
  ) => ({
    label: `${name}, ${key}: ${side} ÷ ${base}`,
    value: ratio(result, name, key, side, base),
  })
  return goalsText([
    { ...goal('single', 'recordsPerSecond', 'synced'), min: 0.6 },
    { ...goal('rate-20k', 'cpuUs', 'synced'), max: 1 },
    { ...goal('end-to-end', 'cpuUs', 'synced'), max: 1.2 },
    { ...goal('end-to-end', 'p50', 'synced'), max: 2 },
    { ...goal('end-to-end', 'p50', 'unsynced'), max: 1 },
    { ...goal('peak-keyed', 'recordsPerSecond', 'synced'), min: 1.3 },
    { ...goal('peak-bulk', 'recordsPerSecond', 'synced'), min: 0.85 },
    { ...goal('peak-keyed', 'recordsPerSecond', 'striped', 'synced'), min: 0.9 },
    { ...goal('rate-20k', 'p50', 'striped', 'synced'), max: 1.2 },
  ])
}

/** The median of the rounds' ratios; undefined if the workload was not run. */
function ratio(
  result: ReplicatedResult,
  workload: WorkloadName,
  key: keyof Round,
  side: SideName,
  base: SideName,
): number | undefined {
  const { rounds } = result.workloads.find(({ name }) => name === workload) ?? {}
  const figures = (name: SideName): number[] => rounds?.[name].map(round => round[key]) ?? []
  return rounds && ratioOf(figures(side), figures(base)).median
}
