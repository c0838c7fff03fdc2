// The partitions of a consumer or reader share one credit window. One that cannot be read must not block the others,
// and what it drops must be read again.

import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import { Link } from '../../../client/connection/link.ts'
import { type Client, connect } from '../../../client/index.ts'
import { PartitionFeed } from '../../../client/reader/partition-feed.ts'
import { SubscriptionSet } from '../../../client/reader/subscription-set.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()
const maxBytes = 32 << 10
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const earliest = { autoOffsetReset: 'earliest', maxBytes } as const
/** Without the periodic check, blocked partitions must be found when there is nothing to read. */
const clock = {
  ...systemClock,
  schedule: (ms: number, run: () => void) => systemClock.schedule(ms === 100 ? 1e9 : ms, run),
}

afterEach(() => void vi.restoreAllMocks())

/** Writes batches of one record with 1 kB. */
async function fill(sdk: Client, topic: string, partition: number, count: number): Promise<void> {
  const producer = sdk.producer({ batchSize: 1 })
  await producer.sendBatch(range(count).map(() => ({ topic, partition, value: 'x'.repeat(1000) })))
}

it('subscribes to more partitions than fit in one request, with one subscription', async () => {
  const sdk = await client()
  await sdk.admin().createTopic('t', { partitions: 2500 })
  await sdk
    .producer()
    .sendBatch([0, 2499].map(partition => ({ topic: 't', partition, value: 'v' })))
  const [single, sets] = [vi.spyOn(Link.prototype, 'subscribe'), vi.spyOn(Link.prototype, 'open')]
  const partitions: number[] = []
  for await (const record of sdk.read('t', { from: 'beginning', until: 'end' }))
    partitions.push(record.partition)
  expect(partitions).toEqual([0, 2499])
  expect([single.mock.calls.length, sets.mock.calls.length]).toEqual([0, 1])
})

it('reads other partitions while a paused one has far more than the window, and stays within it', async () => {
  const sdk = await connect(broker().url, { clock })
  onTestFinished(() => sdk.close())
  await sdk.admin().createTopic('t', { partitions: 2 })
  const consumer = sdk.consumer({ groupId: 'g', topics: 't', ...earliest })
  await consumer.join()
  const taken = vi.spyOn(SubscriptionSet.prototype, 'onTaken')
  consumer.pause('t', 0)
  await fill(sdk, 't', 0, 200)
  await fill(sdk, 't', 1, 200)
  const offsets: number[][] = [[], []]
  let queuedBytesMax = 0
  for await (const { partition, offset } of consumer) {
    offsets[partition]?.push(offset)
    const set = taken.mock.contexts[0] as SubscriptionSet
    queuedBytesMax = Math.max(queuedBytesMax, set.window.queuedBytes)
    if (offset < 199) continue
    if (partition === 0) break
    expect(offsets[0]).toEqual([])
    consumer.resume('t', 0)
  }
  expect(offsets).toEqual([range(200), range(200)])
  expect(queuedBytesMax).toBeGreaterThan(0)
  expect(queuedBytesMax).toBeLessThanOrEqual(maxBytes + 2 * 1100)
})

it('starts with a small window, which one partition cannot use to delay all others on a slow link', async () => {
  const sdk = await client()
  await sdk.admin().createTopic('t', { partitions: 64 })
  const sets = vi.spyOn(Link.prototype, 'open')
  await sdk.consumer({ groupId: 'g', topics: 't' }).join()
  const [, fields] = await until(() => sets.mock.calls[0])
  expect(fields['credit']).toBe(128 << 10)
})

it.each(['run', 'loop'])(
  'grows the window of a fast %s that yields to the event loop',
  async how => {
    // On this clock, the application is fast whatever the machine's speed.
    const sdk = await connect(broker().url, {
      clock: { ...clock, nowMs: () => clock.nowMs() / 1000 },
    })
    onTestFinished(() => sdk.close())
    await sdk.admin().createTopic('t', { partitions: 12 })
    const value = 'x'.repeat(10_000)
    const records = range(480).map(i => ({ topic: 't', partition: i % 12, value }))
    await (await client()).producer({ batchSize: 1 }).sendBatch(records)
    const taken = vi.spyOn(SubscriptionSet.prototype, 'onTaken')
    const consumer = sdk.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    const windows: number[] = []
    const handle = (): void => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2)
      if (windows.push((taken.mock.contexts[0] as SubscriptionSet).window.bytes) === 150)
        void consumer.close()
    }
    if (how === 'run') await consumer.run(handle)
    else for await (const _ of consumer) handle()
    expect(windows.at(-1)).toBeGreaterThan(2 << 20)
  },
)

it('releases a paused partition while a handler for another one occupies the only slot', async () => {
  const sdk = await client()
  for (const topic of ['busy', 'paused']) await sdk.admin().createTopic(topic)
  await sdk.producer().sendBatch(range(100).map(() => ({ topic: 'paused', value: 'v' })))
  const options = { groupId: 'g', autoOffsetReset: 'earliest', assignor: 'sticky' } as const
  const first = sdk.consumer({ ...options, topics: ['busy', 'paused'] })
  let finish: (() => void) | undefined
  const running = first.run(async ({ topic }) => {
    if (topic === 'paused') {
      first.pause(topic)
      await sdk.producer().send('busy', { value: 'v' })
    } else
      await new Promise<void>(resolve => {
        finish = resolve
      })
  })
  const finishHandler = await until(() => finish)
  for await (const { offset } of sdk.consumer({ ...options, topics: 'paused' })) {
    expect(offset).toBe(1)
    break
  }
  finishHandler()
  await first.close()
  await running
})

