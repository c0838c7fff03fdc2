// A log larger than its disk: a broker with tiered storage receives many times its local storage limit, while the
// bucket has one outage. All records are read back, cold and hot, and deleting the topic frees the bucket.
// Usage: node dist/test/chaos/reliability/tiering.js [--short] [--mib N] [--json]

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../client/index.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type MinioServer, startMinio } from '../../support/backends/minio-server.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type Suite, suiteMain } from './suite.ts'

const mibOf = { short: 300, long: 20_480 } as const
/** Bytes written, as a multiple of the local storage limit. */
const boundShare = 10
const valueBytes = 64 << 10
const inFlight = 64
const topic = 'large'
/** Time allowed to delete one MiB. Segments are freed one at a time. */
const freedMsPerMib = 30
const freedMsMin = 60_000
const mib = 1 << 20

export const run: Suite = ({ form }) => {
  const at = process.argv.indexOf('--mib')
  const size = at < 0 ? mibOf[form] : Number(process.argv[at + 1])
  return withDirectory(directory => tier(directory, size))
}

async function tier(directory: string, size: number): ReturnType<Suite> {
  const started = performance.now()
  const program = backendProgram('minio')
  if ('skip' in program) throw new Error(program.skip)
  const bucket = await startMinio(program.path)
  const bound = Math.round(size / boundShare)
  const { accessKeyId, secretAccessKey } = bucket.credentials
  const broker = await startBrokerProcess({
    data: join(directory, 'broker'),
    args: [
      '--loglet=file',
      '--log-level=warn',
      `--tier-to=s3://${bucket.address('log')}`,
      // Another quarter is being written and copied; the rest is for the read cache, the state and the bucket outage.
      `--tier-after-bytes=${Math.round(bound * 0.3)}MiB`,
      `--tier-cache-bytes=${Math.round(bound / 8)}MiB`,
      // Copying must keep up with the writes.
      '--log-cleaner-io-max-bytes-per-second=256MiB',
      '--reclaim-bytes-min=1MiB',
      // The default window would keep the deleted records for an hour.
      '--history-ms=0',
      '--retention-check-interval-ms=1000',
    ],
    env: { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey },
  })
  const client = await connect(broker.url)
  try {
    const records = Math.round((size * mib) / valueBytes)
    const disk = watchDisk(join(directory, 'broker'))
    const failing = failOnce(bucket, () => disk.written)
    const produceMs = await timed(() => produce(client, records, n => disk.note(n / records)))
    await failing
    const settleMs = await timed(() => settled(client, bound))
    const diskMaxMib = disk.stop()
    const cold = { wrong: 0, ms: 0 }
    cold.ms = await timed(async () => {
      cold.wrong = await readAll(client, 0, records)
    })
    const hotFrom = records - Math.round(records / boundShare / 4)
    await readAll(client, hotFrom, records)
    const hotMs = await timed(() => readAll(client, hotFrom, records))
    const bucketMib = await storedMib(client)
    await client.admin().deleteTopic(topic)
    const freedMsMax = freedMsMin + size * freedMsPerMib
    const freedMs = await timed(() => freed(client, freedMsMax))
    const rate = (amount: number, ms: number): number => Math.round(amount / (ms / 1000))
    return {
      name: 'tiering',
      command: 'node dist/test/chaos/reliability/tiering.js',
      seconds: Math.round((performance.now() - started) / 1000),
      counts: { records, wrong: cold.wrong, bucketMib, boundMib: bound },
      figures: {
        diskMaxMib,
        produceMibPerSecond: rate(size, produceMs),
        settleMs,
        coldMibPerSecond: rate(size, cold.ms),
        hotMibPerSecond: rate(((records - hotFrom) * valueBytes) / mib, hotMs),
        freedMs,
      },
      passed:
        cold.wrong === 0 &&
        bucketMib > size / 2 &&
        freedMs < freedMsMax &&
        // A small limit cannot hold one segment plus the writes during the outage.
        (size < mibOf.long || diskMaxMib <= bound),
    }
  } finally {
    await client.close()
    await broker.kill('SIGTERM')
    await bucket.close()
  }
}

/** The first bytes identify the record; the broker's checksums cover the rest. */
async function produce(
  client: Client,
  records: number,
  onProgress: (n: number) => void,
): Promise<void> {
  await client.admin().createTopic({ topic, partitions: 1 })
  const producer = client.producer({ deliveryTimeoutMs: 300_000 })
  const pending = new Set<Promise<unknown>>()
  const filler = new Uint8Array(valueBytes).map((_, i) => (i * 2_654_435_761) >>> 13)
  for (let n = 0; n < records; n++) {
    const value = filler.slice()
    new DataView(value.buffer).setUint32(0, n)
    const sent: Promise<unknown> = producer
      .send(topic, { key: null, value })
      .then(() => pending.delete(sent))
    pending.add(sent)
    if (pending.size >= inFlight) await Promise.race(pending)
    onProgress(n)
  }
  await Promise.all(pending)
  await producer.close()
}

/** @returns the number of records that are missing or at the wrong offset */
async function readAll(client: Client, from: number, to: number): Promise<number> {
  let wrong = 0
  let next = from
  for await (const { value } of client.read(topic, { from, until: 'end', as: 'bytes' })) {
    const bytes = value as Uint8Array
    const isRight =
      bytes.length === valueBytes &&
      new DataView(bytes.buffer, bytes.byteOffset).getUint32(0) === next
    if (!isRight) wrong++
    next++
  }
  return wrong + Math.abs(to - next)
}

/** Makes the bucket reject all requests for a while, halfway through the writes. */
async function failOnce(bucket: MinioServer, written: () => number): Promise<void> {
  while (written() < 0.5) await sleep(50)
  await bucket.kill()
  await sleep(3000)
  await bucket.restart()
}

/** Tracks the directory's peak size, sampled twice a second. */
function watchDisk(directory: string): {
  written: number
  note(share: number): void
  stop(): number
} {
  let largest = 0
  const sample = (): void => {
    const { stdout } = spawnSync('du', ['-sm', directory], { encoding: 'utf8' })
    largest = Math.max(largest, Number.parseInt(stdout, 10) || 0)
  }
  const timer = setInterval(sample, 500)
  return {
    written: 0,
    note(share) {
      this.written = share
    },
    stop: () => {
      clearInterval(timer)
      sample()
      return largest
    },
  }
}

/** Resolves once local storage is within the limit. */
async function settled(client: Client, bound: number): Promise<void> {
  for (;;) {
    const { segments } = await client.admin().describeLog()
    const own = segments.filter(({ spec }) => !spec.startsWith('s3:'))
    if (own.reduce((sum, { bytes }) => sum + bytes, 0) <= bound * mib) return
    await sleep(200)
  }
}

async function storedMib(client: Client): Promise<number> {
  const { segments } = await client.admin().describeLog()
  const moved = segments.filter(({ spec }) => spec.startsWith('s3:'))
  return Math.round(moved.reduce((sum, { bytes }) => sum + bytes, 0) / mib)
}

async function freed(client: Client, msMax: number): Promise<void> {
  const deadline = performance.now() + msMax
  while ((await storedMib(client)) > 0 && performance.now() < deadline) await sleep(200)
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const started = performance.now()
  await work()
  return Math.round(performance.now() - started)
}

await suiteMain(import.meta.url, run)
