// Determines which transactions were open in a partition at a past log position. Each log entry that ends transactions
// leaves a row in their partitions, so those open at a position appear in the rows from that position on.
//
//   LSNs   A ├────────────────────────────┤
//          B    ├──────┤   C ├───┤
//                   ▲  row       row      row         open at ▲: A and B
//
// A row is complete if it also lists the transactions that remain open, which ends the scan. That costs nothing when
// there are none. Otherwise one row in 64 is complete, so that a long transaction does not cause long scans.

import { Knob } from '../../../../loglets/knob.ts'
import { getU64, setU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import type { PendingCommit } from '../steps.ts'
import type { StateStore } from '../store/store.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { PartitionState } from '../topics/topics.ts'
import { type PartitionRow, PartitionRows } from './partition-rows.ts'
import type { TransactionRegistry } from './registry.ts'

/** The producer, and the offset and effect LSN of its first batch; the LSN is 0 if that batch was trimmed. */
type ListedTransaction = readonly [producerId: number, first: number, firstLsn: number]

/** `at` is the effect LSN of the entry. */
interface EndRow extends PartitionRow {
  /** The partition's next offset at that time. */
  readonly next: number
  readonly isComplete: boolean
  readonly transactions: readonly ListedTransaction[]
}

/** A partition's transactions at a log position. */
export interface TransactionsAt {
  readonly open: readonly { readonly producerId: number; readonly first: number }[]
  /** The end of the partition at that position. */
  readonly end: number
}

/** Rows that a partition keeps for log positions that compaction has passed. */
export const compactedTransactionsMax = new Knob('transactions.compacted', 1000)

export class TransactionEnds {
  private readonly topics: TopicRegistry
  private readonly registry: TransactionRegistry
  private readonly rows: PartitionRows<EndRow>

  constructor(store: StateStore, topics: TopicRegistry, registry: TransactionRegistry) {
    this.topics = topics
    this.registry = registry
    this.rows = new PartitionRows(store, { prefix: 23, encode, decode })
  }

  /** Records the end of a transaction. The registry must already have removed it from the partition. */
  add(partition: PartitionState, producerId: number, first: number, lsn: number): void {
    const last = this.rows.lastRecent(partition)
    const row = last?.at === lsn ? last : { next: partition.next, transactions: [] }
    // A complete row already lists every transaction that was open before this entry.
    if (last?.at === lsn && last.isComplete) return
    const open = this.registry.openAt(partition)
    // Sample by the top six bits of a multiplicative hash, so that periodic traffic cannot always miss.
    const isComplete = open.size === 0 || Math.imul(lsn, 0x9e3779b1) >>> 26 === 0
    const added = [[producerId, first] as const, ...(isComplete ? open : [])].map(
      ([id, offset]): ListedTransaction => [
        id,
        offset,
        this.topics.at(partition, offset)?.effectLsn ?? 0,
      ],
    )
    const transactions = [...row.transactions, ...added]
    this.rows.put(partition, { at: lsn, next: row.next, isComplete, transactions })
  }

  /**
   * The transactions at an applied position. `endMax` is the end of the partition there according to the index, which
   * is too high if the batches that followed were removed.
   */
  at(partition: PartitionState, position: number, endMax: number): TransactionsAt {
    if (partition.transactions === undefined) return { open: [], end: endMax }
    let end = endMax
    let isComplete = false
    const found: (readonly [producerId: number, first: number])[] = []
    for (const row of this.rows.from(partition, Math.max(position, partition.historyFrom))) {
      end = Math.min(end, row.next)
      for (const [producerId, first, firstLsn] of row.transactions)
        if (firstLsn >= position) end = Math.min(end, first)
        else found.push([producerId, first])
      isComplete = row.isComplete
      if (isComplete) break
    }
    const open = [...found, ...(isComplete ? [] : this.registry.openAt(partition))]
      .filter(([, first]) => first < end)
      .map(([producerId, first]) => ({ producerId, first }))
    return { open, end }
  }

  /** Drops the rows from before the oldest remaining batch. `lsn`: effect LSN of the trim. */
  trimmed(partition: PartitionState, lsn: number): void {
    const [oldest] = this.topics.entriesFrom(partition, partition.start)
    this.dropBefore(partition, oldest?.effectLsn ?? lsn)
  }

  /** Drops all but the newest rows before `lsn`, since nothing else removes rows from a compacted partition. */
  compacted(partition: PartitionState, lsn: number): void {
    let seen = 0
    for (const { at } of this.rows.before(partition, lsn)) {
      if (!compactedTransactionsMax.isExceededBy(++seen)) continue
      this.dropBefore(partition, at + 1)
      return
    }
  }

  deletePartition(partition: PartitionState): void {
    this.rows.deletePartition(partition)
  }

  takeChanges(): PendingCommit {
    return this.rows.takeChanges()
  }

  private dropBefore(partition: PartitionState, lsn: number): void {
    if (lsn <= partition.historyFrom) return
    this.rows.trim(partition, lsn)
    this.topics.setHistoryFrom(partition, lsn)
  }
}

const rowHeaderBytes = 9
const listedBytes = 24

/** 0 u64 next offset  8 u8 complete  9 { u64 producer, u64 first offset, u64 its effect LSN } … */
function encode({ isComplete, next, transactions }: EndRow): Uint8Array {
  const bytes = new Uint8Array(rowHeaderBytes + listedBytes * transactions.length)
  const view = new DataView(bytes.buffer)
  setU64(view, 0, next)
  view.setUint8(8, Number(isComplete))
  for (const [i, value] of transactions.flat().entries())
    setU64(view, rowHeaderBytes + 8 * i, value)
  return bytes
}

function decode(at: number, value: Uint8Array): EndRow {
  const view = viewOf(value)
  const transactions: ListedTransaction[] = []
  for (let i = rowHeaderBytes; i < value.length; i += listedBytes)
    transactions.push([getU64(view, i), getU64(view, i + 8), getU64(view, i + 16)])
  return { at, next: getU64(view, 0), isComplete: view.getUint8(8) === 1, transactions }
}
