// Records of 10 MiB, on a topic that allows them, with default broker settings.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { request as httpRequest } from 'node:http'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import '../../../broker/kafka/adapter.ts'
import { type Client, connect } from '../../../client/index.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { runCli } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'

const mib = 1 << 20
const config = { 'max.message.bytes': `${10 * mib}` }
const value = randomBytes(10 * mib - 4096)
const slow = { requestTimeoutMs: 120_000, deliveryTimeoutMs: 240_000 }

async function start(options: StartBrokerOptions = {}): Promise<[RunningBroker, Client]> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  const client = await connect(broker.url, slow)
  onTestFinished(() => client.close().then(() => broker.close()))
  return [broker, client]
}

/** For each record, whether it has the expected value. */
async function matches(
  client: Client,
  topic: string,
  expected: Buffer = value,
): Promise<boolean[]> {
  const found: boolean[] = []
  for await (const record of client.read(topic, { as: 'bytes', from: 'beginning', until: 'end' }))
    found.push(expected.equals(record.value ?? new Uint8Array()))
  return found
}

function post({ port }: RunningBroker, path: string, bytes: Buffer): Promise<Response> {
  return fetch(`http://127.0.0.1:${port}/topics/${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: `${JSON.stringify({ value: bytes.toString('latin1') })}\n`,
  })
}

it('writes and reads them with each protocol, through different nodes', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll()
  const [first, second, third] = [...nodes.running.values()] as [
    RunningBroker,
    RunningBroker,
    RunningBroker,
  ]
  const client = await connect(first.url, slow)
  onTestFinished(() => client.close())
  await client.admin().createTopic({ topic: 'large', config })
  await expect
    .poll(() => client.admin().alterTopic('large', config), { timeout: 60_000 })
    .not.toHaveProperty('warnings')
  const text = Buffer.alloc(value.length, 'large')
  await client.producer().send('large', { value: text })
  await client.producer({ compressionType: 'gzip' }).send('large', { value: text })
  for (const path of ['large/records', 'large/records?atomic=false'])
    expect(await (await post(second, path, text)).text()).toContain('"offset"')
  const brokers = [`127.0.0.1:${third.port}`]
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, requestTimeout: 120_000 })
  const producer = kafka.producer({
    transactionalId: 'large',
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'large', messages: [{ value: text }] })
  await transaction.commit()
  await producer.disconnect()

  expect(await matches(client, 'large', text)).toEqual(Array(5).fill(true))
  for (const from of [0, 1]) {
    const page = await fetch(
      `http://127.0.0.1:${third.port}/topics/large/records?partition=0&from=${from}&max=1`,
    )
    expect((await page.text()).includes(text.toString())).toBe(true)
  }
  const consumed: boolean[] = []
  const consumer = kafka.consumer({ groupId: 'large', maxWaitTimeInMs: 100 })
  await consumer.subscribe({ topic: 'large', fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => void consumed.push(message.value?.equals(text) === true),
  })
  await expect.poll(() => consumed, { timeout: 120_000 }).toEqual(Array(5).fill(true))
  await consumer.disconnect()
})

it('serves many partitions at once with the smallest default memory budget', async () => {
  const [broker, client] = await start({ memoryBudgetBytes: 64 * mib })
  await client.admin().createTopic({ topic: 'large', partitions: 6, config })
  await Promise.all(
    Array.from({ length: 6 }, async (_, partition) => {
      const own = await connect(broker.url, slow)
      await own.producer().send('large', { value }, { partition })
      await own.close()
    }),
  )
  expect(await matches(client, 'large')).toEqual(Array(6).fill(true))
  const raw = await RawClient.connect(broker.url)
  const request = { topic: 'large', from: 0, maxBytes: 1 }
  const fetches = Array.from({ length: 12 }, (_, i) =>
    raw.call('fetch', { ...request, partition: i % 6 }),
  )
  for (const response of await Promise.all(fetches)) expect(response['next']).toBe(1)
  await raw.close()
})

