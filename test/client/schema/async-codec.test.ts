// Asynchronous codecs that are slow, hang or lose their registry. async-codec-programs.long.test.ts covers each API.

import { runInNewContext } from 'node:vm'
import { describe, expect, expectTypeOf, it, onTestFinished } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import { type Client, connect, type Topic, topic } from '../../../client/index.ts'
import { HeapGuard } from '../../../client/producer/heap-guard.ts'
import { SerializeQueue } from '../../../client/producer/serialize-queue.ts'
import { isCodecOutage } from '../../../client/reader/codec-outage.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const { broker, client: newClient } = useMemoryBroker()

/** A topic of numbers. Its codec waits for `gate`, and fails while `failuresLeft` is positive. */
function gatedTopic(name = 't') {
  const state = { gate: Promise.resolve(), failuresLeft: 0, calls: 0 }
  const pass = async (): Promise<void> => {
    state.calls++
    await state.gate
    if (state.failuresLeft-- > 0) throw Object.assign(new Error('no registry'), { status: 503 })
  }
  const numbers = topic(name, {
    serialize: (value: number) => pass().then(() => String(value)),
    deserialize: bytes => pass().then(() => Number(bytes.toString())),
  })
  const block = (): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    state.gate = promise
    return resolve
  }
  return { numbers, state, block }
}

async function stored(client: Client, name = 't'): Promise<unknown[]> {
  const records = await Array.fromAsync(client.read(name, { from: 'beginning', until: 'end' }))
  return records.map(({ value }) => value)
}

async function clientWith(...values: readonly number[]): Promise<Client> {
  const client = await newClient()
  await client.admin().createTable('t')
  await Promise.all(values.map(value => client.table('t').put(`k${value}`, `${value}`)))
  return client
}

it('infers the type of the values, and passes a Buffer whose slice copies', async () => {
  const registry = {
    encode: async (value: { n: number }) => Buffer.from([value.n]),
    decode: async (bytes: Buffer) => {
      expect(Buffer.isBuffer(bytes)).toBe(true)
      expect(bytes.subarray(0).slice().buffer.byteLength).toBe(1)
      return { n: bytes.readUInt8() }
    },
  }
  const typed = topic('t', {
    serialize: registry.encode,
    // As in Jest, where `fetch` and `crypto` return promises of another realm.
    deserialize: (bytes): ReturnType<typeof registry.decode> =>
      runInNewContext('(async () => decode())()', { decode: () => registry.decode(bytes) }),
  })
  expectTypeOf(typed).toEqualTypeOf<Topic<{ n: number }>>()
  const client = await newClient()
  await client.producer().send(typed, { value: { n: 7 } })
  const records = await Array.fromAsync(client.read(typed, { from: 'beginning', until: 'end' }))
  expectTypeOf(records[0]?.value).toEqualTypeOf<{ n: number } | null | undefined>()
  expect(records.map(({ value }) => value)).toEqual([{ n: 7 }])
})

