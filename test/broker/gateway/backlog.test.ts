// Subscriptions whose records are not cached: credit, fairness, memory, and storage that is slow or fails.

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { PartitionStream } from '../../../broker/gateway/partition-stream.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { LogletUnavailableError } from '../../../loglets/contract.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { type Frame, RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import {
  RawSubscriber,
  type RawSubscription,
  received,
} from '../../support/broker/gateway/raw-subscriber.ts'
import { entriesOf, type Item } from '../../support/broker/gateway/read-items.ts'
import { shortenExpiries, untilOutputBlocks, withBudget } from '../../support/broker/memory-use.ts'
import {
  expireSlices,
  holdBackgroundWork,
  stopSliceClock,
  trackPerIteration,
} from '../../support/time-slice.ts'
import { until } from '../../support/until.ts'

let running: RunningBroker
let budget: MemoryBudget
let writer: RawClient

/** It exceeds what the kernel buffers for a socket. */
const large = { partitions: 8, depth: 350, valueBytes: 3000 }
const batchBytes = batchOf('', large.valueBytes).length

const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)

function batchOf(topic: string, valueBytes: number): Uint8Array {
  return rawBatch([{ value: `<${topic}>`.padEnd(valueBytes, '.') }])
}

/** Creates a topic with `depth` batches of one record in each partition. The values start with `<topic>`. */
async function fill(
  topic: string,
  { partitions = 1, depth = 20, valueBytes = 200 } = {},
): Promise<void> {
  await writer.call('createTopic', { topic, partitions })
  const batch = batchOf(topic, valueBytes)
  const batches = range(0, partitions).map(partition => ({ topic, partition, batch }))
  for (let i = 0; i < depth; i++) await writer.call('publish', { batches })
}

beforeAll(async () => {
  ;[running, budget] = await withBudget(() =>
    startBroker({ loglet: 'memory', port: 0, tailCacheBytes: 0, logCleanerBackoffMs: 5 }),
  )
  writer = await RawClient.connect(running.url)
  await fill('broken')
  await fill('near')
  await fill('bulky', { valueBytes: 20_000 })
  await writer.call('switchLog', { spec: 'memory' })
  await fill('far')
  await fill('large', large)
})

afterAll(async () => {
  writer.ws.terminate()
  await running.close()
})

/** The first partitions of a topic, from their beginning. */
function slotsOf(topic: string, count = 1, firstSlot = 0, fields: Frame = {}): Frame[] {
  return range(0, count).map(partition => ({
    slot: firstSlot + partition,
    topic,
    partition,
    from: 0,
    ...fields,
  }))
}

async function offsetsOf(items: readonly Item[]): Promise<number[]> {
  return (await entriesOf(items)).flatMap(([offset, got]) =>
    typeof got === 'string' ? [] : offset,
  )
}

/** Until the test ends, each read from the log that has a batch of the topic waits for `fault`, or fails with it. */
function interceptReads(topic: string, fault: () => Promise<void>): void {
  const readSlices = Reflect.get(VirtualLog.prototype, 'readSlices')
  const spy = vi.spyOn(VirtualLog.prototype, 'readSlices')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: VirtualLog, ...args) {
    const slices = await readSlices.apply(this, args)
    const hasTopic = slices.some(
      each => each instanceof Uint8Array && Buffer.from(each).includes(`<${topic}>`),
    )
    if (hasTopic) await fault()
    return slices
  })
}

