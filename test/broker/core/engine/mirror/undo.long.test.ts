// Real processes and MinIO, with only the mirror's history window on. Four mistakes are undone with the commands that
// `logloom history` prints, after the primary has trimmed them, and while clients keep running.
//
// Areas: loglets/mirror, broker/start, broker/cli/undo

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type Client, connect } from '../../../../../client/index.ts'
import type { HistoryDescription } from '../../../../../wire/responses/history.ts'
import { backendProgram } from '../../../../harness/installed.ts'
import { startMinio } from '../../../../support/backends/minio-server.ts'
import { runCli, startBrokerProcess } from '../../../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../../../support/cluster.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'
import { until } from '../../../../support/until.ts'

/** The log has no window, so that only the mirror has the past. */
const cleaning = ['--reclaim-bytes-min=1MiB', '--retention-check-interval-ms=500', '--history-ms=0']
const timeouts = { requestTimeoutMs: 120_000, deliveryTimeoutMs: 120_000, retryBackoffMaxMs: 200 }
const values = Array.from({ length: 100 }, (_, i) => `record ${i}`)

async function startBucket(): Promise<string> {
  const program = backendProgram('minio')
  if ('skip' in program) throw new Error(program.skip)
  const minio = await startMinio(program.path)
  vi.stubEnv('AWS_ACCESS_KEY_ID', minio.credentials.accessKeyId)
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', minio.credentials.secretAccessKey)
  onTestFinished(async () => {
    vi.unstubAllEnvs()
    await minio.close()
  })
  return `s3://${minio.address('dr')}`
}

async function logloom(url: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCli([...args, '--url', url])
  expect(code, `${args.join(' ')}\n${stdout}${stderr}`).toBe(0)
  return stdout
}

async function describeHistory(url: string): Promise<HistoryDescription> {
  return JSON.parse(await logloom(url, 'history', '--format', 'json')) as HistoryDescription
}

async function readAll(client: Client, topic: string): Promise<unknown[]> {
  const read: unknown[] = []
  for await (const { value } of client.read(topic, { from: 'beginning', until: 'end' }))
    read.push(value)
  return read
}

/** Produces and consumes until the result is called, which checks that nothing was lost. */
async function startTraffic(client: Client): Promise<() => Promise<void>> {
  await client.admin().createTopic('traffic', { partitions: 1 })
  const consumed = new Set<unknown>()
  const consumer = client.consumer({ groupId: 'g', topics: 'traffic', autoOffsetReset: 'earliest' })
  const consuming = consumer.run(({ value }) => void consumed.add(value))
  const producer = client.producer()
  const stop = new AbortController()
  let sent = 0
  const produce = async (): Promise<void> => {
    for (; !stop.signal.aborted; sent++)
      await Promise.all([producer.send('traffic', { value: String(sent) }), sleep(20)])
  }
  const producing = produce()
  return async () => {
    stop.abort()
    await producing
    await until(() => consumed.size === sent)
    await consumer.close()
    await consuming
  }
}

/** Writes and deletes records until the cleaner has relocated the live ones, and trimmed the log past the position. */
async function trimPast(client: Client, position: number): Promise<void> {
  const [admin, producer] = [client.admin(), client.producer({ compressionType: 'none' })]
  await admin.createTopic('filler', { partitions: 1, config: { 'retention.ms': '1ms' } })
  await until(async () => {
    await Promise.all([producer.send('filler', { value: new Uint8Array(500_000) }), sleep(200)])
    return (await admin.describeLog()).trim > position
  })
}

