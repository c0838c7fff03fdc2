// What a history window costs a broker with default settings: the write throughput of the default window and the disk
// space of a chosen one, against none, and the time of a restore, against a snapshot and its restore. Everything is
// measured from outside the broker.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { connect } from '../../client/index.ts'
import { cli, startBroker } from '../brokers.ts'
import { type BenchContext, flushPageCache } from '../context.ts'
import { diskBytesOf } from '../disk-space.ts'
import { latencyDuring, probeLoad } from '../load/common-loads.ts'
import { produceOnce, startGenerator } from '../load/generator.ts'
import type { Load, Shape } from '../load/load.ts'
import { scrapeMetrics } from '../metrics.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, spread, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf, spreadOf } from '../stats.ts'

interface Params {
  readonly partitions: number
  readonly rounds: number
  /** Of each round that measures the throughput. */
  readonly seconds: number
  /** For the space: the window, the rate at which records are written, and the records that never expire. */
  readonly windowSeconds: number
  readonly perSecond: number
  readonly keptRecords: readonly number[]
  /** The records of the topic that is restored. */
  readonly topicRecords: number
  /** The records of other topics that are written before it is deleted, in two logs. */
  readonly laterRecords: readonly number[]
}

interface Space {
  readonly keptRecords: number
  /** The log bytes that producers write in one window. */
  readonly writtenBytes: number
  /** The mean size of the data directory in the steady state. */
  readonly offBytes: number
  readonly onBytes: number
}

interface Restore {
  readonly laterRecords: number
  readonly topicBytes: number
  /** In seconds, for each round. The replay is a dry run, so it includes the start of the CLI. */
  readonly snapshot: readonly number[]
  readonly restore: readonly number[]
  readonly replay: readonly number[]
  /** A producer's p99 in ms, for each round. */
  readonly usualP99: readonly number[]
  readonly snapshotP99: readonly number[]
  readonly restoreP99: readonly number[]
}

interface Result {
  /** Records per second without a window and with the default one, for each round. */
  readonly off: readonly number[]
  readonly on: readonly number[]
  readonly spaces: readonly Space[]
  readonly restores: readonly Restore[]
}

const bulk: Shape = { kind: 'full-buffer', method: 'enqueue', ready: 'when-full' }
const probe = probeLoad('probe', 200, { kind: 'paced', perSecond: 500 })
const sampleMs = 500

const short: Params = {
  partitions: 100,
  rounds: 5,
  seconds: 3,
  windowSeconds: 60,
  perSecond: 40_000,
  keptRecords: [0, 250_000],
  topicRecords: 450_000,
  laterRecords: [500_000, 5_000_000],
}

export const historyWindow = scenario<Params, Result>({
  name: 'scale-history',
  group: 'scale',
  title: 'The history window',
  isOptIn: true,
  params: {
    tiny: {
      partitions: 4,
      rounds: 1,
      seconds: 0.1,
      windowSeconds: 1,
      perSecond: 1000,
      keptRecords: [0],
      topicRecords: 1000,
      laterRecords: [1000],
    },
    short,
    full: { ...short, windowSeconds: 120 },
  },
  seconds: p =>
    p.rounds * (2 * p.seconds + 12 * p.laterRecords.length) +
    3 * p.windowSeconds * p.keptRecords.length,
  async run(p, context) {
    const rates = { off: [] as number[], on: [] as number[] }
    for (let round = 0; round < p.rounds; round++)
      for (const side of round % 2 === 0 ? (['off', 'on'] as const) : (['on', 'off'] as const))
        rates[side].push(await measureRate(p, context, side === 'on'))
    const [spaces, restores]: [Space[], Restore[]] = [[], []]
    for (const kept of p.keptRecords) spaces.push(await measureSpace(p, context, kept))
    for (const later of p.laterRecords) restores.push(await measureRestore(p, context, later))
    return { ...rates, spaces, restores }
  },
  section,
  printout: (result, p) =>
    blocks(
      section(result, p).body,
      goalsText([
        {
          label: 'write throughput with the default window, against none',
          value: ratioOf(result.on, result.off).median,
          min: 0.97,
        },
        ...result.spaces.map(each => ({
          label: `extra space per byte written, ${count(each.keptRecords)} records kept`,
          value: extraSpace(each),
          max: 1.3,
        })),
        ...result.restores.flatMap(
          ({ laterRecords, snapshot, restore, replay, usualP99, restoreP99 }) => [
            {
              label: `restore without its replay, against a snapshot and its restore, ${count(laterRecords)} records`,
              value: (medianOf(restore) - medianOf(replay)) / medianOf(snapshot),
              max: 2,
            },
            {
              label: "a producer's p99 against its usual",
              value: ratioOf(restoreP99, usualP99).median,
              max: 2,
            },
          ],
        ),
      ]),
    ),
})

