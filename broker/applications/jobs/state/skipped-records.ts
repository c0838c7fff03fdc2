// The records that workers skip even after their group is reset or deleted: those of cancelled, replaced and cleared
// jobs. The group cannot remember them, because it stores nothing about the records that it has passed.
//
//   start                                                  end
//     |  completed  |  skipped ········ |  completed  |  skipped  |  waiting  |
//
// The rows are ranges, and adjacent ones are merged. A range is deleted once the partition starts after it, so there
// are fewer of them than retained records.

import type { TopicState } from '../../../core/state/topics/topics.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import type { JobStore } from './job-store.ts'
import { type SkippedRange, sectionKey, sections, skippedKey } from './rows.ts'

/** The first `limit` ranges of the partition that end after `offset`. */
export function skippedAfter(
  store: JobStore,
  topicId: number,
  partition: number,
  offset: number,
  limit: number,
): readonly SkippedRange[] {
  if (!store.counters(topicId).skipped) return []
  const keys = { from: skippedKey(partition, offset + 1), to: skippedKey(partition + 1, 0) }
  return store.scan(topicId, keys, limit).map(([, value]) => unpackTrusted(value) as SkippedRange)
}

/**
 * Returns a test for the offsets from `start` on, or undefined if none is skipped. For ascending offsets, it reads a
 * row only at the end of a range.
 */
export function skippedCursor(
  store: JobStore,
  topicId: number,
  partition: number,
  start: number,
): ((offset: number) => boolean) | undefined {
  let [range] = skippedAfter(store, topicId, partition, start, 1)
  if (range === undefined) return undefined
  let readAt = start
  return offset => {
    if (offset < readAt || offset >= (range?.to ?? Infinity)) {
      range = skippedAfter(store, topicId, partition, offset, 1)[0]
      readAt = offset
    }
    return offset >= (range?.from ?? Infinity)
  }
}

/** Adds a range. Its cost grows with the number of stored ranges that it overlaps. */
export function addSkipped(store: JobStore, topicId: number, range: SkippedRange): void {
  const { partition } = range
  let { from, to } = range
  for (;;) {
    const [next] = skippedAfter(store, topicId, partition, from - 1, 1)
    if (next === undefined || next.from > to) break
    store.set(topicId, skippedKey(partition, next.to), undefined)
    from = Math.min(from, next.from)
    to = Math.max(to, next.to)
  }
  store.set(topicId, skippedKey(partition, to), { partition, from, to })
}

/** The keys of up to `limit` ranges whose records have been deleted. */
export function findTrimmed(store: JobStore, topic: TopicState, limit: number): readonly Buffer[] {
  const keys: Buffer[] = []
  if (!store.counters(topic.id).skipped) return keys
  const to = sectionKey(sections.skipped + 1)
  for (let partition = 0; keys.length < limit; ) {
    const [first] = store.scan(topic.id, { from: skippedKey(partition, 0), to }, 1)
    if (first === undefined) break
    const [from, value] = first
    const range = unpackTrusted(value) as SkippedRange
    const start = topic.partitions[range.partition]?.start ?? 0
    if (range.to <= start) {
      const trimmed = { from, to: skippedKey(range.partition, start + 1) }
      for (const [key] of store.scan(topic.id, trimmed, limit - keys.length)) keys.push(key)
    }
    partition = range.partition + 1
  }
  return keys
}
