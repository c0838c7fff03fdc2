// Turns a partition's uncommitted index changes into store operations. New entries fill up the last block, a block with
// a replaced entry is rewritten, and blocks below the partition's start are deleted. Adjacent blocks are rewritten
// together, which merges those that compaction has thinned out. Prepended entries replace all blocks below their end.

import type { Steps } from '../steps.ts'
import { baseOfKey, batchKey } from '../store/keys.ts'
import type { StateStore, StoreOp, StorePair } from '../store/store.ts'
import { endOf, type IndexEntry, type PartitionState, unchanged } from '../topics/topics.ts'
import { current, dropRecent, entriesOf, rowsUpTo } from './batch-index.ts'
import { encodeBlocks, type IndexRow, IndexRowReader } from './index-block.ts'
import { emptyEntry, type IndexEntries } from './index-entries.ts'

/** A snapshot of one partition's changes. Apply can continue while it is encoded and stored. */
export class IndexCommit {
  private readonly partition: PartitionState
  private readonly start: number
  private readonly isTrimmed: boolean
  /** Apply may add more entries after the first `recentCount`. */
  private readonly recent: IndexEntries
  private readonly recentCount: number
  private readonly changed: PartitionState['changed']
  private readonly prepended: PartitionState['prepended']
  /** Their entries, which a later trim replaces. */
  private readonly prependedEntries: readonly IndexEntries[]
  /** The stored entries below this offset are obsolete. */
  private readonly storedFrom: number

  /** `isTrimmed` says whether the partition's start has advanced since the last commit. */
  constructor(partition: PartitionState, isTrimmed: boolean) {
    this.partition = partition
    this.start = partition.start
    this.isTrimmed = isTrimmed
    this.recent = partition.recent
    this.recentCount = partition.recent.size
    this.changed = partition.changed.size === 0 ? unchanged : new Map(partition.changed)
    this.prepended = partition.prepended
    this.prependedEntries = partition.prepended.map(({ entries }) => entries)
    this.storedFrom = partition.prepended.at(-1)?.to ?? 0
  }

  /** The store must not change between the steps. */
  *encode(store: StateStore, ops: StoreOp[]): Steps {
    const { changed, partition, recent, recentCount, storedFrom } = this
    if (this.isTrimmed && this.start > 0) this.deleteTrimmed(store, ops)
    const recentFrom = recentCount > 0 ? recent.first : undefined
    const offsets = [...changed.keys()].filter(
      base => base >= storedFrom && base < (recentFrom ?? Infinity),
    )
    // The block that has the first stored entry may begin with obsolete ones.
    if (storedFrom > 0 && storedFrom < (recentFrom ?? Infinity)) offsets.push(storedFrom)
    if (recentFrom !== undefined) offsets.push(recentFrom)
    const rewrite = (rows: readonly StorePair[], added: number): Steps => {
      const bases = rows.map(([key]) => baseOfKey(key))
      return replaceRows(partition, bases, encodeBlocks(this.entries(rows, added)), ops)
    }
    let adjacent: StorePair[] = []
    let coveredTo = 0
    for (const offset of Float64Array.from(offsets).sort()) {
      if (offset < coveredTo) continue
      const last = adjacent.at(-1)
      const [row, previous] = rowsUpTo(store, partition, offset, last === undefined ? 1 : 2)
      if (row === undefined || isSameRow(row, last)) continue
      if (last !== undefined && !isSameRow(previous, last)) {
        yield* rewrite(adjacent, 0)
        adjacent = []
      }
      adjacent.push(row)
      if (offset !== recentFrom) coveredTo = endOfRow(row)
      yield
    }
    yield* rewrite(adjacent, recentCount)
    if (storedFrom === 0) return
    // Ranges are deleted first, so this leaves out the row that was rewritten above: readers need it until then.
    const [rewritten] = rowsUpTo(store, partition, storedFrom, 1)
    if (rewritten !== undefined) this.deleteBelow(baseOfKey(rewritten[0]), ops)
    yield* replaceRows(partition, [], encodeBlocks(this.currentPrepended()), ops)
  }

  /** Drops the stored changes from memory. */
  done(): void {
    const { partition, recent, recentCount } = this
    if (recentCount > 0) dropRecent(partition, recent.endOf(recentCount - 1))
    if (this.prepended.length > 0)
      partition.prepended = partition.prepended.filter(each => !this.prepended.includes(each))
    const changed = partition.changed as Map<number, IndexEntry | undefined>
    for (const [base, entry] of this.changed) if (changed.get(base) === entry) changed.delete(base)
    if (changed.size === 0) partition.changed = unchanged
  }

  /** The live entries in `rows` and the first `added` new ones, as they are now. Each is valid until the next. */
  private *entries(rows: readonly StorePair[], added: number): Generator<IndexEntry> {
    const { changed, recent, start, storedFrom } = this
    for (const [key, value] of rows) {
      for (const reader = new IndexRowReader(baseOfKey(key), value); reader.next(); ) {
        const isLive = endOf(reader) > start && reader.base >= storedFrom
        const entry = isLive ? current(changed, reader) : undefined
        if (entry !== undefined) yield entry
      }
    }
    const reused = emptyEntry()
    for (let i = recent.endingAfter(start); i < added; i++) {
      const entry = current(changed, recent.entryOf(i, reused))
      if (entry !== undefined) yield entry
    }
  }

  private *currentPrepended(): Generator<IndexEntry> {
    const reused = emptyEntry()
    for (const entries of this.prependedEntries) {
      for (let i = 0; i < entries.size; i++) {
        const entry = current(this.changed, entries.entryOf(i, reused))
        if (entry !== undefined) yield entry
      }
    }
  }

  private deleteTrimmed(store: StateStore, ops: StoreOp[]): void {
    const [row] = rowsUpTo(store, this.partition, this.start - 1, 1)
    if (row === undefined) return
    const isLive = endOfRow(row) > this.start
    this.deleteBelow(baseOfKey(row[0]) + (isLive ? 0 : 1), ops)
  }

  private deleteBelow(base: number, ops: StoreOp[]): void {
    if (base === 0) return
    const { topicId, partition } = this.partition
    const [low, high] = [batchKey(topicId, partition, 0), batchKey(topicId, partition, base - 1)]
    ops.push({ type: 'deleteRange', low, high })
  }
}

function endOfRow(row: StorePair): number {
  const entries = entriesOf([row])
  return entries.endOf(entries.size - 1)
}

function isSameRow(a: StorePair | undefined, b: StorePair | undefined): boolean {
  return a !== undefined && b !== undefined && baseOfKey(a[0]) === baseOfKey(b[0])
}

/**
 * Replaces the adjacent rows at `bases`. Readers can see part of a large commit, and they look up the last row at or
 * before an offset. That row always has the offset's entry, because new rows are put in descending order, and old ones
 * are then deleted in ascending order.
 */
export function* replaceRows(
  { topicId, partition }: Pick<PartitionState, 'topicId' | 'partition'>,
  bases: readonly number[],
  rows: Iterable<IndexRow>,
  ops: StoreOp[],
): Steps {
  const obsolete = new Set(bases)
  const puts: StoreOp[] = []
  for (const [base, value] of rows) {
    obsolete.delete(base)
    puts.push({ type: 'put', key: batchKey(topicId, partition, base), value })
    yield
  }
  for (const put of puts.reverse()) ops.push(put)
  for (const base of obsolete) ops.push({ type: 'delete', key: batchKey(topicId, partition, base) })
}
