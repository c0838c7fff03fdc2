// Per-connection flow control, and how connections close on shutdown.

import { afterEach, describe, expect, it } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import {
  type Frame,
  RawClient,
  rawBatch,
  withCrc,
} from '../../support/broker/gateway/raw-client.ts'
import { metric } from '../../support/metrics-page.ts'
import { stopSliceClock } from '../../support/time-slice.ts'

const started: RunningBroker[] = []

afterEach(async () => {
  await Promise.all(started.splice(0).map(broker => broker.close()))
})

async function start(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  started.push(broker)
  return broker
}

const longPoll = (topic: string, more: Frame = {}): Frame => ({
  topic,
  partition: 0,
  from: 'end',
  maxWaitMs: 60_000,
  ...more,
})

describe('requests in flight', () => {
  it('complete in any order, so a long poll blocks nothing', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 't' })
    const first = client.call('fetch', longPoll('t'))
    await client.call('ping')
    await client.call('produce', { topic: 't', partition: 0, batch: rawBatch([{ value: 'v' }]) })
    expect((await first)['next']).toBe(1)
    // The order is hello, createTopic, ping, then produce and the earlier fetch, which the produce wakes and may
    // overtake.
    expect(client.completed.indexOf(3)).toBeGreaterThan(client.completed.indexOf(4))
    await client.close()
  })

  it('beyond requestsInFlightMax are paused rather than rejected', async () => {
    const broker = await start({ requestsInFlightMax: 4 })
    const [client, other] = [
      await RawClient.connect(broker.url),
      await RawClient.connect(broker.url),
    ]
    await other.call('createTopic', { topic: 't' })
    const polls = [1, 2, 3, 4].map(() => client.call('fetch', longPoll('t')))
    await expect.poll(() => metric(broker, 'logloom_ws_paused_connections')).toBe(1)
    const late = client.call('ping')
    // Other connections are unaffected.
    await other.call('ping')
    expect(client.completed).toEqual([1])
    await other.call('publish', { records: [{ topic: 't', value: 'v' }] })
    await Promise.all([...polls, late])
    expect(client.completed.at(-1)).toBe(6)
    expect(await metric(broker, 'logloom_ws_paused_connections')).toBe(0)
    await Promise.all([client.close(), other.close()])
  })

  it('beyond bytesInFlightMax are paused until earlier ones complete', async () => {
    const broker = await start({ bytesInFlightMax: 10_000 })
    const [client, other] = [
      await RawClient.connect(broker.url),
      await RawClient.connect(broker.url),
    ]
    await other.call('createTopic', { topic: 't' })
    const poll = client.call('fetch', longPoll('t', { padding: Buffer.alloc(20_000) }))
    await expect.poll(() => metric(broker, 'logloom_ws_paused_connections')).toBe(1)
    const late = client.call('ping')
    await other.call('publish', { records: [{ topic: 't', value: 'v' }] })
    await Promise.all([poll, late])
    await Promise.all([client.close(), other.close()])
  })

  it('are limited to five per lane; a sixth is rejected without effect', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 't', partitions: 2 })
    const { producerId, producerEpoch } = (await client.call('initProducer')) as Record<
      string,
      number
    >
    const send = (partition: number, baseSequence: number): Promise<Frame> => {
      const identity = {
        producerId: producerId ?? -1,
        producerEpoch: producerEpoch ?? -1,
        baseSequence,
      }
      const batch = rawBatch([{ value: `${baseSequence}` }], identity)
      return client.request('produce', { topic: 't', partition, batch })
    }
    // Across several time slices, the broker could acknowledge some before it reads the sixth.
    stopSliceClock()
    const replies = await Promise.all(
      client.inOneWrite(() => [...[0, 1, 2, 3, 4, 5].map(i => send(0, i)), send(1, 0)]),
    )
    expect(replies.map(reply => (reply['error'] as Frame | undefined)?.['code'] ?? 'ok')).toEqual([
      'ok',
      'ok',
      'ok',
      'ok',
      'ok',
      'LIMIT_EXCEEDED',
      'ok',
    ])
    expect(replies[5]?.['error']).toMatchObject({ limit: 5, actual: 6 })
    expect(await send(0, 5)).toMatchObject({ offset: 5 })
    await client.close()
  })

  it('with acks 0 get no response, even if they are rejected', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    const good = rawBatch([{ value: 'v' }])
    const bad = rawBatch([{ value: 'v' }])
    bad[70] = 0
    await client.call('createTopic', { topic: 't' })
    client.send({ op: 'produce', id: 100, topic: 't', partition: 0, batch: good, acks: 0 })
    client.send({ op: 'produce', id: 101, topic: 't', partition: 0, batch: bad, acks: 0 })
    client.send({ op: 'publish', id: 102, records: [{ topic: 't', value: 'w' }], acks: 0 })
    client.send({ op: 'publish', id: 103, records: [{ topic: '/', value: 'w' }], acks: 0 })
    const { items } = await client.call('fetch', {
      topic: 't',
      partition: 0,
      from: 0,
      minBytes: 2 * good.length,
      maxWaitMs: 30_000,
    })
    expect(items).toHaveLength(2)
    expect(client.pushes).toEqual([])
    expect(client.completed).toEqual([1, 2, 3])
    await client.close()
  })

  it('auto-create a missing topic only once', async () => {
    const broker = await start({ numPartitions: 3 })
    const clients = await Promise.all([0, 1, 2, 3].map(() => RawClient.connect(broker.url)))
    const replies = await Promise.all(
      clients.flatMap(client =>
        [0, 1, 2].map(partition =>
          client.call('produce', { topic: 'fresh', partition, batch: rawBatch([{ value: 'v' }]) }),
        ),
      ),
    )
    expect(replies).toHaveLength(12)
    const [client] = clients
    const { topics } = (await client?.call('listTopics')) ?? {}
    expect(topics).toMatchObject([{ topic: 'fresh', partitions: 3, records: 12 }])
    await Promise.all(clients.map(each => each.close()))
  })

  it('report whether a missing topic would be auto-created', async () => {
    for (const autoCreateTopicsEnable of [true, false]) {
      const broker = await start({ autoCreateTopicsEnable })
      const client = await RawClient.connect(broker.url)
      const missing = { code: 'UNKNOWN_TOPIC', topic: 'none', autoCreate: autoCreateTopicsEnable }
      expect(await client.errorOf('fetch', longPoll('none'))).toMatchObject(missing)
      const produced = await client.request('produce', {
        topic: 'none',
        partition: 0,
        batch: rawBatch([{ value: 'v' }]),
      })
      if (autoCreateTopicsEnable) expect(produced).toMatchObject({ offset: 0 })
      else expect(produced['error']).toMatchObject(missing)
      await client.close()
    }
  })

  it('distinguish errors that consumed a sequence number from those that did not', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 't' })
    const { producerId, producerEpoch } = (await client.call('initProducer')) as Record<
      string,
      number
    >
    const identity = { producerId: producerId ?? -1, producerEpoch: producerEpoch ?? -1 }
    const expected = { topic: 't', partition: 0, expect: { offset: 9 } }
    const batch = rawBatch([{ value: 'v' }], { ...identity, baseSequence: 0 })
    const conflict = await client.errorOf('produce', { ...expected, batch })
    expect(conflict).toMatchObject({
      code: 'OFFSET_CONFLICT',
      decided: true,
      expected: 9,
      actual: 0,
    })
    // The same sequence gets the same response, even though the condition now holds.
    expect(await client.errorOf('produce', { topic: 't', partition: 0, batch })).toEqual(conflict)
    const gap = rawBatch([{ value: 'v' }], { ...identity, baseSequence: 7 })
    const early = await client.errorOf('produce', { topic: 't', partition: 0, batch: gap })
    expect(early).toMatchObject({ code: 'OUT_OF_ORDER_SEQUENCE', decided: false, retriable: true })
    const broken = rawBatch([{ value: 'v' }], { ...identity, baseSequence: 1 })
    broken[broken.length - 1] = 9
    const corrupt = await client.errorOf('produce', { topic: 't', partition: 0, batch: broken })
    expect(corrupt['code']).toBe('BATCH_CORRUPT')
    expect(corrupt['decided']).toBeUndefined()
    await client.close()
  })
})