describe('a slow serializer', () => {
  it('makes ready wait and enqueue throw, and delays no other topic', async () => {
    const { numbers, block } = gatedTopic()
    const client = await newClient()
    const producer = client.producer({ maxInflightBytes: 1 << 18 })
    await producer.send('other', { value: 'a' })
    const unblock = block()
    let count = 0
    expect(() => {
      for (; count < 1000; count++) producer.enqueue(numbers, { value: count })
    }).toThrow(expect.objectContaining({ code: 'LIMIT_EXCEEDED' }))
    let isReady = false
    const ready = producer.ready().then(() => (isReady = true))
    await producer.send('other', { value: 'b' })
    expect(isReady).toBe(false)
    unblock()
    await Promise.all([ready, producer.flush()])
    expect(await stored(client)).toEqual(Array.from({ length: count }, (_, i) => `${i}`))
  })

  it('makes further writes fail once the heap is nearly full', async () => {
    const queue = new SerializeQueue(
      systemClock,
      60_000,
      new HeapGuard(() => ({ max: 9, used: 8 })),
    )
    const { promise, resolve } = Promise.withResolvers<void>()
    const write = () => queue.run('t', promise, () => {})
    const waiting = Array.from({ length: 1024 }, write)
    expect(write).toThrow(expect.objectContaining({ code: 'LIMIT_EXCEEDED' }))
    resolve()
    await Promise.all([...waiting, queue.drained().then(write)])
  })

  it('lets an aborted send leave the queue', async () => {
    const { numbers, block } = gatedTopic()
    const client = await newClient()
    const producer = client.producer()
    const abort = new AbortController()
    const unblock = block()
    const aborted = producer.send(numbers, { value: 1 }, { signal: abort.signal })
    const next = producer.send('t', { value: '2' })
    abort.abort(new Error('stop'))
    await expect(aborted).rejects.toThrow('stop')
    await next
    unblock()
    await producer.flush()
    expect(await stored(client)).toEqual(['2'])
  })

  it.each([
    ['TIMEOUT', { deliveryTimeoutMs: 20 }, () => {}],
    ['CONNECTION_CLOSED', {}, (client: Client) => client.close({ timeoutMs: 20 })],
  ])('fails each kind of write with %s if it hangs', async (code, options, end) => {
    const { numbers, block } = gatedTopic()
    const client = await connect(broker().url, options)
    onTestFinished(() => client.close())
    block()
    const results = Promise.allSettled([
      client.producer().send(numbers, { value: 1 }),
      client.producer().sendBatch([{ topic: numbers, value: 1 }], { atomic: true }),
      client.transaction(tx => tx.send(numbers, { value: 1 })),
      client.table(numbers).put('k', 1),
      client.jobs(numbers).add(1),
      client.stream('s', { as: numbers }).append(1),
    ])
    await end(client)
    for (const result of await results)
      expect(result).toMatchObject({ reason: { code, details: { outcome: 'not-written' } } })
  })

  it('delays the commit of a handler that has not awaited its writes', async () => {
    const { numbers, state, block } = gatedTopic('out')
    const client = await clientWith(1)
    await client.admin().createTable('out')
    const unblock = block()
    const consumer = client.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    const running = consumer.run(() => void client.table(numbers).put('k', 1))
    await until(() => state.calls === 1)
    const closed = consumer.close().then(() => stored(client, 'out'))
    await client.admin().listTopics()
    unblock()
    expect(await closed).toEqual(['1'])
    await running
  })
})

describe('a deserializer that hangs', () => {
  it('does not delay the close of any reader', async () => {
    const { numbers, state, block } = gatedTopic()
    const client = await clientWith(1)
    block()
    const from = { topics: numbers, autoOffsetReset: 'earliest' } as const
    const handled: unknown[] = []
    const loops = Promise.all([
      Array.fromAsync(client.read(numbers, { from: 'beginning' })),
      Array.fromAsync(client.table(numbers).watch()),
      Array.fromAsync(client.consumer({ groupId: 'a', ...from })),
      Array.fromAsync(client.queue({ group: 'b', ...from })),
      client.consumer({ groupId: 'c', ...from }).run(record => handled.push(record)),
      client.queue({ group: 'd', ...from }).run(record => handled.push(record)),
    ])
    await until(() => state.calls === 6)
    await client.close({ timeoutMs: 3_600_000 })
    expect([...(await loops).flat().filter(Boolean), ...handled]).toEqual([])
  })

  it('does not delay a seek, and its late result is dropped', async () => {
    const { numbers, state, block } = gatedTopic()
    const client = await clientWith(0, 1, 2)
    const unblock = block()
    const consumer = client.consumer({ groupId: 'g', topics: numbers, autoOffsetReset: 'earliest' })
    const values: unknown[] = []
    const running = consumer.run(({ value }) => values.push(value))
    await until(() => state.calls === 1)
    state.gate = Promise.resolve()
    consumer.seek('t', 0, 2)
    await until(() => values.length === 1)
    unblock()
    await client.table('t').put('k', '3')
    await until(() => values.includes(3))
    await consumer.close()
    await running
    expect(values).toEqual([2, 3])
  })

  it('does not delay a rebalance', async () => {
    const { numbers, state, block } = gatedTopic()
    const client = await newClient()
    await client.admin().createTopic('t', { partitions: 2 })
    await client
      .producer()
      .sendBatch([0, 1].map(partition => ({ topic: 't', partition, value: 1 })))
    block()
    const group = { groupId: 'g', autoOffsetReset: 'earliest' } as const
    const stuck = client.consumer({ ...group, topics: numbers }).run(() => {})
    await until(() => state.calls === 2)
    for await (const { offset } of client.consumer({ ...group, topics: 't' })) {
      expect(offset).toBe(0)
      break
    }
    await client.close()
    await stuck
  })
})

