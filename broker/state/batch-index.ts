// Reads a partition's batch index. The index is in the store (index-block.ts), except for uncommitted entries: new ones
// in `recent`, in offset order, and replaced ones in `changed`.
//
//   offsets   start                                  next
//             |------- blocks in the store ----------|-- recent --|
//                     changed: overrides entries in either part
//
// Compaction leaves holes between entries: offsets whose records are gone. The store may also have entries below
// `start`, and during a commit some of `recent`; readers ignore both.

import { upperBound } from '../../loglets/upper-bound.ts'
import { decodeIndexRow } from './index-block.ts'
import { baseOfKey, batchKey } from './keys.ts'
import type { StateStore, StorePair } from './store.ts'
import { endOf, type IndexEntry, type PartitionState } from './topics.ts'

type Entries = readonly IndexEntry[]

/** Entries of `recent` that an iteration takes at a time. */
const recentPerPage = 128

export class BatchIndex {
  private readonly store: StateStore
  /** The last block that was read, because consecutive lookups tend to be close together. */
  private cached: { readonly partition: PartitionState; readonly entries: Entries } | undefined

  constructor(store: StateStore) {
    this.store = store
  }

  /** Must be called when a commit has finished. */
  invalidate(): void {
    this.cached = undefined
  }

  /** The entry that starts at `base`, if it still exists. */
  at(partition: PartitionState, base: number): IndexEntry | undefined {
    const entries = this.around(partition, base)
    const found = entries[above(entries, base) - 1]
    return found?.base === base && endOf(found) > partition.start
      ? current(partition.changed, found)
      : undefined
  }

  /** The entry that covers `offset`, or the last one before it if `offset` is in a hole. */
  floor(partition: PartitionState, offset: number): IndexEntry | undefined {
    for (let high = offset; high >= 0; ) {
      const entries = this.around(partition, high)
      for (let i = above(entries, high) - 1; i >= 0; i--) {
        const found = entries[i] as IndexEntry
        if (endOf(found) <= partition.start) return undefined
        const entry = current(partition.changed, found)
        if (entry !== undefined) return entry
      }
      high = (entries[0]?.base ?? 0) - 1
    }
    return undefined
  }

  /** Entries in offset order, from the one that covers `from`. The partition may change between two of them. */
  *entriesFrom(partition: PartitionState, from: number): Generator<IndexEntry> {
    for (let offset = from; ; ) {
      const { changed, changes, start } = partition
      const page = this.page(partition, Math.max(offset, start))
      const last = page.at(-1)
      if (last === undefined) return
      offset = endOf(last)
      for (const entry of withChanges(changed, page)) {
        yield entry
        if (partition.changes === changes) continue
        offset = endOf(entry)
        break
      }
    }
  }

  /** The first few entries that end after `offset`, without their changes. */
  private page(partition: PartitionState, offset: number): Entries {
    const { next, recent } = partition
    if (offset >= next) return []
    const recentFrom = recent[0]?.base ?? next
    if (offset < recentFrom) {
      let block = this.blockAt(partition, offset)
      if (endingAfter(block, offset) === block.length) block = this.blockAfter(partition, offset)
      const stored = block.slice(endingAfter(block, offset), above(block, recentFrom - 1))
      if (stored.length > 0) return stored
    }
    const first = endingAfter(recent, offset)
    return recent.slice(first, first + recentPerPage)
  }

  /** The entries among which the last one at or before `offset` is. */
  private around(partition: PartitionState, offset: number): Entries {
    const { recent } = partition
    return offset >= (recent[0]?.base ?? Infinity) ? recent : this.blockAt(partition, offset)
  }

  /** The last block that starts at or before `offset`. */
  private blockAt(partition: PartitionState, offset: number): Entries {
    const { cached } = this
    if (cached?.partition === partition && covers(cached.entries, offset)) return cached.entries
    return this.decode(partition, rowsUpTo(this.store, partition, offset, 1)[0])
  }

  private blockAfter(partition: PartitionState, offset: number): Entries {
    const { topicId, partition: number, next } = partition
    const [low, high] = [batchKey(topicId, number, offset + 1), batchKey(topicId, number, next)]
    return this.decode(partition, this.store.range({ low, high, limit: 1 })[0])
  }

  private decode(partition: PartitionState, row: StorePair | undefined): Entries {
    if (row === undefined) return []
    this.cached = { partition, entries: entriesOf(row) }
    return this.cached.entries
  }
}

/** The last `limit` rows of a partition that start at or before `offset`, in reverse order. */
export function rowsUpTo(
  store: StateStore,
  { topicId, partition }: PartitionState,
  offset: number,
  limit: number,
): readonly StorePair[] {
  const [low, high] = [batchKey(topicId, partition, 0), batchKey(topicId, partition, offset)]
  return store.range({ low, high, reverse: true, limit })
}

export function entriesOf([key, value]: StorePair): IndexEntry[] {
  return decodeIndexRow(baseOfKey(key), value)
}

/** The current versions of the entries, without the removed ones. */
export function withChanges(changed: PartitionState['changed'], entries: Entries): Entries {
  if (changed.size === 0) return entries
  return entries.map(entry => current(changed, entry)).filter(entry => entry !== undefined)
}

/** Index of the first entry whose base is above `offset`. */
export function above(entries: Entries, offset: number): number {
  return upperBound(entries, offset, entry => entry.base)
}

/** Index of the first entry that ends after `offset`. */
export function endingAfter(entries: Entries, offset: number): number {
  return upperBound(entries, offset, endOf)
}

function current(changed: PartitionState['changed'], found: IndexEntry): IndexEntry | undefined {
  return changed.size > 0 && changed.has(found.base) ? changed.get(found.base) : found
}

function covers(block: Entries, offset: number): boolean {
  return (block[0] as IndexEntry).base <= offset && offset < endOf(block.at(-1) as IndexEntry)
}
