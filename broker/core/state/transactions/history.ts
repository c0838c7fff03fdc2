// Per-partition history of ended transactions. An abort leaves a row that makes readers skip the producer's batches.
// For reads as of a log position, each commit or abort also leaves a row (transaction-ends.ts); before release 0.3.0,
// each advance of the last stable offset does instead.
//
//   offsets     |--A--|--B--|--A--|--C--|
//             first                    end     A aborts here: all its batches in [first, end) are aborted

import { putU64, readU64 } from '../../../../wire/bytes/u64.ts'
import type { PendingCommit } from '../steps.ts'
import type { StateStore } from '../store/store.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { PartitionState } from '../topics/topics.ts'
import { type PartitionRow, PartitionRows } from './partition-rows.ts'
import type { TransactionRegistry } from './registry.ts'
import { TransactionEnds } from './transaction-ends.ts'

/** All batches of the transaction's producer at offsets `[first, end)` were aborted. */
export interface AbortedRange {
  readonly producerId: number
  readonly first: number
  readonly end: number
}

interface AbortedRow extends PartitionRow {
  /** The last stable offset at that time. Transactions that abort later start at or after it. */
  readonly stable: number
  readonly transactions: readonly (readonly [producerId: number, first: number])[]
}

interface AdvanceRow extends PartitionRow {
  /** Effect LSN. */
  readonly lsn: number
}

const none: readonly AbortedRange[] = []

export class TransactionHistory {
  readonly ends: TransactionEnds
  /** The first log position with `recordsTransactionEnds`, from which `ends` is complete. Infinite until then. */
  endsFrom = Number.POSITIVE_INFINITY
  private readonly topics: TopicRegistry
  private readonly aborted: PartitionRows<AbortedRow>
  private readonly advances: PartitionRows<AdvanceRow>
  private readonly partitionsWithAborts = new Set<PartitionState>()

  constructor(store: StateStore, topics: TopicRegistry, registry: TransactionRegistry) {
    this.topics = topics
    this.ends = new TransactionEnds(store, topics, registry)
    this.aborted = new PartitionRows(store, {
      prefix: 20,
      encode: encodeAborted,
      decode: decodeAborted,
    })
    this.advances = new PartitionRows(store, {
      prefix: 21,
      encode: encodeAdvance,
      decode: decodeAdvance,
    })
  }

  /** Must be called after the topics are loaded. */
  load(): void {
    for (const { partitions } of this.topics.byId.values())
      for (const partition of partitions)
        if ((partition.transactions?.abortedTo ?? 0) > 0) this.partitionsWithAborts.add(partition)
  }

  /** Partitions that may still have aborted batches. */
  withAborted(): Iterable<PartitionState> {
    return this.partitionsWithAborts
  }

  /** `stable` is the last stable offset after the abort. */
  addAborted(partition: PartitionState, producerId: number, first: number, stable: number): void {
    this.topics.observer?.aborting(partition, producerId, first)
    const { next: at, transactions } = partition
    const unstable = transactions?.unstable ?? Number.MAX_SAFE_INTEGER
    const before = transactions?.abortedTo === at ? this.aborted.get(partition, at) : undefined
    this.aborted.put(partition, {
      at,
      stable,
      transactions: [...(before?.transactions ?? []), [producerId, first]],
    })
    this.topics.setTransactions(partition, { unstable, abortedTo: at })
    this.partitionsWithAborts.add(partition)
  }

  /** Records that the last stable offset advanced from `from` at `lsn`. */
  addStableAdvance(partition: PartitionState, from: number, lsn: number): void {
    this.advances.put(partition, { at: from, lsn })
  }

  /** The aborted ranges within the offsets `[from, to)`. */
  abortedIn(partition: PartitionState, from: number, to: number): readonly AbortedRange[] {
    if (from >= (partition.transactions?.abortedTo ?? 0)) return none
    const found: AbortedRange[] = []
    for (const { at: end, stable, transactions } of this.aborted.from(partition, from + 1)) {
      for (const [producerId, first] of transactions)
        if (first < to) found.push({ producerId, first, end })
      if (stable >= to) break
    }
    return found
  }