describe('an outage of the deserializer', () => {
  const from = { autoOffsetReset: 'earliest' } as const
  type Read = (
    client: Client,
    numbers: Topic<number>,
    add: (value: unknown) => void,
  ) => Promise<void>
  const readers: Record<string, Read> = {
    async read(client, numbers, add) {
      for await (const { value } of client.read(numbers, { from: 'beginning', onInvalid: 'skip' }))
        add(value)
    },
    async watch(client, numbers, add) {
      for await (const { changes } of client.table(numbers).watch())
        for (const { value } of changes) add(value)
    },
    consumer: (client, topics, add) =>
      client
        .consumer({ groupId: 'g', topics, ...from })
        .run(({ value }) => add(value), { deadLetter: 'dead' }),
    queue: (client, topics, add) =>
      client
        .queue({ group: 'g', topics, ...from })
        .run(({ value }) => add(value), { retry: { attempts: 1 } }),
  }

  it.each(Object.entries(readers))('makes %s wait, and lose nothing', async (_, read) => {
    const { numbers, state } = gatedTopic()
    const client = await clientWith(1, 2)
    const warnings = collectWarnings()
    state.failuresLeft = 2
    const values: unknown[] = []
    const reading = read(client, numbers, value => values.push(value))
    await until(() => values.includes(2))
    await client.close()
    await reading
    expect(values).toEqual([1, 2])
    expect(warnings).toEqual(['the codec of t is unavailable, retrying: Error: no registry'])
  })

  it("fails a lookup with the codec's error, not with the advice to delete the row", async () => {
    const { numbers, state } = gatedTopic()
    const client = await clientWith(1)
    state.failuresLeft = 1
    await expect(client.table(numbers).get('k1')).rejects.toMatchObject({ status: 503 })
  })

  it.each([
    [{ status: 400 }, true],
    [{ status: 401 }, true],
    [{ status: 404 }, false],
    [{ code: 'ECONNREFUSED' }, true],
    [{ code: 'ERR_OUT_OF_RANGE' }, false],
    [{ cause: { code: 'UND_ERR_SOCKET' } }, true],
    [{ retriable: true }, true],
    [{ retriable: false, status: 500 }, false],
    [{}, false],
  ])('is recognized in %j: %s', (fields, isOutage) => {
    expect(isCodecOutage(Object.assign(new Error('failed'), fields))).toBe(isOutage)
  })
})

it('an update fails if an asynchronous codec has rounded a number', async () => {
  const client = await clientWith()
  await client.table('t').put('k', '{"id":12345678901234567891}')
  const rows = topic<object>('t', {
    serialize: async value => JSON.stringify(value),
    deserialize: async bytes => JSON.parse(bytes.toString()),
  })
  const updated = client.table(rows).update('k', row => ({ ...row, n: 1 }))
  await expect(updated).rejects.toThrow('which JavaScript rounds')
})
