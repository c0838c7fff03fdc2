// What undo costs a broker with default settings: the write throughput of the default window, against none, and the
// bytes, the time and a producer's latency for undeleting a topic. Everything is measured from outside the broker.

import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { programOf } from '../brokers.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import { latencyDuring, probeLoad } from '../load/common-loads.ts'
import { produceOnce, startGenerator } from '../load/generator.ts'
import type { Load } from '../load/load.ts'
import { type Goal, goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, spread, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf, spreadOf } from '../stats.ts'
import { bulk, keyed, startHistoryBroker, writtenBytesOf } from './history-broker.ts'

const batchings = ['full', 'single'] as const
type Batching = (typeof batchings)[number]

interface Params {
  readonly partitions: number
  readonly rateRounds: number
  /** Of each round that measures the throughput, or the usual latency. */
  readonly seconds: number
  readonly undeleteRounds: number
  /** The records of the deleted topic: in full batches, and in batches of about one record. */
  readonly fullRecords: number
  readonly singleRecords: number
  /** A built checkout or a git revision that undeletes too, or empty. */
  readonly baseline: string
}

interface Undelete {
  readonly topicBytes: number
  readonly appendedBytes: number
  /** Of the command, and of its dry run, which replays the log. Both include the start of the CLI. */
  readonly seconds: number
  readonly replaySeconds: number
  /** A producer's p99 in ms. */
  readonly usualP99: number
  readonly p99: number
}

interface Undeletes {
  readonly batching: Batching
  readonly now: readonly Undelete[]
  readonly baseline: readonly Undelete[]
}

interface Result {
  /** Records per second without a window and with the default one, for each round. */
  readonly off: readonly number[]
  readonly on: readonly number[]
  readonly undeletes: readonly Undeletes[]
}

const probe = probeLoad('probe', 200, { kind: 'paced', perSecond: 500 })

const short: Params = {
  partitions: 100,
  rateRounds: 9,
  seconds: 3,
  undeleteRounds: 3,
  fullRecords: 4_650_000,
  singleRecords: 100_000,
  baseline: '',
}

export const undo = scenario<Params, Result>({
  name: 'scale-undo',
  group: 'scale',
  title: 'Undo',
  isOptIn: true,
  params: {
    tiny: {
      ...short,
      partitions: 4,
      rateRounds: 1,
      seconds: 0.1,
      undeleteRounds: 1,
      fullRecords: 1000,
      singleRecords: 100,
    },
    short,
    full: { ...short, rateRounds: 15, undeleteRounds: 5, singleRecords: 1_000_000 },
  },
  seconds: p =>
    2 * p.rateRounds * (p.seconds + 2) +
    p.undeleteRounds * (p.fullRecords / 300_000 + p.singleRecords / 10_000 + 4 * p.seconds),
  async run(p, context) {
    const checkout = resolveBaseline(p.baseline, context)
    const [off = [], on = []] = await alternate(context, p.rateRounds, ['0', undefined], window =>
      measureRate(p, context, window),
    )
    const undeletes: Undeletes[] = []
    for (const batching of batchings) {
      const sides = checkout === undefined ? [undefined] : [undefined, checkout]
      const [now = [], baseline = []] = await alternate(context, p.undeleteRounds, sides, side =>
        measureUndelete(p, context, batching, side),
      )
      undeletes.push({ batching, now, baseline })
    }
    return { off, on, undeletes }
  },
  section,
  printout: (result, p) => blocks(section(result, p).body, goalsText(goalsOf(result))),
})

async function measureRate(
  { partitions, seconds }: Params,
  context: BenchContext,
  window: string | undefined,
): Promise<number> {
  const { target, stop } = await startHistoryBroker(context, {
    window,
    partitions,
    topics: { events: 1000 },
  })
  flushPageCache()
  const result = await produceOnce(target, keyed('events', bulk), { seconds })
  await stop()
  return result.records / result.seconds
}

