// What a mirror costs its primary: throughput at full load, latency at a steady rate, and requests.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Admin, connect } from '../../client/index.ts'
import { trackUsage } from '../../test/harness/process-usage.ts'
import { type Minio, startMinio } from '../backends/minio.ts'
import { type Server, startBroker } from '../brokers.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import { Load, type Producers, shapes } from '../nodes/load.ts'
import { scenario } from '../scenario.ts'
import { type DelayProxy, requestsOf, startProxy } from '../storage/proxy.ts'
import {
  type CaseName,
  cases,
  goalsTable,
  type Params,
  type Result,
  type Sample,
  type SideName,
  section,
  sides,
} from './cost-section.ts'
import { startMirror, untilCaughtUp } from './mirrored.ts'

interface Side {
  readonly server: Server
  readonly admin: Admin
  readonly proxy: DelayProxy
}

const caseNames = Object.keys(cases) as readonly CaseName[]
const allSides = Object.keys(sides) as readonly SideName[]
const lagPollMs = 100

const short: Params = {
  delayMs: 50,
  rounds: 5,
  sides: allSides,
  seconds: 2,
  warmSeconds: 2,
  producers: 4,
  inFlight: 64,
  steadyRate: 500,
}

export const mirrorCost = scenario<Params, Result>({
  name: 'mirror',
  group: 'backends',
  title: 'The cost of a mirror',
  params: {
    tiny: {
      ...short,
      delayMs: 1,
      rounds: 1,
      seconds: 0.1,
      warmSeconds: 0,
      producers: 1,
      inFlight: 1,
    },
    short,
    full: { ...short, seconds: 4, warmSeconds: 3 },
  },
  seconds: p =>
    caseNames.length * p.sides.length * (4 + p.warmSeconds + p.rounds * (p.seconds + 2)),
  run: async (p, context) => {
    const minio = await startMinio(context)
    const rows: Result['rows'][number][] = []
    for (const name of caseNames) {
      const started: Side[] = []
      for (const side of p.sides) started.push(await startSide(context, minio, side, name, p))
      const samples = await withLoads(started, name, p, measures =>
        alternate(context, p.rounds, measures, measure => measure()),
      )
      rows.push(...p.sides.map((side, i) => ({ name, side, samples: samples[i] ?? [] })))
      for (const { server } of started) await server.stop('SIGKILL')
    }
    return { rows }
  },
  section,
  printout: goalsTable,
})

async function startSide(
  context: BenchContext,
  minio: Minio,
  name: SideName,
  load: CaseName,
  p: Params,
): Promise<Side> {
  const { acks } = sides[name]
  const proxy = await startProxy(context, minio.port)
  const server = await startBroker(context, { env: minio.env, gauges: false })
  const client = await connect(server.url)
  context.defer(() => client.close())
  const admin = client.admin()
  await admin.createTopic({ topic: 'bench', partitions: cases[load].partitions })
  if (acks !== undefined) await startMirror(admin, minio, proxy, acks)
  await proxy.takeTraffic(p.delayMs)
  return { server, admin, proxy }
}

/** Gives `work` a function for each side that measures one round. The loads are paused between rounds. */
function withLoads<T>(
  [side, ...rest]: readonly Side[],
  name: CaseName,
  p: Params,
  work: (measures: readonly (() => Promise<Sample>)[]) => Promise<T>,
): Promise<T> {
  if (side === undefined) return work([])
  return Load.during(describeLoad(side, name, p), async load => {
    await load.run(p.warmSeconds)
    await load.pause()
    await untilCaughtUp(side.admin)
    return withLoads(rest, name, p, others => work([() => sample(side, load, p), ...others]))
  })
}

function describeLoad({ server }: Side, name: CaseName, p: Params): Producers {
  const { partitions, shape, isSteady } = cases[name]
  return {
    urls: Array.from({ length: isSteady ? 1 : p.producers }, () => server.url),
    topic: 'bench',
    partitions,
    shape: shapes[shape],
    pace: isSteady ? { perSecond: p.steadyRate } : { inFlight: p.inFlight },
  }
}

async function sample({ server, admin, proxy }: Side, load: Load, p: Params): Promise<Sample> {
  flushPageCache()
  await load.resume()
  await load.run(p.seconds / 3)
  await proxy.takeTraffic()
  const usage = trackUsage(server.process.pid)
  const running = new AbortController()
  const lag = maxLagMs(admin, running.signal)
  const { seconds, produced, p99 } = await load.run(p.seconds)
  const { cpuMs, mainMs } = usage()
  const requests = requestsOf(await proxy.takeTraffic())
  running.abort()
  await load.pause()
  if (load.errors > 0) throw new Error(`${load.errors} sends failed`)
  await untilCaughtUp(admin)
  return { seconds, producedMb: produced, p99, cpuMs, mainMs, requests, lagMs: await lag }
}

/** The side without a mirror gets the same requests. */
async function maxLagMs(admin: Admin, signal: AbortSignal): Promise<number> {
  let lagMs = 0
  for (; !signal.aborted; await sleep(lagPollMs))
    lagMs = Math.max(lagMs, (await admin.describeLog()).mirror?.lagMs ?? 0)
  return lagMs
}