const keyed = (topic: string, shape: Shape): Load => ({
  topic,
  records: { value: 'event' },
  shape,
  producer: { maxInflightBytes: 8 << 20 },
})
const extraSpace = ({ onBytes, offBytes, writtenBytes }: Space): number =>
  (onBytes - offBytes) / writtenBytes

/** `window` is undefined for the default. `topics` are the names and their retention in ms. */
async function start(
  context: BenchContext,
  { partitions }: Params,
  window: string | undefined,
  topics: Record<string, number>,
) {
  const data = context.directory('history')
  const args = window === undefined ? [] : ['--history-ms', window]
  const server = await startBroker(context, { data, gauges: false, args })
  const client = await connect(server.url)
  const admin = client.admin()
  for (const [topic, ms] of Object.entries(topics))
    await admin.createTopic(topic, { partitions, config: { 'retention.ms': String(ms) } })
  const target = { driver: 'sdk', url: server.url } as const
  const stop = async (): Promise<void> => {
    await client.close()
    await server.stop()
    context.remove(data)
  }
  const logloom = async (...args: readonly string[]): Promise<string> =>
    (
      await promisify(execFile)(process.execPath, [
        cli,
        ...args,
        '--url',
        server.url,
        '--format',
        'json',
      ])
    ).stdout
  return { data, admin, target, stop, logloom }
}

async function measureRate(p: Params, context: BenchContext, isOn: boolean): Promise<number> {
  context.tick(`throughput with ${isOn ? 'the default window' : 'no window'}`)
  const { target, stop } = await start(context, p, isOn ? undefined : '0', { events: 1000 })
  flushPageCache()
  const { records, seconds } = await produceOnce(target, keyed('events', bulk), {
    seconds: p.seconds,
  })
  await stop()
  return records / seconds
}

async function measureSpace(p: Params, context: BenchContext, keptRecords: number): Promise<Space> {
  context.tick(`space, with ${count(keptRecords)} records that never expire`)
  const windowMs = 1000 * p.windowSeconds
  const measure = async (window: string) => {
    const { data, target, stop } = await start(context, p, window, {
      kept: -1,
      events: windowMs / 10,
    })
    await produceOnce(target, keyed('kept', bulk), { records: Math.max(keptRecords, 1000) })
    const generator = await startGenerator([target])
    await generator.call('start', keyed('events', { kind: 'paced', perSecond: p.perSecond }))
    // Without a window, only the retention must have begun.
    await sleep((window === '0' ? 0.25 : 1.5) * windowMs)
    const samples: number[] = []
    const [before, startedAt] = [await writtenBytesOf(target.url), performance.now()]
    for (let ms = 0; ms < 0.6 * windowMs; ms += sampleMs)
      samples.push(await sleep(sampleMs).then(() => diskBytesOf(data)))
    const written = (await writtenBytesOf(target.url)) - before
    const writtenBytes = (written * windowMs) / (performance.now() - startedAt)
    await generator.call('finish')
    await generator.stop()
    await stop()
    return { bytes: samples.reduce((sum, each) => sum + each, 0) / samples.length, writtenBytes }
  }
  const [off, on] = [await measure('0'), await measure(String(windowMs))]
  return { keptRecords, writtenBytes: off.writtenBytes, offBytes: off.bytes, onBytes: on.bytes }
}

/** The bytes of the log's entries, without the copies that the cleaner has made. */
async function writtenBytesOf(url: string): Promise<number> {
  const metric = await scrapeMetrics(url)
  return metric('logloom_append_bytes_total') - metric('logloom_relocated_bytes_total')
}

