// What it costs to read one partition of many, whose small batches are interleaved in the log: from a cold disk and
// from S3.

import { randomBytes, randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../client/index.ts'
import { type Minio, startMinio } from '../backends/minio.ts'
import { type Server, startBroker } from '../brokers.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, evictFromPageCache } from '../context.ts'
import { trackUsage } from '../process-usage.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, spreadOf } from '../stats.ts'
import { withAdmin } from './deployment.ts'
import { type DelayProxy, startProxy } from './proxy.ts'

interface Params {
  readonly partitions: number
  /** In each partition. */
  readonly records: number
  readonly rounds: number
  /** Added to each request to the S3 server, except while the log moves there. */
  readonly delayMs: number
  /** A built checkout or a git revision to measure too; empty for none. */
  readonly baseline: string
}

const reads = {
  disk: 'one partition, cold disk',
  s3: 'one partition, S3',
  replay: 'all partitions, S3',
} as const
type ReadName = keyof typeof reads

interface Sample {
  /** The size of the batches that were read. */
  readonly deliveredBytes: number
  /** From the device, or from S3. */
  readonly readBytes: number
  /** Read system calls, or GETs. */
  readonly requests: number
  readonly seconds: number
  readonly cpuMs: number
}

interface Row {
  readonly read: ReadName
  readonly isBaseline: boolean
  readonly samples: readonly Sample[]
}

interface Result {
  readonly rows: readonly Row[]
}

/** One build, with its own log. */
interface Side {
  readonly data: string
  readonly proxy: DelayProxy
  readonly start: () => Promise<Server>
}

const topic = 'bench'
const producers = 4
/** Downloads for read-ahead and for the disk cache may outlast the read. */
const settleMs = 300

export const onePartition = scenario<Params, Result>({
  name: 'one-partition',
  group: 'backends',
  title: 'Reading one partition of many',
  params: {
    tiny: { partitions: 10, records: 40, rounds: 1, delayMs: 1, baseline: '' },
    short: { partitions: 100, records: 1500, rounds: 5, delayMs: 50, baseline: '' },
    full: { partitions: 100, records: 20_000, rounds: 5, delayMs: 50, baseline: '' },
  },
  seconds: p =>
    5 +
    (p.baseline === '' ? 1 : 2) *
      (5 * p.rounds + (p.partitions * p.records * (3 + p.rounds)) / 100_000),
  run: async (p, context) => {
    const minio = await startMinio(context)
    const sides: Side[] = []
    for (const checkout of p.baseline === ''
      ? [undefined]
      : [undefined, resolveBaseline(p.baseline, context)])
      sides.push(await writeLog(context, minio, checkout, p))
    const rows: Row[] = []
    const measure = async (read: ReadName): Promise<void> => {
      const bySide = await alternate(context, p.rounds, sides, side =>
        sample(context, side, read, p),
      )
      rows.push(...bySide.map((samples, i) => ({ read, isBaseline: i > 0, samples })))
    }
    await measure('disk')
    for (const [i, { proxy, start }] of sides.entries()) {
      const server = await start()
      const spec = `s3://${minio.bucket}/side${i}?endpoint=${proxy.endpoint}`
      await withAdmin(server, admin => admin.moveSegment(0, spec))
      await server.stop()
      await proxy.takeTraffic(p.delayMs)
    }
    await measure('s3')
    await measure('replay')
    return { rows }
  },
  section,
  printout: rowsTable,
})

/** Leaves a sealed segment on disk, with one record in each batch. */
async function writeLog(
  context: BenchContext,
  minio: Minio,
  checkout: string | undefined,
  p: Params,
): Promise<Side> {
  const data = context.directory('broker')
  const start = (): Promise<Server> =>
    startBroker(context, { data, checkout, env: minio.env, gauges: false })
  const server = await start()
  const client = await connect(server.url)
  await client.admin().createTopic({ topic, partitions: p.partitions })
  let sent = 0
  const send = async (): Promise<void> => {
    const producer = client.producer({ lingerMs: 0 })
    while (sent++ < p.records) {
      const records = Array.from({ length: p.partitions }, (_, partition) => ({
        topic,
        partition,
        key: `user-${randomInt(1e6)}`,
        value: randomBytes(randomInt(150, 250)),
      }))
      await producer.sendBatch(records.sort((a, b) => (a.key < b.key ? -1 : 1)))
    }
  }
  await Promise.all(Array.from({ length: producers }, send))
  await client.admin().sealLog()
  await client.close()
  await server.stop()
  context.tick('log written')
  return { data, start, proxy: await startProxy(context, minio.port) }
}

/** Reads through a new broker process with empty caches. */
async function sample(
  context: BenchContext,
  side: Side,
  read: ReadName,
  p: Params,
): Promise<Sample> {
  context.remove(join(side.data, 'cache'))
  const server = await side.start()
  const { pid } = server.process
  const client = await connect(server.url)
  const partition = read === 'replay' ? undefined : p.partitions >>> 1
  const described = (await client.admin().describeTopic(topic)).partitions
  const wanted = described.filter((_, i) => i === (partition ?? i))
  if (read === 'disk') evictFromPageCache(side.data)
  else await settledTraffic(side.proxy)
  const [ioBefore, usage, startedAt] = [deviceReadsOf(pid), trackUsage(pid), performance.now()]
  const options = { from: 'beginning', until: 'end', as: 'bytes' } as const
  let records = 0
  for await (const _ of client.read(topic, {
    ...options,
    ...(partition !== undefined && { partition }),
  }))
    records++
  const seconds = (performance.now() - startedAt) / 1000
  const [io, { cpuMs }] = [deviceReadsOf(pid), usage()]
  if (records !== wanted.length * p.records) throw new Error(`read ${records} records`)
  const cost =
    read === 'disk'
      ? { readBytes: io.readBytes - ioBefore.readBytes, requests: io.requests - ioBefore.requests }
      : await settledTraffic(side.proxy)
  await client.close()
  await server.stop()
  const deliveredBytes = wanted.reduce((sum, { bytes }) => sum + bytes, 0)
  return { ...cost, deliveredBytes, seconds, cpuMs }
}

type Cost = Pick<Sample, 'readBytes' | 'requests'>

/** The downloads since the last call, once they have ended. */
async function settledTraffic(proxy: DelayProxy): Promise<Cost> {
  const cost = { readBytes: 0, requests: 0 }
  for (;;) {
    await sleep(settleMs)
    const { downloadedBytes, requests } = await proxy.takeTraffic()
    if (downloadedBytes === 0 && requests.get === 0) return cost
    cost.readBytes += downloadedBytes
    cost.requests += requests.get
  }
}

function deviceReadsOf(pid: number): Cost {
  const io = readFileSync(`/proc/${pid}/io`, 'utf8')
  const field = (name: string): number => Number(new RegExp(`^${name}: (\\d+)`, 'm').exec(io)?.[1])
  return { readBytes: field('read_bytes'), requests: field('syscr') }
}

const amplificationOf = ({ samples }: Row): number =>
  medianOf(samples.map(({ readBytes, deliveredBytes }) => readBytes / deliveredBytes))

function rowsTable({ rows }: Result): string {
  return table(
    ['read', 'bytes read per byte delivered', 'requests', 'seconds', 'broker CPU ms'],
    rows.map(row => [
      reads[row.read] + (row.isBaseline ? ', baseline' : ''),
      number(amplificationOf(row)),
      count(Math.round(medianOf(row.samples.map(({ requests }) => requests)))),
      spread(spreadOf(row.samples.map(({ seconds }) => seconds))),
      spread(spreadOf(row.samples.map(({ cpuMs }) => cpuMs))),
    ]),
  )
}

function section(result: Result, p: Params): Section {
  const amplification = (read: ReadName): number =>
    amplificationOf(result.rows.find(row => row.read === read) as Row)
  return {
    body: blocks(
      `${count(p.partitions)} partitions have ${count(p.records)} keyed records each, of about 200 B and one per batch.
      The SDK reads them through a broker that has just started with default settings, ${p.rounds} times. On disk, the
      log's files are evicted from the page cache first; bytes are those from the device, and requests are read calls.
      The segment then moves to MinIO, with ${p.delayMs} ms added to each request and an empty disk cache.`,
      rowsTable(result),
    ),
    comparisons: [
      {
        label: `Bytes read per byte of 1 partition of ${count(p.partitions)}`,
        isLowerBetter: true,
        cases: [
          { name: 'S3', value: amplification('s3') },
          { name: 'cold disk', value: amplification('disk') },
        ],
      },
    ],
  }
}
