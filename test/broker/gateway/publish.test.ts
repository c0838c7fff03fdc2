// `publish` is atomic, and partitions records as Kafka does.

import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import {
  type Frame,
  RawClient,
  rawBatch,
  valuesOf,
} from '../../support/broker/gateway/raw-client.ts'
import { stopSliceClock } from '../../support/time-slice.ts'

let broker: RunningBroker
let client: RawClient
let topic = ''
let topics = 0

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, numPartitions: 2 })
  client = await RawClient.connect(broker.url)
})

beforeEach(async () => {
  topic = `t${topics++}`
  await client.call('createTopic', { topic, partitions: 4 })
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

const publish = (records: readonly Frame[], more: Frame = {}): Promise<Frame> =>
  client.request('publish', { records: records.map(record => ({ topic, ...record })), ...more })
const positionsOf = (reply: Frame): unknown[] =>
  (reply['offsets'] as Frame[]).map(
    ({ partition, offset }) => `${String(partition)}@${String(offset)}`,
  )
async function read(partition = 0, format = 'records'): Promise<Frame[]> {
  const position = { topic, partition, from: 0, maxWaitMs: 0, format }
  return (await client.call('fetch', position))['items'] as Frame[]
}
async function ends(): Promise<unknown[]> {
  const { offsets } = await client.call('listOffsets', { topic, at: 'end' })
  return (offsets as Frame[]).map(each => each['offset'])
}

describe('one publish', () => {
  it('is one log entry, however many partitions it touches', async () => {
    const reply = await publish([
      { partition: 0, value: 'a' },
      { partition: 3, value: 'b' },
      { topic: `${topic}-other`, partition: 1, value: 'c' },
    ])
    const [a] = await read(0, 'batches')
    const [b] = await read(3, 'batches')
    topic = `${topic}-other`
    const [c] = await read(1, 'batches')
    expect([a, b, c].map(item => item?.['lsn'])).toEqual(Array(3).fill(reply['lsn']))
    expect([a, b, c].map(item => item?.['timestamp'])).toEqual(Array(3).fill(reply['timestamp']))
  })

  it('becomes visible atomically', async () => {
    const reader = await RawClient.connect(broker.url)
    for (let round = 0; round < 50; round++) {
      const poll = reader.call('fetch', {
        topic,
        partition: 0,
        from: round,
        maxWaitMs: 60_000,
      })
      const published = publish([0, 1, 2, 3].map(partition => ({ partition, value: 'v' })))
      expect(await poll).toMatchObject({ end: round + 1 })
      for (const partition of [1, 2, 3])
        expect(await reader.call('fetch', { topic, partition, from: round })).toMatchObject({
          end: round + 1,
        })
      await published
    }
    await reader.close()
  })

  it('returns one offset per record, in request order', async () => {
    const partitions = [2, 0, 2, 1, 2]
    const reply = await publish(partitions.map(partition => ({ partition, value: 'v' })))
    expect(positionsOf(reply)).toEqual(['2@0', '0@0', '2@1', '1@0', '2@2'])
  })

  it('keeps the order of records with decreasing timestamps', async () => {
    const timestamps = [5000, 3000, 4000, 1, 9000]
    const reply = await publish(timestamps.map(timestamp => ({ partition: 0, timestamp })))
    expect(positionsOf(reply)).toEqual(['0@0', '0@1', '0@2', '0@3', '0@4'])
    expect((await read()).map(item => item['timestamp'])).toEqual(timestamps)
  })

  it('accepts encoded batches instead of records', async () => {
    const batches = [
      { topic, partition: 1, batch: rawBatch([{ value: 'a' }, { value: 'b' }]) },
      { topic, partition: 2, batch: rawBatch([{ value: 'c' }]) },
      { topic, partition: 1, batch: rawBatch([{ value: 'd' }]) },
    ]
    const reply = await client.call('publish', { batches })
    expect(positionsOf(reply)).toEqual(['1@0', '2@0', '1@2'])
    expect((await read(1, 'batches')).flatMap(item => valuesOf(item['batch']))).toEqual([
      'a',
      'b',
      'd',
    ])
  })

  it('of batches writes nothing if one is invalid or its topic is missing, and creates no topic', async () => {
    const batch = rawBatch([{ value: 'v' }])
    const good = { topic, partition: 0, batch }
    for (const [bad, code] of [
      [{ topic: 'never-made', partition: 0, batch }, 'UNKNOWN_TOPIC'],
      [{ topic, partition: 4, batch }, 'UNKNOWN_PARTITION'],
      [{ topic, partition: 0, batch: batch.subarray(1) }, 'BATCH_CORRUPT'],
    ] as const)
      expect(await client.errorOf('publish', { batches: [good, bad] })).toMatchObject({ code })
    expect(await ends()).toEqual([0, 0, 0, 0])
    expect(await client.errorOf('publish', { batches: [] })).toMatchObject({
      code: 'INVALID_REQUEST',
    })
  })

  it('auto-creates missing topics with the broker defaults', async () => {
    const fresh = `${topic}-fresh`
    await publish([{ topic: fresh, value: 'v' }])
    const { partitions } = await client.call('describeTopic', { topic: fresh })
    expect(partitions).toHaveLength(2)
  })
})

describe('partitioning', () => {
  it('is the same for a key as a string and as bytes', async () => {
    const keys = ['a', 'b', 'c', 'd', 'ключ', '']
    const asText = await publish(keys.map(key => ({ key })))
    const asBytes = await publish(keys.map(key => ({ key: Buffer.from(key) })))
    const partitionsOf = (reply: Frame): unknown[] =>
      (reply['offsets'] as Frame[]).map(each => each['partition'])
    expect(partitionsOf(asText)).toEqual(partitionsOf(asBytes))
  })

  it('without a key uses one partition per request, rotating between requests', async () => {
    const used = new Set<unknown>()
    for (let i = 0; i < 4; i++) {
      const reply = await publish([{ value: 'a' }, { value: 'b' }, { key: null, value: 'c' }])
      const partitions = new Set((reply['offsets'] as Frame[]).map(each => each['partition']))
      expect(partitions.size).toBe(1)
      for (const partition of partitions) used.add(partition)
    }
    expect(used).toEqual(new Set([0, 1, 2, 3]))
  })
})

describe('keys, values and headers', () => {
  it('are returned as bytes; nil stays nil', async () => {
    await publish([
      { partition: 0, key: 'k', value: 'ü', headers: { a: 'text', b: Buffer.from([0, 255]) } },
      { partition: 0, key: Buffer.from([0]), value: null },
      { partition: 0, key: '', value: '' },
      { partition: 0 },
    ])
    const bytes = (value: unknown): unknown =>
      value === null ? null : Buffer.from(value as Uint8Array).toString('hex')
    const items = await read()
    expect(items.map(item => [bytes(item['key']), bytes(item['value'])])).toEqual([
      ['6b', 'c3bc'],
      ['00', null],
      ['', ''],
      [null, null],
    ])
    const headers = items[0]?.['headers'] as Frame
    expect(Object.entries(headers).map(([name, value]) => [name, bytes(value)])).toEqual([
      ['a', '74657874'],
      ['b', '00ff'],
    ])
  })
})

describe('expect', () => {
  it('that holds lets the request succeed', async () => {
    expect(
      await publish([{ partition: 0 }], { expect: [{ topic, partition: 0, offset: 0 }] }),
    ).toMatchObject({ offsets: [{ offset: 0 }] })
    expect(
      await publish([{ partition: 1 }], { expect: [{ topic, partition: 0, offset: 1 }] }),
    ).toMatchObject({ offsets: [{ offset: 0 }] })
  })

  it('that fails for one partition rejects the whole request', async () => {
    await publish([{ partition: 2 }])
    const refused = await publish([{ partition: 0 }, { partition: 1 }, { partition: 2 }], {
      expect: [0, 1, 2].map(partition => ({ topic, partition, offset: 0 })),
    })
    expect(refused).toMatchObject({
      error: { code: 'OFFSET_CONFLICT', topic, partition: 2, expected: 0, actual: 1 },
    })
    expect(await ends()).toEqual([0, 0, 1, 0])
  })

  it('lets exactly one of many racing writers win', async () => {
    const clients = await Promise.all(
      Array.from({ length: 8 }, () => RawClient.connect(broker.url)),
    )
    for (let offset = 0; offset < 20; offset++) {
      const replies = await Promise.all(
        clients.map((each, i) =>
          each.request('publish', {
            records: [{ topic, partition: 0, value: `${i}` }],
            expect: [{ topic, partition: 0, offset }],
          }),
        ),
      )
      const errors = replies.flatMap<Frame>(reply => (reply['error'] as Frame | undefined) ?? [])
      expect(errors.map(error => error['code'])).toEqual(Array(7).fill('OFFSET_CONFLICT'))
    }
    expect((await ends())[0]).toBe(20)
    await Promise.all(clients.map(each => each.close()))
  })
})

describe('a string that is not UTF-8', () => {
  /** A client that replaces each @ with 0xff, keeping the string lengths. */
  async function binaryClient(): Promise<RawClient> {
    const made = await RawClient.connect(broker.url)
    const send = made.sendBytes.bind(made)
    made.sendBytes = bytes => send(Uint8Array.from(bytes, byte => (byte === 0x40 ? 0xff : byte)))
    return made
  }
  const bytes = (text: string): Uint8Array =>
    Uint8Array.from(text, character => (character === '@' ? 0xff : character.charCodeAt(0)))

  it('is stored unchanged in keys, values and header values', async () => {
    const binary = await binaryClient()
    const texts = ['@', 'id-@@-1', 'id-@@-2', '@'.repeat(40), `${'x'.repeat(70_000)}@`, 'plain é']
    await binary.call('publish', {
      records: texts.map(text => ({
        topic,
        partition: 0,
        key: text,
        value: `v${text}`,
        headers: { h: text, long: 'plain' },
      })),
    })
    const utf8 = (text: string): Uint8Array =>
      text === 'plain é' ? new TextEncoder().encode(text) : bytes(text)
    const hex = (...parts: readonly unknown[]): string =>
      Buffer.concat(parts as Uint8Array[]).toString('hex')
    const stored = (await read()).map(({ key, value, headers }) => {
      const { h, long } = headers as Frame
      return [hex(key), hex(value), hex(h), hex(long)]
    })
    const expected = texts.map(text => {
      const sent = hex(utf8(text))
      return [sent, `76${sent}`, sent, hex(bytes('plain'))]
    })
    expect(stored.map(row => row.map(text => text.slice(0, 200)))).toEqual(
      expected.map(row => row.map(text => text.slice(0, 200))),
    )
    expect(JSON.stringify(stored) === JSON.stringify(expected)).toBe(true)
    await binary.close()
  })

  it('is rejected as a header name or topic name', async () => {
    const binary = await binaryClient()
    const refused = { code: 'INVALID_REQUEST' }
    const record = { topic, value: 'v' }
    expect(
      await binary.errorOf('publish', { records: [{ ...record, headers: { 'a@': 'v' } }] }),
    ).toMatchObject({ ...refused, field: 'headers' })
    expect(
      await binary.errorOf('publish', { records: [{ ...record, topic: 'a@' }] }),
    ).toMatchObject({ ...refused, field: 'topic' })
    await binary.close()
  })
})

describe('a command lane', () => {
  it('allows five requests in flight and rejects a sixth before it is proposed', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const send = (sequence: number): Promise<Frame> =>
      publish([{ partition: 0, value: `${sequence}` }], {
        producer: { id: producerId, epoch: producerEpoch, sequence },
      })
    stopSliceClock()
    const replies = await Promise.all(client.inOneWrite(() => [0, 1, 2, 3, 4, 5].map(send)))
    const codes = replies.map(reply => (reply['error'] as Frame | undefined)?.['code'] ?? 'ok')
    expect(codes).toEqual([...Array(5).fill('ok'), 'LIMIT_EXCEEDED'])
    expect(positionsOf(await send(5))).toEqual(['0@5'])
  })

  it('applies requests in order, however long each takes to prepare', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const on = (sequence: number): Frame => ({
      producer: { id: producerId, epoch: producerEpoch, sequence },
    })
    const many = Array.from({ length: 200 }, (_, i) => ({ partition: 0, value: `${i}` }))
    const one = [{ partition: 0, value: 'v' }]
    const replies = await Promise.all(
      client.inOneWrite(() => [
        publish(many, on(0)),
        publish(one, on(1)),
        client.request('alterTopic', { topic, config: { 'retention.ms': '60000' }, ...on(2) }),
        publish(one, on(3)),
        client.request('createTopic', { topic: `${topic}-next`, ...on(4) }),
      ]),
    )
    expect(replies.map(reply => reply['error'])).toEqual(Array(5).fill(undefined))
    expect([replies[1], replies[3]].map(reply => positionsOf(reply))).toEqual([
      ['0@200'],
      ['0@201'],
    ])
  })

  it('also keeps the order of batches, some of which the broker has to decode', async () => {
    const compacted = `${topic}-compacted`
    const config = { 'cleanup.policy': 'compact' }
    await client.call('createTopic', { topic: compacted, partitions: 1, config })
    const { producerId, producerEpoch } = await client.call('initProducer')
    const produce = (count: number, baseSequence: number): Promise<Frame> => {
      const records = Array.from({ length: count }, (_, i) => ({ key: `${i}`, value: 'v' }))
      const identity = { producerId: Number(producerId), producerEpoch: Number(producerEpoch) }
      const batch = rawBatch(records, { ...identity, baseSequence })
      return client.request('produce', { topic: compacted, partition: 0, batch })
    }
    const sent = client.inOneWrite(() => [produce(5000, 0), produce(1, 5000), produce(2, 5001)])
    const replies = await Promise.all(sent)
    expect(replies.map(reply => reply['offset'] ?? reply['error'])).toEqual([0, 5000, 5001])
  })

  it('returns the original response, including errors, for a retry after a reconnect', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const send = (by: RawClient, sequence: number, offset: number): Promise<Frame> =>
      by.request('publish', {
        records: [{ topic, partition: 0, value: 'v' }],
        expect: [{ topic, partition: 0, offset }],
        producer: { id: producerId, epoch: producerEpoch, sequence },
      })
    const accepted = await send(client, 0, 0)
    const refused = await send(client, 1, 0)
    expect(refused).toMatchObject({ error: { code: 'OFFSET_CONFLICT', decided: true } })
    const later = await RawClient.connect(broker.url)
    expect(positionsOf(await send(later, 0, 0))).toEqual(positionsOf(accepted))
    expect((await send(later, 1, 0))['error']).toEqual(refused['error'])
    expect(await send(later, 2, 1)).toMatchObject({ offsets: [{ offset: 1 }] })
    await later.close()
  })

  it('also covers topic operations: a retried creation does not fail with TOPIC_EXISTS', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const producer = { id: producerId, epoch: producerEpoch, sequence: 0 }
    const create = (): Promise<Frame> =>
      client.call('createTopic', { topic: `${topic}-once`, producer })
    const first = await create()
    expect(await create()).toMatchObject({ topicId: first['topicId'], created: true })
    const drop = (): Promise<Frame> =>
      client.call('deleteTopic', {
        topic: `${topic}-once`,
        producer: { ...producer, sequence: 1 },
      })
    const dropped = await drop()
    expect(await drop()).toMatchObject({ topicId: dropped['topicId'] })
  })

  it('never returns the response of a different request', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const producer = { id: producerId, epoch: producerEpoch, sequence: 0 }
    const name = `${topic}-other`
    const first = await client.call('createTopic', { topic: name, producer })
    const others: [string, Frame][] = [
      ['createTopic', { topic: `${name}-2` }],
      ['alterTopic', { topic: name, config: { 'retention.ms': '1000' } }],
      ['deleteTopic', { topic: name }],
      ['publish', { records: [{ topic, partition: 0, value: 'never written' }] }],
      ['publish', { batches: [{ topic, partition: 0, batch: rawBatch([{ value: 'nor this' }]) }] }],
      [
        'createToken',
        { principal: 'User:a', tokenId: 'aaaaaaaaaaaaaaaa', hash: new Uint8Array(32) },
      ],
      ['setQuota', { principal: 'User:a', quota: { connections: 1 } }],
      [
        'createAcls',
        {
          bindings: [
            {
              principal: 'User:a',
              resource: 'topic',
              name: 'x',
              pattern: 'literal',
              operation: 'read',
            },
          ],
        },
      ],
      ['deleteAcls', { filter: {} }],
    ]
    for (const [op, fields] of others) {
      const { error } = await client.request(op, { ...fields, producer })
      expect(error, op).toMatchObject({ code: 'INVALID_REQUEST', field: 'producer', decided: true })
    }
    expect(await client.call('createTopic', { topic: name, producer })).toMatchObject({
      topicId: first['topicId'],
    })
    const { offsets } = await client.call('listOffsets', { topic, at: 'end' })
    expect((offsets as Frame[]).every(each => each['offset'] === 0)).toBe(true)
  })

  it('rejects a sequence that was used for another topic, whatever its partitions', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const producer = { id: producerId, epoch: producerEpoch, sequence: 0 }
    const other = `${topic}-other`
    await client.call('createTopic', { topic: other })
    const batch = rawBatch([{ value: 'v' }])
    const first = await client.call('publish', {
      batches: [{ topic, partition: 0, batch }],
      producer,
    })
    for (const fields of [
      { batches: [{ topic: other, partition: 0, batch }] },
      { records: [{ topic: other, partition: 0, value: 'v' }] },
      { records: [{ topic: other, value: 'v' }] },
    ])
      expect(await client.request('publish', { ...fields, producer })).toMatchObject({
        error: { code: 'INVALID_REQUEST', field: 'producer', decided: true },
      })
    const again = await client.call('publish', {
      batches: [{ topic, partition: 0, batch }],
      producer,
    })
    expect(again['offsets']).toEqual(first['offsets'])
  })

  it('returns the original offsets for keyed and keyless records, also after partitions were added', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const grown = `${topic}-grown`
    await client.call('createTopic', { topic: grown, partitions: 2 })
    const records = [null, 'a', 'b', 'c', 'd', 'e'].map(key => ({ topic: grown, key, value: 'v' }))
    const producer = { id: producerId, epoch: producerEpoch, sequence: 0 }
    const send = async () => positionsOf(await client.call('publish', { records, producer }))
    const first = await send()
    expect(await send()).toEqual(first)
    await client.call('alterTopic', { topic: grown, partitions: 5 })
    expect(await send()).toEqual(first)
  })

  it('returns the original partitions for retried records, not those that would be chosen now', async () => {
    const { producerId, producerEpoch } = await client.call('initProducer')
    const spread = `${topic}-spread`
    await client.call('createTopic', { topic: spread, partitions: 3 })
    const send = (): Promise<Frame> =>
      client.call('publish', {
        records: [{ topic: spread, value: 'v' }],
        producer: { id: producerId, epoch: producerEpoch, sequence: 0 },
      })
    const first = positionsOf(await send())
    for (let i = 0; i < 3; i++) expect(positionsOf(await send())).toEqual(first)
  })
})