async function measureRestore(
  p: Params,
  context: BenchContext,
  laterRecords: number,
): Promise<Restore> {
  context.tick(`restores after ${count(laterRecords)} more records`)
  const { admin, target, stop, logloom } = await start(context, p, '24h', {
    orders: -1,
    events: 1000,
    probe: -1,
  })
  await produceOnce(target, keyed('orders', bulk), { records: p.topicRecords })
  const file = join(context.directory('snapshot'), 'orders.snapshot')
  const topicBytes = (await admin.listTopics()).find(({ topic }) => topic === 'orders')?.bytes ?? 0
  const generator = await startGenerator([target])
  const timed = async (
    work: () => Promise<unknown>,
  ): Promise<readonly [seconds: number, p99: number]> => {
    flushPageCache()
    const startedAt = performance.now()
    const { p99 } = await latencyDuring(generator, probe, async () => void (await work()))
    return [(performance.now() - startedAt) / 1000, p99]
  }
  const rounds = async (work: (round: number) => Promise<unknown>) => {
    const results = []
    for (let round = 0; round < p.rounds; round++) results.push(await timed(() => work(round)))
    return [results.map(([seconds]) => seconds), results.map(([, p99]) => p99)] as const
  }
  const [, usualP99] = await rounds(() => sleep(500 * p.seconds))
  const [snapshot, snapshotP99] = await rounds(async round => {
    await logloom('snapshot', 'create', `${file}.${round}`)
    await logloom(
      'snapshot',
      'restore',
      `${file}.${round}`,
      '--topic',
      'orders',
      '--rename',
      'orders=copy',
    )
    await admin.deleteTopic('copy')
  })
  await produceOnce(target, keyed('events', bulk), { records: laterRecords })
  await admin.deleteTopic('orders')
  const { events } = JSON.parse(await logloom('history')) as { events: { id: number }[] }
  const command = ['restore', '--topic', 'orders', '--before', String(events[0]?.id)]
  const [replay] = await rounds(() => logloom(...command, '--dry-run'))
  const [restore, restoreP99] = await rounds(() =>
    logloom(...command).then(() => admin.deleteTopic('orders')),
  )
  await generator.stop()
  await stop()
  return { laterRecords, topicBytes, snapshot, restore, replay, usualP99, snapshotP99, restoreP99 }
}

function section({ off, on, spaces, restores }: Result, p: Params): Section {
  const seconds = (values: readonly number[]): string => spread(spreadOf(values))
  return {
    body: blocks(
      `One broker with default settings, and keyed records of 200 B in ${p.partitions} partitions. At full speed, it ` +
        `writes ${timesSpread(ratioOf(on, off))} as many records with a [window](../../operate/undo.md) as without ` +
        `one (${count(Math.round(medianOf(off)))} per second, ${p.rounds} alternating rounds).`,
      `The space is the mean size of the data directory under ${count(p.perSecond)} short-lived records per second, ` +
        `with a window of ${p.windowSeconds} s. The cleaner relocates the records that never expire.`,
      table(
        [
          'never expire',
          'written in a window',
          'without',
          'with the window',
          'extra per byte written',
        ],
        spaces.map(each => [
          count(each.keptRecords),
          ...[each.writtenBytes, each.offBytes, each.onBytes].map(bytesText),
          `${number(extraSpace(each))}×`,
        ]),
      ),
      `A topic of ${bytesText(restores[0]?.topicBytes ?? 0)} is restored with the CLI, after more records have aged the ` +
        'log. The replay is the time of a dry run, and is part of the restore. A producer sends 500 records per second.',
      table(
        [
          'later records',
          'snapshot and its restore, s',
          '`restore`, s',
          'replay, s',
          'p99 ms: usual · snapshot · `restore`',
        ],
        restores.map(each => [
          count(each.laterRecords),
          ...[each.snapshot, each.restore, each.replay].map(seconds),
          [each.usualP99, each.snapshotP99, each.restoreP99]
            .map(values => number(medianOf(values)))
            .join(' · '),
        ]),
      ),
    ),
  }
}
