// A server that violates the protocol is disconnected. The application keeps reading, and no exception goes uncaught.

import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import {
  deliveredOf,
  epochsOf,
  partitionCount,
  rejectedRangesOf,
} from '../../../client/connection/validate-response.ts'
import { type Client, connect } from '../../../client/index.ts'
import { encodeBatch } from '../../../wire/index.ts'
import { FakeBroker } from '../fake-broker.ts'

let broker: FakeBroker
let client: Client

beforeEach(async () => {
  broker = await FakeBroker.start()
  broker.log.create('t')
  client = await connect(broker.url, { retryBackoffMs: 1, retryBackoffMaxMs: 5 })
})
afterEach(async () => {
  await client.close({ timeoutMs: 100 })
  await broker.stop()
})

function store(value: string): void {
  broker.log.append('t', 0, encodeBatch([{ value }], { now: 1 }), 1, broker.log.nextLsn())
}

const items = [{ offset: 1, batch: new Uint8Array(4) }]
const whole = { op: 'deliver', sub: 1, items, next: 2, bytes: 4, end: 2 }

describe('a malformed push', () => {
  it.each([
    { ...whole, items: 7 },
    { op: 'deliver', sub: 1 },
    { ...whole, items: [null] },
    { ...whole, items: [{ offset: 1 }] },
    { ...whole, items: [{ offset: { valueOf: 1, toString: 1 }, batch: new Uint8Array() }] },
    { ...whole, items: [...items, ...items] },
    { ...whole, next: 1 },
    { ...whole, next: 0.5 },
    { ...whole, bytes: -1 },
    { ...whole, sub: { valueOf: 1, toString: 1 } },
    { ...whole, items: [], partitions: 2 ** 40 },
    { op: 'deliverMany', sub: 1 },
    { op: 'deliverMany', sub: 1, deliveries: [{ ...whole }] },
    { op: 'deliverMany', sub: 1, deliveries: [{ ...whole, slot: 0, next: 1 }] },
    { op: 'deliverMany', sub: 1, deliveries: [{ slot: 0, offset: 0 }] },
    { op: 'deliverMany', sub: 1, deliveries: [{ slot: 0, partitions: 2 ** 40 }] },
    { op: 'deliverMany', sub: 1, deliveries: [{ slot: 0, error: 'no' }] },
    { op: 'end', sub: 1 },
    { op: 'end', sub: 1, error: { code: 7 } },
    { op: 'assignment', group: 'g', memberId: 'm', assigned: 7 },
    { op: 'assignment', group: 'g', memberId: 'm', assigned: [{ topic: {} }] },
    { op: 'assignment', group: 'g', memberId: 'm', error: 'no' },
  ])('closes the connection, and the reader continues: %j', async frame => {
    store('a')
    const values: (string | null)[] = []
    for await (const { value } of client.read('t', { from: 'beginning', as: 'text' })) {
      values.push(value)
      if (values.length === 2) break
      const connections = broker.connections
      broker.push(frame)
      while (broker.connections === connections) await new Promise(resolve => setImmediate(resolve))
      store('b')
    }
    expect(values).toEqual(['a', 'b'])
  })

  it('of an unknown type is ignored', async () => {
    const { connections } = broker
    broker.push({ op: 'news', sub: 1, items: 7 })
    await client.snapshot().catch(() => {})
    expect(broker.connections).toBe(connections)
  })
})

