// What millions of retained batches cost a broker with default settings: state size, memory, checkpoints, restarts, and
// another client's latency while half of them expire. Everything is measured from outside the broker.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Admin, type Client, connect } from '../../client/index.ts'
import { anonymousBytesOf, trackUsage } from '../../test/harness/process-usage.ts'
import { commitState, type Server, startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { diskBytesOf } from '../disk-space.ts'
import { latencyDuring, probeLoad } from '../load/common-loads.ts'
import { startGenerator } from '../load/generator.ts'
import type { Latency } from '../load/load.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { type Fill, smallBatchFill, valueBytes } from './small-batches.ts'

interface Params {
  /** Each is measured on a new broker. Batch counts are multiples of `partitions`. */
  readonly batches: readonly number[]
  readonly partitions: number
  /** Batches written between the two checkpoints. */
  readonly changeBatches: number
  /** Batches written right before each SIGKILL. */
  readonly crashBatches: number
  readonly restarts: number
  /** How long latency is measured before the expiry. */
  readonly baselineSeconds: number
}

interface Memory {
  readonly anonymousBytes: number
  readonly heapBytes: number
}

interface Checkpoint {
  readonly writtenBytes: number
  readonly ms: number
}

interface Expiry {
  readonly expiredBatches: number
  readonly seconds: number
  readonly before: Latency
  readonly during: Latency
}

interface Row {
  readonly batches: number
  readonly fillSeconds: number
  /** Disk space of the LMDB store, and of the checkpoints once there are two. */
  readonly storeBytes: number
  readonly checkpointBytes: number
  readonly memoryAfterFill: Memory
  readonly memoryAfterRestart: Memory
  readonly firstCheckpoint: Checkpoint
  readonly nextCheckpoint: Checkpoint
  /** From starting the process to its first response, in ms. */
  readonly afterStop: Spread
  readonly afterKill: Spread
  readonly expiry: Expiry
}

interface Result {
  readonly rows: readonly Row[]
}

const topic = 'retained'
const probeIntervalMs = 5
const pollMs = 50
const slow = { timeoutMs: 600_000 } as const
const stateBytesPerBatchGoal = 40

const short: Params = {
  batches: [2e6],
  partitions: 1000,
  changeBatches: 10_000,
  crashBatches: 50_000,
  restarts: 5,
  baselineSeconds: 3,
}

export const retainedBatches = scenario<Params, Result>({
  name: 'scale-retained',
  group: 'scale',
  title: 'Retained batches',
  params: {
    tiny: {
      batches: [4000],
      partitions: 100,
      changeBatches: 100,
      crashBatches: 100,
      restarts: 1,
      baselineSeconds: 0.1,
    },
    short,
    full: { ...short, batches: [2e6, 20e6] },
  },
  seconds: p =>
    p.batches.reduce((sum, n) => sum + n / 50_000 + p.restarts * 3 + 2 * p.baselineSeconds, 0),
  run: async (p, context) => {
    const fill = smallBatchFill(topic, p.partitions)
    const rows: Row[] = []
    for (const batches of p.batches) rows.push(await measure(batches, fill, p, context))
    return { rows }
  },
  section,
  printout: (result, p) =>
    blocks(
      section(result, p).body,
      goalsText(
        result.rows.flatMap(({ batches, checkpointBytes, storeBytes }) =>
          Object.entries({
            store: storeBytes,
            'store and checkpoints': storeBytes + checkpointBytes,
          }).map(([what, bytes]) => ({
            label: `${count(batches)} batches, ${what}: bytes per batch`,
            value: bytes / batches,
            max: stateBytesPerBatchGoal,
          })),
        ),
      ),
    ),
})

interface Running {
  readonly server: Server
  readonly client: Client
  readonly admin: Admin
}

async function measure(
  batches: number,
  fill: Fill,
  p: Params,
  context: BenchContext,
): Promise<Row> {
  const data = context.directory('retained')
  const step = (name: string): void => context.tick(`${count(batches)} batches: ${name}`)
  const start = async (): Promise<Running> => {
    const server = await startBroker(context, { data })
    const client = await connect(server.url)
    context.defer(() => client.close())
    return { server, client, admin: client.admin() }
  }
  let broker = await start()
  let written = 0
  const write = async (more: number): Promise<void> => {
    await fill(broker.server.url, more)
    written += more
  }
  const restart = async (signal: NodeJS.Signals): Promise<number> => {
    await broker.client.close()
    await broker.server.stop(signal)
    const startedAt = performance.now()
    broker = await start()
    const { partitions } = await broker.admin.describeTopic(topic)
    const found = partitions.reduce((sum, { endOffset }) => sum + endOffset, 0)
    if (found !== written) throw new Error(`${found} of ${written} batches exist after ${signal}`)
    return performance.now() - startedAt
  }

  // These entries hold no records, so trimming one forces a checkpoint and deletes nothing.
  await broker.admin.createTopic({ topic, partitions: p.partitions })
  await broker.admin.createTopic({ topic: 'probe', partitions: 1 })
  const { tail: firstBatchLsn } = await broker.admin.describeLog()

  step('fill')
  const fillStartedAt = performance.now()
  await write(batches / 4)
  const { tail: quarterLsn } = await broker.admin.describeLog()
  await write(batches - written)
  const fillSeconds = (performance.now() - fillStartedAt) / 1000
  await commitState(broker.admin)
  const memoryAfterFill = await memoryOf(broker.server)
  const storeBytes = diskBytesOf(join(data, 'state/store'))

  step('checkpoints')
  const firstCheckpoint = await checkpoint(broker, firstBatchLsn - 1)
  await write(p.changeBatches)
  const nextCheckpoint = await checkpoint(broker, firstBatchLsn)
  const checkpointBytes = diskBytesOf(join(data, 'state/checkpoints'))

  step('restarts')
  const [afterStop, afterKill]: [number[], number[]] = [[], []]
  for (let i = 0; i < p.restarts; i++) afterStop.push(await restart('SIGTERM'))
  const memoryAfterRestart = await memoryOf(broker.server)
  for (let i = 0; i < p.restarts; i++) {
    await commitState(broker.admin)
    await write(p.crashBatches)
    afterKill.push(await restart('SIGKILL'))
  }

  const expiry = await expireHalf(broker, quarterLsn, p, step)
  await broker.client.close()
  await broker.server.stop()
  context.remove(data)
  return {
    batches,
    fillSeconds,
    storeBytes,
    checkpointBytes,
    memoryAfterFill,
    memoryAfterRestart,
    firstCheckpoint,
    nextCheckpoint,
    afterStop: spreadOf(afterStop),
    afterKill: spreadOf(afterKill),
    expiry,
  }
}

async function memoryOf(server: Server): Promise<Memory> {
  const { heapBytes } = await server.gauges()
  return { anonymousBytes: anonymousBytesOf(server.process.pid), heapBytes }
}

/** Measures a trim to `lsn`, which must write a checkpoint first. */
async function checkpoint({ admin, server }: Running, lsn: number): Promise<Checkpoint> {
  await commitState(admin)
  const usage = trackUsage(server.process.pid)
  const startedAt = performance.now()
  const { trim } = await admin.trimLog(lsn, slow)
  const ms = performance.now() - startedAt
  if (trim !== lsn) throw new Error(`the log was trimmed to ${trim} instead of ${lsn}`)
  return { writtenBytes: usage().writtenBytes, ms }
}

/** Halves `retention.bytes`, and then trims the log to `deadLsn` unless the cleaner has already done so. */
async function expireHalf(
  broker: Running,
  deadLsn: number,
  p: Params,
  step: (name: string) => void,
): Promise<Expiry> {
  const { admin, server } = broker
  const { partitions } = await admin.describeTopic(topic)
  const limit = Math.floor(partitions.reduce((sum, { bytes }) => sum + bytes, 0) / p.partitions / 2)
  // Retention stops within one batch of the limit.
  const hasExpired = ({ bytes }: { readonly bytes: number }): boolean =>
    bytes < limit + 2 * valueBytes.max
  const other = await startGenerator([{ driver: 'sdk', url: server.url }])
  const probe = probeLoad('probe', 100, { kind: 'paced', perSecond: 1000 / probeIntervalMs })
  const baseline = (): Promise<void> => sleep(p.baselineSeconds * 1000)
  // Warm-up after the restart.
  await latencyDuring(other, probe, baseline)
  const before = await latencyDuring(other, probe, baseline)
  let [seconds, expiredBatches] = [0, 0]
  const during = await latencyDuring(other, probe, async () => {
    step('expiry')
    const startedAt = performance.now()
    await admin.alterTopic(topic, { 'retention.bytes': String(limit) })
    // Describing all partitions would add to the latency, so first wait for the last one.
    const last = { partition: p.partitions - 1 }
    while ((await admin.listOffsets(topic, 'beginning', last))[0]?.offset === 0) await sleep(pollMs)
    let now = await admin.describeTopic(topic)
    for (; !now.partitions.every(hasExpired); now = await admin.describeTopic(topic))
      await sleep(5 * pollMs)
    seconds = (performance.now() - startedAt) / 1000
    expiredBatches = now.partitions.reduce((sum, { startOffset }) => sum + startOffset, 0)
    step('trim')
    await admin.trimLog(deadLsn, slow)
  })
  await other.stop()
  return { expiredBatches, seconds, before, during }
}

function section({ rows }: Result, p: Params): Section {
  const memory = ({ anonymousBytes, heapBytes }: Memory): string =>
    `${number(anonymousBytes / 1e6)} / ${number(heapBytes / 1e6)}`
  const cost = ({ writtenBytes, ms }: Checkpoint): string =>
    `${number(writtenBytes / 1e6)} / ${number(ms)}`
  const latency = ({ p50, p99, max }: Latency): string => [p50, p99, max].map(number).join(' / ')
  const figures: readonly (readonly [string, (row: Row) => string])[] = [
    ['batches written per second', r => number(r.batches / r.fillSeconds)],
    ['state store, B per batch', r => number(r.storeBytes / r.batches)],
    ['two checkpoints, B per batch', r => number(r.checkpointBytes / r.batches)],
    ['anonymous RSS / heap after writing, MB', r => memory(r.memoryAfterFill)],
    ['anonymous RSS / heap after a restart, MB', r => memory(r.memoryAfterRestart)],
    ['first checkpoint, MB written / ms', r => cost(r.firstCheckpoint)],
    [`next checkpoint, ${count(p.changeBatches)} batches later`, r => cost(r.nextCheckpoint)],
    ['restart after SIGTERM, ms', r => spread(r.afterStop)],
    [
      `restart after SIGKILL, ${count(p.crashBatches)} batches past a commit, ms`,
      r => spread(r.afterKill),
    ],
    ['batches expired', r => number(r.expiry.expiredBatches)],
    ['expiry, seconds', r => number(r.expiry.seconds)],
    ['produce p50 / p99 / max ms, before', r => latency(r.expiry.before)],
    [
      'produce p50 / p99 / max ms, during the expiry and the log trim',
      r => latency(r.expiry.during),
    ],
  ]
  return {
    body: blocks(
      `A broker with default settings retains batches of one record (${valueBytes.min} to ${bytesText(valueBytes.max)})
      in ${count(p.partitions)} partitions. Then \`retention.bytes\` expires half of them, while another client sends
      ${1000 / probeIntervalMs} records/s. A restart lasts until the first response, with a warm page cache. The heap
      includes garbage. Single runs, except for restarts.`,
      table(
        ['retained batches', ...rows.map(({ batches }) => count(batches))],
        figures.map(([title, cell]) => [title, ...rows.map(cell)]),
      ),
    ),
  }
}
