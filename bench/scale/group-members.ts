// Many members that join a group at once, and new topics that match a group's pattern: their cost, and the effect on
// other clients.

import { execFileSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type Producer } from '../../client/index.ts'
import { type Server, startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { scriptOf, startProcess } from '../processes.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { quantileOf, type Spread, spreadOf } from '../stats.ts'
import type { JoinTimes } from './join-client.ts'

interface Params {
  readonly rounds: number
  readonly partitions: number
  readonly members: readonly number[]
  /** Numbers of topics that exist before more are created. */
  readonly topics: readonly number[]
  /** Topics to create per measurement. */
  readonly created: number
}

interface Joins extends JoinTimes {
  readonly rebalances: number
  /** Latency of sends to another topic before the joins, in ms. */
  readonly quietP99: number
  /** The same during the joins, counted from when each send was due. */
  readonly p99: number
  readonly worst: number
}

interface JoinRow {
  readonly version: string
  readonly members: number
  readonly joined: Spread
  readonly settled: Spread
  readonly rebalances: Spread
  readonly quietP99: Spread
  readonly p99: Spread
  readonly worst: Spread
}

interface TopicRow {
  readonly version: string
  readonly topics: number
  /** Broker CPU time per created topic, in ms. */
  readonly cpu: Spread
}

interface Result {
  readonly partitions: number
  readonly joins: readonly JoinRow[]
  readonly topics: readonly TopicRow[]
}

/** Path of another version's built checkout, to measure in the same rounds. */
const baseline = process.env.BENCH_BASELINE
/** Overrides the broker's default. */
const handshakes = ['--handshakes-per-second-max', '20000']
const sendEveryMs = 10
/** Duration of the baseline measurement before the first join. */
const quietMs = 500

interface Version {
  readonly name: string
  readonly checkout: string | undefined
}

function versions(): readonly Version[] {
  const now: Version = { name: 'broker', checkout: undefined }
  if (baseline === undefined) return [now]
  const args = ['-C', baseline, 'rev-parse', '--short', 'HEAD']
  const commit = execFileSync('git', args, { encoding: 'utf8' }).trim()
  return [now, { name: `broker at ${commit}`, checkout: baseline }]
}

export const groupMembers = scenario<Params, Result>({
  name: 'scale-group-members',
  group: 'scale',
  title: 'Consumer groups',
  params: {
    tiny: { rounds: 1, partitions: 60, members: [1, 30], topics: [1, 5], created: 2 },
    short: {
      rounds: 5,
      partitions: 1000,
      members: [30, 100, 300],
      topics: [100, 1000],
      created: 50,
    },
    full: {
      rounds: 15,
      partitions: 1000,
      members: [100, 300, 1000],
      topics: [100, 1000, 10_000],
      created: 100,
    },
  },
  seconds: p =>
    p.rounds *
    (p.members.reduce((sum, n) => sum + 1 + n * 0.005, 0) +
      p.topics.reduce((sum, n) => sum + 0.5 + n * 0.0005, 0)),
  run: async (p, context) => {
    const joins = versions().flatMap(version => p.members.map(members => ({ version, members })))
    const topics = versions().flatMap(version =>
      p.topics.map(existing => ({ version, there: existing })),
    )
    const joined = await alternate(context, p.rounds, joins, ({ version, members }) =>
      withBroker(context, version, server => joinAll(server, members, p.partitions)),
    )
    const created = await alternate(context, p.rounds, topics, ({ version, there: existing }) =>
      withBroker(context, version, server => createTopics(server, existing, p.created)),
    )
    return {
      partitions: p.partitions,
      joins: joins.map(({ version, members }, i) => {
        const rounds = joined[i] ?? []
        return {
          version: version.name,
          members,
          joined: spreadOf(rounds.map(m => m.joinedMs)),
          settled: spreadOf(rounds.map(m => m.settledMs)),
          rebalances: spreadOf(rounds.map(m => m.rebalances)),
          quietP99: spreadOf(rounds.map(m => m.quietP99)),
          p99: spreadOf(rounds.map(m => m.p99)),
          worst: spreadOf(rounds.map(m => m.worst)),
        }
      }),
      topics: topics.map(({ version, there: existing }, i) => ({
        version: version.name,
        topics: existing,
        cpu: spreadOf(created[i] ?? []),
      })),
    }
  },
  section,
})

function section({ partitions, joins, topics }: Result): Section {
  // A `BENCH_BASELINE` version is for developers and appears only in the stored result.
  const isCurrent = ({ version }: JoinRow | TopicRow): boolean => version === 'broker'
  const created = topics.filter(isCurrent)
  return {
    body: blocks(
      `All members join a group with ${count(partitions)} partitions at once, while another client produces every
      ${sendEveryMs} ms. A new topic that matches a group's pattern costs
      ${created.map(r => number(r.cpu.median)).join(' / ')} ms of CPU with
      ${created.map(r => count(r.topics)).join(' / ')} existing topics.`,
      table(
        ['members', 'ms until stable', 'rebalances', 'produce p99 ms, before', 'during'],
        joins
          .filter(isCurrent)
          .map(r => [
            count(r.members),
            spread(r.settled),
            r.rebalances.median,
            number(r.quietP99.median),
            spread(r.p99),
          ]),
      ),
    ),
  }
}

async function withBroker<T>(
  context: BenchContext,
  { checkout }: Version,
  work: (server: Server) => Promise<T>,
): Promise<T> {
  const data = context.directory('members')
  const server = await startBroker(context, { loglet: 'file', args: handshakes, data, checkout })
  try {
    return await work(server)
  } finally {
    await server.stop()
    context.remove(data)
  }
}

async function joinAll(server: Server, members: number, partitions: number): Promise<Joins> {
  const { url } = server
  const client = await connect(url)
  await client.admin().createTopic({ topic: 'bench', partitions })
  await client.admin().createTopic({ topic: 'other', partitions: 1 })
  const args = [url, 'bench', 'members', String(members), String(partitions)]
  const joining = startProcess(scriptOf('scale/join-client.js'), args)
  try {
    await joining.line()
    const producer = client.producer({ lingerMs: 5 })
    const before = await sendWhile(producer, sleep(quietMs))
    joining.writeLine('join')
    const joined = joining.line()
    const during = await sendWhile(producer, joined)
    const { generation } = await client.admin().describeGroup('members')
    return {
      ...(JSON.parse(await joined) as JoinTimes),
      rebalances: generation ?? 0,
      quietP99: quantileOf(before, 0.99),
      p99: quantileOf(during, 0.99),
      worst: during.reduce((max, ms) => Math.max(max, ms), 0),
    }
  } finally {
    await joining.stop('SIGKILL')
    await client.close()
  }
}

/**
 * Sends records sequentially. To correct for coordinated omission, a slow send also records a latency for each send
 * that became due in the meantime.
 */
async function sendWhile(producer: Producer, until: Promise<unknown>): Promise<readonly number[]> {
  const latencies: number[] = []
  const stop = new AbortController()
  const end = (): void => stop.abort()
  until.then(end, end)
  while (!stop.signal.aborted) {
    const start = performance.now()
    await producer.send('other', { value: 'x' })
    const ms = performance.now() - start
    for (let late = ms; late > 0; late -= sendEveryMs) latencies.push(late)
    await sleep(Math.max(0, sendEveryMs - ms))
  }
  return latencies
}

/** @returns broker CPU time per created topic, in ms */
async function createTopics(server: Server, existing: number, created: number): Promise<number> {
  const client = await connect(server.url)
  const admin = client.admin()
  const create = async (name: string, topics: number): Promise<void> => {
    for (let from = 0; from < topics; from += 100)
      await Promise.all(
        Array.from({ length: Math.min(100, topics - from) }, (_, i) =>
          admin.createTopic({ topic: `${name}-${from + i}`, partitions: 1 }),
        ),
      )
  }
  await create('before', existing)
  const consumer = client.consumer({ groupId: 'finders', pattern: '(before|later)-.*' })
  await consumer.join()
  // Wait for the consumer's initial offset commits, so that they do not count as the cost of a new topic.
  while ((await admin.fetchOffsets('finders')).offsets.length < existing) await sleep(100)
  const { cpuMs: before } = await server.gauges()
  for (let i = 0; i < created; i++) await admin.createTopic({ topic: `later-${i}`, partitions: 1 })
  const cpuMs = (await server.gauges()).cpuMs - before
  await client.close({ timeoutMs: 1000 })
  return cpuMs / created
}
