// What the shares cost a replay, counted against the same plans without shares, and what they give small batches.

import { describe, expect, it } from 'vitest'
import { FairShares, scatteredReadsMax } from '../../../../broker/core/engine/read/fair-shares.ts'
import {
  type PlanSources,
  planReads,
  type ReadPlan,
} from '../../../../broker/core/engine/read/read-plan.ts'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { TopicRegistry } from '../../../../broker/core/state/topics/topic-registry.ts'
import type { PartitionState } from '../../../../broker/core/state/topics/topics.ts'
import { TransactionHistory } from '../../../../broker/core/state/transactions/history.ts'
import { TransactionRegistry } from '../../../../broker/core/state/transactions/registry.ts'
import type { Lsn } from '../../../../loglets/contract.ts'
import { runSliced } from '../../../../wire/async/time-slice.ts'
import { Rng } from '../../../simulation/world.ts'

const maxBytes = 4 << 20
const length = 340
const batchesPerEntry = 100

/** The index of a log with one record per batch. `partitionOf` chooses each batch's partition. */
function indexOf(count: number, batches: number, partitionOf: (i: number) => number) {
  const store = new MemoryStore()
  const topics = new TopicRegistry(store)
  const history = new TransactionHistory(store, topics, new TransactionRegistry(store, topics))
  const { partitions } = topics.create('t', count, {}, 0, 0)
  for (let i = 0; i < batches; i++) {
    const state = partitions[partitionOf(i)] as PartitionState
    const [lsn, start] = [Math.floor(i / batchesPerEntry), (i % batchesPerEntry) * length]
    const times = { effectLsn: lsn, timestamp: 0, maxTimestamp: 0 }
    topics.append(state, { base: state.next, span: 1, count: 1, lsn, start, length, ...times })
  }
  return { topics, history, cache: new TailCache(0), partitions }
}

/** The plans of a replay, in which each partition starts after the fraction `consumed` of its records. */
async function replay(
  index: ReturnType<typeof indexOf> & PlanSources,
  consumed: (partition: number) => number,
  shares?: FairShares,
): Promise<readonly ReadPlan[]> {
  const plans: ReadPlan[] = []
  let wanted = index.partitions.map(state => {
    return { state, from: Math.floor(state.next * consumed(state.partition)), maxBytes }
  })
  while (wanted.length > 0) {
    const options = { maxBytes, uncommitted: false, isCachedOnly: false }
    const allocated = shares?.allocate(wanted, wanted, maxBytes)
    const plan = await runSliced(planReads(index, wanted, { ...options, shares: allocated }))
    const served = plan.reads.map(({ bytes, next, size, state }) => {
      return { state, from: next, maxBytes, bytes, batches: size, hasMore: next < state.next }
    })
    shares?.onPlan(plan)
    shares?.charge(served, maxBytes)
    plans.push(plan)
    wanted = served.filter(({ hasMore }) => hasMore)
  }
  return plans
}

function costOf(plans: readonly ReadPlan[]) {
  const extents = plans.flatMap(({ batches }) => batches.extents)
  const bytes = extents.reduce((sum, each) => sum + each.length, 0)
  return { plans: plans.length, reads: extents.length, bytes }
}

describe.each([12, 1000])('a replay of keyed records in %i partitions', count => {
  const rng = new Rng(count)
  const uniform = (): number => Math.floor(rng.next() * count)
  const even = indexOf(count, 50_000, uniform)
  // Three partitions get 60% of the records in addition to their part of the rest.
  const skewed = indexOf(count, 50_000, () => uniform() % (rng.next() < 0.6 ? 3 : count))

  it.each([
    ['even', even],
    ['skewed', skewed],
  ])('costs no more with shares if the keys are %s', async (_, index) => {
    const plain = costOf(await replay(index, () => 0))
    const fair = costOf(await replay(index, () => 0, new FairShares()))
    expect(fair).toMatchObject({ plans: plain.plans, bytes: plain.bytes })
    expect(fair.reads).toBeLessThanOrEqual(1.02 * plain.reads)
  })

  it.each([
    ['two positions', (partition: number) => (partition % 2) / 2],
    ['a position each', (partition: number) => partition / count],
  ])('takes a bounded number of further reads from %s', async (_, consumed) => {
    const plain = costOf(await replay(even, consumed))
    const fair = costOf(await replay(even, consumed, new FairShares()))
    expect(fair).toMatchObject({ plans: plain.plans, bytes: plain.bytes })
    // A batch that is read early also splits a later read of the sweep.
    expect(fair.reads).toBeLessThanOrEqual(plain.reads + 2 * scatteredReadsMax * plain.plans)
    expect(fair.reads).toBeLessThanOrEqual(1.2 * plain.reads)
  })
})

it('small batches that are neighbors in the log get their share in bytes', async () => {
  const half = 65_000
  const index = indexOf(24, 2 * half, i => (i % 12) + (i < half ? 0 : 12))
  const { reads } = (await replay(index, () => 0, new FairShares()))[4] as ReadPlan
  const later = reads.slice(12).reduce((sum, { bytes }) => sum + bytes, 0)
  expect(later).toBeGreaterThan(maxBytes / 3)
})

describe('a replay of sorted batches', () => {
  const sortedBelow = (end: number) => ({
    sortedEnd: (at: Lsn) => Math.max(at, end) as Lsn,
    isByBlock: () => false,
  })
  const servedIn = ({ reads }: ReadPlan): number[] =>
    reads.flatMap(({ size, state }) => (size > 0 ? state.partition : []))

  it.each([
    ['with', () => new FairShares()],
    ['without', () => undefined],
  ])('reads long runs, and the partitions take turns, %s shares', async (_, shares) => {
    const index = { ...indexOf(16, 160_000, i => i % 16), runs: sortedBelow(Infinity) }
    const plans = await replay(index, () => 0, shares())
    const first = plans.slice(0, 5).map(servedIn)
    expect(first.map(({ length }) => length)).toEqual([4, 4, 4, 4, 4])
    expect(new Set(first.flat()).size).toBe(16)
  })

  it('leaves unsorted and cached backlogs their shares, and gets its own', async () => {
    // Partitions 0 to 7 are sorted, 8 and 9 are not, and 10 is cached.
    const partitionOf = (i: number): number =>
      i < 120_000 ? i % 8 : i < 160_000 ? 8 + (i % 2) : 10
    const base = indexOf(11, 240_000, partitionOf)
    const cache = new TailCache(1 << 20)
    for (let lsn = 1600; lsn < 2400; lsn++) cache.put(lsn, [], 0)
    const index = { ...base, cache, runs: sortedBelow(1200) }
    const plans = (await replay(index, () => 0, new FairShares())).slice(0, 6)
    for (const plan of plans) expect(servedIn(plan)).toEqual(expect.arrayContaining([8, 9, 10]))
    expect(new Set(plans.flatMap(servedIn)).size).toBe(11)
  })
})
