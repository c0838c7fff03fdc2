// Runs librdkafka with many requests in flight, which kafkajs cannot do, against three healthy nodes. Needs kcat.
//
//   steady    not idempotent, ten metadata refreshes per second: a changed leader or address would cause resends
//   refused   idempotent, with oversized records for one partition: the other partitions must continue
//
// Usage: node dist/test/chaos/acceptance/kafka-pipelines.js [RECORDS=20000]

import { spawn } from 'node:child_process'
import { pathToFileURL } from 'node:url'
import type { Client } from '../../../client/index.ts'
import { withCluster } from '../../support/cluster.ts'

export interface PipelineReport {
  readonly sent: number
  /** Records that the client failed, as expected. */
  readonly refused: number
  readonly read: number
  readonly lost: number
  readonly duplicate: number
  /** Records that follow a later record with the same key. */
  readonly reordered: number
  readonly partitions: number
}

const keys = 60
const partitions = 6
const largeBytes = 20_000
/** The limit of the topic that rejects records. */
const messageBytesMax = 10_000

export function kafkaPipelines(
  records: number,
): Promise<{ readonly steady: PipelineReport; readonly refused: PipelineReport }> {
  return withCluster(async (cluster, client) => {
    const brokers = cluster.urls.map(url => new URL(url).host)
    const admin = client.admin()
    await admin.createTopic({ topic: 'steady', partitions })
    const config = { 'max.message.bytes': String(messageBytesMax) }
    await admin.createTopic({ topic: 'refused', partitions, config })
    const lines = Array.from({ length: records }, (_, i) => `k${i % keys}:${i}`)
    const often = ['topic.metadata.refresh.interval.ms=100', 'enable.idempotence=false']
    await pipe(brokers, 'steady', [...often, 'linger.ms=1', 'batch.num.messages=50'], lines)
    const steady = await check(client, 'steady', records, new Set())

    // The large records share a key, and so a partition. Like all other records, each is its own batch.
    const large = new Set<number>()
    const mixed = lines.map((line, i) => {
      if (i % keys !== 7 || Math.floor(i / keys) % 3 !== 0) return line
      large.add(i)
      return `${line}:${'x'.repeat(largeBytes)}`
    })
    const single = ['enable.idempotence=true', 'linger.ms=0', 'batch.num.messages=1']
    await pipe(brokers, 'refused', single, mixed)
    return { steady, refused: await check(client, 'refused', records, large) }
  })
}

async function pipe(
  brokers: readonly string[],
  topic: string,
  settings: readonly string[],
  lines: readonly string[],
): Promise<void> {
  const options = settings.flatMap(each => ['-X', each])
  const args = ['-P', '-b', brokers.join(), '-t', topic, '-K', ':', ...options]
  const child = spawn('kcat', args, { stdio: ['pipe', 'ignore', 'ignore'] })
  child.stdin.on('error', () => {})
  child.stdin.end(`${lines.join('\n')}\n`)
  await new Promise<void>(resolve => child.once('exit', () => resolve()))
}

async function check(
  client: Client,
  topic: string,
  sent: number,
  large: ReadonlySet<number>,
): Promise<PipelineReport> {
  const seen = new Map<number, number>()
  const last = new Map<string, number>()
  const positions = new Set<number>()
  let read = 0
  let reordered = 0
  const records = client.read(topic, { from: 'beginning', until: 'end', as: 'text' })
  for await (const { key, partition, value } of records) {
    const n = Number.parseInt(String(value), 10)
    read++
    positions.add(partition)
    seen.set(n, (seen.get(n) ?? 0) + 1)
    if (n < (last.get(String(key)) ?? -1)) reordered++
    last.set(String(key), n)
  }
  const expected = Array.from({ length: sent }, (_, i) => i).filter(i => !large.has(i))
  return {
    sent,
    refused: [...large].filter(i => !seen.has(i)).length,
    read,
    lost: expected.filter(i => !seen.has(i)).length,
    duplicate: read - seen.size,
    reordered,
    partitions: positions.size,
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const report = await kafkaPipelines(Number(process.argv[2] ?? 20_000))
  process.stdout.write(`${JSON.stringify(report, undefined, 1)}\n`)
  const isBad = ({ duplicate, lost, reordered }: PipelineReport): boolean =>
    duplicate + lost + reordered > 0
  if (Object.values(report).some(isBad)) process.exitCode = 1
}
