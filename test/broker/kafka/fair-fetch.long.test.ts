// Each partition with a backlog gets its share of a consumer's bytes, wherever its records are in the log.
//
// Areas: broker/core/engine/read, broker/service

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import type { Side } from '../../support/kafka/side.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { type ConsumerOptions, type Position, RawConsumer } from './raw-consumer.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

/** Each partition gets `batches` batches of `records` records, evenly spread over `[from, from + span)` of the time. */
interface Workload {
  readonly partitions: number
  readonly batches: number
  readonly records: number
  readonly from: number
  readonly span: number
  /** Written in the SDK's format, which a fetch converts. */
  readonly isNative: boolean
}

const ticks = 24
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const kafkaBatches = new Map<number, Uint8Array>()
const kafkaBatch = (count: number): Uint8Array =>
  kafkaBatches.getOrInsertComputed(count, () => batchOf({ count }))
const nativeBatch = (count: number): Uint8Array =>
  rawBatch(range(count).map(i => ({ key: `key ${i}`, value: `value ${i}` })))

/** Runs `work` on a broker with a topic for each workload. It gets the start positions by topic. */
async function withTopics(
  tailCacheBytes: number,
  workloads: readonly Workload[],
  work: (side: Side, topics: readonly (readonly Position[])[]) => Promise<void>,
): Promise<void> {
  const server = await startKafkaBroker({ tailCacheBytes })
  const side = sideOf(server)
  const native = await RawClient.connect(server.broker.url)
  try {
    const topics: Position[][] = []
    for (const [i, { batches, partitions, records }] of workloads.entries()) {
      const { name } = await makeTopic(side, `${i}`, partitions)
      const end = batches * records
      topics.push(range(partitions).map(index => ({ topic: name, index, end, next: 0 })))
    }
    for (const tick of range(2 * ticks)) {
      for (const [i, workload] of workloads.entries()) {
        await writeTick(side, native, topics[i] as Position[], workload, tick)
      }
    }
    await work(side, topics)
  } finally {
    side.close()
    await native.close()
    await server.close()
  }
}

async function writeTick(
  side: Side,
  native: RawClient,
  positions: readonly Position[],
  { batches, from, isNative, records, span }: Workload,
  tick: number,
): Promise<void> {
  const count = range(batches).filter(i => from + Math.floor((i * span) / batches) === tick).length
  const indexes = range(count).flatMap(() => positions.map(({ index }) => index))
  const topic = positions[0]?.topic ?? ''
  if (count === 0) return
  if (isNative) {
    const batch = nativeBatch(records)
    await native.call('publish', {
      batches: indexes.map(partition => ({ topic, partition, batch })),
    })
    return
  }
  const partitions = indexes.map(index => ({ index, records: kafkaBatch(records) }))
  const request = { acks: -1, timeoutMs: 60_000, topics: [{ name: topic, partitions }] }
  await side.prepare(produce, { transactionalId: null, ...request }, 9)
}

/** Half of the share in docs/reference/kafka.md, which counts stored bytes. A tiny batch has up to twice as many. */
function guaranteedShare({ topic }: Position, backlogs: readonly Position[]): number {
  const topics = new Set(backlogs.map(each => each.topic)).size
  const siblings = backlogs.filter(each => each.topic === topic).length
  return 1 / 16 / Math.min(backlogs.length, topics * siblings)
}

/** Reads to the end. No partition may fall behind its share by more than a few batches and a few responses. */
async function expectFairReplay(
  consumer: RawConsumer,
  { maxBytes, partitionBytes }: ConsumerOptions,
  batchBytesOf: (position: Position) => number,
): Promise<void> {
  const shortfalls = new Map<Position, number>()
  let responseBytesMax = maxBytes
  for (let { backlogs } = consumer; backlogs.length > 0; { backlogs } = consumer) {
    const served = await consumer.fetch()
    const total = [...served.values()].reduce((sum, bytes) => sum + bytes, 0)
    expect(total).toBeGreaterThan(0)
    if (served.size > 1) expect(total).toBeLessThanOrEqual(maxBytes)
    responseBytesMax = Math.max(responseBytesMax, total)
    for (const position of backlogs.filter(({ end, next }) => next < end)) {
      const share = guaranteedShare(position, backlogs)
      // A partition's own limit may hold only one batch that is just over half of it.
      const earned = Math.min(share * total, partitionBytes / 2)
      const shortfall = (shortfalls.get(position) ?? 0) + earned - (served.get(position) ?? 0)
      shortfalls.set(position, Math.max(0, shortfall))
      const slack = 6 * batchBytesOf(position) + 4 * share * responseBytesMax
      if (shortfall > slack) expect.fail(`${JSON.stringify(position)} is owed ${shortfall} bytes`)
    }
  }
}

