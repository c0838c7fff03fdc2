// The parameters, results and report of the scenario `mirror`.

import { blocks, count, number, spread, table, timesSpread } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, ratioOf, type Spread, spreadOf } from '../stats.ts'

export interface Params {
  /** Added to each request to the S3 server. */
  readonly delayMs: number
  readonly sides: readonly SideName[]
  readonly rounds: number
  readonly seconds: number
  readonly warmSeconds: number
  /** SDK producers at full load, and the concurrent `sendBatch` calls of each. */
  readonly producers: number
  readonly inFlight: number
  /** Calls per second at the steady rate. */
  readonly steadyRate: number
}

export const cases = {
  keyed: { label: 'keyed records', shape: 'keyed', partitions: 1000, isSteady: false },
  large: { label: 'large batches', shape: 'large', partitions: 64, isSteady: false },
  steady: { label: 'steady rate', shape: 'keyed', partitions: 1000, isSteady: true },
} as const
export type CaseName = keyof typeof cases

export const sides = {
  none: { label: 'none', acks: undefined },
  remote: { label: 'asynchronous', acks: 'primary' },
  both: { label: '`--acks both`', acks: 'both' },
} as const
export type SideName = keyof typeof sides

export interface Sample {
  readonly seconds: number
  /** Record values. */
  readonly producedMb: number
  /** Ack latency, ms. */
  readonly p99: number
  /** The broker's CPU time. */
  readonly cpuMs: number
  /** The main thread's part of it. Results of release 0.23.0 lack it. */
  readonly mainMs?: number
  readonly requests: number
  /** The highest that the broker reported. */
  readonly lagMs: number
}

interface Row {
  readonly name: CaseName
  readonly side: SideName
  readonly samples: readonly Sample[]
}

export interface Result {
  readonly rows: readonly Row[]
}

const figures = {
  rate: ({ producedMb, seconds }: Sample): number => producedMb / seconds,
  p99: ({ p99 }: Sample): number => p99,
  cpu: ({ cpuMs, producedMb }: Sample): number => cpuMs / producedMb,
  main: ({ mainMs = 0, producedMb }: Sample): number => mainMs / producedMb,
}

/** Compared with the same load without a mirror. */
function ratio({ rows }: Result, row: Row, figure: (sample: Sample) => number): Spread {
  const base = rows.find(({ name, side }) => name === row.name && side === 'none') ?? row
  return ratioOf(row.samples.map(figure), base.samples.map(figure))
}

export function goalsTable(result: Result): string {
  const hasMain = result.rows.every(({ samples }) => samples[0]?.mainMs !== undefined)
  const ifMain = (...cells: string[]): string[] => (hasMain ? cells : [])
  return table(
    [
      'load',
      'mirror',
      'MB/s, or p99 ms',
      'ratio',
      'CPU per MB',
      ...ifMain('main thread ms/MB', 'its ratio'),
      'highest lag, s',
      'requests/s',
    ],
    result.rows.map(row => {
      const { name, side, samples } = row
      const figure = cases[name].isSteady ? figures.p99 : figures.rate
      const own = [cases[name].label, sides[side].label, spread(spreadOf(samples.map(figure)))]
      const main = number(medianOf(samples.map(figures.main)))
      if (side === 'none') return [...own, '', '', ...ifMain(main, ''), '', '']
      return [
        ...own,
        timesSpread(ratio(result, row, figure)),
        `${number(ratio(result, row, figures.cpu).median)}×`,
        ...ifMain(main, `${number(ratio(result, row, figures.main).median)}×`),
        number(Math.max(...samples.map(({ lagMs }) => lagMs)) / 1000),
        number(medianOf(samples.map(({ requests, seconds }) => requests / seconds))),
      ]
    }),
  )
}

export function section(result: Result, p: Params): Section {
  const atPeak = result.rows.filter(({ name, side }) => side === 'remote' && !cases[name].isSteady)
  return {
    body: blocks(
      `One broker with default settings writes keyed records of 200 B to 1,000 partitions, or batches of 64 KiB, at
      full load from ${p.producers} SDK producers. The steady rate is ${count(20 * p.steadyRate)} keyed records a second.
      The distance to the bucket is **emulated**: a proxy adds ${p.delayMs} ms to each request. The bucket is MinIO on the
      broker's cores and disk, so the ratios include MinIO's own work.`,
      goalsTable(result),
    ),
    comparisons: [
      {
        label: `With a mirror (+${p.delayMs} ms, emulated) vs without`,
        cases: atPeak.map(row => ({
          name: cases[row.name].label,
          value: ratio(result, row, figures.rate).median,
        })),
      },
    ],
  }
}
