// Producer lanes: their stored forms, and the cache over the state store.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { Decision } from '../../../../broker/core/state/commands.ts'
import { rejected } from '../../../../broker/core/state/decisions.ts'
import { decisionsPerLane, Lane } from '../../../../broker/core/state/producers/lane.ts'
import { loadLane, packLane } from '../../../../broker/core/state/producers/lane-rows.ts'
import {
  cachedLanesMax,
  laneBytes,
  PartitionLanes,
} from '../../../../broker/core/state/producers/partition-lanes.ts'
import { laneKey } from '../../../../broker/core/state/store/keys.ts'
import type { StateStore, StoreOp } from '../../../../broker/core/state/store/store.ts'
import { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/index.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'
import { laneMapOf } from '../../../support/broker/core/old-formats.ts'

function appended(lsn: number, timestamp: number, offset: number, partition = 2): Decision {
  return { ok: true, lsn, timestamp, offsets: [{ topicId: 1, partition, offset }] }
}

const natural = fc.oneof(fc.nat(100), fc.maxSafeNat())
const decision = fc.oneof(
  fc
    .tuple(natural, natural, fc.nat(2 ** 30), fc.integer({ min: 2, max: 3 }))
    .map(n => appended(...n)),
  fc.string({ unit: 'grapheme' }).map(text => rejected('OFFSET_CONFLICT', text, { actual: 3 })),
  natural.map((lsn): Decision => ({ ok: true, lsn, timestamp: 1, result: { topicId: 1 } })),
  natural.map((lsn): Decision => ({ ok: true, lsn, timestamp: 1, offsets: [] })),
)
const epochs = fc.oneof(natural, fc.constant(2 ** 53))
const sequence = fc.nat(2 ** 31 - 1)

it('both forms keep the last five decisions of any kind', async () => {
  const history = fc.array(fc.tuple(sequence, sequence, decision), { maxLength: 13 })
  await fc.assert(
    fc.property(epochs, sequence, history, (epoch, next, requests) => {
      const lane = new Lane(7, epoch, 1, 2)
      lane.next = next
      for (const request of requests) lane.record(...request)
      const d = requests.slice(-decisionsPerLane).map(([a, b, c]) => [a, b, JSON.stringify(c)])
      const legacy = { e: epoch, n: next, d }
      expect(laneMapOf(lane)).toEqual(legacy)
      for (const stored of [packLane(lane), legacy]) {
        const loaded = new Lane(7, 0, 1, 2)
        loadLane(loaded, stored)
        expect(laneMapOf(loaded)).toEqual(legacy)
      }
    }),
    { seed: 1, numRuns: 300 },
  )
})

it('a lane of five accepted batches takes less than 64 bytes', () => {
  const lane = new Lane(7, 0, 1, 2)
  for (let i = 0; i < 5; i++)
    lane.record(1e6 + i, 1, appended(1e9 + 100 * i, 1.8e12 + 500 * i, 1e7 + 10 * i))
  lane.next = 1e6 + 5
  expect(packLane(lane).length).toBeLessThan(64)
})

/** A machine with one topic and producer 1. */
function withProducer(): { world: ManualMachine; topicId: number; send: (at: number) => Decision } {
  const world = new ManualMachine()
  const topicId = world.createTopic()
  world.propose({ type: 'initProducer' })
  const send = (baseSequence: number): Decision => {
    const options = { now: 1, producer: { producerId: 1, producerEpoch: 0, baseSequence } }
    const batch = encodeBatch([{ value: new Uint8Array(1) }], options)
    const header = readBatchHeader(batch)
    return world.propose({ type: 'produce', topicId, partition: 0, batch, header })
  }
  return { world, topicId, send }
}

it('a lane is read in its old form, and stored in the new one', async () => {
  const { world, topicId, send } = withProducer()
  const row = (): Uint8Array => world.store.get(laneKey(1, topicId, 0)) as Uint8Array
  const first = send(0)
  const expectRetry = async (): Promise<void> => {
    const { producers } = await world.rebuilt()
    const retry = { id: 1, epoch: 0, sequence: 0 }
    const repeated = producers.run(retry, { topicId, partition: 0 }, 1, 0, () => appended(9, 9, 9))
    expect(repeated).toEqual({ ...first, duplicate: true })
  }
  await world.commit()
  const value = packFrame({ e: 0, n: 1, d: [[0, 1, JSON.stringify(first)]] })
  await world.store.commit([{ type: 'put', key: laneKey(1, topicId, 0), value }])
  await expectRetry()
  send(1)
  await world.commit()
  expect(row().length).toBeLessThan(20)
  await expectRetry()
})

it('the lanes of an expired producer are gone before their deletion is stored', async () => {
  for (const commit of ['none', 'begun', 'finished']) {
    const { world, send } = withProducer()
    send(0)
    await world.commit()
    world.propose({ type: 'expireProducers', ids: [1], idleMs: 0 })
    if (commit !== 'none') world.beginCommit()
    if (commit === 'finished') await world.finishCommit()
    expect(send(0), commit).toMatchObject({ offsets: [{ offset: 1 }] })
    await world.commit()
    expect(send(0), commit).toMatchObject({ offsets: [{ offset: 1 }], duplicate: true })
  }
})

it('lists each lane once, whether it is cached, stored or both', async () => {
  const { world, topicId, send } = withProducer()
  send(0)
  await world.commit()
  const { producers } = await world.rebuilt()
  expect([...producers.allLanes()]).toMatchObject([[{ topicId, partition: 0, next: 1 }]])
  send(1)
  expect([...world.machine.producers.allLanes()]).toMatchObject([[{ topicId, next: 2 }]])
})

it('the cache evicts only lanes whose changes are stored', () => {
  const rows = new Map<string, Uint8Array>()
  const store = { get: (key: Uint8Array) => (rows.size === 0 ? undefined : rows.get(key.join())) }
  const lanes = new PartitionLanes(store as StateStore, new CachePool())
  const changed = [0, 1, 2].map(partition => lanes.get(1, 0, 1, partition))
  for (const lane of changed) {
    lane.next = 5
    lanes.markDirty(lane)
    lanes.markDirty(lane)
  }
  const ops: StoreOp[] = []
  const pending = lanes.takeChanges(ops)
  runUnsliced(pending.encode(ops))
  expect(ops).toHaveLength(3)
  const fill = (producerId: number): void => {
    for (let i = 0; i < cachedLanesMax.value + 10; i++) lanes.get(producerId, 0, 1, i)
  }
  fill(2)
  expect(lanes.size).toBe(cachedLanesMax.value)
  expect(lanes.get(1, 0, 1, 0)).toBe(changed[0])
  for (const op of ops) if (op.type === 'put') rows.set(op.key.join(), op.value)
  pending.done()
  lanes.delete(2)
  fill(3)
  expect(lanes.get(1, 0, 1, 0)).not.toBe(changed[0])
  expect(lanes.get(1, 0, 1, 0).next).toBe(5)
})

it('the cache returns its memory to the pool, but keeps the changed lanes and the one in use', () => {
  const pool = new CachePool()
  const lanes = new PartitionLanes({ get: () => undefined } as unknown as StateStore, pool)
  const changed = lanes.get(1, 0, 1, 0)
  lanes.markDirty(changed)
  for (let partition = 0; partition < 98; partition++) lanes.get(2, 0, 1, partition)
  const inUse = lanes.get(3, 0, 1, 0)
  expect(pool.bytes).toBe(100 * laneBytes)
  pool.resize(10 * laneBytes)
  expect(lanes.size).toBe(10)
  pool.resize(0)
  expect(lanes.size).toBe(2)
  expect(lanes.get(3, 0, 1, 0)).toBe(inUse)
  expect(lanes.get(1, 0, 1, 0)).toBe(changed)
  pool.resize(Infinity)
  for (let partition = 0; partition < 50; partition++) lanes.get(2, 0, 1, partition)
  for (const producerId of [1, 2, 3]) lanes.delete(producerId)
  expect(pool.bytes).toBe(0)
})

it('a commit stores lanes as they were when it began', () => {
  const lanes = new PartitionLanes(
    { get: () => undefined } as unknown as StateStore,
    new CachePool(),
  )
  const set = (producerId: number, next: number): void => {
    const lane = lanes.get(producerId, 0, 1, 0)
    lane.next = next
    lanes.markDirty(lane)
  }
  /** The `next` of each stored lane. */
  const commit = (meanwhile = (): void => {}): readonly number[] => {
    const ops: StoreOp[] = []
    const pending = lanes.takeChanges(ops)
    meanwhile()
    runUnsliced(pending.encode(ops))
    pending.done()
    return ops.flatMap(op => {
      if (op.type !== 'put') return []
      const lane = new Lane(0, 0)
      loadLane(lane, op.value)
      return lane.next
    })
  }
  for (const id of [1, 2, 3, 4]) set(id, id)
  lanes.delete(4)
  const first = commit(() => {
    set(1, 10)
    set(1, 11)
    lanes.delete(2)
    set(2, 20)
    set(5, 50)
  })
  expect(first).toEqual([1, 2, 3])
  expect(commit()).toEqual([11, 20, 50])
})
