// Plans of random logs: within their limits, and without skipping or repeating a batch.

import * as fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import {
  kafkaBytesOf,
  planReads,
  type ReadPlan,
} from '../../../../broker/core/engine/read/read-plan.ts'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'
import { IndexCursor } from '../../../../broker/core/state/index/index-cursor.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { TopicRegistry } from '../../../../broker/core/state/topics/topic-registry.ts'
import type { PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import { TransactionHistory } from '../../../../broker/core/state/transactions/history.ts'
import { TransactionRegistry } from '../../../../broker/core/state/transactions/registry.ts'
import type { Lsn } from '../../../../loglets/contract.ts'
import { endOfRange, includes, type Ranges, span, union } from '../../../../loglets/ranges.ts'

const partitionCount = 24

/** A log with one batch per entry. Entries from `cachedFrom` are in the tail cache. */
function logOf(
  batches: readonly (readonly [partition: number, length: number])[],
  cachedFrom: number,
  {
    count = partitionCount,
    onPause = (): void => {},
    sorted = [] as Ranges,
    blocksFrom = Infinity,
    runBytesMax = Infinity,
  } = {},
) {
  const store = new MemoryStore()
  const topics = new TopicRegistry(store)
  const history = new TransactionHistory(store, topics, new TransactionRegistry(store, topics))
  const cache = new TailCache(1 << 16)
  const { partitions } = topics.create('t', count, {}, 0, 0)
  batches.forEach(([partition, length], lsn) => {
    const state = partitions[partition] as PartitionState
    const times = { effectLsn: lsn, timestamp: 0, maxTimestamp: 0 }
    topics.append(state, { base: state.next, span: 1, count: 1, lsn, start: 0, length, ...times })
    if (lsn >= cachedFrom) cache.put(lsn, [], 0)
  })
  return (offsets: readonly number[], maxBytes: number, partitionBytes: number): ReadPlan => {
    const wanted = partitions.map((state, i) => ({
      state,
      from: offsets[i] ?? 0,
      maxBytes: partitionBytes,
    }))
    const options = { maxBytes, runBytesMax, uncommitted: false, isCachedOnly: false }
    const runs = {
      sortedEnd: (at: Lsn) => endOfRange(sorted, at) as Lsn,
      isByBlock: (at: Lsn) => at >= blocksFrom,
    }
    const steps = planReads({ topics, history, cache, runs }, wanted, options)
    for (;;) {
      const step = steps.next()
      onPause()
      if (step.done === true) return step.value
    }
  }
}

it('consecutive plans cover each batch once, and only a lone batch exceeds a limit', async () => {
  const batch = fc.tuple(fc.nat(partitionCount - 1), fc.integer({ min: 70, max: 400 }))
  const limit = fc.nat(4000)
  const property = fc.property(
    fc.array(batch, { maxLength: 200, size: 'max' }),
    fc.nat(250),
    limit,
    limit,
    fc.array(fc.tuple(fc.nat(200), fc.nat(100)), { maxLength: 3 }),
    fc.nat(400),
    fc.integer({ min: 1, max: 4000 }),
    (batches, cachedFrom, maxBytes, partitionBytes, files, blocksFrom, runBytesMax) => {
      const sorted = union(files.map(([from, length]) => span(from, from + length)))
      const plan = logOf(batches, cachedFrom, { sorted, blocksFrom, runBytesMax })
      const seen: number[] = []
      for (let offsets: number[] = []; seen.length < batches.length; ) {
        const { reads, batches: taken } = plan(offsets, maxBytes, partitionBytes)
        const planned = reads.map(read =>
          Array.from({ length: read.size }, (_, i) => read.entryOf(i)),
        )
        const all = planned.flat()
        const sizes = planned
          .filter(entries => entries.length > 0)
          .map(entries => entries.reduce((sum, { length }) => sum + kafkaBytesOf(length), 0))
        expect(all.length).toBeGreaterThan(0)
        expect(all.length === 1 || sizes.reduce((a, b) => a + b) <= maxBytes).toBe(true)
        expect(sizes.slice(1).filter(size => size > partitionBytes)).toEqual([])
        const lsns = all.map(({ lsn }) => lsn).sort((a, b) => a - b)
        const lsnsOf = (isRun: boolean): number[] =>
          taken.extents
            .filter(extent => (extent.sortedEnd !== undefined) === isRun)
            .flatMap(({ from, to }) => [...taken.inExtentOrder.subarray(from, to)])
            .map(row => taken.entryOf(row).lsn)
        const inRuns = new Set(lsnsOf(true))
        expect([...inRuns].filter(lsn => lsn >= cachedFrom || !includes(sorted, lsn))).toEqual([])
        expect(lsnsOf(false)).toEqual(lsns.filter(lsn => lsn < cachedFrom && !inRuns.has(lsn)))
        seen.push(...lsns)
        offsets = reads.map(({ next }) => next)
      }
      expect(seen.sort((a, b) => a - b)).toEqual(batches.map((_, lsn) => lsn))
    },
  )
  await fc.assert(property, { seed: 227, numRuns: 80 })
})

it('a plan has a bounded number of batches, which are the oldest', () => {
  const batches = Array.from({ length: 20_000 }, (_, i) => [i % partitionCount, 70] as const)
  const { extents } = logOf(batches, Infinity)([], 4 << 20, 1 << 20).batches
  expect([extents.length, extents.at(-1)?.lsn]).toEqual([16_384, 16_383])
})

it('the limit of the sorted batches leaves the rest of a plan to other partitions', () => {
  // Partition 0 is sorted, and partition 1 is not.
  const batches = Array.from({ length: 200 }, (_, i) => [Math.floor(i / 100), 100] as const)
  const plan = logOf(batches, Infinity, { sorted: union([span(0, 100)]), runBytesMax: 1000 })
  const [sorted, unsorted] = plan([], 1 << 20, 1 << 20).reads
  expect([sorted?.size, unsorted?.size]).toEqual([10, 100])
})

it('plans end at one cut for all partitions, also where the log gets denser', async () => {
  const large = fc.integer({ min: 70, max: 4000 })
  const property = fc.property(fc.array(large, { minLength: 4, maxLength: 4 }), lengths => {
    const batches = lengths.flatMap(length =>
      Array.from({ length: 500 }, (_, i) => [(7 * i) % partitionCount, length] as const),
    )
    const plan = logOf(batches, Infinity)
    const seen: number[] = []
    for (let offsets: number[] = []; seen.length < batches.length; ) {
      const { reads, batches: taken } = plan(offsets, 400_000, 400_000)
      seen.push(...taken.extents.map(({ lsn }) => lsn))
      offsets = reads.map(({ next }) => next)
    }
    expect(seen).toEqual(batches.map((_, lsn) => lsn))
  })
  await fc.assert(property, { seed: 75, numRuns: 20 })
})

it('a step seeks in few partitions, also when a round is undone', () => {
  const count = 1500
  // The batches grow, so a round that is sized by the earlier ones does not fit.
  const batches = Array.from(
    { length: 2 * count },
    (_, i) => [i % count, i < count ? 70 : 4000] as const,
  )
  const seek = vi.spyOn(IndexCursor.prototype, 'seek')
  onTestFinished(() => seek.mockRestore())
  const seeks: number[] = []
  const onPause = (): void => {
    seeks.push(new Set(seek.mock.contexts).size)
    seek.mockClear()
  }
  const { extents } = logOf(batches, Infinity, { count, onPause })([], 1 << 20, 1 << 20).batches
  expect(extents.length).toBeGreaterThan(count)
  expect(extents.at(-1)?.lsn).toBe(extents.length - 1)
  expect(Math.max(...seeks)).toBeLessThanOrEqual(32)
})
