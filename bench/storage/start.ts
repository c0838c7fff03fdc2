// Time to the first ack of a broker that has only the bucket, depending on the size of the log.

import { connect } from '../../client/index.ts'
import { pageBlocks } from '../../loglets/block/index-page.ts'
import { startMinio } from '../backends/minio.ts'
import type { Server } from '../brokers.ts'
import { flushPageCache } from '../context.ts'
import { requireDiskSpace } from '../disk-space.ts'
import { runLoad } from '../load/common-loads.ts'
import { blocks, bytesText, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, type Spread, spreadOf } from '../stats.ts'
import { createDeployment, withAdmin } from './deployment.ts'
import { requestsOf, type Traffic } from './proxy.ts'

interface Params {
  /** Added to each request to the S3 server, except while the log is filled. */
  readonly delayMs: number
  /** Log sizes to measure at, in bytes, ascending. */
  readonly lengths: readonly number[]
  /** Measurements per size. */
  readonly restarts: number
  /** Bytes written before each of them. */
  readonly stepBytes: number
}

interface Start {
  readonly seconds: number
  readonly traffic: Traffic
}

interface Result {
  readonly rows: readonly { readonly length: number; readonly starts: readonly Start[] }[]
}

export const topic = 'bench'
export const shape = { topic, partitions: 16, recordBytes: 1024, batchBytes: 65_536 } as const
const producers = 3
/** Estimated fill rate, in bytes per second. */
export const fillRate = 80e6

export const storageStart = scenario<Params, Result>({
  name: 'storage-start',
  group: 'backends',
  title: 'Starting from a bucket',
  params: {
    tiny: { delayMs: 1, lengths: [2e6], restarts: 1, stepBytes: 1e6 },
    short: { delayMs: 50, lengths: [1e9, 10e9], restarts: 3, stepBytes: 100e6 },
    full: { delayMs: 50, lengths: [1e9, 10e9, 50e9], restarts: 9, stepBytes: 100e6 },
  },
  seconds: p => 15 + (p.lengths.at(-1) ?? 0) / fillRate + p.lengths.length * p.restarts * 15,
  run: async (p, context) => {
    requireDiskSpace(p.lengths.at(-1) ?? 0)
    const { proxy, addBroker } = await createDeployment(context, await startMinio(context))
    let server = await addBroker()
    await withAdmin(server, admin => admin.createTopic({ topic, partitions: shape.partitions }))
    const rows: Result['rows'][number][] = []
    let stored = 0
    for (const length of p.lengths) {
      const starts: Start[] = []
      for (let restart = 0; restart < p.restarts; restart++) {
        const target = Math.max(length, stored + p.stepBytes)
        while (stored < target) {
          // Aiming a little higher avoids many short runs.
          stored += await fill(server, target - stored + p.stepBytes / 2)
          context.tick(`log of ${bytesText(stored)}`)
        }
        await server.stop('SIGKILL')
        flushPageCache()
        await proxy.takeTraffic(p.delayMs)
        const startedAt = performance.now()
        server = await addBroker()
        await sendOne(server)
        const seconds = (performance.now() - startedAt) / 1000
        starts.push({ seconds, traffic: await proxy.takeTraffic(0) })
        await checkRecovered(server, stored)
      }
      rows.push({ length, starts })
    }
    await server.stop('SIGKILL')
    return { rows }
  },
  section,
})

/** Appends at full speed, aiming for less than `bytes`. @returns the bytes of the acked record values */
export async function fill({ url }: Pick<Server, 'url'>, bytes: number): Promise<number> {
  const seconds = Math.min(20, bytes / (3 * fillRate))
  const inFlight = Math.min(128, Math.ceil(bytes / producers / shape.batchBytes))
  const options = { ...shape, url, hello: true, inFlight, seconds }
  const results = await Promise.all(Array.from({ length: producers }, () => runLoad(options)))
  return results.reduce((sum, result) => sum + result.bytes, 0)
}

export async function sendOne({ url }: Server): Promise<void> {
  const client = await connect(url)
  try {
    await client.producer({ lingerMs: 0 }).send(topic, { value: 'first' })
  } finally {
    await client.close()
  }
}

async function checkRecovered(server: Server, ackedBytes: number): Promise<void> {
  const { partitions } = await withAdmin(server, admin => admin.describeTopic(topic))
  const records = partitions.reduce((sum, { endOffset }) => sum + endOffset, 0)
  const acked = ackedBytes / shape.recordBytes
  if (records <= acked)
    throw new Error(`the new broker has only ${records} of ${acked + 1} acked records`)
}

function section({ rows }: Result, p: Params): Section {
  const secondsOf = (starts: readonly Start[]): Spread => spreadOf(starts.map(s => s.seconds))
  const times = rows.map(
    ({ length, starts }) => `${number(secondsOf(starts).median)} s (${bytesText(length)})`,
  )
  return {
    body: blocks(
      `A broker with \`--storage\` writes batches of 64 KiB at full load and gets SIGKILL. Its replacement starts
      with an empty directory, and ${p.delayMs} ms is added to each request to MinIO. The time includes Node's own
      startup. Each size is measured ${p.restarts} times, at least ${bytesText(p.stepBytes)} apart. Most requests read
      the headers of the up to ${pageBlocks.value} blocks that have no index page yet: once to check that the bucket is
      complete, and once to open the log.`,
      table(
        ['log', 'seconds to first ack', 'requests', 'MB downloaded'],
        rows.map(({ length, starts }) => [
          bytesText(length),
          spread(secondsOf(starts)),
          Math.round(medianOf(starts.map(({ traffic }) => requestsOf(traffic)))),
          spread(spreadOf(starts.map(({ traffic }) => traffic.downloadedBytes)), 1e6),
        ]),
      ),
    ),
    headlines: [
      { label: 'First ack after a start from the bucket alone', value: times.join(', ') },
    ],
  }
}
