// What a log on S3 costs: throughput compared with `file`, and requests at full load, at light load and when idle.

import { setTimeout as sleep } from 'node:timers/promises'
import { cpuMsOf } from '../../test/harness/process-usage.ts'
import { type Minio, startMinio } from '../backends/minio.ts'
import { type Server, startBroker } from '../brokers.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import { Load, type Producers, shapes } from '../nodes/load.ts'
import { scenario } from '../scenario.ts'
import { createDeployment, withAdmin } from './deployment.ts'
import type { DelayProxy } from './proxy.ts'
import {
  type Comparison,
  type Counts,
  type LoadName,
  loads,
  type Params,
  type Result,
  type Sample,
} from './result.ts'
import { goalsTable, section } from './section.ts'

/** Brokers under test, and the processes that store their log. */
interface Target {
  readonly servers: readonly Server[]
  readonly proxy: DelayProxy
  readonly minio: Minio
}

const loadNames = Object.keys(loads) as readonly LoadName[]

const short: Params = {
  delayMs: 50,
  rounds: 5,
  seconds: 2,
  warmSeconds: 4,
  rampSeconds: 1,
  countSeconds: 6,
  brokers: [1, 3],
  producers: 6,
  inFlight: 160,
  lightRate: 100,
  flushIntervalMs: 250,
}

export const storage = scenario<Params, Result>({
  name: 'storage',
  group: 'backends',
  title: 'Throughput and requests on S3',
  params: {
    tiny: {
      ...short,
      delayMs: 1,
      rounds: 1,
      seconds: 0.1,
      warmSeconds: 0,
      rampSeconds: 0,
      countSeconds: 0.1,
      brokers: [2],
      producers: 2,
      inFlight: 1,
      flushIntervalMs: 20,
    },
    short,
    full: { ...short, rounds: 9, seconds: 5, warmSeconds: 10, countSeconds: 30 },
  },
  seconds: p =>
    15 +
    2 * loadNames.length * (p.warmSeconds + p.rounds * (p.rampSeconds + p.seconds + 1)) +
    p.brokers.length * (15 + p.warmSeconds + 5 * (p.rampSeconds + p.countSeconds)),
  run: async (p, context) => {
    const minio = await startMinio(context)
    const comparisons = await withTarget(context, minio, p, { brokers: 1 }, target =>
      compareWithFile(context, target, p),
    )
    const counts: Counts[] = []
    for (const brokers of p.brokers) {
      counts.push(await countRequests(context, minio, p, brokers))
      context.tick(`requests of ${brokers} brokers`)
    }
    return { comparisons, counts }
  },
  section,
  printout: goalsTable,
})

async function compareWithFile(
  context: BenchContext,
  onS3: Target,
  p: Params,
): Promise<readonly Comparison[]> {
  const server = await startBroker(context, { loglet: 'file', gauges: false })
  await createTopics(server)
  const onFile = { ...onS3, servers: [server] }
  const comparisons: Comparison[] = []
  for (const name of loadNames) {
    const [file = [], storage = []] = await withWarmLoad(onFile, name, p, measureFile =>
      withWarmLoad(onS3, name, p, measureS3 =>
        alternate(context, p.rounds, [measureFile, measureS3], measure => measure()),
      ),
    )
    comparisons.push({ load: name, file, storage })
  }
  await server.stop('SIGKILL')
  return comparisons
}

/** Gives `work` a function that measures one round. The load is paused between rounds. */
function withWarmLoad<T>(
  target: Target,
  name: LoadName,
  p: Params,
  work: (measure: () => Promise<Sample>) => Promise<T>,
): Promise<T> {
  return Load.during(fullLoad(target, name, p), async load => {
    await load.run(p.warmSeconds)
    await load.pause()
    return work(async () => {
      flushPageCache()
      await load.resume()
      const measured = await sample(target, load, p.seconds, p)
      await load.pause()
      return measured
    })
  })
}

