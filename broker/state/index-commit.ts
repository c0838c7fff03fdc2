// Turns a partition's uncommitted index changes into store operations. New entries fill up the last block, a block with
// a replaced entry is rewritten, and blocks below the partition's start are deleted. Adjacent blocks are rewritten
// together, which merges those that compaction has thinned out.

import { above, endingAfter, entriesOf, rowsUpTo, withChanges } from './batch-index.ts'
import { encodeBlocks, encodeSingles, type IndexRow } from './index-block.ts'
import { baseOfKey, batchKey } from './keys.ts'
import type { Steps } from './steps.ts'
import type { StateStore, StoreOp } from './store.ts'
import { endOf, type IndexEntry, type PartitionState, unchanged } from './topics.ts'

/** A snapshot of one partition's changes. Apply can continue while it is encoded and stored. */
export class IndexCommit {
  private readonly partition: PartitionState
  private readonly start: number
  private readonly isTrimmed: boolean
  private readonly recent: readonly IndexEntry[]
  private readonly changed: PartitionState['changed']

  /** `isTrimmed` says whether the partition's start has advanced since the last commit. */
  constructor(partition: PartitionState, isTrimmed: boolean) {
    this.partition = partition
    this.start = partition.start
    this.isTrimmed = isTrimmed
    this.recent = partition.recent.slice()
    this.changed = partition.changed.size === 0 ? unchanged : new Map(partition.changed)
  }

  /** The store must not change between the steps. Without `isCompact`, each entry gets its own row. */
  *encode(store: StateStore, isCompact: boolean, ops: StoreOp[]): Steps {
    const { changed, partition, recent, start } = this
    if (this.isTrimmed) this.deleteTrimmed(store, ops)
    const recentFrom = recent[0]?.base
    const offsets = [...changed.keys()].filter(base => base < (recentFrom ?? Infinity))
    if (isCompact && recentFrom !== undefined) offsets.push(recentFrom)
    // Adjacent rows, and their entries.
    let bases: number[] = []
    let entries: IndexEntry[] = []
    const add = (added: readonly IndexEntry[]): void => {
      for (const entry of withChanges(changed, added.slice(endingAfter(added, start))))
        entries.push(entry)
    }
    const rewrite = (): Steps => {
      const rows = (isCompact ? encodeBlocks : encodeSingles)(entries)
      const steps = replaceRows(partition, bases, rows, ops)
      bases = []
      entries = []
      return steps
    }
    let addedTo = 0
    for (const offset of Float64Array.from(offsets).sort()) {
      if (offset < addedTo) continue
      const [row, previous] = rowsUpTo(store, partition, offset, bases.length === 0 ? 1 : 2)
      if (row === undefined || baseOfKey(row[0]) === bases.at(-1)) continue
      if (previous !== undefined && baseOfKey(previous[0]) !== bases.at(-1)) yield* rewrite()
      const stored = entriesOf(row)
      bases.push(baseOfKey(row[0]))
      add(stored)
      addedTo = endOf(stored.at(-1) as IndexEntry)
      yield
    }
    add(recent)
    yield* rewrite()
  }

  /** Drops the stored changes from memory. */
  done(): void {
    const { partition } = this
    const last = this.recent.at(-1)
    if (last !== undefined)
      partition.recent = partition.recent.slice(above(partition.recent, last.base))
    const changed = partition.changed as Map<number, IndexEntry | undefined>
    for (const [base, entry] of this.changed) if (changed.get(base) === entry) changed.delete(base)
    if (changed.size === 0) partition.changed = unchanged
  }

  private deleteTrimmed(store: StateStore, ops: StoreOp[]): void {
    const { topicId, partition } = this.partition
    const [row] = rowsUpTo(store, this.partition, this.start - 1, 1)
    if (row === undefined) return
    const isLive = endOf(entriesOf(row).at(-1) as IndexEntry) > this.start
    const last = baseOfKey(row[0]) - (isLive ? 1 : 0)
    if (last < 0) return
    const [low, high] = [batchKey(topicId, partition, 0), batchKey(topicId, partition, last)]
    ops.push({ type: 'deleteRange', low, high })
  }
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
