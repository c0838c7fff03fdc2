// Compares Logloom's ZooKeeper listener with ZooKeeper itself, using the same load generator for both.

import { installedZooKeeper } from '../backends/zookeeper.ts'
import { alternate, type BenchContext, withContext } from '../context.ts'
import { trackUsage } from '../process-usage.ts'
import { type BenchProcess, scriptOf, startProcess } from '../processes.ts'
import { scenario } from '../scenario.ts'
import { medianOf, ratioOf, spreadOf } from '../stats.ts'
import {
  type LoadResult,
  partsOf,
  type Row,
  type ServerKind,
  serverKinds,
  type Workload,
  workloads,
  type ZooKeeperParams,
  type ZooKeeperResult,
} from './result.ts'
import { printout, section } from './section.ts'
import { type Servers, startServers } from './servers.ts'

/** An idle process first has to regain its heap size and caches, so each measurement follows an unmeasured run. */
const leadInShare = 0.25
/** A JVM is warm once its compiler takes less than this share of its CPU time in a round. */
const warmJitShare = 0.05
const warmUpFactorMax = 3

/** 48 sessions of 20 requests stay below ZooKeeper's defaults for `maxClientCnxns` and `globalOutstandingLimit`. */
const common = { nodes: [1, 3], sides: serverKinds, workloads, sessions: 48, depth: 20 }

export const zookeeper = scenario<ZooKeeperParams, ZooKeeperResult>({
  name: 'zookeeper',
  group: 'zookeeper',
  title: 'Reads and writes compared with ZooKeeper',
  params: {
    tiny: {
      ...common,
      rounds: 1,
      seconds: 0.05,
      warmUpRounds: 0,
      nodes: [1],
      sessions: 3,
      znodes: 2,
    },
    short: { ...common, rounds: 5, seconds: 0.8, warmUpRounds: 2, znodes: 100 },
    full: { ...common, rounds: 15, seconds: 5, warmUpRounds: 2, znodes: 1000 },
  },
  seconds: p =>
    p.nodes.length *
    p.sides.length *
    (5 + (p.rounds + 1.5 * p.warmUpRounds) * p.workloads.length * 1.5 * p.seconds),
  run: async (p, context) => {
    requireKnown('sides', p.sides, serverKinds)
    requireKnown('workloads', p.workloads, workloads)
    if (p.sides.includes('zookeeper')) installedZooKeeper()
    const results: ZooKeeperResult[] = []
    for (const nodes of p.nodes)
      results.push(
        await withContext(context.directory('servers'), context.tick, own => run(p, nodes, own)),
      )
    return { versions: results[0]?.versions ?? [], rows: results.flatMap(({ rows }) => rows) }
  },
  section,
  printout,
})

interface Side extends Servers {
  readonly kind: ServerKind
  readonly client: BenchProcess
}

interface Sample extends LoadResult {
  readonly serverMs: number
  readonly jitMs: number
  readonly clientMs: number
}

function requireKnown(name: string, values: readonly string[], known: readonly string[]): void {
  const unknown = values.find(value => !known.includes(value))
  if (unknown !== undefined)
    throw new Error(`--set ${name}: ${unknown} is unknown. Use ${known.join(', ')}`)
}

async function run(
  p: ZooKeeperParams,
  nodes: number,
  context: BenchContext,
): Promise<ZooKeeperResult> {
  const sides: Side[] = []
  for (const kind of p.sides) {
    const servers = await startServers[kind](context, nodes)
    const args = [p.sessions, p.depth, p.znodes, ...servers.ports].map(String)
    const client = startProcess(scriptOf('zookeeper/load-client.js'), args)
    context.defer(() => client.stop())
    await client.line()
    sides.push({ ...servers, kind, client })
  }
  for (const side of sides) await warmUp(side, p, context)
  const rounds = await alternate(context, p.rounds, sides, side => measureRound(side, p))
  const rows = p.workloads.flatMap((workload, i) => {
    const samplesOf = (kind: ServerKind): readonly Sample[] =>
      (rounds[p.sides.indexOf(kind)] ?? []).map(round => round[i] as Sample)
    const logloom = samplesOf('logloom').map(rateOf)
    return p.sides.map((kind): Row => {
      const samples = samplesOf(kind)
      const isCompared = kind === 'zookeeper' && logloom.length > 0
      const ratio = isCompared ? { ratio: ratioOf(logloom, samples.map(rateOf)) } : {}
      return { nodes, workload, kind, ...figuresOf(workload, samples), ...ratio }
    })
  })
  return { versions: sides.map(({ version }) => version), rows }
}

async function warmUp(side: Side, p: ZooKeeperParams, context: BenchContext): Promise<void> {
  for (let round = 1; round <= p.warmUpRounds * warmUpFactorMax; round++) {
    const samples = await measureRound(side, p)
    const jitShare = sum(samples.map(s => s.jitMs)) / sum(samples.map(s => s.jitMs + s.serverMs))
    context.tick(`warm-up round ${round} of ${side.version}`)
    if (round >= p.warmUpRounds && jitShare < warmJitShare) return
  }
}

/** @returns a sample for each workload */
async function measureRound(
  { pids, client }: Side,
  p: ZooKeeperParams,
): Promise<readonly Sample[]> {
  const request = (line: string): Promise<string> => {
    client.writeLine(line)
    return client.line()
  }
  const samples: Sample[] = []
  for (const workload of p.workloads) {
    await request(`${workload} ${p.seconds * leadInShare}`)
    const [serverUsages, clientUsage] = [pids.map(trackUsage), trackUsage(client.pid)]
    const load = JSON.parse(await request(`${workload} ${p.seconds}`)) as LoadResult
    const usages = serverUsages.map(usage => usage())
    samples.push({
      ...load,
      serverMs: sum(usages.map(usage => usage.cpuMs)),
      jitMs: sum(usages.map(usage => usage.jitMs)),
      clientMs: clientUsage().cpuMs,
    })
    await request('clean')
  }
  return samples
}

function figuresOf(
  workload: Workload,
  samples: readonly Sample[],
): Omit<Row, 'nodes' | 'workload' | 'kind' | 'ratio'> {
  const usPerRequest = (name: 'serverMs' | 'jitMs' | 'clientMs'): number =>
    medianOf(samples.map(sample => (sample[name] * 1000) / sample.requests))
  const latency = (name: 'p50Ms' | 'p99Ms'): number =>
    medianOf(samples.flatMap(sample => sample[name] ?? []))
  return {
    perSecond: spreadOf(samples.map(rateOf)),
    serverUs: usPerRequest('serverMs'),
    jitUs: usPerRequest('jitMs'),
    clientUs: usPerRequest('clientMs'),
    ...(partsOf(workload)[1] === 'single' && { p50Ms: latency('p50Ms'), p99Ms: latency('p99Ms') }),
  }
}

const rateOf = ({ requests, seconds }: Sample): number => requests / seconds

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0)