async function measureUndelete(
  p: Params,
  context: BenchContext,
  batching: Batching,
  checkout: string | undefined,
): Promise<Undelete> {
  const { admin, target, stop } = await startHistoryBroker(context, {
    checkout,
    // Release 0.24.0 has no window by default.
    window: checkout && '1h',
    partitions: p.partitions,
    topics: { orders: -1, probe: -1 },
  })
  const single: Load = {
    ...keyed('orders', { kind: 'closed', callers: 32 }),
    producer: { lingerMs: 0 },
  }
  if (batching === 'single') await produceOnce(target, single, { records: p.singleRecords })
  else await produceOnce(target, keyed('orders', bulk), { records: p.fullRecords })
  const sizeOfTopic = async (): Promise<number> =>
    (await admin.listTopics()).find(({ topic }) => topic === 'orders')?.bytes ?? 0
  const topicBytes = await sizeOfTopic()
  await admin.deleteTopic('orders')
  const [event] = (await admin.describeHistory()).events
  const command = ['restore', '--topic', 'orders', '--before', `${event?.id}`, '--url', target.url]
  const restore = async (...flags: readonly string[]): Promise<number> => {
    const startedAt = performance.now()
    await promisify(execFile)(process.execPath, [programOf(checkout), ...command, ...flags])
    return (performance.now() - startedAt) / 1000
  }
  const generator = await startGenerator([target])
  flushPageCache()
  // The first run warms up the producer.
  await latencyDuring(generator, probe, () => sleep(300 * p.seconds))
  const usual = await latencyDuring(generator, probe, () => sleep(1000 * p.seconds))
  const replaySeconds = await restore('--dry-run')
  const writtenBefore = await writtenBytesOf(target.url)
  let seconds = 0
  const { p99 } = await latencyDuring(generator, probe, async () => {
    seconds = await restore()
  })
  const appendedBytes = (await writtenBytesOf(target.url)) - writtenBefore
  if ((await sizeOfTopic()) !== topicBytes) throw new Error('the restored topic has another size')
  await generator.stop()
  await stop()
  return { topicBytes, appendedBytes, seconds, replaySeconds, usualP99: usual.p99, p99 }
}

const median = (rounds: readonly Undelete[], figure: (round: Undelete) => number): number =>
  medianOf(rounds.map(figure))
const appendedShare = (round: Undelete): number => round.appendedBytes / round.topicBytes
const afterReplay = (round: Undelete): number => Math.max(0, round.seconds - round.replaySeconds)

function goalsOf({ off, on, undeletes }: Result): readonly Goal[] {
  return [
    {
      label: 'write throughput with the default window, against none',
      value: ratioOf(on, off).median,
      min: 0.97,
    },
    ...undeletes.flatMap(({ batching, now, baseline }) => [
      {
        label: `${batching}: bytes appended per byte of the topic`,
        value: median(now, appendedShare),
        max: 0.05,
      },
      {
        label: `${batching}: time without the replay, against the baseline's`,
        value:
          baseline.length === 0 || batching !== 'full'
            ? undefined
            : median(now, afterReplay) / median(baseline, afterReplay),
        max: 0.1,
      },
      {
        label: `${batching}: a producer's p99 against its usual`,
        value: median(now, each => each.p99 / each.usualP99),
        max: 2,
      },
    ]),
  ]
}

function section({ off, on, undeletes }: Result, p: Params): Section {
  const row = (
    batching: Batching,
    build: string,
    rounds: readonly Undelete[],
  ): readonly string[] => [
    `${bytesText(median(rounds, each => each.topicBytes))} in ${batching === 'full' ? 'full' : 'tiny'} batches`,
    build,
    `${number(median(rounds, appendedShare))}×`,
    spread(spreadOf(rounds.map(each => each.seconds))),
    number(median(rounds, afterReplay)),
    `${number(median(rounds, each => each.usualP99))} · ${number(median(rounds, each => each.p99))}`,
  ]
  return {
    body: blocks(
      `One broker with default settings, and keyed records of 200 B in ${p.partitions} partitions. At full speed and ` +
        `with a retention of a second, it writes ${timesSpread(ratioOf(on, off))} as many records with the default ` +
        `[window](../../operate/undo.md) as without one (${count(Math.round(medianOf(off)))} per second, ` +
        `${p.rateRounds} alternating rounds).`,
      'A deleted topic is restored with the CLI, while a producer sends 500 records per second to another one. The ' +
        "appended bytes include that producer's. The time without the replay is what the command takes more than its " +
        `dry run. Each of the ${p.undeleteRounds} rounds has a new broker.`,
      table(
        [
          'topic',
          'build',
          'bytes appended',
          '`restore`, s',
          'without the replay, s',
          'p99 ms: usual · meanwhile',
        ],
        undeletes.flatMap(({ batching, now, baseline }) => [
          row(batching, 'this one', now),
          ...(baseline.length > 0 ? [row(batching, `\`${p.baseline}\``, baseline)] : []),
        ]),
      ),
    ),
  }
}
