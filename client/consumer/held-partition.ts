// The state of one assigned partition: its reader, its in-flight records, and how far it can be committed.
//
//   committed     processed         position
//   |-------------|--- in flight ---|--- queued ---|
//
// Records can finish in any order, but only offsets before the first unfinished one can be committed. An abandoned
// record stays unfinished permanently.
//
// Each seek starts a new seek epoch. Records delivered in an earlier epoch no longer count.
//
// A partition and its replay partition (ADR 22) take turns, so that one key never has two handlers. Replays go first.

import { isReplayTopicName } from '../../wire/topic-name.ts'
import { Notifier } from '../base/notifier.ts'
import { partitionKey } from '../base/positions.ts'
import type { AssignedPartition, OwnedPartition } from './group-member.ts'
import { OffsetSet } from './offset-set.ts'
import type { AnyBatch, PartitionReader } from './partition-reader.ts'
import { ReplayCommits } from './replay-commits.ts'

export class HeldPartition implements OwnedPartition {
  readonly topic: string
  readonly partition: number
  readonly generation: number
  /** See {@link partitionKey}. */
  readonly key: string
  /** Aborts when the partition is revoked or lost, or the consumer closes. */
  readonly abort = new AbortController()
  /** True while the partition is being revoked. No more records are delivered. */
  revoking = false
  /** Set if the partition was reassigned to this member during revocation. Reading restarts once it is idle. */
  regained: AssignedPartition | undefined
  /** True until the `assigned` listeners have finished. Reading waits for that. */
  isPreparing = false
  /** The committed offset, as far as this member knows. */
  committed: number | undefined
  /** Defined for a partition of a replay topic. */
  readonly replayCommits: ReplayCommits | undefined
  /** A partition's replay partition, and the reverse. They are assigned, paused and revoked together. */
  partner: HeldPartition | undefined
  /** Since when {@link blocksEpoch} has been true, in ms. */
  blockedSinceMs: number | undefined
  /** When the reader last delivered a batch, in ms. */
  lastDeliveryMs: number
  /** The rest of the previous batch, which was put back. */
  #rest: AnyBatch | undefined
  #paused = false
  #isStopped = false
  #seekEpoch = 0
  /** Notified when {@link stateOf} may have changed. */
  readonly changed = new Notifier()
  #next: number | undefined
  /** The offset of the first abandoned record, which caps the committable offset. */
  #limit = Number.POSITIVE_INFINITY
  #inFlight = new OffsetSet()
  #reader: PartitionReader | undefined
  readonly #idle = new Notifier()
  /** The group allows reading up to this offset, provided that the topic has `#partitions` partitions. */
  #until: number
  #partitions: number
  /** The topic's partition count according to the reader. */
  #readerPartitions = 0
  /** The offset after the last delivered record. */
  #deliveredEnd: number | undefined
  readonly #onProgress: () => void

  /** `onProgress` is called whenever {@link uncommitted} or {@link epochEndOffset} may have advanced. */
  constructor(assignment: AssignedPartition, nowMs: number, onProgress: () => void) {
    this.topic = assignment.topic
    this.partition = assignment.partition
    this.generation = assignment.generation
    this.key = partitionKey(assignment)
    this.committed = assignment.offset
    this.#next = assignment.offset
    this.lastDeliveryMs = nowMs
    this.#until = assignment.until
    this.#partitions = assignment.partitions
    this.#onProgress = onProgress
    this.replayCommits = isReplayTopicName(this.topic) ? new ReplayCommits(this) : undefined
  }

  get isReplay(): boolean {
    return this.replayCommits !== undefined
  }

  /** Links this replay partition with its source. */
  attachTo(source: HeldPartition): void {
    this.partner = source
    source.partner = this
    this.#paused = source.paused
  }

  /** Delivery stops before this offset. It is 0 while the topic has partitions that the group has not assigned. */
  get limit(): number {
    return this.#readerPartitions > this.#partitions ? 0 : this.#until
  }

  /** The topic's partition count according to the group. */
  get topicPartitions(): number {
    return this.#partitions
  }

  /** Call this with the topic's partition count, before any record written after a change. */
  onPartitionCount(partitions: number): void {
    this.#readerPartitions = partitions
  }

  /** Advances to `next` without any records to deliver. */
  onSkipped(next: number): void {
    this.#next = next
    this.#onProgress()
  }

  /** Updates the offset up to which the group allows reading. */
  allow({ until, partitions }: AssignedPartition): void {
    this.#until = until
    this.#partitions = partitions
    this.#onProgress()
  }

