// Cost of a record, speed of reading old records, and time to restart, depending on the length of the log.

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../client/index.ts'
import { type Server, startBroker } from '../brokers.ts'
import { requireDiskSpace } from '../disk-space.ts'
import { runLoad } from '../load/common-loads.ts'
import { blocks, bytesText, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { pacedCostOf } from './cost.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  /** Log sizes to measure at, in bytes, ascending. */
  readonly lengths: readonly number[]
}

interface Row {
  /** Total batch bytes before and after the rounds. */
  readonly length: number
  readonly lengthAfter: number
  readonly cpuUs: Spread
  readonly p99: Spread
  /** MB/s when reading the oldest records. */
  readonly coldRead: Spread
  /** Startup time in ms: after SIGTERM, and after SIGKILL under load. */
  readonly afterStop: Spread
  readonly afterKill: Spread
}

interface Result {
  readonly rows: readonly Row[]
}

const shape = { recordBytes: 1024, batchBytes: 65_536, inFlight: 8 } as const
const topic = 'bench'
const coldBytes = 24e6
const killAfterMs = 250

export const logLength = scenario<Params, Result>({
  name: 'scale-log-length',
  group: 'scale',
  title: 'Log size and restarts',
  params: {
    tiny: { rounds: 1, seconds: 0.2, lengths: [2e6, 4e6] },
    short: { rounds: 5, seconds: 0.6, lengths: [0.2e9, 0.6e9, 2e9] },
    full: { rounds: 9, seconds: 5, lengths: [1e9, 5e9, 20e9, 50e9] },
  },
  seconds: p =>
    5 +
    (p.lengths.at(-1) ?? 0) / 90e6 +
    p.lengths.length * p.rounds * (p.seconds + 0.8 + 0.6 + 2 * 1.2),
  run: async (p, context) => {
    requireDiskSpace(p.lengths.at(-1) ?? 0)
    const data = context.directory('log')
    const args = ['--log-retention-ms', '-1']
    const start = (): Promise<Server> => startBroker(context, { loglet: 'file', data, args })
    let server = await start()
    const rows: Row[] = []
    for (const target of p.lengths) {
      let length = rows.at(-1)?.lengthAfter ?? 0
      while (length < target) {
        await fill(server, target - length)
        length = (await partitionSize(server)).bytes
        context.tick(`log of ${bytesText(length)}`)
      }
      const measured: Measured[] = []
      for (let round = 0; round < p.rounds; round++) {
        const cost = await pacedCostOf(server, {
          recordBytes: shape.recordBytes,
          batchBytes: shape.batchBytes,
          topic,
          rate: 100,
          seconds: p.seconds,
        })
        const coldRead = await readOldest(server)
        await server.stop()
        let startedAt = performance.now()
        server = await start()
        const afterStop = performance.now() - startedAt
        await killUnderLoad(server)
        startedAt = performance.now()
        server = await start()
        measured.push({ ...cost, coldRead, afterStop, afterKill: performance.now() - startedAt })
        context.tick(`log of ${bytesText(length)}, round ${round + 1} of ${p.rounds}`)
      }
      rows.push(rowOf(length, (await partitionSize(server)).bytes, measured))
    }
    await server.stop()
    return { rows }
  },
  section,
})

type Measured = Readonly<Record<Exclude<keyof Row, 'length' | 'lengthAfter'>, number>>

function rowOf(length: number, lengthAfter: number, measured: readonly Measured[]): Row {
  const spreadFor = (pick: keyof Measured): Spread => spreadOf(measured.map(m => m[pick]))
  return {
    length,
    lengthAfter,
    cpuUs: spreadFor('cpuUs'),
    p99: spreadFor('p99'),
    coldRead: spreadFor('coldRead'),
    afterStop: spreadFor('afterStop'),
    afterKill: spreadFor('afterKill'),
  }
}

/** Appends about `bytes` at full speed. */
async function fill({ url }: Server, bytes: number): Promise<void> {
  // Write in short runs, so as not to overshoot the target size.
  const seconds = Math.min(2, Math.max(0.05, bytes / 100e6))
  await runLoad({ ...shape, url, topic, seconds })
}

/** The partition's end offset and size in bytes. */
async function partitionSize({
  url,
}: Server): Promise<{ readonly end: number; readonly bytes: number }> {
  const client = await connect(url)
  try {
    const { partitions } = await client.admin().describeTopic(topic)
    const { endOffset = 0, bytes = 0 } = partitions[0] ?? {}
    return { end: endOffset, bytes }
  } finally {
    await client.close()
  }
}

/** MB/s when reading the first records, which the broker no longer caches but the page cache may. */
async function readOldest({ url }: Server): Promise<number> {
  const client = await connect(url)
  try {
    let bytes = 0
    const startedAt = performance.now()
    for await (const { value } of client.read(topic, {
      from: 'beginning',
      until: 'end',
      as: 'bytes',
    })) {
      bytes += value?.length ?? 0
      if (bytes >= coldBytes) break
    }
    return bytes / 1e6 / ((performance.now() - startedAt) / 1000)
  } finally {
    await client.close()
  }
}

async function killUnderLoad(server: Server): Promise<void> {
  const { end } = await partitionSize(server)
  const load = runLoad({ ...shape, url: server.url, topic, seconds: 60 })
  // The load client is expected to fail when the broker is killed.
  const finished = load.catch(() => {})
  // Wait for the load to start.
  while ((await partitionSize(server)).end === end) await sleep(20)
  await sleep(killAfterMs)
  await server.stop('SIGKILL')
  await finished
}

function section({ rows }: Result): Section {
  return {
    body: blocks(
      `One partition, written at 100 batches/s. The cold read fetches the oldest ${bytesText(coldBytes)}, which may be
      in the page cache. Startup includes Node's own; SIGKILL is sent under full load.`,
      table(
        ['log', 'produce p99 ms', 'cold read MB/s', 'startup ms after SIGTERM', 'after SIGKILL'],
        rows.map(r => [
          bytesText(r.length),
          number(r.p99.median),
          spread(r.coldRead),
          spread(r.afterStop),
          spread(r.afterKill),
        ]),
      ),
    ),
  }
}
