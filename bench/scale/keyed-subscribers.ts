// What a record costs when each subscriber of a topic has a key filter, beside core NATS with a subject for each.

import { setTimeout as sleep } from 'node:timers/promises'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext, withContext } from '../context.ts'
import { startSubscribers } from '../load/common-loads.ts'
import { startGenerator } from '../load/generator.ts'
import type { Load } from '../load/load.ts'
import { startNatsWebSocket } from '../peers/servers.ts'
import { anonymousBytesOf, trackUsage } from '../process-usage.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  readonly perSecond: number
  /** The first is the baseline. */
  readonly subscribers: readonly number[]
  readonly partitions: readonly number[]
}

interface Setup {
  /** Absent for NATS. */
  readonly partitions?: number
  readonly subscribers: number
}

interface Row extends Setup {
  readonly server: string
  /** The server's CPU time per record, and its ratio to that with the fewest subscribers. */
  readonly us: Spread
  readonly ratio: Spread
  readonly memoryBytes: number
}

interface Side extends Setup {
  readonly server: string
  readonly pid: number
  /** @returns the server's CPU time per record, in µs */
  measure(seconds: number): Promise<number>
}

const topic = 'feed'
const deliveryTimeoutMs = 30_000

export const keyedSubscribers = scenario<Params, readonly Row[]>({
  name: 'scale-keyed-subscribers',
  group: 'scale',
  title: 'Subscribers with a key each',
  params: {
    tiny: { rounds: 1, seconds: 0.2, perSecond: 200, subscribers: [2, 20], partitions: [2] },
    short: {
      rounds: 5,
      seconds: 4,
      perSecond: 2000,
      subscribers: [100, 10_000],
      partitions: [1, 8],
    },
    full: {
      rounds: 9,
      seconds: 60,
      perSecond: 2000,
      subscribers: [100, 10_000],
      partitions: [1, 8],
    },
  },
  seconds: p => (p.partitions.length + 1) * p.subscribers.length * ((p.rounds + 1) * p.seconds + 8),
  run: async (p, context) => {
    const rows: Row[] = []
    // Idle connections cost CPU time for pings, so only one system runs at a time.
    for (const setup of [...p.partitions.map(partitions => ({ partitions })), {}]) {
      const directory = context.directory('servers')
      rows.push(...(await withContext(directory, context.tick, own => compare(own, setup, p))))
    }
    return rows
  },
  section,
})

async function compare(
  context: BenchContext,
  setup: Pick<Setup, 'partitions'>,
  p: Params,
): Promise<readonly Row[]> {
  const sides: Side[] = []
  for (const subscribers of p.subscribers)
    sides.push(await startSide(context, { ...setup, subscribers }, p.perSecond))
  for (const side of sides) await side.measure(p.seconds)
  const rounds = await alternate(context, p.rounds, sides, side => side.measure(p.seconds))
  return sides.map(({ server, subscribers, pid }, i) => ({
    ...setup,
    server,
    subscribers,
    us: spreadOf(rounds[i] ?? []),
    ratio: ratioOf(rounds[i] ?? [], rounds[0] ?? []),
    memoryBytes: anonymousBytesOf(pid),
  }))
}

async function startSide(context: BenchContext, setup: Setup, perSecond: number): Promise<Side> {
  const { partitions, subscribers } = setup
  const { url, pid, version } = await (partitions === undefined
    ? startNatsWebSocket(context)
    : startLogloom(context))
  const isNats = partitions === undefined
  const writer = await startGenerator([{ driver: isNats ? 'nats-websocket' : 'sdk', url }])
  context.defer(() => writer.stop())
  if (!isNats) await writer.call('create', topic, partitions)
  const readers = await startSubscribers({
    protocol: isNats ? 'nats' : 'logloom',
    urls: [url],
    topic,
    count: subscribers,
    partitions: partitions ?? 1,
    isKeyed: true,
  })
  context.defer(() => readers.stop())
  const load: Load = {
    topic,
    records: { value: 'addressed', users: subscribers },
    shape: { kind: 'paced', perSecond },
  }
  let sent = 0
  return {
    ...setup,
    server: version,
    pid,
    measure: async seconds => {
      const usage = trackUsage(pid)
      const { records } = await writer.call('produce', load, { seconds })
      sent += records
      const deadline = performance.now() + deliveryTimeoutMs
      while ((await readers.call('receivedEvents')) !== sent) {
        if (performance.now() > deadline)
          throw new Error(`${version} did not deliver ${sent} records`)
        await sleep(10)
      }
      return (usage().cpuMs * 1000) / records
    },
  }
}

async function startLogloom(context: BenchContext): ReturnType<typeof startNatsWebSocket> {
  const { url, process } = await startBroker(context, { gauges: false })
  return { url, pid: process.pid, version: 'Logloom' }
}

function section(rows: readonly Row[], { perSecond, seconds, subscribers }: Params): Section {
  return {
    body: blocks(
      `The SDK sends ${count(perSecond)} records of 200 B per second to one topic, each with a random user's key, in
      rounds of ${seconds} s. Each user has a WebSocket with a [key filter](../../develop/read.md#filters) on all partitions,
      and checks that it gets exactly its records, in order. Core NATS has a subject for each user; unlike Logloom, it
      stores and acknowledges nothing. The ratio is to ${count(subscribers[0] ?? 0)} subscribers.`,
      table(
        ['server', 'partitions', 'subscribers', 'CPU per record, µs', 'ratio', 'memory MB'],
        rows.map(row => [
          row.server,
          row.partitions ?? '',
          count(row.subscribers),
          spread(row.us),
          spread(row.ratio),
          number(row.memoryBytes / 1e6),
        ]),
      ),
    ),
  }
}