const timing = {
  from: fc.nat(ticks),
  span: fc.constantFrom(1, ticks / 2, ticks),
  isNative: fc.boolean(),
}
const workloadOf = (partitions: number[], batches: number[], records: number[]) =>
  fc.record({
    partitions: fc.constantFrom(...partitions),
    batches: fc.constantFrom(...batches),
    records: fc.constantFrom(...records),
    ...timing,
  })
const large = fc.oneof(workloadOf([1, 4], [100], [40, 250]), workloadOf([12, 40], [25], [10, 40]))
const small = workloadOf([1, 2], [60, 150], [1, 3])
const scenario = fc.record({
  workloads: fc
    .tuple(
      fc.array(large, { minLength: 1, maxLength: 2 }),
      fc.array(small, { minLength: 1, maxLength: 4 }),
    )
    .map(lists => lists.flat())
    .chain(all => fc.shuffledSubarray(all, { minLength: all.length })),
  /** The fraction of its records that each topic's last partition has consumed already. */
  consumed: fc.constantFrom(0, 0.8),
  tailCacheBytes: fc.constantFrom(0, 256 << 10, 16 << 20),
  options: fc.record({
    order: fc.constantFrom('session', 'fixed', 'rotating'),
    maxBytes: fc.constantFrom(16 << 10, 64 << 10),
    partitionBytes: fc.constantFrom(8 << 10, 1 << 20),
    isolationLevel: fc.nat(1),
  }),
})

it('each backlog gets its share of the bytes, in order and to its end', async () => {
  const property = fc.property(scenario, ({ consumed, options, tailCacheBytes, workloads }) =>
    withTopics(tailCacheBytes, workloads, async (side, topics) => {
      const batchBytes = new Map<Position, number>()
      workloads.forEach(({ batches, records }, i) => {
        const positions = topics[i] as readonly Position[]
        for (const position of positions) batchBytes.set(position, kafkaBatch(records).length)
        const last = positions.at(-1) as Position
        if (positions.length > 1) last.next = Math.floor(consumed * batches) * records
      })
      const consumer = new RawConsumer(side, topics.flat(), options)
      await expectFairReplay(consumer, options, position => batchBytes.get(position) as number)
    }),
  )
  await fc.assert(property, { seed: 92, numRuns: 10, endOnFailure: true })
})

const maxBytes = 128 << 10
const defaults = { maxBytes, partitionBytes: maxBytes / 4, isolationLevel: 0 }
const events = { partitions: 12, batches: 24, records: 250, from: 1, span: ticks, isNative: false }
const commands = { partitions: 1, batches: 100, records: 1, from: 0, span: 1, isNative: false }

/** After some fetches of all `topics`, only the partitions of `backlog` have records left. */
async function expectOnlyBacklog(
  side: Side,
  topics: readonly (readonly Position[])[],
  backlog: readonly Position[] | undefined,
  fetches: number,
): Promise<void> {
  const consumer = new RawConsumer(side, topics.flat(), { ...defaults, order: 'session' })
  for (const _ of range(fetches)) await consumer.fetch()
  expect(consumer.backlogs).toEqual(backlog)
}

it.each([
  ['after', { from: ticks + 1 }],
  ['during', { from: 1, span: ticks }],
])('a small topic that was written %s a backlog does not wait for it', (_, time) =>
  withTopics(0, [events, { ...commands, ...time }], (side, topics) =>
    expectOnlyBacklog(side, topics, topics[0], 3),
  ),
)

it('a small topic that has left the tail cache does not wait for a cached backlog', () => {
  const unrelated = { ...events, from: 1, span: ticks / 2 }
  const cached = { ...events, batches: 150, records: 20, from: ticks }
  return withTopics(2 << 20, [cached, commands, unrelated], (side, topics) =>
    expectOnlyBacklog(side, topics.slice(0, 2), topics[0], 3),
  )
})

it('a batch above both limits is delivered, and does not hold back the other topics', () => {
  const huge = { ...commands, batches: 3, records: 8000, from: ticks + 1 }
  const later = { ...commands, from: ticks + 2 }
  return withTopics(0, [huge, events, later], (side, topics) =>
    expectOnlyBacklog(side, topics, topics[1], 7),
  )
})