it('a reader ends with its connection, even if its queue is blocked on records that never arrive', async () => {
  // The broker claims that partition 1 was added when partition 0 had ten records, then omits the last nine without a
  // gap.
  const topic = broker.log.create('grown', 2)
  topic.epochs = [
    { partitions: 1, lsn: 0, ends: [] },
    { partitions: 2, lsn: 5, ends: [10] },
  ]
  const put = (partition: number, end: number): void => {
    const batch = encodeBatch([{ value: `${partition}` }], { now: 1 })
    broker.log.partition('grown', partition).end = end
    broker.log.append('grown', partition, batch, 1, broker.log.nextLsn())
  }
  put(0, 0)
  const values: (string | null)[] = []
  const read = async (): Promise<void> => {
    for await (const { value } of client.read('grown', { from: 'beginning', as: 'text' })) {
      values.push(value)
      put(0, 20)
      put(1, 0)
    }
  }
  const done = expect(read()).rejects.toMatchObject({ code: 'AUTHORIZATION_FAILED' })
  const queuedAt = 3 * encodeBatch([{ value: '0' }], { now: 1 }).length
  while (broker.deliveredBytes < queuedAt) await new Promise(resolve => setImmediate(resolve))
  // All in-flight pushes have arrived once this completes.
  await client.admin().describeTopic('grown')
  broker.disconnect(1008, 'AUTHORIZATION_FAILED')
  await done
  expect(values).toEqual(['0'])
})

it.each([{ producerId: 1, producerEpoch: 2 ** 53 - 1 }, { producerId: -1, producerEpoch: 0 }, {}])(
  'an invalid producer ID fails the sends, not the process: %j',
  async response => {
    broker.log.newProducer = () => response
    const producer = client.producer({ lingerMs: 0, deliveryTimeoutMs: 100 })
    await expect(producer.send('t', { value: 'v' })).rejects.toMatchObject({
      code: 'TIMEOUT',
      details: { outcome: 'not-written' },
      cause: { code: 'BAD_FRAME' },
    })
    await producer.close({ timeoutMs: 0 })
  },
)

describe('a share group response', () => {
  const row = { topic: 't', partition: 0, acquired: [[0, 2, 1]], items: [] }
  const refused = expect.objectContaining({ code: 'BAD_FRAME' }) as Error

  it.each([
    { records: 7 },
    { records: [null] },
    { records: [{ ...row, topic: {} }] },
    { records: [{ ...row, partition: -1 }] },
    { records: [{ ...row, items: [{ offset: 0, batch: 'x' }] }] },
    { records: [{ ...row, acquired: 7 }] },
    { records: [{ ...row, acquired: [[0, 2]] }] },
    { records: [{ ...row, acquired: [[0, 0, 1]] }] },
    { records: [{ ...row, acquired: [[0, { valueOf: 1 }, 1]] }] },
    { records: [{ ...row, acquired: [[0, 2 ** 53 - 1, 1]] }] },
    { records: [row, { ...row, acquired: Array.from({ length: 9 }, (_, i) => [i, 1, 1]) }] },
    { records: [], waitedMs: 'x' },
  ])('must not exceed the records requested: %j', response => {
    expect(() => deliveredOf({ waitedMs: 0, ...response }, 10)).toThrowError(refused)
  })

  it('is accepted if it matches the request', () => {
    expect(deliveredOf({ waitedMs: 0, records: [row, row] }, 4)).toEqual([row, row])
  })

  it.each([
    { refused: 7 },
    { refused: [{ topic: 't', partition: 0, offset: 0 }] },
    { refused: [{ topic: 't', partition: 0, offset: 0, count: 2 ** 53 - 1 }] },
    {
      refused: Array.from({ length: 3 }, () => ({ topic: 't', partition: 0, offset: 0, count: 1 })),
    },
  ])('must not reject more records than were acknowledged: %j', response => {
    expect(() => rejectedRangesOf(response, 2)).toThrowError(refused)
  })
})

describe("a topic's partitions", () => {
  const refused = expect.objectContaining({ code: 'BAD_FRAME' }) as Error

  it.each([0, -1, 1.5, 200_001, 2 ** 53, 'many', null, undefined, [], {}])(
    'cannot be %j',
    given => {
      expect(() => partitionCount({ partitions: given })).toThrowError(refused)
      const epochs = [{ partitions: given, lsn: 0, ends: [] }]
      expect(() => epochsOf({ epochs })).toThrowError(refused)
    },
  )

  it('can be a count or a list', () => {
    expect(partitionCount({ partitions: 3 })).toBe(3)
    expect(partitionCount({ partitions: [{}, {}] })).toBe(2)
    expect(epochsOf({})).toBeUndefined()
  })
})