it('dead-letters one, and restores both topics from a snapshot', async () => {
  const [source, client] = await start()
  await client.admin().createTopic({ topic: 'jobs', config })
  await client.producer().send('jobs', { value })
  const options = { as: 'bytes', autoOffsetReset: 'earliest', deadLetter: 'jobs.dlq' } as const
  for await (const job of client.queue({ group: 'workers', topics: 'jobs', ...options })) {
    await job.reject()
    break
  }
  const [target, restored] = await start()
  await withDirectory(async directory => {
    const file = join(directory, 'snapshot')
    expect(await runCli(['snapshot', 'create', file, '--url', source.url])).toMatchObject({
      code: 0,
    })
    expect(await runCli(['snapshot', 'restore', file, '--url', target.url])).toMatchObject({
      code: 0,
    })
  })
  for (const topic of ['jobs', 'jobs.dlq']) expect(await matches(restored, topic)).toEqual([true])
})

it('ends an NDJSON request whose large line keeps arriving beyond messageTimeoutMs', async () => {
  const [{ port }, client] = await start({ messageTimeoutMs: 500 })
  await client.admin().createTopic({ topic: 'large', config })
  const path = '/topics/large/records?atomic=false'
  const headers = { 'content-type': 'application/json' }
  const request = httpRequest({ host: '127.0.0.1', port, path, method: 'POST', headers })
  request.on('error', () => {}).write(Buffer.alloc(3 * mib, ' '))
  const trickle = setInterval(() => request.write(' '), 20)
  const [response] = await once(request, 'response').finally(() => clearInterval(trickle))
  expect(await textOf(response)).toContain('(messageTimeoutMs)')
  request.destroy()
})

it('rejects them elsewhere, and names the limit', async () => {
  const [broker, client] = await start()
  const producer = client.producer()
  await expect(producer.send('plain', { value })).rejects.toMatchObject({
    code: 'MESSAGE_TOO_LARGE',
    hint: `raise max.message.bytes of topic plain, up to ${15 * mib}`,
  })
  expect((await post(broker, 'plain/records', Buffer.alloc(2 * mib, 'x'))).status).toBe(413)
  await client.admin().alterTopic('plain', { 'max.message.bytes': '2147483647' })
  await producer.send('plain', { value: new Uint8Array(15 * mib - 100) })
  await expect(producer.send('plain', { value: new Uint8Array(15 * mib) })).rejects.toThrow(
    '(topicBatchBytesMax)',
  )

  const padding = new Uint8Array(2 * mib)
  const batch = rawBatch([{ value: 'x'.repeat(2 * mib) }])
  const beforeHello = await RawClient.dial(broker.url)
  beforeHello.send({ id: 1, op: 'produce', topic: 'plain', partition: 0, batch })
  const notAWrite = await RawClient.connect(broker.url)
  notAWrite.send({ id: 1, op: 'ping', padding })
  for (const { closed } of [beforeHello, notAWrite])
    expect(await closed).toMatchObject({ code: 1009 })
})

it('serves a record that fits only when compressed over HTTP, up to an eighth of the memory budget', async () => {
  const [broker, client] = await start({ memoryBudgetBytes: 64 * mib })
  const producer = client.producer({ compressionType: 'gzip' })
  for (const size of [7 * mib, 9 * mib])
    await producer.send('t', { value: 'x'.repeat(size) }, { partition: 0 })
  const get = (from: number): Promise<Response> =>
    fetch(`${broker.url.replace('ws', 'http')}/topics/t/records?partition=0&from=${from}`)

  const sizes = Array.from({ length: 20 }, async () => {
    const page = (await (await get(0)).json()) as { records: { value: string }[] }
    return page.records.map(record => record.value.length).join()
  })
  expect(await Promise.all(sizes)).toEqual(Array(20).fill(`${7 * mib}`))
  expect(await (await get(1)).json()).toMatchObject({
    error: { code: 'MESSAGE_TOO_LARGE', offset: 1, limit: 8 * mib },
  })
})
