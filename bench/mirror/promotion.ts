// A disaster: all processes of the primary get SIGKILL under load, their disks are deleted, and the mirror is promoted.

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../client/index.ts'
import { type Minio, startMinio } from '../backends/minio.ts'
import { type Server, startBroker, startCluster } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { requireDiskSpace } from '../disk-space.ts'
import { blocks, bytesText, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { withAdmin } from '../storage/deployment.ts'
import { startProxy } from '../storage/proxy.ts'
import { fill, fillRate, sendOne, shape, topic } from '../storage/start.ts'
import { type Acks, startMirror, untilCaughtUp } from './mirrored.ts'

interface Case {
  readonly nodes: number
  readonly acks: Acks
  /** The size of the log before the mirror starts. */
  readonly bytes: number
}

interface Params {
  /** Added to each request to the S3 server, except during the first copy. */
  readonly delayMs: number
  readonly cases: readonly Case[]
  /** The load at the time of the disaster. */
  readonly recordsPerSecond: number
  readonly loadSeconds: number
}

interface Row extends Case {
  readonly copySeconds: number
  readonly acked: number
  readonly lost: number
  /** From the start of the new process to its first ack. */
  readonly seconds: number
}

interface Result {
  readonly rows: readonly Row[]
}

interface Primary {
  readonly url: string
  readonly destroy: () => Promise<void>
}

const orders = 'orders'
const tickMs = 10

function casesOf(bytes: number, smallBytes: number): readonly Case[] {
  return [
    { nodes: 1, acks: 'primary', bytes },
    { nodes: 1, acks: 'both', bytes: smallBytes },
    { nodes: 3, acks: 'primary', bytes: smallBytes },
    { nodes: 3, acks: 'both', bytes },
  ]
}

const short: Params = {
  delayMs: 50,
  cases: casesOf(50e6, 50e6).filter(({ nodes }) => nodes === 1),
  recordsPerSecond: 5000,
  loadSeconds: 5,
}

export const promotion = scenario<Params, Result>({
  name: 'mirror-promotion',
  group: 'backends',
  title: 'Promoting a mirror',
  params: {
    tiny: {
      ...short,
      delayMs: 1,
      cases: [{ nodes: 1, acks: 'both', bytes: 1e6 }],
      loadSeconds: 0.2,
    },
    short,
    full: { ...short, cases: casesOf(10e9, 100e6) },
  },
  seconds: p =>
    p.cases.reduce((sum, c) => sum + 20 + ((c.nodes + 1) * c.bytes) / (2 * fillRate), 0),
  run: async (p, context) => {
    requireDiskSpace(Math.max(...p.cases.map(({ nodes, bytes }) => (nodes + 2) * bytes)))
    const minio = await startMinio(context)
    const rows: Row[] = []
    for (const each of p.cases) rows.push(await measure(context, minio, each, p))
    return { rows }
  },
  section,
  printout: rowsTable,
})

async function measure(context: BenchContext, minio: Minio, setup: Case, p: Params): Promise<Row> {
  const proxy = await startProxy(context, minio.port)
  const primary = await startPrimary(context, minio, setup.nodes)
  const client = await connect(primary.url)
  const admin = client.admin()
  for (const name of [topic, orders])
    await admin.createTopic({ topic: name, partitions: shape.partitions })
  for (let stored = 0; stored < setup.bytes; context.tick(`log of ${bytesText(stored)}`))
    stored += await fill(primary, setup.bytes * 1.05 - stored)
  const copyAt = performance.now()
  const spec = await startMirror(admin, minio, proxy, setup.acks)
  const copySeconds = (performance.now() - copyAt) / 1000
  await proxy.takeTraffic(p.delayMs)
  await untilCaughtUp(admin)
  await client.close()
  const acked = await writeUntilDestroyed(primary, p)
  const startedAt = performance.now()
  const args = ['--storage', spec, '--promote']
  const promoted = await startBroker(context, { args, env: minio.env, gauges: false })
  await sendOne(promoted)
  const seconds = (performance.now() - startedAt) / 1000
  const lost = await countLost(promoted, acked)
  const { partitions } = await withAdmin(promoted, other => other.describeTopic(topic))
  const kept = partitions.reduce((sum, { bytes }) => sum + bytes, 0)
  if (kept < setup.bytes) throw new Error(`the promoted broker has ${kept} of ${setup.bytes} bytes`)
  await promoted.stop('SIGKILL')
  return { ...setup, copySeconds, acked: acked.size, lost, seconds }
}

async function startPrimary(
  context: BenchContext,
  { env }: Minio,
  nodes: number,
): Promise<Primary> {
  if (nodes > 1) {
    const cluster = await startCluster(
      context,
      'native',
      Array.from({ length: nodes }, () => ({ env })),
    )
    return { url: cluster.urls[0] as string, destroy: () => cluster.stop('SIGKILL') }
  }
  const data = context.directory('primary')
  const server = await startBroker(context, { data, env, gauges: false })
  return { url: server.url, destroy: () => server.stop('SIGKILL').then(() => context.remove(data)) }
}

/** @returns the keys of the acknowledged records */
async function writeUntilDestroyed(primary: Primary, p: Params): Promise<ReadonlySet<string>> {
  const client = await connect(primary.url)
  const producer = client.producer()
  const acked = new Set<string>()
  const sends: Promise<unknown>[] = []
  const startedAt = performance.now()
  // The disaster falls anywhere between two flushes.
  const ms = 1000 * p.loadSeconds * (1 + Math.random() / 5)
  for (let elapsed = 0; elapsed < ms; elapsed = performance.now() - startedAt) {
    while (sends.length < (elapsed / 1000) * p.recordsPerSecond) {
      const key = String(sends.length)
      const sent = producer.send(orders, { key, value: 'x'.repeat(200) }).then(() => acked.add(key))
      sends.push(Promise.allSettled([sent]))
    }
    await sleep(tickMs)
  }
  await primary.destroy()
  await client.close({ timeoutMs: 0 }).catch(() => {})
  await Promise.all(sends)
  return acked
}

async function countLost({ url }: Server, acked: ReadonlySet<string>): Promise<number> {
  const client = await connect(url)
  const missing = new Set<unknown>(acked)
  const options = { from: 'beginning', until: 'end', onLost: 'skip' } as const
  for await (const { key } of client.read(orders, options)) missing.delete(key)
  await client.close()
  return missing.size
}

function rowsTable({ rows }: Result): string {
  return table(
    ['nodes', 'acks', 'log', 'first copy, s', 'acked records', 'lost', 'seconds to first ack'],
    rows.map(({ nodes, acks, bytes, copySeconds, acked, lost, seconds }) => [
      nodes,
      `\`${acks}\``,
      bytesText(bytes),
      number(copySeconds),
      count(acked),
      count(lost),
      number(seconds),
    ]),
  )
}

function section(result: Result, p: Params): Section {
  return {
    body: blocks(
      `A log is filled and then mirrored to MinIO. From then on, ${p.delayMs} ms is added to each request. While a
      producer sends ${count(p.recordsPerSecond)} keyed records a second, all processes get SIGKILL and their directories
      are deleted. The time to the first ack includes the start of a new process with \`--promote\`. Each row is one
      run; without \`both\`, the loss depends on the time since the last flush.`,
      rowsTable(result),
    ),
  }
}