it('undoes four mistakes on a cluster from its mirror, which then serves the past alone', async () => {
  const [spec, directory] = [await startBucket(), temporaryDirectory()]
  const cluster = await ClusterOfProcesses.start(join(directory, 'primary'), 3, { args: cleaning })
  onTestFinished(() => cluster.close())
  const [url = ''] = cluster.urls
  const client = await connect([...cluster.urls], timeouts)
  onTestFinished(() => client.close())
  const admin = client.admin()
  await logloom(url, 'log', 'mirror', spec)
  expect(await logloom(url, 'history', 'set', '1h', '--mirror')).toMatch(/MIRROR +1h.*restorable/)
  const stopTraffic = await startTraffic(client)
  for (const topic of ['orders', 'logs']) {
    await admin.createTopic(topic, { partitions: 1, config: { 'retention.ms': '86400000' } })
    await Promise.all(values.map(value => client.producer().send(topic, { value })))
  }
  const stored = { orders: await readAll(client, 'orders'), logs: await readAll(client, 'logs') }
  const rows = "('a', 1), ('b', 2), ('c', 3)"
  await logloom(
    url,
    'sql',
    `create table users (id text primary key, n int); insert into users values ${rows}`,
  )
  for (const n of [1, 2, 3]) await client.jobs<number>('emails').add(n)
  const sum = (at: string, table: string): Promise<string> =>
    logloom(at, 'sql', `select sum(n) * 111 as total from ${table}`)

  await logloom(url, 'topic', 'delete', 'orders')
  await logloom(url, 'topic', 'alter', 'logs', '--config', 'retention.ms=7ms')
  await logloom(url, 'sql', 'update users set n = 0')
  await logloom(url, 'job', 'clear', 'emails', '--yes')
  await until(async () => (await readAll(client, 'logs')).length === 0)
  await trimPast(client, (await admin.describeLog()).applied)

  const shipper = cluster.names.indexOf((await admin.describeLog()).mirror?.node ?? '')
  await cluster.kill(shipper)
  await cluster.startNode(shipper)
  for (const each of cluster.urls)
    await until(async () => (await describeHistory(each)).mirror?.oldest !== undefined)
  const history = await describeHistory(url)
  expect(history).toMatchObject({ windowMs: 0, mirror: { windowMs: 3_600_000 } })
  expect(history.mirror?.bytes).toBeGreaterThan(1 << 20)
  expect(await logloom(url, 'log', 'mirror')).toMatch(/HISTORY +1h/)
  const mistakes = history.events.filter(({ kind }) => kind !== 'setWindow').toReversed()
  expect(mistakes.map(({ kind }) => kind)).toEqual([
    'deleteTopic',
    'alterTopic',
    'rewriteRows',
    'clearQueue',
  ])
  for (const [i, { undo }] of mistakes.entries()) {
    for (const command of undo)
      await logloom(cluster.urls[i % 3] as string, ...command.split(' ').slice(1))
  }
  const [deletion, , , clearing] = mistakes.map(({ id }) => id)
  expect(await readAll(client, 'orders')).toEqual(stored.orders)
  expect(await readAll(client, 'logs')).toEqual(stored.logs)
  expect(await sum(url, 'users')).toContain('666')
  const queue = `emails-before-${clearing}`
  await logloom(url, 'job', 'resume', queue)
  const worked = new Set<number>()
  const working = client.jobs<number>(queue).work(({ value }) => void worked.add(value))
  await until(() => worked.size === 3)
  await stopTraffic()
  await client.close()
  await working
  await Promise.all(cluster.names.map((_, i) => cluster.kill(i)))

  const args = ['--storage', spec, '--read-only', '--as-of', `before:${deletion}`]
  const past = await startBrokerProcess({ data: join(directory, 'past'), args })
  onTestFinished(async () => void (await past.kill('SIGKILL')))
  expect(await logloom(past.url, 'health')).toContain(`position ${mistakes[0]?.position} (`)
  expect(await sum(past.url, 'users')).toContain('666')
  const kafka = new Kafka({ brokers: [new URL(past.url).host], logLevel: logLevel.NOTHING })
  const consumer = kafka.consumer({ groupId: 'k', maxWaitTimeInMs: 50 })
  const consumed: string[] = []
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => void consumed.push(String(message.value)),
  })
  await until(() => consumed.length === values.length)
  await consumer.disconnect()
  expect(consumed).toEqual(stored.orders)
})
