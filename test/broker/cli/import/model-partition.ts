// The log of one Kafka partition: leader epochs, transactions, compaction, deletion and truncation.

import type { ModelBatch, ModelRecord, Transaction } from './model-batch.ts'

export class ModelPartition {
  preferredReadReplica = -1
  /** As when reads from tiered storage time out. */
  emptyFetchesLeft = 0
  batches: ModelBatch[] = []
  transactions: Transaction[] = []
  start = 0
  end = 0
  leaderId: number
  leaderEpoch = 0
  /** The highest end that a client was sent. */
  listedEnd = 0
  /** The committed records that the cleaner has seen, including those that it removed, by offset. */
  private readonly cleaned = new Map<number, ModelRecord>()
  private cleanedEnd = 0
  /** Kafka's leader epoch cache. */
  private epochs = [{ epoch: 0, start: 0 }]

  constructor(leaderId: number) {
    this.leaderId = leaderId
  }

  get open(): readonly Transaction[] {
    return this.transactions.filter(({ outcome }) => outcome === 'open')
  }

  /** The last stable offset. */
  get stable(): number {
    return Math.max(this.start, Math.min(this.end, ...this.open.map(each => each.firstOffset)))
  }

  /** What a read_committed consumer gets. */
  get committed(): readonly ModelRecord[] {
    const { start, stable } = this
    return this.batches
      .filter(({ isMarker, transaction }) => !isMarker && transaction?.outcome !== 'abort')
      .flatMap(({ records, appendTime }) =>
        records.map(each => ({ ...each, timestamp: appendTime ?? each.timestamp })),
      )
      .filter(({ offset }) => start <= offset && offset < stable)
  }

  /** The committed records as they were before compaction, by offset. */
  get history(): ReadonlyMap<number, ModelRecord> {
    return new Map([...this.cleaned, ...this.committed.map(each => [each.offset, each] as const)])
  }

  /** The offsets of the records MUST start at `end`. */
  append(batch: Omit<ModelBatch, 'offset' | 'next' | 'leaderEpoch'>): void {
    const { end: offset, leaderEpoch } = this
    this.end += batch.records.length
    this.batches.push({ ...batch, offset, next: this.end, leaderEpoch })
  }

  /** The open transaction of a producer, or a new one. */
  transactionOf(producerId: number): Transaction {
    const open = this.open.find(each => each.producerId === producerId)
    if (open !== undefined) return open
    const firstOffset = this.end
    const begun: Transaction = { producerId, firstOffset, outcome: 'open', markerOffset: Infinity }
    this.transactions.push(begun)
    return begun
  }

  endTransaction(transaction: Transaction, outcome: 'commit' | 'abort', timestamp: number): void {
    transaction.outcome = outcome
    transaction.markerOffset = this.end
    const key = outcome === 'commit' ? '\0\0\0\x01' : '\0\0\0\0'
    const records = [{ offset: this.end, timestamp, key, value: '\0'.repeat(6), headers: [] }]
    this.append({ records, producerId: transaction.producerId, transaction, isMarker: true })
  }

  /** -1 for no leader. */
  elect(leaderId: number): void {
    this.leaderId = leaderId
    this.leaderEpoch++
    if (leaderId < 0) return
    const earlier = this.epochs.filter(({ start }) => start < this.end)
    this.epochs = [...earlier, { epoch: this.leaderEpoch, start: this.end }]
  }

  /** The response to OffsetForLeaderEpoch. */
  endOfEpoch(epoch: number): number {
    if (epoch === this.leaderEpoch) return this.end
    const later = this.epochs.find(each => each.epoch > epoch)
    return later === undefined ? -1 : Math.max(this.start, later.start)
  }

  /** DeleteRecords. The offset may be inside a batch. */
  deleteBefore(offset: number): void {
    this.start = offset
    this.batches = this.batches.filter(({ next }) => next > offset)
  }

  /** The batch boundaries at which a truncation loses neither a cleaned record nor only a transaction's marker. */
  get truncationPoints(): readonly number[] {
    const ended = this.transactions.filter(({ outcome }) => outcome !== 'open')
    return this.batches
      .map(({ offset }) => offset)
      .filter(offset => offset >= Math.max(this.start, this.cleanedEnd))
      .filter(at => !ended.some(each => each.firstOffset < at && at <= each.markerOffset))
  }

  /** An unclean election of a replica that ends at `offset`. */
  truncate(offset: number, leaderId: number): void {
    this.end = offset
    this.batches = this.batches.filter(each => each.offset < offset)
    this.transactions = this.transactions.filter(({ firstOffset }) => firstOffset < offset)
    this.elect(leaderId)
  }

  /** One pass of the cleaner over the batches that end by `upTo`. @returns the expired tombstones */
  compact(upTo: number, now: number, deleteRetentionMs: number): readonly ModelRecord[] {
    const cleanable = this.batches.filter(({ next }) => next <= Math.min(upTo, this.stable))
    const end = cleanable.at(-1)?.next ?? 0
    this.cleanedEnd = Math.max(this.cleanedEnd, end)
    const latest = new Map(
      this.committed.filter(({ offset }) => offset < end).map(({ key, offset }) => [key, offset]),
    )
    for (const each of this.committed) if (each.offset < end) this.cleaned.set(each.offset, each)
    const expired: ModelRecord[] = []
    const cleaned = cleanable.flatMap((batch): ModelBatch | [] => {
      const { transaction, isMarker, producerId } = batch
      const isExpired = now >= (batch.deleteHorizon ?? Infinity)
      const isUnused =
        isMarker && !cleanable.some(each => each.transaction === transaction && !each.isMarker)
      const records = batch.records.filter(record => {
        if (isMarker) return !(isUnused && isExpired)
        if (transaction?.outcome === 'abort' || record.key === null) return false
        if (record.offset < (latest.get(record.key) ?? 0)) return false
        if (record.value === null && isExpired) expired.push(record)
        return record.value !== null || !isExpired
      })
      // The last batch of a producer stays, for its sequence number.
      const isLast =
        producerId >= 0 &&
        batch === this.batches.findLast(each => each.producerId === producerId && !each.isMarker)
      if (records.length === 0 && isMarker)
        this.transactions = this.transactions.filter(each => each !== transaction)
      if (records.length === 0) return isLast ? { ...batch, records } : []
      const expires = isUnused || records.some(({ value }) => value === null)
      const deleteHorizon = batch.deleteHorizon ?? (expires ? now + deleteRetentionMs : undefined)
      return { ...batch, records, deleteHorizon }
    })
    this.batches = [...cleaned, ...this.batches.slice(cleanable.length)]
    return expired
  }
}
