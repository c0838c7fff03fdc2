// How the reader reports missing bytes: as corrupt, or as trimmed by another broker whose trim is not yet applied here.

import { describe, expect, it } from 'vitest'
import { Reader } from '../../../../broker/core/engine/read/reader.ts'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { TopicRegistry } from '../../../../broker/core/state/topics/topic-registry.ts'
import { TransactionHistory } from '../../../../broker/core/state/transactions/history.ts'
import { TransactionRegistry } from '../../../../broker/core/state/transactions/registry.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'

function partitionOfThree() {
  const topics = new TopicRegistry(new MemoryStore())
  const topic = topics.create('t', 1, {}, 0, 0)
  const [partition] = topic.partitions
  if (partition === undefined) throw new Error('no partition')
  for (let i = 0; i < 3; i++)
    topics.append(partition, {
      base: i,
      span: 1,
      count: 1,
      lsn: i,
      start: 0,
      length: 100,
      effectLsn: i,
      timestamp: 0,
      maxTimestamp: 0,
    })
  return { topics, topic, partition }
}

/** A fully trimmed log. */
const trimmedLog = {
  chain: { version: 1, segments: [] },
  runs: { sortedEnd: (at: number) => at },
  readSlices: (slices: readonly unknown[]) =>
    Promise.resolve(slices.map(() => ({ gap: 'trimmed' }))),
} as unknown as VirtualLog

/** `apply` runs when the reader syncs with the other brokers. */
function readerOf(topics: TopicRegistry, corrupt: number[], apply: () => void): Reader {
  const store = new MemoryStore()
  return new Reader({
    log: trimmedLog,
    topics,
    history: new TransactionHistory(store, topics, new TransactionRegistry(store, topics)),
    cache: new TailCache(0),
    onCorruption: lsn => corrupt.push(lsn),
    sync: async () => apply(),
  })
}

describe('a read of trimmed bytes', () => {
  it('syncs before reporting corruption', async () => {
    const { topics, topic, partition } = partitionOfThree()
    const corrupt: number[] = []
    // Another broker trimmed the first two batches. The third is missing for no reason.
    const reader = readerOf(topics, corrupt, () => topics.trim(partition, 2, 3))
    const { items } = await reader.read(topic.id, 0, 0, 1000)
    expect(items).toEqual([
      { kind: 'gap', gap: 'trimmed', offset: 0, next: 1 },
      { kind: 'gap', gap: 'trimmed', offset: 1, next: 2 },
      { kind: 'gap', gap: 'lost', offset: 2, next: 3 },
    ])
    expect(corrupt).toEqual([2])
  })

  it('reports a trimmed gap if the topic was deleted during the read', async () => {
    const { topics, topic } = partitionOfThree()
    const corrupt: number[] = []
    const reader = readerOf(topics, corrupt, () => topics.delete(topic))
    const { items } = await reader.read(topic.id, 0, 0, 1000)
    expect(items.map(item => item.kind === 'gap' && item.gap)).toEqual(Array(3).fill('trimmed'))
    expect(corrupt).toEqual([])
  })
})

describe('a read as of a past position', () => {
  it('reports a trailing compacted gap that no later batch would reveal', async () => {
    const { topics, topic, partition } = partitionOfThree()
    const entry = topics.at(partition, 1)
    if (entry === undefined) throw new Error('no entry')
    topics.replace(partition, entry, undefined)
    const reader = readerOf(topics, [], () => topics.trim(partition, 1, 3))
    expect(reader.past(topic.id, 0, 2)).toEqual({ start: 0, end: 2 })
    const first = await reader.read(topic.id, 0, 0, 1, 2)
    expect(first.next).toBe(1)
    const rest = await reader.read(topic.id, 0, 1, 1000, 2)
    expect(rest).toMatchObject({
      items: [{ kind: 'gap', gap: 'compacted', offset: 1, next: 2 }],
      next: 2,
      end: 2,
    })
  })
})