describe('a batch', () => {
  const alter = (change: (batch: DataView) => void): Uint8Array => {
    const batch = rawBatch([{ value: 'v' }])
    change(new DataView(batch.buffer, batch.byteOffset, batch.length))
    return batch
  }
  const wrong: readonly (readonly [string, Uint8Array, string])[] = [
    ['that is empty', new Uint8Array(0), 'BATCH_CORRUPT'],
    ['that is cut off', rawBatch([{ value: 'v' }]).slice(0, 63), 'BATCH_CORRUPT'],
    ['with a flipped bit', alter(b => b.setUint8(66, b.getUint8(66) ^ 1)), 'BATCH_CORRUPT'],
    ['with another magic', withCrc(alter(b => b.setUint8(0, 1))), 'BATCH_CORRUPT'],
    ['with a body length that lies', withCrc(alter(b => b.setUint32(12, 9999))), 'BATCH_CORRUPT'],
    ['without records', withCrc(alter(b => b.setUint32(16, 0))), 'BATCH_CORRUPT'],
    ['whose span lies', withCrc(alter(b => b.setUint32(20, 2 ** 31))), 'BATCH_CORRUPT'],
    ['with an unknown codec', withCrc(alter(b => b.setUint8(8, 77))), 'UNSUPPORTED_CODEC'],
    ['larger than the topic takes', rawBatch([{ value: 'v'.repeat(1000) }]), 'MESSAGE_TOO_LARGE'],
  ]

  it('that is invalid is rejected with its code and is not stored', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 't', config: { 'max.message.bytes': '1000' } })
    for (const [name, batch, code] of wrong) {
      const rejection = await client.errorOf('produce', { topic: 't', partition: 0, batch })
      expect(rejection.code, name).toBe(code)
      if (code === 'MESSAGE_TOO_LARGE')
        expect(rejection).toMatchObject({ limit: 1000, actual: batch.length })
    }
    const { offsets } = await client.call('listOffsets', { topic: 't', at: 'end' })
    expect(offsets).toEqual([{ partition: 0, offset: 0 }])
    await client.close()
  })

  it('with a corrupt body and a valid CRC becomes a gap in the records format', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    const broken = withCrc(alter(b => b.setUint8(64, 0xc1)))
    for (const batch of [rawBatch([{ value: 'a' }]), broken, rawBatch([{ value: 'b' }])])
      await client.call('produce', { topic: 't', partition: 0, batch })
    const { items } = await client.call('fetch', {
      topic: 't',
      partition: 0,
      from: 0,
      format: 'records',
    })
    expect(items).toMatchObject([
      { offset: 0 },
      { gap: 'corrupt', offset: 1, next: 2 },
      { offset: 2 },
    ])
    await client.close()
  })
})