  /**
   * The offset that the group is waiting for, once everything before it has been processed. With `manual`, the
   * application must also have committed every delivered record.
   */
  epochEndOffset(manual: boolean): number | undefined {
    if (this.#until === Number.POSITIVE_INFINITY) return undefined
    const { uncommitted, committed = -1 } = this
    if (uncommitted === undefined || uncommitted < this.#until) return undefined
    return manual && this.#deliveredEnd !== undefined && committed < this.#deliveredEnd
      ? undefined
      : uncommitted
  }

  /** True if the group waits for the application to commit the end of an epoch, which this member has reached. */
  get blocksEpoch(): boolean {
    return (this.uncommitted ?? -1) >= this.#until && (this.committed ?? -1) < this.#until
  }

  get paused(): boolean {
    return this.#paused
  }

  set paused(paused: boolean) {
    this.#paused = paused
    this.changed.notify()
    if (this.partner?.isReplay) this.partner.paused = paused
  }

  /** True if {@link take} would make progress. */
  get hasBuffered(): boolean {
    return this.#hasRecords && !this.#waitsForPartner
  }

  get #waitsForPartner(): boolean {
    const { partner } = this
    return partner !== undefined && (!partner.isIdle || (partner.isReplay && partner.#hasRecords))
  }

  get #hasRecords(): boolean {
    return this.#rest !== undefined || this.#reader?.isReadable === true
  }

  /** Undefined until the broker has responded to the read. */
  get topicId(): number | undefined {
    return this.#reader?.topicId
  }

  /** True if it is paused, and nothing will resume it. */
  get isPausedForGood(): boolean {
    return this.#paused && this.#isStopped
  }

  /** The size of the records that have not been taken yet. */
  get bufferedBytes(): number {
    return this.#reader?.bufferedBytes ?? 0
  }

  /** Increases with each {@link seek}. */
  get seekEpoch(): number {
    return this.#seekEpoch
  }

  /** Whether the application may start processing a record that was taken in `seekEpoch`. */
  stateOf(seekEpoch: number): 'ready' | 'paused' | 'over' {
    if (this.#isStopped || seekEpoch !== this.#seekEpoch) return 'over'
    return this.#paused ? 'paused' : 'ready'
  }

  /** The offset of the next record to deliver, or undefined until the start offset is known. */
  get position(): number | undefined {
    return this.#next
  }

  /** Every record before this offset has been processed. */
  get processed(): number | undefined {
    if (this.#next === undefined) return undefined
    return Math.min(this.#next, this.#limit, this.#inFlight.first)
  }

  /** The offset to commit; undefined if there is nothing new. */
  get uncommitted(): number | undefined {
    const { processed, committed = -1 } = this
    return processed !== undefined && processed > committed ? processed : undefined
  }

  /** True if no record before `offset` is in flight. */
  isFirst(offset: number): boolean {
    return this.#inFlight.first >= offset
  }

  get isIdle(): boolean {
    return this.#inFlight.size === 0
  }

  /** True if reading has started, or the partition has been stopped. */
  get isStarted(): boolean {
    return this.#isStopped || this.#reader !== undefined
  }

  /** Reads from `reader` until a seek or a stop. */
  read(reader: PartitionReader): void {
    this.#reader = reader
  }

  /** Call this when the reader has resolved its start offset. */
  onStart(offset: number): void {
    this.#next ??= offset
  }

  /** Takes the next batch, if there is one now. Its records count as delivered only after {@link deliver}. */
  take(nowMs: number): AnyBatch | undefined {
    if (this.#waitsForPartner) return undefined
    const batch = this.#rest ?? this.#reader?.take()
    this.#rest = undefined
    if (batch === undefined) return undefined
    this.lastDeliveryMs = nowMs
    if (batch.records.length > 0) return batch
    this.onSkipped(batch.next)
    return undefined
  }

  /**
   * Marks a record as in flight until {@link finish}. It stands for all records up to `last`, which finish with it. The
   * next record is at `next` or later.
   */
  deliver(offset: number, next: number, last = offset): void {
    this.#inFlight.add(offset)
    this.#deliveredEnd = last + 1
    this.#next = next
    // The offsets before this record may have been a gap.
    if (this.#inFlight.size === 1) this.#onProgress()
  }

  /** Puts back the records of a batch from index `from` on, so that they are taken next. */
  putBack(batch: AnyBatch, from: number): void {
    this.#rest = { ...batch, records: batch.records.slice(from) }
  }

  /** Stops processing a record without finishing it, so that the partition's next owner receives it again. */
  abandon(offset: number, seekEpoch: number): void {
    if (seekEpoch !== this.#seekEpoch) return
    if (this.#inFlight.has(offset)) this.#limit = Math.min(this.#limit, offset)
    this.finish(offset, seekEpoch)
  }

  finish(offset: number, seekEpoch: number): void {
    if (seekEpoch !== this.#seekEpoch || !this.#inFlight.delete(offset)) return
    if (this.#inFlight.size === 0) this.#idle.notify()
    this.#onProgress()
  }

  /** Resolves once no record is in flight. */
  idle(): Promise<void> {
    return this.isIdle ? Promise.resolve() : this.#idle.wait()
  }

  /** Restarts at `offset`. Records delivered earlier no longer count. */
  seek(offset: number): void {
    this.#closeReader()
    this.#seekEpoch++
    this.#inFlight = new OffsetSet()
    this.#idle.notify()
    this.#limit = Number.POSITIVE_INFINITY
    this.#next = offset
    this.#deliveredEnd = undefined
    // A seek may go backward, so allow committing a lower offset.
    this.committed = undefined
    this.#onProgress()
    this.changed.notify()
  }

  /** Permanently stops reading and delivering. */
  stop(): void {
    this.#isStopped = true
    this.#closeReader()
    this.changed.notify()
  }

  #closeReader(): void {
    const reader = this.#reader
    this.#reader = undefined
    this.#rest = undefined
    reader?.close()
  }
}
