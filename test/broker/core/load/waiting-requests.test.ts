// A request that waits for something else keeps no memory from other clients, and one that waits for memory holds no
// lock on a record.

import { once } from 'node:events'
import { createServer, request, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Client as PostgresClient } from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { allowanceBytes, PoolClient } from '../../../../broker/core/load/memory-pool.ts'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { fetch as kafkaFetch } from '../../../../wire/kafka/messages/records.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { withBudget } from '../../../support/broker/memory-use.ts'
import { RawClient as KafkaClient } from '../../../support/kafka/raw-client.ts'
import { httpUrl } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

const mib = 1 << 20

async function start(options: Parameters<typeof startBroker>[0] = {}) {
  const [broker, budget] = await withBudget(() =>
    startBroker({
      loglet: 'memory',
      port: 0,
      memoryBudgetBytes: 32 * mib,
      drainMs: 100,
      ...options,
    }),
  )
  const client = await RawClient.connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  await client.call('createTopic', { topic: 't', config: { 'max.message.bytes': `${8 * mib}` } })
  const publish = (value: string | Uint8Array) =>
    client.call('publish', { records: [{ topic: 't', value }] })
  /** Uses up the memory for responses, until the result is called. */
  const fillResponses = (): (() => void) => {
    const other = new PoolClient()
    budget.responses.add(other, budget.responses.bytesMax)
    return () => budget.responses.add(other, -other.bytes)
  }
  const records = httpUrl(broker, '/topics/t/records')
  return { broker, budget, client, fillResponses, publish, records }
}

it('serves reads on a WebSocket beside a large Kafka long poll', async () => {
  const { broker, budget, client } = await start()
  const kafka = await KafkaClient.open(`127.0.0.1:${broker.port}`, 50_000)
  onTestFinished(() => kafka.close())
  await kafka.send(metadata, 1, { topics: null })
  void kafka.send(kafkaFetch, 11, {
    maxWaitMs: 50_000,
    minBytes: 1,
    maxBytes: mib,
    isolationLevel: 0,
    topics: [{ name: 't', partitions: [{ index: 0, fetchOffset: 0, maxBytes: mib }] }],
    forgottenTopics: Array.from({ length: 600 }, () => ({
      name: 'x'.repeat(30_000),
      partitions: [],
    })),
  })
  await until(() => budget.heldOf('requests') > 2 * budget.shareBytes)
  const read = { topic: 't', partition: 0, from: 0, maxWaitMs: 0 }
  expect(await client.call('fetch', read)).toMatchObject({ items: [] })
})

it('reserves nothing for an open NDJSON upload once its large line is written', async () => {
  const { budget, records } = await start()
  const upload = request(`${records}?atomic=false`, { method: 'POST', agent: false })
  onTestFinished(() => void upload.end())
  upload.write(`${JSON.stringify({ value: 'x'.repeat(3 * mib) })}\n`)
  const [response] = await once(upload, 'response')
  expect(String(await once(response, 'data'))).toContain('"lines":1')
  expect(budget.uploads.isAmple).toBe(true)
})

it('keeps only the size of its page while an HTTP read waits for the schema registry', async () => {
  const registry = createServer().listen(0, '127.0.0.1')
  await once(registry, 'listening')
  onTestFinished(() => void registry.close())
  const schemaRegistryUrl = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`
  const { budget, publish, records } = await start({ schemaRegistryUrl })
  await publish(new Uint8Array([0, 0, 0, 0, 7, 2]))
  const page = fetch(`${records}?as=json`)
  const [, lookup] = await once(registry, 'request')
  expect(budget.heldOf('reserved')).toBeLessThan(allowanceBytes)
  const notFound = (response: ServerResponse) =>
    response.writeHead(404, { connection: 'close' }).end()
  registry.on('request', (_, response) => notFound(response))
  notFound(lookup)
  expect((await page).status).toBe(200)
})

it('sends a throttled HTTP response early if another client waits for its memory', async () => {
  const { budget, fillResponses, publish, records } = await start({ quotaConsumerByteRate: 1000 })
  await publish('x'.repeat(mib / 2))
  await publish('x'.repeat(20_000))
  const small = fetch(`${records}?from=1`).then(() => 'small')
  await until(() => budget.heldOf('reserved') > 0 && budget.heldOf('requests') === 0)
  const large = fetch(records).then(() => 'large')
  await until(() => budget.heldOf('reserved') > mib && budget.heldOf('requests') === 0)
  const free = fillResponses()
  const stopWaiting = budget.responses.wait(new PoolClient(), mib, () => {})
  // Both are due for the maximum delay.
  expect(await Promise.race([small, large])).toBe('large')
  stopWaiting()
  free()
})

it('locks a large record only once its response has memory, and delivers a small one at once', async () => {
  const { broker, budget, client, fillResponses, publish } = await start()
  await client.call('openShareGroup', { group: 'g', topics: ['t'] })
  const poll = () => client.call('shareFetch', { group: 'g', memberId: 'm', maxRecords: 1 })
  const lockedRecords = () =>
    [...(broker.broker.shareGroup('g')?.partitions.values() ?? [])][0]?.held
  await publish('small')
  await publish('x'.repeat(mib / 2))
  const free = fillResponses()
  expect(await poll()).toMatchObject({ records: [{ items: [{ offset: 0 }] }] })
  const large = poll()
  await until(() => budget.responses.waiting === 1)
  expect(lockedRecords()).toBe(1)
  free()
  expect(await large).toMatchObject({ records: [{ items: [{ offset: 1 }] }] })
})

it('serves a large SQL row while another client pauses between its own', async () => {
  const { broker } = await start({ sql: true, sqlTimeoutMs: 600_000 })
  const sdk = await connect(broker.url)
  onTestFinished(() => sdk.close())
  const paused = sdk.sql("select repeat('x', 15000000) || i as a from range(4) t(i)")
  const rows = paused[Symbol.asyncIterator]()
  await rows.next()
  const other = await sdk.sql("select repeat('y', 5000000) as a")
  expect(String(other.rows[0]?.['a']).length).toBe(5_000_000)
  expect(String((await rows.next()).value?.['a']).slice(-2)).toBe('x1')
  await rows.return?.()
})

it('runs small statements beside idle connections with many prepared ones, and closes the largest', async () => {
  const { broker, budget } = await start({ sql: true, memoryBudgetBytes: 8 * mib })
  const open = async () => {
    const client = new PostgresClient({ host: '127.0.0.1', port: broker.port, user: 'u' })
    const errors: Error[] = []
    client.on('error', error => errors.push(error))
    await client.connect()
    onTestFinished(() => client.end())
    return { client, errors }
  }
  const padded = (bytes: number): string => `select $1::int as n /*${'x'.repeat(bytes)}*/`
  const [pooled, idle] = [await open(), await open()]
  await pooled.client.query({ name: 'cached', text: padded(140_000), values: [1] })
  // As if busy connections held all of it.
  budget.addRequest('prepared', budget.hardBytes)
  const one = { rows: [{ n: 1 }] }
  expect(await pooled.client.query(padded(0), [1])).toMatchObject(one)
  await expect(pooled.client.query(padded(200_000), [1])).rejects.toMatchObject({
    severity: 'ERROR',
    message: expect.stringContaining('half of memoryBudgetBytes'),
  })
  budget.addRequest('prepared', -budget.hardBytes)
  for (const name of ['a', 'b'])
    await idle.client.query({ name, text: padded(1.8 * mib), values: [1] })
  await until(() => idle.errors.length > 0)
  expect(await pooled.client.query(padded(mib), [1])).toMatchObject(one)
  expect(pooled.errors).toEqual([])
})
