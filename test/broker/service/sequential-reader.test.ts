// Read-ahead saves time without changing the results.

import { describe, expect, it } from 'vitest'
import type { Broker } from '../../../broker/broker.ts'
import type { ReadResult } from '../../../broker/core/engine/read/reader.ts'
import { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { ReadAheadBudget } from '../../../broker/core/load/read-ahead-budget.ts'
import { MemoryStore } from '../../../broker/core/state/store/memory-store.ts'
import { TopicRegistry } from '../../../broker/core/state/topics/topic-registry.ts'
import type { PartitionState, TopicState } from '../../../broker/core/state/topics/topics.ts'
import { SequentialReader } from '../../../broker/service/read/sequential-reader.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'

const batchBytes = 1000
const budgetBytes = 16 * 100 * batchBytes

/** A partition of single-record batches. Those from `tail` on are cached in memory. */
class Fixture {
  readonly topics = new TopicRegistry(new MemoryStore())
  readonly topic: TopicState
  readonly partition: PartitionState
  readonly asked: number[] = []
  readonly budget = new MemoryBudget(budgetBytes, nodeClock)
  readonly timers: (() => void)[] = []
  readonly reader: SequentialReader
  tail = Number.POSITIVE_INFINITY
  isBroken = false
  /** Callbacks deferred until the output is flushed, if the test delays that. */
  output: (() => void)[] | undefined
  /** In-flight reads, if the test delays them. */
  held: (() => void)[] | undefined

  constructor(count: number) {
    this.topic = this.topics.create('t', 1, {}, 0, 0)
    this.partition = this.topic.partitions[0] as PartitionState
    this.append(count)
    const budget = new ReadAheadBudget(this.budget, {
      after: (_, fn) => {
        this.timers.push(fn)
        return () => void this.timers.splice(this.timers.indexOf(fn), 1)
      },
    })
    const broker = {
      deliveredTopic: (id: number) => this.topics.byId.get(id),
      read: (_: number, __: number, from: number, maxBytes: number) => this.read(from, maxBytes),
    } as unknown as Broker
    this.reader = new SequentialReader(broker, budget, this.partition, fn => {
      if (this.output === undefined) fn()
      else this.output.push(fn)
    })
  }

  append(count: number): void {
    for (let i = 0; i < count; i++)
      this.topics.append(this.partition, {
        base: this.partition.next,
        span: 1,
        count: 1,
        lsn: 0,
        start: 0,
        length: batchBytes,
        effectLsn: 0,
        timestamp: 0,
        maxTimestamp: 0,
      })
  }

  get aheadBytes(): number {
    return this.budget.heldOf('ahead')
  }

  private read(from: number, maxBytes: number): ReadResult | Promise<ReadResult> {
    if (this.isBroken) throw new Error('the store is closed')
    this.asked.push(from)
    const { next: end, start } = this.partition
    const next = Math.min(end, from + Math.max(1, Math.floor(maxBytes / batchBytes)))
    const items: ReadResult['items'] = Array.from({ length: next - from }, (_, i) => ({
      kind: 'batch',
      offset: from + i,
      span: 1,
      count: 1,
      lsn: 0,
      timestamp: 0,
      batch: new Uint8Array(batchBytes).fill(from + i),
    }))
    const result = { items, next, start, end, bytes: items.length * batchBytes }
    if (from >= this.tail) return result
    const { held } = this
    if (held === undefined) return Promise.resolve(result)
    return new Promise(resolve => held.push(() => resolve(result)))
  }
}

const offsets = ({ items }: ReadResult): number[] => items.map(({ offset }) => offset)

describe('a sequential reader', () => {
  /** A reader that has read eight batches and prefetched the next four. */
  async function prefetching(): Promise<Fixture> {
    const world = new Fixture(20)
    await world.reader.read(0, 4 * batchBytes)
    await world.reader.read(4, 4 * batchBytes)
    return world
  }

  it('gets prefetched data that equals a direct read', async () => {
    const { asked, reader } = new Fixture(20)
    const seen: number[] = []
    for (let at = 0; at < 20; ) {
      const read = await reader.read(at, 3 * batchBytes)
      seen.push(...offsets(read))
      expect(read).toMatchObject({ start: 0, end: 20, bytes: read.items.length * batchBytes })
      at = read.next
    }
    expect(seen).toEqual(Array.from({ length: 20 }, (_, i) => i))
    expect(asked).toEqual([0, 3, 6, 9, 12, 15, 18])
  })

  it('has the next read in flight while it processes the last one', async () => {
    const { asked, reader } = new Fixture(20)
    await reader.read(0, 3 * batchBytes)
    expect(asked).toEqual([0])
    await reader.read(3, 3 * batchBytes)
    expect(asked).toEqual([0, 3, 6])
  })

  it('gets no more than it requests, and next time the remainder with what follows', async () => {
    const { asked, reader } = await prefetching()
    expect(offsets(await reader.read(8, 1))).toEqual([8])
    expect(offsets(await reader.read(9, 2 * batchBytes))).toEqual([9, 10])
    expect(offsets(await reader.read(11, 4 * batchBytes))).toEqual([11, 12])
    expect(asked).toEqual([0, 4, 8, 12, 13])
  })

  it('prefetches nothing before its output is flushed', async () => {
    const world = new Fixture(20)
    const { asked, reader } = world
    await reader.read(0, 3 * batchBytes)
    world.output = []
    await reader.read(3, 3 * batchBytes)
    expect(asked).toEqual([0, 3])
    for (const begin of world.output) begin()
    expect(asked).toEqual([0, 3, 6])
  })

  it('that reads again before the flush still gets the remainder with what follows', async () => {
    const world = await prefetching()
    const { asked, reader } = world
    world.output = []
    expect(offsets(await reader.read(8, batchBytes))).toEqual([8])
    expect(offsets(await reader.read(9, 4 * batchBytes))).toEqual([9, 10, 11, 12])
    for (const begin of world.output) begin()
    expect(asked).toEqual([0, 4, 8, 12, 13])
  })

  it('gets already prefetched data when the log is unresponsive', async () => {
    const world = await prefetching()
    const { reader, timers } = world
    world.held = []
    expect(offsets(await reader.read(8, batchBytes))).toEqual([8])
    const rest = reader.read(9, 4 * batchBytes)
    for (const late of timers) late()
    expect(offsets(await rest)).toEqual([9, 10, 11])
    for (const respond of world.held) respond()
    reader.end()
    await expect.poll(() => world.aheadBytes).toBe(0)
  })

  it('gets storage errors from its own read, not from the prefetch', async () => {
    const world = new Fixture(20)
    const { reader } = world
    await reader.read(0, 4 * batchBytes)
    world.output = []
    await reader.read(4, 4 * batchBytes)
    world.isBroken = true
    for (const begin of world.output) begin()
    expect(world.aheadBytes).toBe(0)
    expect(() => reader.read(8, 4 * batchBytes)).toThrow('the store is closed')
  })

  it('rereads the remainder if the partition has changed', async () => {
    const world = await prefetching()
    const { asked, partition, reader, topics } = world
    world.output = []
    await reader.read(8, batchBytes)
    topics.trim(partition, 9, 1)
    expect(await reader.read(9, 2 * batchBytes)).toMatchObject({ start: 9, next: 11 })
    expect(asked).toEqual([0, 4, 8, 9])
  })
})

describe('prefetched data', () => {
  async function withAhead(): Promise<Fixture> {
    const world = new Fixture(20)
    await world.reader.read(0, 3 * batchBytes)
    await world.reader.read(3, 3 * batchBytes)
    await Promise.resolve()
    expect(world.aheadBytes).toBe(3 * batchBytes)
    return world
  }

  it('is dropped when the reader seeks', async () => {
    const { asked, reader } = await withAhead()
    expect(offsets(await reader.read(15, batchBytes))).toEqual([15])
    expect(asked.at(-1)).toBe(15)
  })

  it('is dropped when the reader ends', async () => {
    const world = await withAhead()
    world.reader.end()
    await Promise.resolve()
    expect(world.aheadBytes).toBe(0)
    expect(world.timers).toEqual([])
  })

  it('is dropped when the reader does not read again soon', async () => {
    const world = await withAhead()
    for (const fn of world.timers.slice()) fn()
    await Promise.resolve()
    expect(world.aheadBytes).toBe(0)
    expect(offsets(await world.reader.read(6, batchBytes))).toEqual([6])
  })

  it('is not returned after the partition was trimmed', async () => {
    const { asked, partition, reader, topics } = await withAhead()
    topics.trim(partition, 6, 1)
    const read = await reader.read(6, 3 * batchBytes)
    expect(read.start).toBe(6)
    expect(asked).toEqual([0, 3, 6, 6])
  })

  it('counts toward the budget until its read completes, even if it was dropped', async () => {
    const world = new Fixture(20)
    await world.reader.read(0, 3 * batchBytes)
    const second = world.reader.read(3, 3 * batchBytes)
    world.held = []
    await second
    world.reader.end()
    await Promise.resolve()
    expect(world.aheadBytes).toBe(3 * batchBytes)
    for (const finish of world.held) finish()
    await new Promise(setImmediate)
    expect(world.aheadBytes).toBe(0)
  })
})

describe('nothing is prefetched', () => {
  async function readTwice(world: Fixture, maxBytes = 3 * batchBytes): Promise<void> {
    const { next } = await world.reader.read(0, maxBytes)
    await world.reader.read(next, maxBytes)
    await Promise.resolve()
    expect(world.aheadBytes).toBe(0)
  }

  it('at the end of the partition', async () => {
    const world = new Fixture(6)
    await readTwice(world)
    expect(world.asked).toEqual([0, 3])
  })

  it('from the tail cache', async () => {
    const world = new Fixture(20)
    world.tail = 6
    await readTwice(world)
    expect(world.reader.read(6, batchBytes)).not.toBeInstanceOf(Promise)
  })

  it('beyond the read-ahead budget', async () => {
    const world = new Fixture(400)
    await readTwice(world, 101 * batchBytes)
  })

  it('under memory pressure', async () => {
    const world = new Fixture(20)
    world.budget.add('output', world.budget.softBytes + 1)
    await readTwice(world)
  })
})
