// Reads a partition's batch index. The index is in the store (index-block.ts), except for uncommitted entries: new ones
// in `recent`, restored ones in `prepended`, and replaced ones in `changed`.
//
//   offsets   start                                                    next
//             |-- prepended --|------- blocks in the store -------|-- recent --|
//                           changed: overrides entries in each part
//
// Compaction leaves holes between entries: offsets whose records are gone. The store may also have entries below its
// part, and during a commit some of `recent`; readers ignore both.

import { baseOfKey, batchKey } from '../store/keys.ts'
import type { StateStore, StorePair } from '../store/store.ts'
import { endOf, type IndexEntry, type PartitionState } from '../topics/topics.ts'
import { copyEntry, decodeRows, IndexRowReader } from './index-block.ts'
import { IndexEntries } from './index-entries.ts'

/** Gets an entry that is valid only during the call. @returns whether to continue */
type EntryVisitor = (entry: IndexEntry) => boolean

/** Entries that an iteration takes at a time. The first page is small, because many callers need only a few. */
const firstPageEntries = 4
const pageEntries = 256

export class BatchIndex {
  /** The number of finished commits. */
  commits = 0
  private readonly store: StateStore
  /** The block of the last lookup, because the next one tends to be close. */
  private cached: { readonly partition: PartitionState; readonly entries: IndexEntries } | undefined

  constructor(store: StateStore) {
    this.store = store
  }

  /** Must be called after a commit that changes entries. */
  invalidate(): void {
    this.cached = undefined
    this.commits++
  }

  /** The entry that starts at `base`, if it still exists. */
  at(partition: PartitionState, base: number): IndexEntry | undefined {
    const entries = this.around(partition, base)
    const i = entries.floor(base)
    const isLive = i >= 0 && entries.baseOf(i) === base && entries.endOf(i) > partition.start
    return isLive ? current(partition.changed, entries.entryOf(i)) : undefined
  }

  /** The entry that covers `offset`, or the last one before it if `offset` is in a hole. */
  floor(partition: PartitionState, offset: number): IndexEntry | undefined {
    for (let high = offset; high >= 0; ) {
      const entries = this.around(partition, high)
      // Below this offset, another part has the entries.
      const from = partition.prepended.findLast(({ to }) => to <= high)?.to ?? 0
      for (let i = entries.floor(high); i >= 0; i--) {
        if (entries.baseOf(i) < from) break
        if (entries.endOf(i) <= partition.start) return undefined
        const entry = current(partition.changed, entries.entryOf(i))
        if (entry !== undefined) return entry
      }
      const first = entries.first ?? Infinity
      high = (first <= high ? Math.max(from, first) : from) - 1
    }
    return undefined
  }

  /** Entries in offset order, from the one that covers `from`. The partition may change between two of them. */
  *entriesFrom(partition: PartitionState, from: number): Generator<IndexEntry> {
    for (let offset = from, limit = firstPageEntries; ; limit = pageEntries) {
      const { changes } = partition
      const page: IndexEntry[] = []
      this.scan(partition, offset, entry => page.push(copyEntry(entry)) < limit)
      for (const entry of page) {
        yield entry
        offset = endOf(entry)
        if (partition.changes !== changes) break
      }
      if (page.length < limit && partition.changes === changes) return
    }
  }

  /** Like {@link entriesFrom}, but without an object per entry. The partition must not change meanwhile. */
  private scan(partition: PartitionState, from: number, visit: EntryVisitor): void {
    const { changed, next, recent, start } = partition
    const recentFrom = recent.first ?? next
    let offset = Math.max(from, start)
    for (const { entries, to } of partition.prepended) {
      for (let i = entries.endingAfter(offset); i < entries.size; i++) {
        const entry = current(changed, entries.entryOf(i))
        if (entry !== undefined && !visit(entry)) return
      }
      offset = Math.max(offset, to)
    }
    while (offset < recentFrom) {
      const reader = this.seek(partition, offset)
      // The offsets up to `recent` are a hole.
      if (reader === undefined || reader.base >= recentFrom) break
      do {
        offset = endOf(reader)
        const entry = current(changed, reader)
        if (entry !== undefined && !visit(entry)) return
      } while (reader.next() && reader.base < recentFrom)
    }
    for (let i = recent.endingAfter(offset); i < recent.size; i++) {
      const entry = current(changed, recent.entryOf(i))
      if (entry !== undefined && !visit(entry)) return
    }
  }

  /** A reader at the row that starts at `base`, if there is one. This is several times faster than {@link seek}. */
  rowAt({ topicId, partition }: PartitionState, base: number): IndexRowReader | undefined {
    const value = this.store.get(batchKey(topicId, partition, base))
    const reader = value && new IndexRowReader(base, value)
    reader?.next()
    return reader
  }

  /** A reader at the first stored entry that ends after `offset`. */
  seek(partition: PartitionState, offset: number): IndexRowReader | undefined {
    const { topicId, partition: number, next } = partition
    const found = seekIn(rowsUpTo(this.store, partition, offset, 1)[0], offset)
    if (found !== undefined) return found
    const [low, high] = [batchKey(topicId, number, offset + 1), batchKey(topicId, number, next)]
    return seekIn(this.store.range({ low, high, limit: 1 })[0], offset)
  }

  /** The entries among which the last one at or before `offset` is. */
  private around(partition: PartitionState, offset: number): IndexEntries {
    const { prepended, recent } = partition
    if (offset >= (recent.first ?? Infinity)) return recent
    return prepended.find(({ to }) => offset < to)?.entries ?? this.blockAt(partition, offset)
  }

  /** The last block that starts at or before `offset`. */
  private blockAt(partition: PartitionState, offset: number): IndexEntries {
    const { cached } = this
    if (cached?.partition === partition && covers(cached.entries, offset)) return cached.entries
    const [row] = rowsUpTo(this.store, partition, offset, 1)
    if (row === undefined) return new IndexEntries()
    this.cached = { partition, entries: entriesOf([row]) }
    return this.cached.entries
  }
}

function seekIn(row: StorePair | undefined, offset: number): IndexRowReader | undefined {
  if (row === undefined) return undefined
  const reader = new IndexRowReader(baseOfKey(row[0]), row[1])
  while (reader.next()) if (reader.base + reader.span > offset) return reader
  return undefined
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

/** {@link decodeRows} for rows of the store. */
export function entriesOf(rows: readonly StorePair[]): IndexEntries {
  return decodeRows(rows.map(([key, value]) => [baseOfKey(key), value]))
}

/** Removes the entries of `recent` that end at or before `offset`. The list is replaced, since a commit may hold it. */
export function dropRecent(partition: PartitionState, offset: number): void {
  const count = partition.recent.endingAfter(offset)
  if (count > 0) partition.recent = partition.recent.slice(count)
}

/** Removes the prepended entries that end at or before `offset`. */
export function dropPrepended(partition: PartitionState, offset: number): void {
  if (partition.prepended.length === 0) return
  partition.prepended = partition.prepended.filter(({ to }) => to > offset)
  const [first] = partition.prepended
  if (first !== undefined) first.entries = first.entries.slice(first.entries.endingAfter(offset))
}

/** The current version of an entry; undefined if it was removed. */
export function current(
  changed: PartitionState['changed'],
  found: IndexEntry,
): IndexEntry | undefined {
  return changed.size > 0 && changed.has(found.base) ? changed.get(found.base) : found
}

function covers(block: IndexEntries, offset: number): boolean {
  return block.baseOf(0) <= offset && offset < block.endOf(block.size - 1)
}
