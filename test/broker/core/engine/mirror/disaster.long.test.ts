// Real processes and MinIO: kill -9 under load, all disks deleted, and the commands of the guide. The clients keep
// running, and reach the promoted broker at the old address.
//
// Areas: loglets/mirror, broker/start

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type Client, connect } from '../../../../../client/index.ts'
import { backendProgram } from '../../../../harness/installed.ts'
import { startMinio } from '../../../../support/backends/minio-server.ts'
import {
  type BrokerProcess,
  runCli,
  startBrokerProcess,
} from '../../../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../../../support/cluster.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'
import { until } from '../../../../support/until.ts'

interface Primary {
  readonly urls: readonly string[]
  /** Kills the node that ships the log, and starts it again. */
  readonly restartShipper: (node: string) => Promise<void>
  readonly kill: () => Promise<unknown>
}

const timeouts = { requestTimeoutMs: 120_000, deliveryTimeoutMs: 120_000, retryBackoffMaxMs: 200 }

async function startBucket(): Promise<(prefix: string) => string> {
  const program = backendProgram('minio')
  if ('skip' in program) throw new Error(program.skip)
  const minio = await startMinio(program.path)
  vi.stubEnv('AWS_ACCESS_KEY_ID', minio.credentials.accessKeyId)
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', minio.credentials.secretAccessKey)
  onTestFinished(async () => {
    vi.unstubAllEnvs()
    await minio.close()
  })
  return prefix => `s3://${minio.address(prefix)}`
}

async function startBroker(
  data: string,
  url: string | undefined,
  ...args: string[]
): Promise<BrokerProcess> {
  const port = url === undefined ? 0 : Number(new URL(url).port)
  const broker = await startBrokerProcess({ data, port, args })
  onTestFinished(async () => void (await broker.kill('SIGKILL')))
  return broker
}

async function startPrimary(directory: string, nodes: number): Promise<Primary> {
  if (nodes === 1) {
    let broker = await startBroker(directory, undefined)
    return {
      urls: [broker.url],
      restartShipper: async () => {
        await broker.kill('SIGKILL')
        broker = await startBroker(directory, broker.url)
      },
      kill: () => broker.kill('SIGKILL'),
    }
  }
  const cluster = await ClusterOfProcesses.start(directory, nodes)
  onTestFinished(() => cluster.close())
  return {
    urls: cluster.urls,
    restartShipper: async node => {
      const i = cluster.names.indexOf(node)
      await cluster.kill(i)
      await cluster.startNode(i)
    },
    kill: () => Promise.all(cluster.names.map((_, i) => cluster.kill(i))),
  }
}

async function logloom(url: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCli([...args, '--url', url])
  expect(code, stdout + stderr).toBe(0)
  return stdout
}

/** Each step writes a record, a job and a row with its number. A group and a worker process them. */
class Application {
  /** The steps whose three writes were acknowledged. */
  readonly acked: number[] = []
  readonly unknown: number[] = []
  readonly consumed: number[] = []
  readonly worked = new Set<number>()
  private readonly client: Client
  private readonly offsets = new Map<number, number>()
  private readonly readers: Promise<unknown>[] = []
  private isStopped = false
  private writing: Promise<void> = Promise.resolve()

  constructor(client: Client) {
    this.client = client
  }

  async start(): Promise<void> {
    const { client } = this
    await client.admin().createTopic('events', { partitions: 1 })
    await client.admin().createTable('steps')
    const consumer = client.consumer({
      groupId: 'billing',
      topics: ['events'],
      autoOffsetReset: 'earliest',
    })
    const consuming = consumer.run(({ value, offset }) => {
      this.see(offset, Number(value))
      this.consumed.push(Number(value))
    })
    const jobs = client.jobs<number>('emails')
    const working = jobs.work(({ value }) => void this.worked.add(value), {
      recordLockDurationMs: 2000,
    })
    this.readers.push(consuming, working)
    const [producer, table] = [client.producer(), client.table<number>('steps', { as: 'json' })]
    const write = async (): Promise<void> => {
      for (let step = 0; !this.isStopped; step++) {
        const results = await Promise.allSettled([
          producer.send('events', { value: String(step) }),
          jobs.add(step),
          table.put(String(step), step),
          sleep(5),
        ])
        const [sent] = results
        const errors = results.flatMap(result =>
          result.status === 'rejected' ? result.reason : [],
        )
        // A write that was in flight cannot be retried if the mirror lacks its producer's earlier ones.
        for (const error of errors) expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
        if (sent.status === 'fulfilled') this.see(sent.value.offset, step)
        if (errors.length === 0) this.acked.push(step)
        else this.unknown.push(step)
      }
    }
    this.writing = write()
  }

