// The results of the SQL scenario, and their section of the report.

import type { Latency } from '../load/load.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, spread, table } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, spreadOf } from '../stats.ts'
import type { Cost } from './meter.ts'
import { groupBy, partitions } from './orders.ts'

export interface Params {
  readonly records: readonly number[]
  readonly rounds: number
  readonly producerSeconds: number
}

const sideNames = {
  file: 'DuckDB on a file',
  cli: '`logloom sql --threads 1`',
  broker: '`client.sql`',
  jq: '`kcat` and `jq`',
} as const
type Side = keyof typeof sideNames

export interface Size {
  readonly records: number
  /** The size of the file. */
  readonly bytes: number
  readonly costs: Readonly<Record<Side, readonly Cost[]>>
  readonly fileQuerySeconds: readonly number[]
  readonly newest: { readonly recordsRead: number; readonly ms: number }
}

export interface Result {
  readonly sizes: readonly Size[]
  readonly producers: Readonly<Record<'idle' | 'querying', readonly Latency[]>>
}

export const producerLoad = { rate: 1000, recordBytes: 100, batchBytes: 1000 } as const

const median = (size: Size, side: Side, figure: keyof Cost = 'seconds'): number =>
  medianOf(size.costs[side].map(cost => cost[figure]))

/** The broker's engine is already running, so it is compared with DuckDB's time for the query alone. */
const timesFile = (size: Size, side: Side): number =>
  median(size, side) / (side === 'broker' ? medianOf(size.fileQuerySeconds) : median(size, 'file'))

const timesJq = (size: Size): number => median(size, 'jq') / median(size, 'cli')

export function section({ sizes, producers }: Result): Section {
  const largest = sizes.at(-1) as Size
  const rows = sizes.flatMap(size =>
    (Object.keys(sideNames) as Side[]).map(side => {
      const seconds = spreadOf(size.costs[side].map(cost => cost.seconds))
      return [
        count(size.records),
        sideNames[side],
        side === 'jq' ? number(seconds.median) : spread(seconds),
        number(timesFile(size, side)),
        number(median(size, side, 'cpuSeconds')),
        number(median(size, side, 'peakBytes') / 1e6),
      ]
    }),
  )
  const latencies = (name: string, results: readonly Latency[]): readonly string[] => [
    name,
    spread(spreadOf(results.map(({ p50 }) => p50))),
    spread(spreadOf(results.map(({ p99 }) => p99))),
  ]
  return {
    headlines: [
      {
        label: `SQL \`GROUP BY\` over ${count(largest.records)} JSON records`,
        value: `${number(largest.records / median(largest, 'cli'))} records/s, ${number(timesJq(largest))}× \`kcat\` and \`jq\``,
      },
    ],
    body: blocks(
      `\`${groupBy('orders')}\` over keyed JSON records of ${bytesText(largest.bytes / largest.records)} in
      ${partitions} partitions, written with the SDK's defaults. The same records are in an NDJSON file. All data is in
      the page cache, DuckDB has one thread, and each answer is checked. Times include the start of the processes, except
      for \`client.sql\`, which is compared with DuckDB's time for the query alone. Both sides load DuckDB with
      \`require\`, which is faster than \`import\`. CPU time is the whole machine's, and
      memory is the peak of all processes together, always including the broker and its engine. \`kcat\` and \`jq\` ran
      once.`,
      table(['records', 'reader', 'seconds', '× file', 'CPU seconds', 'MB'], rows),
      `\`order by _timestamp desc limit 10\` read ${count(largest.newest.recordsRead)} of ${count(largest.records)}
      records, in ${number(largest.newest.ms)} ms.`,
      `A producer sends ${count(producerLoad.rate)} batches of ${bytesText(producerLoad.batchBytes)} per second, while
      the broker is otherwise idle or repeats the largest query:`,
      table(
        ['broker', 'ack p50 ms', 'ack p99 ms'],
        [latencies('idle', producers.idle), latencies('querying', producers.querying)],
      ),
    ),
  }
}

export function printout({ sizes }: Result): string {
  return goalsText(
    sizes.flatMap(size => {
      const records = `${count(size.records)} records`
      return [
        { label: `${records}: logloom sql ÷ file`, value: timesFile(size, 'cli'), max: 3 },
        { label: `${records}: client.sql ÷ file`, value: timesFile(size, 'broker'), max: 3 },
        { label: `${records}: kcat and jq ÷ logloom sql`, value: timesJq(size), min: 5 },
      ]
    }),
  )
}
