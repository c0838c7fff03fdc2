// Compares single puts, linearizable gets and compare-and-set with etcd, and with NATS KV for reference.

import { alternate, type BenchContext, withContext } from '../context.ts'
import { cpuMsOf } from '../process-usage.ts'
import type { BenchProcess } from '../processes.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, oneLine, spread, table } from '../report/text.ts'
import { NotRunError, type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf, spreadOf } from '../stats.ts'
import {
  type CallsParams,
  type CallsResult,
  type Figures,
  type Operation,
  operations,
  type StoreKind,
  storeKinds,
  valueBytes,
} from './result.ts'
import { type Store, stores } from './stores.ts'

const storeNames: Readonly<Record<StoreKind, string>> = {
  logloom: 'Logloom',
  etcd: 'etcd',
  nats: 'NATS KV',
}
const operationNames = { put: 'put', get: 'get', cas: 'compare-and-set' } as const
const ratiosMin = { put: 2, get: 2, cas: 1 } as const
/** Three brokers on two cores take that long to compile their hot paths. */
const warmUpRounds = 2

export const tableCalls = scenario<CallsParams, CallsResult>({
  name: 'tables-calls',
  group: 'tables',
  title: 'etcd and NATS KV',
  params: {
    tiny: { rounds: 1, seconds: 0.1, nodes: [1], callers: 4, keys: 2 },
    short: { rounds: 5, seconds: 1.5, nodes: [1, 3], callers: 64, keys: 50 },
    full: { rounds: 15, seconds: 5, nodes: [1, 3], callers: 64, keys: 1000 },
  },
  seconds: p => p.nodes.length * (15 + (p.rounds + warmUpRounds) * 13.5 * p.seconds),
  run: async (p, context) => {
    const results: CallsResult[] = []
    for (const nodes of p.nodes)
      results.push(
        await withContext(context.directory('stores'), context.tick, own => run(p, nodes, own)),
      )
    return {
      rows: results.flatMap(({ rows }) => rows),
      notRun: [...new Set(results.flatMap(({ notRun }) => notRun))],
    }
  },
  section,
  printout: ({ rows }) =>
    goalsText(
      rows
        .filter(({ kind }) => kind === 'etcd')
        .flatMap(row =>
          operations.map(operation => ({
            label: `${operationNames[operation]} relative to etcd, ${nodesText(row.nodes)}`,
            value: row[operation].ratio.median,
            min: ratiosMin[operation],
          })),
        ),
    ),
})

interface Side {
  readonly kind: StoreKind
  readonly store: Store
  readonly callers: BenchProcess
}

type Counted = { readonly calls: number; readonly seconds: number }
type Sample = { readonly perSecond: number } & Pick<Figures, 'serverUs' | 'clientUs'>
type Round = Readonly<Record<Operation, Sample>>

async function run(p: CallsParams, nodes: number, context: BenchContext): Promise<CallsResult> {
  const sides: Side[] = []
  const notRun: string[] = []
  for (const kind of storeKinds)
    try {
      const store = await stores[kind](context, nodes)
      const callers = store.startCallers([p.callers, p.keys, valueBytes].map(String))
      context.defer(() => callers.stop())
      await callers.line()
      sides.push({ kind, store, callers })
    } catch (error) {
      if (!(error instanceof NotRunError)) throw error
      notRun.push(error.message)
    }
  for (const side of sides) await measureRound(side, warmUpRounds * p.seconds)
  const rounds = await alternate(context, p.rounds, sides, side => measureRound(side, p.seconds))
  const rows = sides.map(({ kind, store: { version } }, i) => {
    const figuresOf = (operation: Operation): Figures => {
      const valuesOf = (side: number, name: keyof Sample): number[] =>
        (rounds[side] ?? []).map(round => round[operation][name])
      return {
        perSecond: spreadOf(valuesOf(i, 'perSecond')),
        ratio: ratioOf(valuesOf(0, 'perSecond'), valuesOf(i, 'perSecond')),
        serverUs: medianOf(valuesOf(i, 'serverUs')),
        clientUs: medianOf(valuesOf(i, 'clientUs')),
      }
    }
    const [put, get, cas] = [figuresOf('put'), figuresOf('get'), figuresOf('cas')]
    return { kind, nodes, version, put, get, cas }
  })
  return { rows, notRun }
}

async function measureRound({ store, callers }: Side, duration: number): Promise<Round> {
  const serverMs = (): number => store.pids.reduce((sum, pid) => sum + cpuMsOf(pid), 0)
  const call = async (operation: Operation, seconds: number): Promise<Counted> => {
    callers.writeLine(`${operation} ${seconds}`)
    return JSON.parse(await callers.line()) as Counted
  }
  const measure = async (operation: Operation): Promise<Sample> => {
    // An idle process first has to regain its heap size and caches.
    await call(operation, duration / 2)
    const before = { server: serverMs(), client: cpuMsOf(callers.pid) }
    const { calls, seconds } = await call(operation, duration)
    return {
      perSecond: calls / seconds,
      serverUs: ((serverMs() - before.server) * 1000) / calls,
      clientUs: ((cpuMsOf(callers.pid) - before.client) * 1000) / calls,
    }
  }
  return { put: await measure('put'), get: await measure('get'), cas: await measure('cas') }
}

const nodesText = (nodes: number): string => (nodes === 1 ? '1 node' : `${nodes} nodes`)

function section({ rows, notRun }: CallsResult, p: CallsParams): Section {
  return {
    body: blocks(
      `${[...new Set(rows.map(row => row.version))].join(', ')}, each with its own client: the SDK, etcd's Go client,
      and \`@nats-io/kv\`. All sync before the ack. ${p.callers} callers, spread over the nodes, each have their own
      connection, ${count(p.keys)} keys with values of ${bytesText(valueBytes)}, and one outstanding call. Gets are
      linearizable, except on NATS. No compare-and-set conflicts. CPU is per call, and includes all nodes.`,
      table(
        ['nodes', 'operation', 'store', 'calls/s', 'server CPU µs', 'client CPU µs'],
        p.nodes.flatMap(nodes =>
          operations.flatMap(operation =>
            rows
              .filter(row => row.nodes === nodes)
              .map(({ kind, [operation]: { perSecond, serverUs, clientUs } }) => [
                nodes,
                operationNames[operation],
                storeNames[kind],
                spread(perSecond),
                number(serverUs),
                number(clientUs),
              ]),
          ),
        ),
      ),
      notRun.map(reason => `- Not run: ${oneLine(reason)}`).join('\n'),
    ),
    comparisons: [
      {
        label: 'Tables vs etcd, synced',
        cases: rows
          .filter(({ kind }) => kind === 'etcd')
          .flatMap(row =>
            operations.map(each => ({
              name: `${operationNames[each]}, ${nodesText(row.nodes)}`,
              value: row[each].ratio.median,
            })),
          ),
      },
    ],
    headlines: rows
      .filter(({ kind }) => kind === 'etcd')
      .map(row => ({
        label: `Tables versus etcd: calls/s, ${nodesText(row.nodes)}, synced`,
        value: operations
          .map(each => `${number(row[each].ratio.median)}× (${operationNames[each]})`)
          .join(', '),
      })),
  }
}
