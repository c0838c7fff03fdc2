// What scheduled jobs cost while they wait, how late they arrive, and how a burst of them affects another client.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../client/index.ts'
import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import { commitState, startBroker, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { withGenerator } from '../load/generator.ts'
import type { Latency } from '../load/load.ts'
import { recordSource } from '../load/records.ts'
import { trackUsage } from '../process-usage.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { quantileOf } from '../stats.ts'

interface Params {
  readonly waiting: readonly [number, number]
  readonly idleSeconds: number
  readonly steadySeconds: number
  readonly burst: number
}

interface Idle {
  readonly jobs: number
  readonly heapBytes: number
  readonly cpuMsPerSecond: number
}

interface Delivery {
  readonly nodes: number
  readonly lateness: Latency
  readonly burstSeconds: number
  /** The latency of another client's writes. */
  readonly atRest: Latency
  readonly inBurst: Latency
}

interface Result {
  readonly idle: readonly Idle[]
  readonly deliveries: readonly Delivery[]
}

const duePerSecond = 1000
const addsInFlight = 2000
const dayMs = 86_400_000
const nextEvent = recordSource({ value: 'event' })

export const scheduledJobs = scenario<Params, Result>({
  name: 'jobs-scheduled',
  group: 'jobs',
  title: 'Scheduled jobs',
  params: {
    tiny: { waiting: [100, 1000], idleSeconds: 0.2, steadySeconds: 0.2, burst: 500 },
    short: { waiting: [10_000, 100_000], idleSeconds: 4, steadySeconds: 4, burst: 10_000 },
    full: { waiting: [100_000, 1_000_000], idleSeconds: 30, steadySeconds: 20, burst: 100_000 },
  },
  seconds: p => 10 + p.waiting[1] / 8000 + 3 * p.idleSeconds + 3 * p.steadySeconds + p.burst / 1500,
  run,
  section,
  printout: ({ idle: [few, many], deliveries }) =>
    goalsText([
      {
        label: 'heap, relative to a tenth of the jobs',
        value: few && many && many.heapBytes / few.heapBytes,
        max: 1.2,
      },
      {
        label: 'idle CPU, likewise',
        value: few && many && many.cpuMsPerSecond / few.cpuMsPerSecond,
        max: 1.2,
      },
      ...deliveries.map(({ nodes, lateness }) => ({
        label: `p99 lateness in ms, nodes: ${nodes}`,
        value: lateness.p99,
        max: 100,
      })),
    ]),
})

async function run(p: Params, context: BenchContext): Promise<Result> {
  const brokers = []
  for (const jobs of p.waiting) {
    const broker = await startBroker(context, { gauges: 'live-heap' })
    await withClient(broker.url, async client => {
      const at = Date.now() + dayMs
      // A permutation, so that due times do not arrive in order.
      await schedule(client, 'later', jobs, i => at + ((Math.imul(i, 0x9e3779b1) >>> 0) % dayMs))
      await commitState(client.admin())
    })
    context.tick(`${count(jobs)} jobs are scheduled`)
    brokers.push({ jobs, broker })
  }
  // Both at once, so that they meet the same background load.
  const idle = await Promise.all(
    brokers.map(async ({ jobs, broker }) => {
      await broker.gauges()
      await sleep(p.idleSeconds * 1000)
      const usage = trackUsage(broker.process.pid)
      await sleep(p.idleSeconds * 1000)
      const cpuMsPerSecond = usage().cpuMs / p.idleSeconds
      return { jobs, heapBytes: (await broker.gauges()).heapBytes, cpuMsPerSecond }
    }),
  )
  const deliveries = [await measureDelivery(p, [brokers.at(-1)?.broker.url ?? ''])]
  for (const { broker } of brokers) await broker.stop()
  deliveries.push(
    await measureDelivery(p, (await startCluster(context, 'native', [{}, {}, {}])).urls),
  )
  return { idle, deliveries }
}

async function withClient<T>(url: string, work: (client: Client) => Promise<T>): Promise<T> {
  const client = await connect(url)
  try {
    return await work(client)
  } finally {
    await client.close()
  }
}

/** Adds jobs with ids. Each value has its due time. */
async function schedule(
  client: Client,
  topic: string,
  length: number,
  dueAt: (i: number) => number,
): Promise<void> {
  const jobs = client.jobs(topic)
  await forEachConcurrent(Array.from({ length }), addsInFlight, async (_, i) => {
    await jobs.add({ at: dueAt(i), event: nextEvent().value }, { id: `job-${i}`, at: dueAt(i) })
  })
}

/** @returns how long after its due time a reader has received each job, in ms */
async function receive(client: Client, topic: string, length: number): Promise<readonly number[]> {
  const lateness: number[] = []
  for await (const { value } of client.read<{ at: number }>(topic, {
    from: 'beginning',
    as: 'json',
  })) {
    const ms = Date.now() - (value?.at ?? Infinity)
    if (ms < 0) throw new Error(`a job arrived ${-ms} ms early`)
    if (lateness.push(ms) === length) break
  }
  return lateness
}

function measureDelivery(p: Params, urls: readonly string[]): Promise<Delivery> {
  const url = urls.at(-1) as string
  return withClient(url, async client => {
    /** Schedules the jobs, first due after enough time for that, and returns at that time. */
    const scheduleSoon = async (topic: string, length: number, stepMs: number): Promise<void> => {
      const at = Date.now() + 2000 + (length * urls.length) / 8
      await schedule(client, topic, length, i => at + i * stepMs)
      if (Date.now() > at) throw new Error(`scheduling ${length} jobs took too long`)
      await sleep(at - Date.now() - 100)
    }
    const steady = p.steadySeconds * duePerSecond
    await scheduleSoon('steady', steady, 1000 / duePerSecond)
    const ms = await receive(client, 'steady', steady)
    const lateness = { p50: quantileOf(ms, 0.5), p99: quantileOf(ms, 0.99), max: quantileOf(ms, 1) }
    return withGenerator([{ driver: 'sdk', url }], async generator => {
      const load = {
        topic: 'other',
        records: { value: 'event' },
        shape: { kind: 'paced', perSecond: 200 },
      } as const
      await generator.call('produce', load, { seconds: p.steadySeconds / 5 })
      const atRest = (await generator.call('produce', load, { seconds: p.steadySeconds / 5 }))
        .latency as Latency
      await scheduleSoon('burst', p.burst, 0)
      await generator.call('start', load)
      const burstSeconds = quantileOf(await receive(client, 'burst', p.burst), 1) / 1000
      const inBurst = (await generator.call('finish')).latency as Latency
      return { nodes: urls.length, lateness, burstSeconds, atRest, inBurst }
    })
  })
}

function section({ idle, deliveries }: Result, p: Params): Section {
  const text = ({ p50, p99, max }: Latency): string => [p50, p99, max].map(number).join(' / ')
  return {
    body: blocks(
      `Jobs have an id and about 200 B of JSON. Two idle brokers hold jobs that are due tomorrow. The heap is measured
      after a full GC, and the CPU time over ${p.idleSeconds} s. Single runs.`,
      table(
        ['scheduled jobs', 'heap MB', 'idle CPU ms/s'],
        idle.map(({ jobs, heapBytes, cpuMsPerSecond }) => [
          count(jobs),
          number(heapBytes / 1e6),
          number(cpuMsPerSecond),
        ]),
      ),
      `Then ${count(duePerSecond)} jobs per second are due for ${p.steadySeconds} s, on the second of those brokers and on
      a new cluster. Lateness lasts until a reader has the record. Finally ${count(p.burst)} jobs are due at once, while
      another client writes 200 records per second. Times are p50 / p99 / maximum in ms.`,
      table(
        ['nodes', 'lateness', 'burst s', 'other client at rest', 'during the burst'],
        deliveries.map(d => [
          d.nodes,
          text(d.lateness),
          number(d.burstSeconds),
          text(d.atRest),
          text(d.inBurst),
        ]),
      ),
    ),
  }
}
