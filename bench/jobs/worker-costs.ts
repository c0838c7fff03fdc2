// What jobs with ids cost besides time: log entries, bytes on the wire, and throughput after another worker's crash.

import { once } from 'node:events'
import { type AddressInfo, createConnection, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../client/index.ts'
import type { BenchContext } from '../context.ts'
import { type LoadGenerator, produceOnce, withGenerator } from '../load/generator.ts'
import type { Target } from '../load/load.ts'

export interface CostParams {
  readonly jobs: number
  /** How long the survivor is measured before the kill, and after the locks have expired. */
  readonly seconds: number
}

export interface WorkerCosts {
  readonly entriesPerJob: number
  readonly bytesPerJob: number
  /** Relative to the same worker before the kill. */
  readonly survivorRatio: number
}

export const slowWorker = { concurrency: 4, handlerMs: 50 }
export const killedWorker = { concurrency: 20, handlerMs: 250, lockMs: 2000 }

export async function measureCosts(
  context: BenchContext,
  url: string,
  p: CostParams,
): Promise<WorkerCosts> {
  const client = await connect(url)
  context.defer(() => client.close())
  return {
    entriesPerJob: await measureEntries(client, url, p.jobs),
    bytesPerJob: await measureBytes(url, Math.ceil(p.jobs / 4)),
    survivorRatio: await measureSurvivor(client, url, p.seconds),
  }
}

const jobsAt = (url: string): Target => ({
  driver: 'jobs',
  url,
  lockMs: killedWorker.lockMs,
})

/** Adds the jobs at once, so that they share batches. @returns how many */
async function addJobs(url: string, topic: string, records: number): Promise<number> {
  const load = {
    topic,
    records: { value: 'event' },
    shape: { kind: 'closed', callers: records },
  } as const
  return (await produceOnce(jobsAt(url), load, { records })).records
}

async function measureEntries(client: Client, url: string, count: number): Promise<number> {
  const jobs = await addJobs(url, 'entries', count)
  const { tail } = await client.admin().describeLog()
  await withGenerator([jobsAt(url)], worker => worker.call('work', 'entries', jobs, 1, 0))
  return ((await client.admin().describeLog()).tail - tail) / jobs
}

/** Counts all TCP payload from the broker to the worker, in a proxy. */
async function measureBytes(url: string, count: number): Promise<number> {
  const jobs = await addJobs(url, 'bytes', count)
  const { hostname: host, port } = new URL(url)
  let bytes = 0
  const proxy = createServer({ noDelay: true }, worker => {
    const broker = createConnection({ host, port: Number(port), noDelay: true })
    broker.on('data', chunk => {
      bytes += chunk.length
    })
    worker.on('error', () => broker.destroy()).pipe(broker)
    broker.on('error', () => worker.destroy()).pipe(worker)
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  const target = jobsAt(`ws://127.0.0.1:${(proxy.address() as AddressInfo).port}`)
  const { concurrency, handlerMs } = slowWorker
  try {
    await withGenerator([target], worker =>
      worker.call('work', 'bytes', jobs, concurrency, handlerMs),
    )
  } finally {
    proxy.close()
  }
  return bytes / jobs
}

async function measureSurvivor(client: Client, url: string, seconds: number): Promise<number> {
  const { concurrency, handlerMs, lockMs } = killedWorker
  const ms = seconds * 1000
  await addJobs(url, 'crash', Math.ceil((4 * (ms + lockMs) * concurrency) / handlerMs))
  const measure = async (survivor: LoadGenerator, victim: LoadGenerator): Promise<number> => {
    for (const worker of [survivor, victim])
      await worker.call('startWork', 'crash', concurrency, handlerMs)
    await sleep(2.5 * handlerMs)
    const before = await measureRate(survivor, ms)
    process.kill(victim.pid, 'SIGKILL')
    const after = await measureRate(survivor, lockMs + ms)
    const { waiting } = await client.jobs('crash').counts()
    if (waiting === 0) throw new Error('the survivor has run out of jobs')
    return after / before
  }
  const targets = [jobsAt(url)]
  return withGenerator(targets, survivor =>
    withGenerator(targets, victim => measure(survivor, victim)),
  )
}

async function measureRate(worker: LoadGenerator, ms: number): Promise<number> {
  await worker.call('sample')
  await sleep(ms)
  const { records, seconds } = await worker.call('sample')
  return records / seconds
}