/** The next `count` reads of a topic hang until `resume` is called. `started` resolves with the first. */
function holdReads(
  topic: string,
  count = Infinity,
): {
  readonly started: Promise<void>
  readonly resume: () => void
} {
  const [started, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let held = 0
  interceptReads(topic, async () => {
    started.resolve()
    if (held++ < count) await resumed.promise
  })
  onTestFinished(() => resumed.resolve())
  return { started: started.promise, resume: resumed.resolve }
}

/** Reads the first partition of topics on one connection. Like the SDK, it returns credit by halves. */
async function openReader(op: 'subscribe' | 'subscribeMany', credit = 1 << 20) {
  const subscriber = await RawSubscriber.connect(running.url)
  const slots = new Map<string, readonly [RawSubscription, number]>()
  let set: RawSubscription | undefined
  const add = async (...topics: readonly string[]): Promise<void> => {
    const first = slots.size
    const partitions = topics.flatMap((topic, i) => slotsOf(topic, 1, first + i))
    const open = (fields: Frame): Promise<RawSubscription> =>
      subscriber.subscribe(op, { ...fields, credit }, () => credit, credit / 2)
    if (op === 'subscribe') {
      const opening = subscriber.client.inOneWrite(() =>
        topics.map(topic => open({ topic, partition: 0, from: 0 })),
      )
      for (const [i, each] of (await Promise.all(opening)).entries())
        slots.set(topics[i] as string, [each, 0])
      return
    }
    if (set === undefined) set = await open({ partitions })
    else await subscriber.client.call(op, { sub: set.sub, partitions })
    for (const [i, topic] of topics.entries()) slots.set(topic, [set, first + i])
  }
  const slotOf = (topic: string): readonly [RawSubscription, number] =>
    slots.get(topic) ?? expect.fail()
  const items = (topic: string, end = 20): Promise<Item[]> =>
    subscriber.readTo(...slotOf(topic), end)
  const expectAll = async (topic: string, end = 20): Promise<void> =>
    expect(await offsetsOf(await items(topic, end))).toEqual(range(0, end))
  const receivedOf = (topic: string) => received(...slotOf(topic))
  return { add, items, expectAll, receivedOf, nextOf: (topic: string) => receivedOf(topic).next }
}

describe.each(['subscribe', 'subscribeMany'] as const)('with %s', op => {
  it('a partition whose storage hangs delays none in another segment', async () => {
    const { resume, started } = holdReads('broken')
    const reader = await openReader(op, 2000)
    await reader.add('broken', 'far')
    await started
    await reader.expectAll('far')
    expect(reader.nextOf('broken')).toBe(-1)
    resume()
    await reader.expectAll('broken')
  })

  it('a read of large batches that hangs does not block a later one in another segment', async () => {
    const { resume, started } = holdReads('bulky')
    const reader = await openReader(op)
    await reader.add('bulky')
    await started
    await reader.add('far')
    await reader.expectAll('far')
    expect(reader.nextOf('bulky')).toBe(-1)
    resume()
    await reader.expectAll('bulky')
  })

  it('a read that hangs does not block later ones in the same segment', async () => {
    const { resume, started } = holdReads('broken')
    const reader = await openReader(op)
    await reader.add('broken')
    await started
    await reader.add('near')
    await reader.expectAll('near')
    expect(reader.nextOf('broken')).toBe(-1)
    resume()
    await reader.expectAll('broken')
  })

  it('a partition that cannot be read ends alone, even if it was read together with another', async () => {
    interceptReads('broken', () => Promise.reject(new LogletUnavailableError('the disk is down')))
    const reader = await openReader(op)
    await reader.add('broken', 'near', 'far')
    await expect(reader.items('broken')).rejects.toThrow('LOG_UNAVAILABLE')
    await reader.expectAll('near')
    await reader.expectAll('far')
  })

  it('a read that fails once ends no partition', async () => {
    const fault = vi
      .fn<() => Promise<void>>()
      .mockRejectedValueOnce(new Error('transient I/O error'))
    interceptReads('broken', fault)
    const reader = await openReader(op)
    await reader.add('broken', 'near')
    await reader.expectAll('broken')
    await reader.expectAll('near')
    expect(fault).toHaveBeenCalledTimes(2)
  })

  it('records that are deleted while they are being read become a gap', async () => {
    const topic = `trimmed-${op}`
    await fill(topic)
    const { resume, started } = holdReads(topic)
    const reader = await openReader(op)
    await reader.add(topic)
    await started
    await writer.call('deleteRecords', { topic, partition: 0, before: 5 })
    resume()
    const items = await reader.items(topic)
    expect(items[0]).toEqual({ gap: 'trimmed', offset: 0, next: 5 })
    expect(await offsetsOf(items)).toEqual(range(5, 20))
  })

  it('a topic that is deleted while it is being read delivers only the error', async () => {
    const topic = `deleted-${op}`
    await fill(topic)
    const { resume, started } = holdReads(topic)
    const reader = await openReader(op)
    await reader.add(topic)
    await started
    await writer.call('deleteTopic', { topic })
    resume()
    await expect(reader.items(topic)).rejects.toThrow('UNKNOWN_TOPIC')
    expect(reader.receivedOf(topic).items).toEqual([])
  })

  it('values that compaction removes while they are being read are not delivered', async () => {
    const topic = `compacted-${op}`
    await writer.call('createTopic', { topic, partitions: 1 })
    const batch = rawBatch([{ key: 'k', value: `<${topic}>` }])
    for (let i = 0; i < 20; i++)
      await writer.call('publish', { batches: [{ topic, partition: 0, batch }] })
    const { resume, started } = holdReads(topic, 1)
    const reader = await openReader(op)
    await reader.add(topic)
    await started
    const config = {
      'cleanup.policy': 'compact',
      'min.cleanable.dirty.ratio': '0',
      'segment.bytes': '14',
    }
    await writer.call('alterTopic', { topic, config })
    const { broker } = running
    await until(() => {
      broker.enforceRetention()
      return (broker.topicByName(topic)?.partitions[0]?.compaction.to ?? 0) > 0
    })
    resume()
    expect((await reader.items(topic))[0]).toMatchObject({ gap: 'compacted', offset: 0 })
  })
})

it('after a failed plan, fetchMany reads the rest of a partition in one piece', async () => {
  const fault = vi.fn<() => Promise<void>>().mockRejectedValueOnce(new Error('transient I/O error'))
  interceptReads('broken', fault)
  const { position: asOf } = await writer.call('snapshot')
  const partitions = [{ partition: 0, from: 0, to: 20 }]
  const { results } = await writer.call('fetchMany', { topic: 'broken', asOf, partitions })
  expect(results).toMatchObject([{ partition: 0, next: 20 }])
  expect(fault).toHaveBeenCalledTimes(2)
})

describe('credit', () => {
  /** Resolves once the broker has stopped pushing. */
  async function untilUsed(
    subscriber: RawSubscriber,
    subscription: RawSubscription,
  ): Promise<void> {
    await subscriber.until(() => subscription.credit <= 0)
    await until(() => budget.heldOf('reserved') === 0)
    await subscriber.client.call('describeLog')
  }

  it('is used up, however small it is compared with the first window', async () => {
    const subscriber = await RawSubscriber.connect(running.url)
    const partitions = slotsOf('large', large.partitions)
    const set = await subscriber.subscribe('subscribeMany', { partitions, credit: 4 << 20 })
    await untilUsed(subscriber, set)
    for (const bytes of [10_000, 1, 10_000]) {
      const before = set.slots.values().reduce((sum, { next }) => sum + next, 0)
      subscriber.grant(set, bytes - set.credit)
      await untilUsed(subscriber, set)
      expect(set.slots.values().reduce((sum, { next }) => sum + next, 0)).toBeGreaterThan(before)
    }
  })

  describe.each([
    ['stored', { stored: true }],
    ['merged', {}],
  ])('for %s batches', (_, fields) => {
    const grants = [1, 100_000, 1, 5000, 300_000, 1, 1]

    it('is overdrawn by at most one stored batch for each partition of a set', async () => {
      const subscriber = await RawSubscriber.connect(running.url)
      const partitions = slotsOf('large', 3, 0, fields)
      const set = await subscriber.subscribe('subscribeMany', { partitions, credit: 0 })
      for (const bytes of grants) {
        subscriber.grant(set, bytes - set.credit)
        await untilUsed(subscriber, set)
        expect(-set.credit, `after ${bytes}`).toBeLessThanOrEqual(partitions.length * batchBytes)
      }
    })

    it('is overdrawn by at most one stored batch in a single subscription', async () => {
      const subscriber = await RawSubscriber.connect(running.url)
      const request = { topic: 'large', partition: 0, from: 0, credit: 0, ...fields }
      const subscription = await subscriber.subscribe('subscribe', request)
      for (const bytes of grants) {
        subscriber.grant(subscription, bytes - subscription.credit)
        await untilUsed(subscriber, subscription)
        expect(-subscription.credit, `after ${bytes}`).toBeLessThanOrEqual(batchBytes)
      }
    })
  })
})

it('subscribers that have no credit or stop reading hold no memory for reads, and can continue', async () => {
  shortenExpiries()
  const partitions = slotsOf('large', large.partitions)
  const [idle, paused] = [
    await RawSubscriber.connect(running.url),
    await RawSubscriber.connect(running.url),
  ]
  const idleSet = await idle.subscribe('subscribeMany', { partitions, credit: 100_000 })
  await idle.until(() => idleSet.credit <= 0)
  // One plan is loaded only when the send buffer is already full.
  const { resume, started } = holdReads('broken')
  const pausedSet = await paused.subscribe('subscribeMany', {
    partitions: [...slotsOf('broken', 1, large.partitions), ...partitions],
    credit: 0,
  })
  paused.client.ws.pause()
  paused.grant(pausedSet, 32 << 20)
  await Promise.all([started, untilOutputBlocks(budget)])
  expect(budget.heldOf('reserved')).toBeGreaterThan(0)
  resume()
  await until(() => budget.heldOf('ahead') + budget.heldOf('reserved') === 0)
  // The records that did not fit into the send buffer are still only in the log.
  expect(budget.heldOf('output')).toBeGreaterThan(0)
  expect(budget.heldOf('output')).toBeLessThan(1 << 20)

  paused.client.ws.resume()
  for (const slot of partitions.keys())
    expect(await offsetsOf(await paused.readTo(pausedSet, slot, large.depth))).toEqual(
      range(0, large.depth),
    )
  expect(await offsetsOf(await paused.readTo(pausedSet, large.partitions, 20))).toEqual(
    range(0, 20),
  )
  idle.grant(idleSet, 1 - idleSet.credit)
  await idle.until(() => idleSet.credit <= 0)
})

it('a plan of many partitions is delivered over several event loop iterations', async () => {
  const count = 400
  await fill('wide', { partitions: count, depth: 2 })
  const subscriber = await RawSubscriber.connect(running.url)
  const set = await subscriber.subscribe('subscribeMany', {
    partitions: slotsOf('wide', count),
    credit: 0,
  })
  const advance = vi.spyOn(PartitionStream.prototype, 'advance')
  onTestFinished(() => advance.mockRestore())
  const { resume, started } = holdReads('wide')
  stopSliceClock()
  subscriber.grant(set, 4 << 20)
  await started
  expireSlices()
  const largestStep = trackPerIteration(() => advance.mock.calls.length)
  resume()
  for (let slot = 0; slot < count; slot++) await subscriber.readTo(set, slot, 2)
  expect(largestStep()).toBeGreaterThan(0)
  expect(largestStep()).toBeLessThan(count / 4)
})

it('a partition at the tail is served while the replay of another waits for spare time', async () => {
  await fill('live', { depth: 0 })
  const reader = await openReader('subscribeMany')
  await reader.add('live')
  const resume = holdBackgroundWork()
  await reader.add('far')
  await writer.call('publish', {
    batches: [{ topic: 'live', partition: 0, batch: batchOf('live', 10) }],
  })
  await reader.expectAll('live', 1)
  expect(reader.nextOf('far')).toBe(-1)
  resume()
  await reader.expectAll('far')
})
