// What a write costs the broker, depending on how many watchers a table has and how many of them match.

import { type Client, connect } from '../../client/index.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { anonymousBytesOf, trackUsage } from '../process-usage.ts'
import { blocks, bytesText, count, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { valueBytes } from './result.ts'

interface Params {
  readonly rounds: number
  readonly watchers: readonly number[]
  /** Per round, when at most one watcher matches. */
  readonly writes: number
}

const matches = ['none', 'one', 'all'] as const
type Match = (typeof matches)[number]

interface Row {
  readonly watchers: number
  /** The broker's anonymous resident memory once all watches have started. */
  readonly bytes: number
  /** Broker CPU time per write, in µs. */
  readonly us: Readonly<Record<Match, Spread>>
}

interface Side {
  readonly watchers: number
  readonly bytes: number
  measure(match: Match): Promise<number>
}

const value = Buffer.alloc(valueBytes, 'v')
const watchersPerConnection = 10
/** Writes that match all watchers are this many times rarer. */
const broadcastShare = 200

export const tableWatchers = scenario<Params, readonly Row[]>({
  name: 'tables-watchers',
  group: 'tables',
  title: 'Watchers',
  params: {
    tiny: { rounds: 1, watchers: [20], writes: 20 },
    short: { rounds: 5, watchers: [500, 5000], writes: 1000 },
    full: { rounds: 9, watchers: [500, 5000, 50_000], writes: 10_000 },
  },
  seconds: p => p.watchers.length * (5 + (p.rounds * p.writes) / 500),
  run: async (p, context) => {
    const sides: Side[] = []
    for (const watchers of p.watchers) sides.push(await startSide(context, watchers, p.writes))
    const measure = async (side: Side): Promise<Record<Match, number>> => ({
      none: await side.measure('none'),
      one: await side.measure('one'),
      all: await side.measure('all'),
    })
    for (const side of sides) await measure(side)
    const rounds = await alternate(context, p.rounds, sides, measure)
    return sides.map(({ watchers, bytes }, i) => {
      const of = (match: Match): Spread => spreadOf((rounds[i] ?? []).map(round => round[match]))
      return { watchers, bytes, us: { none: of('none'), one: of('one'), all: of('all') } }
    })
  },
  section,
})

async function startSide(context: BenchContext, watchers: number, writes: number): Promise<Side> {
  const { url, process: broker } = await startBroker(context, { gauges: false })
  const open = async (): Promise<Client> => {
    const client = await connect(url)
    context.defer(() => client.close())
    return client
  }
  const writer = await open()
  await writer.admin().createTable('carts')
  const clients: Client[] = []
  while (clients.length * watchersPerConnection < watchers) clients.push(await open())
  /** Starts a watch. Calling the result waits for its next change. */
  const watch = async (n: number, prefix: string): Promise<() => Promise<unknown>> => {
    const client = clients[n % clients.length] as Client
    const carts = client.table('carts', { as: 'bytes', keyAs: 'text' })
    const states = carts.watch({ prefix })[Symbol.asyncIterator]()
    await states.next()
    return () => states.next()
  }
  const own = await Promise.all(Array.from({ length: watchers }, (_, n) => watch(n, `user-${n}/`)))
  const shared = await Promise.all(Array.from({ length: watchers }, (_, n) => watch(n, 'shared/')))
  const carts = writer.table('carts', { as: 'bytes', keyAs: 'text' })
  const write = (match: Match, n: number): Promise<unknown> => {
    if (match === 'none') return carts.put(`other-${n}/cart`, value)
    const waits = match === 'all' ? shared : own.slice(n, n + 1)
    const key = match === 'all' ? 'shared/cart' : `user-${n}/cart`
    return Promise.all([...waits.map(next => next()), carts.put(key, value)])
  }
  return {
    watchers,
    bytes: anonymousBytesOf(broker.pid),
    measure: async match => {
      const total = match === 'all' ? Math.ceil(writes / broadcastShare) : writes
      const usage = trackUsage(broker.pid)
      for (let i = 0; i < total; i++) await write(match, i % watchers)
      return (usage().cpuMs * 1000) / total
    },
  }
}

function section(rows: readonly Row[]): Section {
  return {
    body: blocks(
      `N watchers follow a prefix of their own, and N more share one prefix; a connection has
      ${2 * watchersPerConnection} watchers. One client puts ${bytesText(valueBytes)} at a time, and waits until the
      matching watchers have the change. The figures are the broker's CPU time per put, by the watchers that match.`,
      table(
        ['N', 'none matches, µs', 'one matches, µs', 'N match, µs', 'memory MB'],
        rows.map(({ watchers, bytes, us }) => [
          count(watchers),
          ...matches.map(match => spread(us[match])),
          number(bytes / 1e6),
        ]),
      ),
    ),
  }
}