async function countRequests(
  context: BenchContext,
  minio: Minio,
  p: Params,
  brokers: number,
): Promise<Counts> {
  const { countSeconds, flushIntervalMs } = p
  const atLightLoad = (target: Target): Promise<Sample> =>
    Load.during(lightLoad(target, p), load => sample(target, load, countSeconds, p))
  const flushed = await withTarget(context, minio, p, { brokers, flushIntervalMs }, atLightLoad)
  return withTarget(context, minio, p, { brokers }, async target => {
    const light = await atLightLoad(target)
    await sleep(p.rampSeconds * 1000)
    await target.proxy.takeTraffic()
    await sleep(countSeconds * 1000)
    const idle = await target.proxy.takeTraffic()
    return Load.during(fullLoad(target, 'large', p), async load => {
      await load.run(p.warmSeconds)
      const full = await sample(target, load, countSeconds, p)
      await load.consumeFrom(target.servers.map(({ url }) => url))
      const tailed = await sample(target, load, countSeconds, p)
      return { brokers, full, tailed, light, flushed, idle }
    })
  })
}

/** Runs `work` with new brokers on an empty prefix. */
async function withTarget<T>(
  context: BenchContext,
  minio: Minio,
  { delayMs }: Params,
  { brokers, flushIntervalMs }: { readonly brokers: number; readonly flushIntervalMs?: number },
  work: (target: Target) => Promise<T>,
): Promise<T> {
  const { proxy, addBroker } = await createDeployment(context, minio, flushIntervalMs)
  const first = await addBroker(brokers === 1 ? undefined : 'n1')
  const names = Array.from({ length: brokers - 1 }, (_, i) => `n${i + 2}`)
  const others = await Promise.all(names.map(name => addBroker(name)))
  const servers = [first, ...others]
  await createTopics(first)
  await proxy.takeTraffic(delayMs)
  const result = await work({ servers, proxy, minio })
  await Promise.all(servers.map(server => server.stop('SIGKILL')))
  return result
}

function createTopics(server: Server): Promise<void> {
  return withAdmin(server, async admin => {
    for (const topic of loadNames)
      await admin.createTopic({ topic, partitions: loads[topic].partitions })
  })
}

function fullLoad({ servers }: Target, load: LoadName, { producers, inFlight }: Params): Producers {
  const { partitions } = loads[load]
  const urls = Array.from({ length: producers }, (_, i) => servers[i % servers.length]?.url ?? '')
  return { urls, topic: load, partitions, shape: shapes[load], pace: { inFlight } }
}

function lightLoad({ servers }: Target, { lightRate }: Params): Producers {
  return {
    urls: servers.map(({ url }) => url),
    topic: 'large',
    partitions: loads.large.partitions,
    shape: shapes.single,
    pace: { perSecond: lightRate * servers.length },
  }
}

/** Measures a running load. @throws if a send has failed */
async function sample(
  { servers, proxy, minio }: Target,
  load: Load,
  seconds: number,
  { rampSeconds }: Params,
): Promise<Sample> {
  const cpuMs = (): Sample['cpuMs'] => ({
    clients: cpuMsOf(load.producersPid),
    brokers: servers.reduce((sum, { process }) => sum + cpuMsOf(process.pid), 0),
    minio: cpuMsOf(minio.pid),
    proxy: cpuMsOf(proxy.pid),
  })
  const ramp = await load.run(rampSeconds)
  await proxy.takeTraffic()
  const before = cpuMs()
  let stats = await load.run(seconds)
  let elapsed = stats.seconds
  // Extend a short measurement until it includes an ack.
  for (; stats.records === 0 && load.errors === 0; elapsed += stats.seconds)
    stats = await load.run(seconds)
  const after = cpuMs()
  if (load.errors > 0)
    throw new Error(`a send failed: ${ramp.firstError ?? stats.firstError ?? 'in the warm-up'}`)
  return {
    seconds: elapsed,
    producedMb: stats.produced,
    consumedMb: stats.consumed,
    p50: stats.p50,
    p99: stats.p99,
    cpuMs: {
      clients: after.clients - before.clients,
      brokers: after.brokers - before.brokers,
      minio: after.minio - before.minio,
      proxy: after.proxy - before.proxy,
    },
    traffic: await proxy.takeTraffic(),
  }
}