describe('large responses', () => {
  it('do not overflow the send buffer: many fetches on one connection all complete', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    const batch = rawBatch([{ value: 'x'.repeat(900_000) }])
    for (let i = 0; i < 8; i++) await client.call('produce', { topic: 't', partition: 0, batch })
    // 64 responses of up to 4 MiB: thirty times the buffer limit.
    const replies = await Promise.all(
      client.inOneWrite(() =>
        Array.from({ length: 64 }, () =>
          client.call('fetch', { topic: 't', partition: 0, from: 0, maxBytes: 100 << 20 }),
        ),
      ),
    )
    for (const { items } of replies) expect(items).toHaveLength(4)
    await client.close()
  })

  it('in the records format stay within the frame limits', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    const records = Array.from({ length: 5000 }, (_, i) => ({ value: `${i}` }))
    await client.call('produce', { topic: 't', partition: 0, batch: rawBatch(records) })
    const seen: unknown[] = []
    let frames = 0
    for (let from = 0; from < 5000; frames++) {
      const { items, next } = await client.call('fetch', {
        topic: 't',
        partition: 0,
        from,
        format: 'records',
      })
      seen.push(...(items as Frame[]).map(item => item['offset']))
      from = next as number
    }
    expect(seen).toEqual(records.map((_, i) => i))
    expect(frames).toBeGreaterThan(2)
    await client.close()
  })
})

describe('subscriptions of one connection', () => {
  it('are scheduled fairly: a long backlog does not block the others', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 't', partitions: 3 })
    const batch = rawBatch([{ value: 'x'.repeat(200_000) }])
    const batches = 60
    for (let i = 0; i < batches; i++)
      await Promise.all(
        [0, 1, 2].map(partition => client.call('produce', { topic: 't', partition, batch })),
      )
    const subscribed = await Promise.all(
      client.inOneWrite(() =>
        [0, 1, 2].map(partition =>
          client.call('subscribe', { topic: 't', partition, from: 0, credit: 64 << 20 }),
        ),
      ),
    )
    const subs = subscribed.map(reply => reply['sub'])
    const ends = (pushes: readonly Frame[]): number =>
      subs.filter(sub => pushes.some(push => push['sub'] === sub && push['next'] === batches))
        .length
    const pushes = await client.untilPushed(all => ends(all) === 3)
    // When the first one has finished, the others have received at least half.
    const firstEnd = pushes.findIndex(push => push['next'] === batches)
    const seen = pushes.slice(0, firstEnd + 1)
    for (const sub of subs)
      expect(seen.filter(push => push['sub'] === sub).at(-1)?.['next']).toBeGreaterThan(batches / 2)
    await client.close()
  })
})

describe('a graceful shutdown', () => {
  it('sends goaway, completes in-flight requests, rejects later ones, and closes with 1001', async () => {
    const broker = await start()
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 't' })
    const poll = client.call('fetch', longPoll('t'))
    const produced = client.call('produce', {
      topic: 't',
      partition: 0,
      batch: rawBatch([{ value: 'v' }]),
    })
    await produced
    const second = client.call('fetch', longPoll('t'))
    await client.call('ping')
    const closing = broker.close()
    const late = client
      .untilPushed(all => all.some(push => push['op'] === 'goaway'))
      .then(() => client.request('ping').catch(() => 'closed'))
    expect(await poll).toMatchObject({ next: 1 })
    expect(await second).toMatchObject({ items: [], next: 1 })
    const { code } = await client.closed
    expect(code).toBe(1001)
    const response = await late
    if (response !== 'closed')
      expect(response).toMatchObject({ error: { code: 'SHUTTING_DOWN', retriable: true } })
    await closing
  })

  it('does not wait for idle clients', async () => {
    const broker = await start({ drainMs: 3_600_000 })
    const client = await RawClient.connect(broker.url)
    await client.call('publish', { records: [{ topic: 't', value: 'v' }] })
    await client.call('subscribe', { topic: 't', partition: 0, from: 'end', credit: 1000 })
    await broker.close()
    expect(await client.closed).toMatchObject({ code: 1001 })
  })

  it('terminates clients that ignore the close frame', async () => {
    const broker = await start({ drainMs: 50 })
    const client = await RawClient.connect(broker.url)
    client.ws.pause()
    await broker.close()
    client.ws.resume()
    await client.closed
  })
})
