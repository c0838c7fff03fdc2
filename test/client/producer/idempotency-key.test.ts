// `send` with an `idempotencyKey` writes a record once, whichever producer, protocol or broker process repeats it.

import * as api from '@opentelemetry/api'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { type Client, type ClientOptions, connect, topic } from '../../../client/index.ts'
import { encodeBatch } from '../../../wire/index.ts'
import { cutPower, storedBroker } from '../../support/broker/data-copies.ts'

async function connectTo({ port }: RunningBroker, options?: ClientOptions): Promise<Client> {
  const client = await connect(`ws://127.0.0.1:${port}`, options)
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return client
}

async function start() {
  const broker = await storedBroker({ loglet: 'memory' })
  const client = await connectTo(broker)
  return { broker, client, producer: client.producer() }
}

async function valuesIn(client: Client, name: string): Promise<unknown[]> {
  const values: unknown[] = []
  for await (const { value } of client.read(name, { from: 'beginning', until: 'end' }))
    values.push(value)
  return values
}

const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`)

const relay = (client: Client, values: readonly string[]) => {
  const producer = client.producer()
  return Promise.all(values.map(value => producer.send('t', { value }, { idempotencyKey: value })))
}

const codeOf = (sent: Promise<unknown>): Promise<unknown> =>
  sent.then(
    () => 'ok',
    (error: { code: string }) => error.code,
  )

describe('an idempotency key', () => {
  it('gives a second producer the first acks, and keeps the order of the calls', async () => {
    const { client } = await start()
    const first = await relay(client, numbers(700))
    const second = await relay(client, numbers(1500))
    expect(first.map(({ offset, replayed }) => replayed ?? `${offset}`)).toEqual(numbers(700))
    expect(second.slice(0, 700)).toEqual(first.map(ack => ({ ...ack, replayed: true })))
    expect(await valuesIn(client, 't')).toEqual(numbers(1500))
  })

  it('survives a power failure and added partitions', async () => {
    const broker = await storedBroker()
    await relay(await connectTo(broker), numbers(50))
    const client = await connectTo(await storedBroker({ data: await cutPower(broker) }))
    await client.admin().createPartitions('t', 4)
    const [ack] = await relay(client, numbers(60))
    expect(ack).toMatchObject({ replayed: true, partition: -1, offset: -1 })
    expect((await valuesIn(client, 't')).map(String).sort()).toEqual(numbers(60).sort())
  })

  it('is written once by concurrent relays, and if one request repeats it', async () => {
    const { client } = await start()
    const twice = numbers(600).flatMap(value => [value, value])
    await Promise.all([relay(client, twice), relay(client, numbers(600))])
    expect(await valuesIn(client, 't')).toEqual(numbers(600))
  })

  it('names the same write in HTTP and in the SDK, also after a restart', async () => {
    let broker = await storedBroker()
    const record = { key: 'é', value: { total: 42 }, headers: { a: 'b' } }
    const post = async (key: string, body: object): Promise<unknown> => {
      const { status, headers } = await fetch(`http://127.0.0.1:${broker.port}/topics/t/records`, {
        method: 'POST',
        body: JSON.stringify(body, null, 2),
        headers: { 'idempotency-key': key },
      })
      return headers.has('idempotency-replayed') ? 'replayed' : status
    }
    expect(await post('http', record)).toBe(200)
    await (await connectTo(broker)).producer().send('t', record, { idempotencyKey: 'sdk' })
    for (let round = 0; round < 2; round++) {
      const client = await connectTo(broker)
      const send = (body: typeof record) =>
        client.producer().send('t', body, { idempotencyKey: 'http' })
      const other = { ...record, headers: { a: 'c' } }
      expect([await post('sdk', record), await post('sdk', other)]).toEqual(['replayed', 422])
      expect((await send(record)).replayed).toBe(true)
      expect(await codeOf(send(other))).toBe('IDEMPOTENCY_KEY_REUSED')
      expect(await valuesIn(client, 't')).toHaveLength(2)
      broker = await storedBroker({ data: await cutPower(broker) })
    }
  })

  it('fails only the records that the broker rejects', async () => {
    const { client, producer } = await start()
    await relay(client, ['3'])
    const codes = await Promise.all(
      numbers(40).map(key => {
        const value = key === '3' ? 'other' : key
        const options = { idempotencyKey: key, ...(key === '20' && { partition: 7 }) }
        return codeOf(producer.send('t', { value }, options))
      }),
    )
    expect(codes.flatMap((code, i) => (code === 'ok' ? [] : [[i, code]]))).toEqual([
      [3, 'IDEMPOTENCY_KEY_REUSED'],
      [20, 'UNKNOWN_PARTITION'],
    ])
    const written = numbers(40).filter(key => key !== '3' && key !== '20')
    expect(await valuesIn(client, 't')).toEqual(['3', ...written])
  })

  it("keeps its order with the producer's other records, through enqueue and close", async () => {
    const { client } = await start()
    const producer = client.producer({ lingerMs: 100_000, maxInflightBytes: 8000 })
    const typed = topic<number>('t')
    for (let i = 0; i < 100; i++) {
      await producer.ready()
      producer.enqueue(typed, { value: i }, i % 7 < 3 ? {} : { idempotencyKey: `${i}` })
    }
    await producer.close()
    expect([producer.inflightBytes, await valuesIn(client, 't')]).toEqual([0, numbers(100)])
  })

  it('ignores the trace context that the SDK adds', async () => {
    const { broker, client } = await start()
    let traces = 0
    const propagation = {
      extract: (context: unknown) => context,
      inject: (_: unknown, carrier: Record<string, string>) => {
        carrier['trace'] = `${traces++}`
      },
    }
    const traced = await connectTo(broker, { tracing: { api: { ...api, propagation } } })
    await relay(traced, ['a'])
    expect(await relay(traced, ['a'])).toMatchObject([{ replayed: true }])
    for await (const record of client.read('t', { from: 'beginning', until: 'end' }))
      expect(record.header('trace')).toBe('0')
  })

  it('is an error wherever it would have no effect', async () => {
    const { client, producer } = await start()
    const record = { value: 'v' }
    const key = { idempotencyKey: 'k' }
    const entry = { topic: 't', ...record }
    const calls: (() => Promise<unknown>)[] = [
      () => producer.send('t', { ...record, ...key }),
      () => producer.send('t', record, { idempotencyKey: '' }),
      () => producer.send('t', record, { idempotencyKey: 17 as never }),
      () => producer.send('t', record, { idempotency_key: 'k' } as never),
      () => producer.send('t', record, { ...key, expect: { offset: 0 } }),
      () => client.producer({ transactionalId: 'x' }).send('t', record, key),
      () => client.producer({ partitioner: () => 0 }).send('t', record, key),
      () => producer.sendBatch([entry], key as never),
      () => producer.sendBatch([{ ...entry, ...key }]),
      () => producer.sendBatch([{ ...entry, ...key }], { atomic: true }),
      () => producer.sendEncoded('t', 0, encodeBatch([record], { now: 0 }), key as never),
      () => client.transaction(tx => tx.send('t', record, key as never)),
      () => client.jobs('j').add('v', key as never),
      () => client.table('rows').put('k', 'v', key as never),
      () => client.stream('s').append('v', key as never),
    ]
    for (const call of calls) {
      await expect(async () => call(), String(call)).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
        message: expect.stringMatching(/idempotency_?key/i) as string,
      })
    }
  })
})