  /** The offset range `[from, to)` of the partition's oldest aborts that may still have batches. */
  oldestAborted(
    partition: PartitionState,
  ): { readonly from: number; readonly to: number } | undefined {
    for (const { at: to, transactions } of this.aborted.from(partition, partition.start + 1))
      return { from: Math.min(...transactions.map(([, first]) => first)), to }
    return undefined
  }

  /**
   * The end offset of a read as of a log position. `endMax` is the upper bound from the index. Before `endsFrom`, the
   * end is the last stable offset, because the transactions above it cannot be distinguished.
   */
  endAt(partition: PartitionState, position: number, endMax: number): number {
    if (partition.transactions === undefined) return endMax
    const { end, open } = this.ends.at(partition, position, endMax)
    if (position >= this.endsFrom) return end
    let stable = open.reduce((lowest, { first }) => Math.min(lowest, first), end)
    for (const { at, lsn } of this.advances.before(partition, stable)) {
      if (lsn < position) break
      stable = at
    }
    return stable
  }

  /** Drops rows for offsets below the partition's current start. `lsn`: effect LSN of the trim. */
  trimmed(partition: PartitionState, lsn: number): void {
    if (partition.transactions === undefined) return
    this.abortedRemoved(partition, partition.start)
    this.advances.trim(partition, partition.start)
    if (lsn >= this.endsFrom) this.ends.trimmed(partition, lsn)
  }

  /** Drops the history of the compacted part, which has no open transactions: past reads do not cover it. */
  compacted(partition: PartitionState): void {
    if (partition.transactions !== undefined) this.advances.trim(partition, partition.compaction.to)
  }

  /** Drops the rows of aborts that happened while the partition ended at or before `to`: their batches are gone. */
  abortedRemoved(partition: PartitionState, to: number): void {
    const { transactions } = partition
    if (transactions === undefined || transactions.abortedTo === 0) return
    this.aborted.trim(partition, to + 1)
    if (to < transactions.abortedTo) return
    this.topics.setTransactions(partition, { ...transactions, abortedTo: 0 })
    this.partitionsWithAborts.delete(partition)
  }

  deletePartition(partition: PartitionState): void {
    if (partition.transactions === undefined) return
    this.partitionsWithAborts.delete(partition)
    this.aborted.deletePartition(partition)
    this.advances.deletePartition(partition)
    this.ends.deletePartition(partition)
  }

  takeChanges(): readonly PendingCommit[] {
    return [this.aborted.takeChanges(), this.advances.takeChanges(), this.ends.takeChanges()]
  }
}

/** 0 u64 last stable offset, then { u64 producer, u64 first offset } … */
function encodeAborted({ stable, transactions }: AbortedRow): Uint8Array {
  const bytes = new Uint8Array(8 + 16 * transactions.length)
  putU64(bytes, 0, stable)
  transactions.forEach(([producerId, first], i) => {
    putU64(bytes, 8 + 16 * i, producerId)
    putU64(bytes, 16 + 16 * i, first)
  })
  return bytes
}

function decodeAborted(at: number, value: Uint8Array): AbortedRow {
  const transactions: [number, number][] = []
  for (let i = 8; i < value.length; i += 16)
    transactions.push([readU64(value, i), readU64(value, i + 8)])
  return { at, stable: readU64(value, 0), transactions }
}

function encodeAdvance({ lsn }: AdvanceRow): Uint8Array {
  const bytes = new Uint8Array(8)
  putU64(bytes, 0, lsn)
  return bytes
}

function decodeAdvance(at: number, value: Uint8Array): AdvanceRow {
  return { at, lsn: readU64(value, 0) }
}
