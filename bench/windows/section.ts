// The parameters, the result, the goals and the report of the `windows` scenario.

import { type Goal, goalsText } from '../report/goals.ts'
import { blocks, count, number, spread, table, timesSpread } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, ratioOf, type Spread, spreadOf } from '../stats.ts'
import { partitions } from './sides.ts'

export interface WindowsParams {
  /** A row of the throughput for each. */
  readonly keys: readonly number[]
  readonly records: number
  /** The keys of the worker that is replaced; 0 leaves that part out. */
  readonly storedKeys: number
  readonly rounds: number
}

/** CPU times are per record. */
export interface Round {
  readonly perSecond: number
  readonly workerUs: number
  readonly brokerUs: number
}

/** The rounds of Logloom, and those of Kafka Streams. */
type BySide<T> = readonly (readonly T[])[]

export interface WindowsResult {
  readonly versions: readonly string[]
  readonly throughput: readonly { readonly keys: number; readonly rounds: BySide<Round> }[]
  readonly replacementMs: BySide<number>
}

const ratio = ([ours = [], theirs = []]: BySide<number>): Spread => ratioOf(ours, theirs)
const ratesOf = (rounds: BySide<Round>): BySide<number> =>
  rounds.map(side => side.map(({ perSecond }) => perSecond))

export function goalsOf({ throughput, replacementMs }: WindowsResult): string {
  const rates = throughput.flatMap(({ keys, rounds }) =>
    [1, 2].map(
      (min): Goal => ({
        label: `${count(keys)} keys: records/s versus Kafka Streams`,
        value: ratio(ratesOf(rounds)).median,
        min,
      }),
    ),
  )
  const value = replacementMs.length > 0 ? ratio(replacementMs).median : undefined
  const label = 'time to the first output of a new worker versus Kafka Streams'
  return goalsText([...rates, { label, value, max: 0.2, isRequired: true }])
}

export function sectionOf(result: WindowsResult, p: WindowsParams): Section {
  const { versions, throughput, replacementMs } = result
  const cpuText = (rounds: readonly Round[]): string =>
    (['workerUs', 'brokerUs'] as const)
      .map(field => number(medianOf(rounds.map(round => round[field]))))
      .join(' + ')
  const hasReplacement = replacementMs.length > 0
  const stored = `${count(p.storedKeys)} keys`
  return {
    body: blocks(
      `One worker counts records of 100 B by key, in tumbling windows, from a topic with ${partitions} partitions. It is
      [\`aggregate\`](../../develop/windows.md) on Logloom, or Kafka Streams with \`exactly_once_v2\` and its default
      RocksDB store on Kafka. Both brokers have default settings, so only Logloom syncs to disk, and both workers are
      static members. To favor Kafka Streams, it commits each second instead of every 100 ms, and at once after a
      partition's last record. Kafka's Java client writes the input of both, and reads and checks their committed
      results. Versions: ${versions.join(', ')}.`,
      `A round has ${count(p.records)} records in one window, and lasts from the worker's first record until the last
      result has been read. Each key's count is emitted once when the window closes, for which Kafka Streams uses
      \`suppress\`. The first row starts with an unmeasured round. CPU is that of the worker plus that of the broker,
      in µs per record.`,
      table(
        ['keys', 'Logloom, 1,000/s', 'Kafka Streams, 1,000/s', 'ratio', 'Logloom CPU', 'Kafka CPU'],
        throughput.map(({ keys, rounds }) => [
          count(keys),
          ...ratesOf(rounds).map(rates => spread(spreadOf(rates), 1000)),
          timesSpread(ratio(ratesOf(rounds))),
          ...rounds.map(cpuText),
        ]),
      ),
      ...(hasReplacement
        ? [
            `Then a worker that emits updates, and has an open window for each of ${stored}, gets SIGKILL. A new process
            starts with an empty disk, and finds one new record in each partition. The time includes the start of Node
            or of the JVM. Kafka Streams has no standby replica, and restores its store from the changelog.`,
            table(
              ['time until', 'Logloom, s', 'Kafka Streams, s', 'ratio'],
              [
                [
                  'the first committed output',
                  ...replacementMs.map(times => spread(spreadOf(times), 1000)),
                  timesSpread(ratio(replacementMs)),
                ],
              ],
            ),
          ]
        : []),
    ),
    comparisons: [
      {
        label: 'Windowed count, versus Kafka Streams',
        cases: throughput.map(({ keys, rounds }) => ({
          name: `${count(keys)} keys`,
          value: ratio(ratesOf(rounds)).median,
        })),
      },
      {
        label: "Time to a new worker's first output",
        cases: hasReplacement ? [{ name: stored, value: ratio(replacementMs).median }] : [],
        isLowerBetter: true,
      },
    ],
  }
}