it('reads other partitions while onInvalid blocks one', async () => {
  const sdk = await client()
  await sdk.admin().createTopic('t', { partitions: 2 })
  await fill(sdk, 't', 0, 200)
  const blocked = vi.fn(() => new Promise(() => {}))
  const consumer = sdk.consumer({
    groupId: 'g',
    topics: 't',
    as: 'json',
    onInvalid: blocked,
    ...earliest,
  })
  const iterator = consumer[Symbol.asyncIterator]()
  const next = iterator.next()
  await until(() => blocked.mock.calls.length > 0)
  await sdk.producer().send('t', { value: { n: 1 } }, { partition: 1 })
  expect((await next).value).toMatchObject({ partition: 1, value: { n: 1 } })
  await iterator.return()
})

it('a reader finishes the old epoch although a new partition could fill the window', async () => {
  const sdk = await client()
  await sdk.admin().createTopic('t', { partitions: 1 })
  await fill(sdk, 't', 0, 200)
  await sdk.admin().createPartitions('t', 2)
  await fill(sdk, 't', 1, 200)
  const seen: string[] = []
  for await (const { partition, offset } of sdk.read('t', {
    from: 'beginning',
    until: 'end',
    maxBytes,
  }))
    seen.push(`${partition}@${offset}`)
  expect(seen).toEqual(
    [0, 1].flatMap(partition => range(200).map(offset => `${partition}@${offset}`)),
  )
})

const partitionCount = 4
const partition = fc.nat(partitionCount - 1)
const action = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constant('write'),
      partition,
      count: fc.integer({ min: 1, max: 30 }),
      bytes: fc.constantFrom(10, 1000, 20_000),
      isCompressed: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constantFrom('pause', 'resume'), partition }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('rewind'), partition }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('catch up') }) },
)

it('delivers each record once and in order under pauses, seeks and cut connections', async () => {
  const sdk = await client()
  const producers = [sdk.producer(), sdk.producer({ compressionType: 'gzip' })]
  let drops = 0
  // oxlint-disable-next-line typescript/unbound-method
  const { suspend } = PartitionFeed.prototype
  vi.spyOn(PartitionFeed.prototype, 'suspend').mockImplementation(function (
    this: PartitionFeed,
    keepBytes,
  ) {
    if (this.queuedBytes > keepBytes) drops++
    suspend.call(this, keepBytes)
  })
  let runs = 0
  let cuts = 0
  const plan = fc.record({
    actions: fc.array(action, { minLength: 15, maxLength: 25 }),
    cutAfter: fc.array(fc.integer({ min: 500, max: 200_000 }), { maxLength: 3 }),
    concurrency: fc.constantFrom(1, 4),
  })
  const property = fc.property(plan, async ({ actions, cutAfter, concurrency }) => {
    const topic = `t${runs++}`
    await sdk.admin().createTopic(topic, { partitions: partitionCount })
    const budgets = [...cutAfter]
    const proxy = await TcpProxy.startCutting(broker().port, () => budgets.shift())
    const reading = await connect(proxy.url, { retryBackoffMs: 1, retryBackoffMaxMs: 5 })
    const consumer = reading.consumer({
      groupId: topic,
      topics: topic,
      autoCommit: false,
      ...earliest,
    })
    const model = range(partitionCount).map(() => ({ end: 0, next: 0, isPaused: false }))
    const faults: string[] = []
    const running = consumer.run(
      async ({ partition: index, offset, value }) => {
        const state = model[index] as (typeof model)[number]
        if (offset !== state.next++ || state.isPaused || Number(value) !== offset)
          faults.push(`${index}@${offset}: ${JSON.stringify(state)}`)
        if (offset % 7 === 0) await setImmediate()
      },
      { concurrency, order: 'partition' },
    )
    const catchUp = () =>
      until(
        () =>
          faults.length > 0 || model.every(({ end, next, isPaused }) => isPaused || next === end),
      )
    try {
      await consumer.join()
      for (const step of actions) {
        if (step.type === 'catch up') {
          await catchUp()
          continue
        }
        const state = model[step.partition] as (typeof model)[number]
        if (step.type === 'write') {
          const entries = range(step.count).map(() => ({
            topic,
            partition: step.partition,
            value: `${state.end++}`.padEnd(step.bytes),
          }))
          await producers[Number(step.isCompressed)]?.sendBatch(entries)
        } else if (step.type === 'rewind') {
          state.next >>= 1
          consumer.seek(topic, step.partition, state.next)
        } else {
          state.isPaused = step.type === 'pause'
          consumer[step.type](topic, step.partition)
        }
      }
      for (const state of model) state.isPaused = false
      consumer.resume(topic)
      await catchUp()
      expect(faults).toEqual([])
    } finally {
      await reading.close()
      await running
      cuts += proxy.cuts
      await proxy.close()
    }
  })
  // Whether a random plan drops records depends on timing. Here the second partition cannot be read without that.
  const write = { type: 'write', count: 5, bytes: 20_000, isCompressed: false } as const
  const actions = [
    { type: 'pause', partition: 0 },
    { ...write, partition: 0 },
    { ...write, partition: 1 },
    { type: 'catch up' },
  ] as const
  const example = { actions: [...actions], cutAfter: [], concurrency: 1 as const }
  await fc.assert(property, { numRuns: 13, examples: [[example]] })
  expect(drops).toBeGreaterThan(0)
  expect(cuts).toBeGreaterThan(0)
})
