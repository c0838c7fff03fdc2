// A reader's position in a partition's index. The store returns a page of rows, but one push to a subscriber needs only
// a few, so the cursor caches the rest. It drops them when the partition is trimmed, compacted or relocated.

import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { IndexEntry, PartitionState } from '../topics/topics.ts'

const cachedEntriesMax = 64

export class IndexCursor {
  private partition: PartitionState | undefined
  private changes = -1
  private entries: readonly IndexEntry[] = []
  private at = 0
  /** The cached entries are complete from this offset up to the last one. */
  private since = 0

  /** Moves to the first entry that ends after `offset`, if it is cached. */
  private seek(offset: number): boolean {
    if (offset < this.since) return false
    for (; this.at < this.entries.length; this.at++) {
      const { base, span } = this.entries[this.at] as IndexEntry
      if (base + span <= offset) continue
      // Earlier entries are no longer available.
      this.since = offset
      return true
    }
    return false
  }

  private load(topics: TopicRegistry, partition: PartitionState, offset: number): boolean {
    const entries: IndexEntry[] = []
    for (const entry of topics.entriesFrom(partition, offset)) {
      entries.push(entry)
      if (entries.length === cachedEntriesMax) break
    }
    this.entries = entries
    this.at = 0
    this.since = offset
    return entries.length > 0
  }

  /** Like {@link TopicRegistry.entriesFrom}. */
  *from(topics: TopicRegistry, partition: PartitionState, offset: number): Generator<IndexEntry> {
    if (this.partition !== partition || this.changes !== partition.changes) this.entries = []
    this.partition = partition
    this.changes = partition.changes
    for (let next = offset; ; ) {
      if (!this.seek(next) && !this.load(topics, partition, next)) return
      for (let i = this.at; i < this.entries.length; i++) {
        const entry = this.entries[i] as IndexEntry
        next = entry.base + entry.span
        yield entry
      }
    }
  }
}
