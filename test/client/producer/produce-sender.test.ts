// The producer joins the small batches of one turn into one request, if the broker supports it.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { type Ack, type Client, connect } from '../../../client/index.ts'
import { RequestChannel } from '../../../wire/transport/channel.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

async function start(options: StartBrokerOptions = {}) {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  const proxy = await TcpProxy.start(broker.port)
  const client = await connect(proxy.url, { retryBackoffMs: 1 })
  const spy = vi.spyOn(RequestChannel.prototype, 'request')
  onTestFinished(async () => {
    spy.mockRestore()
    await client.close({ timeoutMs: 0 })
    await proxy.close()
    await broker.close()
  })
  for (const topic of ['a', 'b']) await client.admin().createTopic(topic, { partitions: 300 })
  /** The write requests since the last call. */
  const requests = (): string[] =>
    spy.mock.calls.splice(0).flatMap(([op]) => (op.startsWith('produce') ? [op] : []))
  return { broker, client, proxy, requests }
}

const spread = (topic: string, count: number, value = 'v') =>
  Array.from({ length: count }, (_, partition) => ({ topic, partition, value }))

async function valuesOf(client: Client, topic: string, partition: number): Promise<unknown[]> {
  const values: unknown[] = []
  for await (const { value } of client.read(topic, { partition, from: 'beginning', until: 'end' }))
    values.push(value)
  return values
}

describe('a producer', () => {
  it('sends batches for several topics and partitions in one request', async () => {
    const { client, requests } = await start()
    const producer = client.producer()
    const entries = [...spread('a', 20), ...spread('b', 20)]
    await producer.sendBatch(entries)
    requests()
    const acks = await producer.sendBatch(entries)
    expect(requests()).toEqual(['produceMany'])
    expect(acks).toMatchObject(
      entries.map(({ topic, partition }) => ({ topic, partition, offset: 1 })),
    )
    expect(acks.every(({ lsn, timestamp }) => lsn > 0 && timestamp > 0)).toBe(true)
  })

  it.each([
    { limit: 'batches', count: 300, bytes: 1, frameBytesMax: 2 << 20 },
    { limit: 'bytes', count: 300, bytes: 10_000, frameBytesMax: 2 << 20 },
    { limit: 'a small frame', count: 40, bytes: 1000, frameBytesMax: 16_384 },
  ])('splits a request at the limit for $limit', async ({ count, bytes, frameBytesMax }) => {
    const { client, requests } = await start({ frameBytesMax, batchBytesMax: 12_000 })
    await client.producer().sendBatch(spread('a', count, 'x'.repeat(bytes)))
    const { length } = requests()
    expect(length).toBeGreaterThan(1)
    expect(length).toBeLessThan(count / 4)
  })

  it('lets no large or conditional batch overtake a joined one', async () => {
    const { client, requests } = await start()
    // Without sequence numbers, the broker would not notice a reordering.
    const producer = client.producer({ batchSize: 1, enableIdempotence: false })
    const send = (value: string, more = {}) =>
      producer.send('a', { value }, { partition: 0, ...more })
    const acks = await Promise.all([
      send('a'),
      send('b'),
      send('x'.repeat(20_000)),
      send('c'),
      send('d', { expect: { offset: 4 } }),
    ])
    expect(acks.map(({ offset }) => offset)).toEqual([0, 1, 2, 3, 4])
    expect(requests()).toEqual(['produceMany', 'produce', 'produce', 'produce'])
  })

  it('fails only the rejected batches of a request', async () => {
    const { client } = await start()
    await client.admin().alterTopic('b', { 'cleanup.policy': 'compact' })
    const producer = client.producer()
    const results = await Promise.allSettled(
      [
        { topic: 'a', partition: 0 },
        { topic: 'b', partition: 0 },
        { topic: 'a', partition: 300 },
        { topic: 'a', partition: 1 },
      ].map(({ topic, partition }) => producer.send(topic, { value: 'v' }, { partition })),
    )
    expect(results).toMatchObject([
      { value: { offset: 0 } },
      { reason: { code: 'INVALID_RECORD' } },
      { reason: { code: 'UNKNOWN_PARTITION' } },
      { value: { offset: 0 } },
    ])
  })

  it('writes each batch once if the response to a joined request is lost', async () => {
    const { broker, client, proxy } = await start()
    const direct = await connect(broker.url)
    onTestFinished(() => direct.close())
    const producer = client.producer()
    await producer.sendBatch(spread('a', 5, 'first'))
    proxy.dropResponses()
    const sent = producer.sendBatch(spread('a', 5, 'second'))
    await expect.poll(() => valuesOf(direct, 'a', 4)).toHaveLength(2)
    proxy.cut()
    proxy.restore()
    expect((await sent).map(({ offset }) => offset)).toEqual([1, 1, 1, 1, 1])
    expect(await valuesOf(direct, 'a', 4)).toEqual(['first', 'second'])
  })

  it('reports a switch of the log in the acks of joined batches', async () => {
    // Batches meet the seal while the new chain is written to disk.
    const data = temporaryDirectory()
    const { client, requests } = await start({ loglet: 'file', data })
    const producer = client.producer()
    let delayed: readonly Ack[] = []
    const write = async (): Promise<void> => {
      while (delayed.length === 0) {
        const acks = await producer.sendBatch(spread('a', 3))
        delayed = acks.filter(ack => ack.sealedAndRetried !== undefined)
      }
    }
    const switchLog = async (): Promise<void> => {
      while (delayed.length === 0) await client.admin().switchLog('file')
    }
    await Promise.all([write(), switchLog()])
    expect(requests()).not.toContain('produce')
    expect(delayed[0]?.sealedAndRetried).toEqual({
      index: expect.any(Number),
      pauseMs: expect.any(Number),
    })
  })

  it('keeps a topic that may have to be created out of the request for the others', async () => {
    const { client, requests } = await start()
    const producer = client.producer()
    await producer.sendBatch(spread('a', 2))
    requests()
    const entries = [...spread('a', 2), ...spread('new', 1)]
    await producer.sendBatch(entries)
    expect(requests()).toEqual(['produceMany', 'produce'])
    await producer.sendBatch(entries)
    expect(requests()).toEqual(['produceMany'])
  })

  it('rejects a condition that it would ignore', async () => {
    const { client } = await start()
    const options = { expect: [{ topic: 'a', partition: 0, offset: 99 }] }
    await expect(client.producer().sendBatch(spread('a', 1), options)).rejects.toThrow(
      /expect requires atomic/,
    )
    expect(await valuesOf(client, 'a', 0)).toEqual([])
  })

  it('joins batches with acks 0', async () => {
    const { client } = await start()
    const sent = vi.spyOn(RequestChannel.prototype, 'send')
    onTestFinished(() => sent.mockRestore())
    await client.producer({ acks: 0 }).sendBatch(spread('a', 3))
    expect(sent.mock.calls).toMatchObject([[{ op: 'produceMany', acks: 0 }]])
    await expect.poll(() => valuesOf(client, 'a', 2)).toEqual(['v'])
  })
})
