// The unbounded load of synced.ts with other settings of Kafka's Java producer. The producer reserves `batch.size` of
// its `buffer.memory` for each batch, so with many partitions it can block while its batches are still small. This is
// a scenario of its own, so that it can be measured without the other workloads.

import { packageVersion } from '../../broker/core/host/package-version.ts'
import { jarsOf, kafkaVersionOf, requireKafkaHome } from '../../test/harness/kafka.ts'
import { trackUsage } from '../../test/harness/process-usage.ts'
import { baselineText, resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, trackMachine } from '../context.ts'
import { blocks, count, number, spread, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf, spreadOf } from '../stats.ts'
import { type Saturation, startJavaClient } from './java-client.ts'
import { recordBytes } from './result.ts'
import { settle, startSide } from './sides.ts'

interface Params {
  readonly rounds: number
  readonly warmUps: number
  readonly seconds: number
  readonly partitions: number
  /** A built checkout or a git revision to measure with the producer's defaults, or empty. */
  readonly baseline: string
}

interface Round extends Saturation {
  /** Broker CPU time per record. */
  readonly cpuUs: number
  readonly machineUs: number
}

interface Row {
  readonly settings: Readonly<Record<string, number>>
  readonly logloom: readonly Round[]
  readonly kafka: readonly Round[]
}

interface Result {
  readonly versions: string
  readonly rows: readonly Row[]
  readonly baseline?: readonly Round[] | undefined
}

const variants: readonly Row['settings'][] = [
  {},
  { 'buffer.memory': 256 << 20 },
  { 'linger.ms': 50 },
]
/** Has space for the larger buffer. */
const clientHeap = '1G'

export const producerSettings = scenario<Params, Result>({
  name: 'workloads-settings',
  group: 'java',
  title: 'Producer settings for many partitions',
  params: {
    tiny: { rounds: 1, warmUps: 0, seconds: 0.05, partitions: 4, baseline: '' },
    short: { rounds: 5, warmUps: 1, seconds: 2, partitions: 1000, baseline: '' },
    full: { rounds: 9, warmUps: 2, seconds: 2, partitions: 1000, baseline: '' },
  },
  seconds: p => 25 + 2 * variants.length * (p.rounds + p.warmUps) * (p.seconds + 0.8),
  run,
  section,
  printout: (result, p) => section(result, p).body,
})

async function run(p: Params, context: BenchContext): Promise<Result> {
  const home = requireKafkaHome()
  const jars = jarsOf(home)
  const client = startJavaClient(context, jars, clientHeap)
  const sides = [
    await startSide('default', client, jars, context),
    await startSide('kafka', client, jars, context),
  ]
  const cells = variants.flatMap(settings => sides.map(side => ({ settings, side })))
  const checkout = resolveBaseline(p.baseline, context)
  if (checkout)
    cells.push({ settings: {}, side: await startSide('baseline', client, jars, context, checkout) })
  const measure = async ({ settings, side }: (typeof cells)[number]): Promise<Round> => {
    const topic = await side.topic('events', p.partitions)
    await settle(side)
    const [usage, machine] = [trackUsage(side.pid), trackMachine()]
    const load = { topic, bytes: recordBytes, seconds: p.seconds, settings }
    const saturation = await side.java('saturate', load)
    const perRecord = (ms: number): number => (ms * 1000) / saturation.records
    return { ...saturation, cpuUs: perRecord(usage().cpuMs), machineUs: perRecord(machine()) }
  }
  await alternate(context, p.warmUps, cells, measure)
  const results = await alternate(context, p.rounds, cells, measure)
  return {
    versions: `Kafka ${kafkaVersionOf(home)}, Logloom ${packageVersion()}`,
    rows: variants.map((settings, i) => ({
      settings,
      logloom: results[2 * i] ?? [],
      kafka: results[2 * i + 1] ?? [],
    })),
    baseline: results[2 * variants.length],
  }
}

function section({ versions, rows, baseline = [] }: Result, p: Params): Section {
  const rates = (rounds: readonly Round[]): readonly number[] =>
    rounds.map(round => round.recordsPerSecond)
  const cellsOf = (rounds: readonly Round[]): readonly string[] => {
    const median = (key: keyof Round): number => medianOf(rounds.map(round => round[key]))
    return [
      spread(spreadOf(rates(rounds))),
      number(median('batchBytes')),
      `${Math.round(median('blockedShare') * 100)}%`,
      `${number(median('cpuUs'))} / ${number(median('machineUs'))}`,
      `${number(median('p50'))} / ${number(median('p99'))}`,
    ]
  }
  const titleOf = ({ settings }: Row): string =>
    Object.entries(settings)
      .map(([name, value]) => `\`${name}=${value}\``)
      .join(', ') || 'defaults'
  return {
    body: blocks(
      `${versions}. One Java producer sends keyed ${recordBytes} B records to ${count(p.partitions)} partitions, and
      waits only when its buffer is full. *Blocked* is the share of the time that it waits. The brokers have default
      settings, so Logloom syncs before the ack and Kafka does not. See
      [producer settings](../../develop/kafka.md#producer-settings-for-many-partitions).`,
      table(
        [
          'producer',
          'broker',
          'records/s',
          'bytes per batch',
          'blocked',
          'broker / machine µs',
          'ack p50 / p99 ms',
        ],
        rows.flatMap(row => [
          [titleOf(row), 'Logloom', ...cellsOf(row.logloom)],
          ['', 'Kafka', ...cellsOf(row.kafka)],
        ]),
      ),
      baselineText(p.baseline, 'records/s', [
        { label: 'defaults', now: rates(rows[0]?.logloom ?? []), baseline: rates(baseline) },
      ]),
    ),
    comparisons: [
      {
        label: 'Java producer at full speed vs Kafka',
        cases: rows.map(({ kafka, logloom, settings }) => ({
          name:
            Object.keys(settings)
              .map(name => `\`${name}\``)
              .join() || 'defaults',
          value: ratioOf(rates(logloom), rates(kafka)).median,
        })),
      },
    ],
    headlines: rows.map(row => ({
      label: `Versus Kafka, default: unbounded Java producer, ${titleOf(row)}`,
      value: timesSpread(ratioOf(rates(row.logloom), rates(row.kafka))),
    })),
  }
}
