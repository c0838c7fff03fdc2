// A set of partitions with one credit window: each partition starts, fails and leaves on its own.

import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { type Frame, RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { stopSliceClock } from '../../support/time-slice.ts'
import { until } from '../../support/until.ts'
import { untilMetric } from './scrape.ts'

const topic = 't'
const batch = rawBatch([{ value: 'x'.repeat(100) }])
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const rowOf = (slot: number, more: Frame = {}): Frame => ({
  slot,
  topic,
  partition: slot,
  from: 0,
  ...more,
})

let broker: RunningBroker
let writer: RawClient
let reader: RawClient

beforeEach(async () => {
  broker = await startBroker({
    loglet: 'memory',
    port: 0,
    subscriptionsMax: 8,
    tailCacheBytes: 1 << 20,
  })
  writer = await RawClient.connect(broker.url)
  reader = await RawClient.connect(broker.url)
  await writer.call('createTopic', { topic, partitions: 10 })
})

afterEach(async () => {
  vi.restoreAllMocks()
  await broker.close()
})

const deliveries = (client = reader): Frame[] =>
  client.pushes.flatMap(push => (push['deliveries'] ?? []) as Frame[])
const ofSlot = (slot: number): Frame[] => deliveries().filter(each => each['slot'] === slot)
const itemsOf = (slot: number): Frame[] =>
  ofSlot(slot).flatMap(({ items = [] }) => items as Frame[])
const receivedBytes = (): number =>
  deliveries().reduce((sum, { bytes = 0 }) => sum + Number(bytes), 0)
const produce = (partition: number, bytes = batch): Promise<Frame> =>
  writer.call('produce', { topic, partition, batch: bytes })
const subscribe = async (partitions: readonly Frame[], credit = 1 << 20): Promise<unknown> =>
  (await reader.call('subscribeMany', { partitions, credit }))['sub']

/** Waits for several of the broker's event loop iterations, so that pending pushes have been sent. */
async function settled(): Promise<void> {
  for (let i = 0; i < 5; i++) await reader.call('ping')
}

describe('a set', () => {
  it('reports each start before the items, and joins the partitions into one push', async () => {
    for (const partition of range(3)) await produce(partition)
    stopSliceClock()
    const sub = await subscribe([
      rowOf(0),
      rowOf(1, { from: 'end' }),
      rowOf(2, { from: { last: 1 } }),
    ])
    await reader.untilPushed(() => itemsOf(2).length > 0)
    const items = [{ offset: 0, batch: Buffer.from(batch) }]
    const start = { end: 1, partitions: 10, topicId: expect.any(Number) }
    expect(reader.pushes).toMatchObject([
      {
        op: 'deliverMany',
        sub,
        deliveries: [
          { slot: 0, offset: 0, ...start },
          { slot: 1, offset: 1, ...start },
          { slot: 2, offset: 0, ...start },
          { slot: 0, items, next: 1, end: 1, bytes: batch.length },
          { slot: 2, items, next: 1, end: 1, bytes: batch.length },
        ],
      },
    ])
  })

  it('rejects single partitions, and serves the others', async () => {
    await subscribe([
      rowOf(0, { topic: 'missing' }),
      rowOf(1, { partition: 10 }),
      rowOf(2, { from: 1 }),
      rowOf(3, { topic: 'not a name' }),
      rowOf(4),
    ])
    await produce(4)
    await reader.untilPushed(() => itemsOf(4).length > 0)
    expect(range(4).flatMap(ofSlot)).toMatchObject(
      ['UNKNOWN_TOPIC', 'UNKNOWN_PARTITION', 'OFFSET_OUT_OF_RANGE', 'INVALID_TOPIC_NAME'].map(
        code => ({ error: { code } }),
      ),
    )
  })

  it('shares its credit round-robin, however much one partition has', async () => {
    for (let i = 0; i < 50; i++) await produce(0)
    for (const partition of [1, 2]) await produce(partition)
    const sub = await subscribe([rowOf(0), rowOf(1), rowOf(2)], 1)
    for (const count of [1, 2, 3]) {
      await reader.untilPushed(() => receivedBytes() >= count * batch.length)
      await settled()
      expect(receivedBytes()).toBe(count * batch.length)
      if (count < 3) reader.send({ op: 'credit', sub, bytes: batch.length })
    }
    expect(range(3).map(slot => itemsOf(slot).length)).toEqual([1, 1, 1])
  })

  it('gains and loses partitions, and counts each as a subscription', async () => {
    const sub = await subscribe(range(5).map(slot => rowOf(slot)))
    await reader.call('subscribeMany', { sub, partitions: [5, 6, 7, 8].map(slot => rowOf(slot)) })
    await reader.untilPushed(() => ofSlot(7).length > 0)
    expect(ofSlot(8)).toMatchObject([{ error: { code: 'LIMIT_EXCEEDED', limit: 8 } }])
    await untilMetric(broker, 'logloom_subscriptions', count => count === 8)
    await reader.call('unsubscribe', { sub, slots: [0, 1, 99] })
    await untilMetric(broker, 'logloom_subscriptions', count => count === 6)
    for (const partition of [0, 1, 7]) await produce(partition)
    await reader.untilPushed(() => itemsOf(7).length > 0)
    expect([...itemsOf(0), ...itemsOf(1)]).toEqual([])
    await reader.call('unsubscribe', { sub })
    await subscribe([rowOf(0), rowOf(1)])
    await reader.close()
    await untilMetric(broker, 'logloom_subscriptions', count => count === 0)
  })

  it('does not start a partition that is removed while its start is resolved', async () => {
    const sub = await subscribe([rowOf(0)])
    await reader.inOneWrite(() =>
      Promise.all([
        reader.call('subscribeMany', { sub, partitions: [rowOf(1, { from: 'end' })] }),
        reader.call('unsubscribe', { sub, slots: [1] }),
      ]),
    )
    await settled()
    reader.pushes.length = 0
    for (const partition of [1, 0]) await produce(partition)
    await reader.untilPushed(() => itemsOf(0).length > 0)
    expect(ofSlot(1)).toEqual([])
  })

  it('starts the partitions of a request together, and serves the running ones meanwhile', async () => {
    const sub = await subscribe([rowOf(0)])
    let catchUp: (() => void) | undefined
    vi.spyOn(broker.broker, 'fresh').mockImplementationOnce(
      () => new Promise(resolve => (catchUp = resolve)),
    )
    const partitions = [rowOf(1), rowOf(2), rowOf(3, { topic: 'missing' })]
    const added = reader.call('subscribeMany', { sub, partitions })
    await until(() => catchUp !== undefined)
    for (const partition of [1, 2, 0]) await produce(partition)
    await reader.untilPushed(() => itemsOf(0).length > 0)
    await reader.call('unsubscribe', { sub, slots: [2] })
    expect(ofSlot(1)).toEqual([])
    catchUp?.()
    await added
    await reader.untilPushed(() => itemsOf(1).length > 0)
    expect(ofSlot(1)).toMatchObject([{ offset: 0 }, { items: [{ offset: 0 }] }])
    expect(ofSlot(2)).toEqual([])
  })

  it('announces added partitions before later records, and a deleted topic', async () => {
    await subscribe([rowOf(0)])
    await writer.call('alterTopic', { topic, partitions: 12 })
    await produce(0)
    await reader.untilPushed(() => itemsOf(0).length > 0)
    await writer.call('deleteTopic', { topic })
    await reader.untilPushed(() => ofSlot(0).length === 4)
    expect(ofSlot(0)).toMatchObject([
      { offset: 0, partitions: 10 },
      { partitions: 12 },
      { next: 1 },
      { error: { code: 'UNKNOWN_TOPIC' } },
    ])
  })

  it('serves partitions at the tail while storage hangs under others', async () => {
    const large = rawBatch([{ value: 'x'.repeat(100_000) }])
    for (let i = 0; i < 40; i++) await produce(i % 4, large)
    let resume = (): void => {}
    const gate = new Promise<void>(resolve => {
      resume = resolve
    })
    // oxlint-disable-next-line typescript/unbound-method
    const { readSlices } = VirtualLog.prototype
    const reads = vi.spyOn(VirtualLog.prototype, 'readSlices').mockImplementation(async function (
      this: VirtualLog,
      slices,
    ) {
      await gate
      return readSlices.call(this, slices)
    })
    const credit = 20 * batch.length
    const sub = await subscribe(
      range(5).map(slot => rowOf(slot, { stored: true })),
      credit,
    )
    await until(() => reads.mock.calls.length > 0)
    let returned = 0
    const returnHalves = (): void => {
      const bytes = receivedBytes() - returned
      if (2 * bytes < credit) return
      reader.send({ op: 'credit', sub, bytes })
      returned += bytes
    }
    reader.ws.on('message', returnHalves)
    // Several at a time, so that the partition also falls behind.
    for (let i = 0; i < 2; i++) await Promise.all(range(25).map(() => produce(4)))
    await reader.untilPushed(() => itemsOf(4).length === 50)
    resume()
    await reader.untilPushed(() => range(4).every(slot => itemsOf(slot).length === 10))
  })

  it.each([
    [{ credit: 1, partitions: [rowOf(0), rowOf(0)] }, /slot 0 is listed twice/],
    [{ sub: 1, partitions: [rowOf(0)] }, /slot 0 of subscription 1 is in use/],
    [{ sub: 1, credit: 1, partitions: [] }, /credit is set when the subscription is created/],
    [{ sub: 2, partitions: [] }, /subscription 2 has no slots/],
    [{ sub: 3, partitions: [] }, /has no subscription 3/],
    [{ credit: 1, partitions: [rowOf(0, { from: 'now' })] }, /field from must be/],
  ])('rejects %j', async (fields, message) => {
    await subscribe([rowOf(0)])
    await reader.call('subscribe', { topic, partition: 0, from: 0, credit: 0 })
    expect((await reader.errorOf('subscribeMany', fields)).message).toMatch(message)
  })
})

it('ends the partitions of a topic when its permission is revoked, and throttles the others', async () => {
  const secure = await SecureBroker.start()
  try {
    const client = await secure.connect()
    const admin = client.admin()
    const principal = 'User:alice'
    const names = ['kept', 'revoked']
    for (const name of names) await admin.createTopic(name, { partitions: 2 })
    await admin.createAcls(
      names.map(name => ({ principal, resource: 'topic', name, operation: 'read' })),
    )
    await admin.setQuota(principal, { consumerByteRate: 1000 })
    const { token } = await admin.createToken({ principal })
    reader = await RawClient.dial(secure.url)
    await reader.call('hello', { protocol: 1, client: 'raw', auth: { token } })
    await subscribe(
      range(4).map(slot => rowOf(slot, { topic: names[slot >> 1], partition: slot % 2 })),
    )
    await admin.deleteAcls({ principal, name: 'revoked' })
    await reader.untilPushed(() => ofSlot(3).length === 2)
    for (const name of names.toReversed())
      await client.producer().send(name, { value: 'x'.repeat(100_000) }, { partition: 0 })
    await reader.untilPushed(() => itemsOf(0).length > 0)
    for (const slot of [2, 3])
      expect(ofSlot(slot)).toMatchObject([
        { offset: 0 },
        { error: { code: 'AUTHORIZATION_FAILED' } },
      ])
    expect(reader.pushes.at(-1)?.['throttleMs']).toBeGreaterThan(10_000)
    await client.producer().send('kept', { value: 'x' }, { partition: 1 })
    await settled()
    expect(itemsOf(1)).toEqual([])
    reader.ws.terminate()
  } finally {
    await secure.close()
  }
})