  async untilMore(steps: number): Promise<void> {
    const target = this.acked.length + steps
    await Promise.race([this.writing, until(() => this.acked.length >= target)])
  }

  /** @returns the acknowledged steps that the log lacks */
  async finish(): Promise<readonly number[]> {
    this.isStopped = true
    await this.writing
    const stored: number[] = []
    const options = { from: 'beginning', until: 'end', onLost: 'skip' } as const
    for await (const { value, offset } of this.client.read('events', options)) {
      this.see(offset, Number(value))
      stored.push(Number(value))
    }
    const table = this.client.table<number>('steps', { as: 'json' })
    const lost = this.acked.filter(step => !stored.includes(step))
    // The three writes of the step at either end of the loss may be divided.
    const [first = -2, last = -2] = [lost[0], lost.at(-1)]
    const kept = this.acked.filter(step => step < first - 1 || step > last + 1)
    for (const step of kept) expect((await table.get(String(step)))?.value).toBe(step)
    const pending = () => ({
      jobs: kept.filter(step => !this.worked.has(step)),
      records: kept.filter(step => !this.consumed.includes(step)),
    })
    await expect.poll(pending, { timeout: 20_000 }).toEqual({ jobs: [], records: [] })
    await this.client.close()
    await Promise.all(this.readers)
    return lost
  }

  private see(offset: number, step: number): void {
    expect(this.offsets.get(offset) ?? step, `offset ${offset}`).toBe(step)
    this.offsets.set(offset, step)
  }
}

it.each([
  [1, 'both'],
  [1, 'primary'],
  [3, 'both'],
  [3, 'primary'],
] as const)(
  '%i nodes with acks=%s: a group, a job queue and a table continue',
  async (nodes, acks) => {
    const [specOf, directory] = [await startBucket(), temporaryDirectory()]
    const primary = await startPrimary(join(directory, 'primary'), nodes)
    const [url = ''] = primary.urls
    const client = await connect([...primary.urls], timeouts)
    onTestFinished(() => client.close())
    const application = new Application(client)
    await application.start()
    await application.untilMore(20)
    await logloom(url, 'log', 'mirror', specOf('dr'), '--acks', acks)
    await logloom(url, 'log', 'switch', nodes === 1 ? 'striped:2:file' : 'striped:3:native')
    const { mirror } = await client.admin().describeLog()
    await primary.restartShipper(mirror?.node ?? '')
    await application.untilMore(50)
    const { applied } = await client.admin().describeLog()
    const safe = application.acked.length - 1
    await until(async () => ((await client.admin().describeLog()).mirror?.tail ?? 0) >= applied)
    await application.untilMore(10)

    await primary.kill()
    await rm(join(directory, 'primary'), { recursive: true })
    const cache = join(directory, 'cache')
    const promoted = await startBroker(cache, url, '--storage', specOf('dr'), '--promote')
    expect(promoted.stderr()).toContain(
      acks === 'both' ? 'no acknowledged write is lost' : 'are lost',
    )
    await application.untilMore(20)

    await promoted.kill('SIGTERM')
    await startBroker(join(directory, 'local'), url, '--from-storage', specOf('dr'))
    await logloom(url, 'log', 'move', 'all', 'striped:auto:file')
    await logloom(url, 'log', 'mirror', specOf('dr2'), '--acks', acks)
    await application.untilMore(20)
    const lost = await application.finish()
    // A contiguous run of steps, after what the mirror was known to have.
    const [first = safe] = lost
    expect(lost).toEqual(acks === 'both' ? [] : lost.map((_, i) => first + i))
    if (acks === 'both') expect(application.unknown).toEqual([])
    expect(first).toBeGreaterThanOrEqual(safe - 1)
    expect(await logloom(url, 'log', 'verify')).toMatch(/^ok/)
    await logloom(url, 'health', '--wait', '20')
  },
)

it('a promotion stops all nodes of a cluster that is still running', async () => {
  const [specOf, directory] = [await startBucket(), temporaryDirectory()]
  const cluster = await ClusterOfProcesses.start(join(directory, 'primary'), 3)
  onTestFinished(() => cluster.close())
  await logloom(cluster.urls[2] as string, 'log', 'mirror', specOf('dr'), '--acks', 'both')
  await startBroker(join(directory, 'cache'), undefined, '--storage', specOf('dr'), '--promote')
  const errors = cluster.names.map((_, i) => cluster['nodes'].process(i) as BrokerProcess)
  const late = await runCli(['topic', 'create', 'late', '--url', cluster.urls[1] as string])
  expect(late.code).not.toBe(0)
  for (const node of errors) {
    expect(await node.exited).not.toBe(0)
    expect(node.stderr()).toContain('was promoted')
  }
})
