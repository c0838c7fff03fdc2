// The single writer of a file loglet: group commit into the newest segment file (architecture.md 4.4 "file").
//
//   queue ──► write groups n+1, n+2 …  ──► one fdatasync for everything written ──► acks, in order
//                (while group n is syncing)
//
// With `sync=…ms` a group is acked once it is written, and synced within the interval:
//
//   watermarkEnd     durable            visible = written
//   |---- synced ----|---- acked, in the page cache ----|
//
// The first group after `watermarkEnd` is synced before it is acked. The file itself therefore shows whether a power
// failure may have destroyed acked entries: only if entries follow its last watermark record.
//
// A small group is written and synced in one call, which saves a round trip to the thread pool. For larger ones,
// writing overlaps with syncing. A sync covers, and acks, exactly the groups that were written when it began. When the
// disk is full, the group is refused and rolled back, also in the combined call, which covers no other group. Any other
// write error and every other sync error is fatal: unsynced data can no longer be trusted, so this process never acks
// anything again.

import { sleepUnless } from '../../wire/async/abortable.ts'
import {
  type Entry,
  LogletFailedError,
  LogletRefusedError,
  LogletSealedError,
  type Position,
} from '../contract.ts'
import type { Clock, Disk, DiskFile } from '../ports/ports.ts'
import { fileHeaderBytes, recordHeaderBytes, recordType } from './format.ts'
import { type Cursor, type Group, layOut, type QueuedRecord } from './group.ts'
import { Preallocation } from './preallocation.ts'
import {
  createSegmentFile,
  discardSegmentFile,
  finishSegmentFile,
  isNoSpace,
  segmentName,
  type Watermark,
  writeWatermark,
} from './segment-create.ts'
import { SegmentFile } from './segment-file.ts'
import { SparseIndex } from './sparse-index.ts'
import { isSyncDue, unsyncedBytesMax, unsyncedPositionsMax } from './sync-interval.ts'

/** Larger groups lose more to slower syncs than they save in system calls. */
const groupBytesMax = 4 << 20
const groupEntriesMax = 512
/** Copying this much to the page cache is fast compared with a sync, so overlapping the two would gain little. */
const durableWriteBytesMax = 256 << 10
const idleMs = 200
/** Memory overhead of a queued entry, so that a backlog of tiny entries stays within the limit too. */
const entryOverheadBytes = 256

/** One sync that covered a number of entries. */
export interface SyncReport {
  readonly kind: 'sync'
  readonly ms: number
  readonly bytes: number
  readonly entries: number
}

export interface AppenderOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly directory: string
  readonly id: string
  readonly segmentBytes: number
  /** Limits files and groups on a small disk. */
  readonly fileBytesMax: number
  readonly backlogBytesMax: number
  /** Time between syncs if acks do not wait for a sync; undefined if they do. */
  readonly syncIntervalMs: number | undefined
  /** Called when entries meet the durability guarantee, before any of them is acked. */
  readonly onDurable: (next: number, sealed: boolean) => void
  /** Called when a new segment file has replaced the newest one. */
  readonly onRoll: (file: SegmentFile) => void
  /** Called once the previous file has its index and trailer. */
  readonly onFinished: (segment: SegmentFile) => Promise<void>
  readonly onFatal: (error: LogletFailedError) => void
  /** Called when there were no appends for a while and a watermark record covers everything that is synced. */
  readonly onIdle: () => void
  readonly onSync: ((report: SyncReport) => void) | undefined
}

/** Where appending resumes: the newest file, truncated to its durable part. */
export interface AppendPoint {
  readonly segment: SegmentFile
  readonly end: number
  readonly next: number
  readonly lastCrc: number
  /** Whether a watermark record covers everything below `end`. */
  readonly hasWatermark: boolean
  readonly index: SparseIndex
}

/** An append at a position that the caller chooses, as log servers of a replicated loglet do. */
export interface AppendTarget {
  readonly at: number
  /** Write even if the loglet is sealed: this repairs a replica. */
  readonly repair?: boolean
}

export class Appender {
  private readonly options: AppenderOptions
  private segment: SegmentFile
  private file: DiskFile | undefined
  /** Written and synced. */
  private durable: Cursor
  /** Written; at or past `durable`. */
  private written: Cursor
  /** Acked and visible to readers. */
  private visible: Cursor
  /** Groups between `visible` and `written`, in order; their acks wait for a sync. */
  private waiting: Group[] = []
  /** Written since the latest sync began, plus the groups that a running sync covers. */
  private unsynced = zero
  /** File offset up to which the latest watermark record covers the file. */
  private watermarkEnd: number
  private index: SparseIndex
  /** The size of a full file. */
  readonly rollBytes: number
  private readonly preallocation: Preallocation
  private queue: QueuedRecord[] = []
  private queueBytes = 0
  private writing: Promise<void> | undefined
  private syncing: Promise<void> | undefined
  /** Acks must wait for the running sync, so that they stay in order. */
  private syncBlocksAcks = false
  /** Timer for the next sync of entries that were acked early. */
  private syncTimer: Promise<void> | undefined
  private failure: LogletFailedError | undefined
  private sealing: boolean
  private readonly idle = new AbortController()
  private idleLoop: Promise<void> | undefined
  private groupCount = 0
  /** The closed files that do not have their trailer yet. */
  readonly unfinished = new Set<SegmentFile>()
  /** Writes the trailers of full files sequentially. */
  private finishing: Promise<void> = Promise.resolve()

  constructor(options: AppenderOptions, point: AppendPoint, sealed: boolean) {
    this.options = options
    this.segment = point.segment
    this.durable = { end: point.end, next: point.next, crc: point.lastCrc, sealed }
    this.written = this.durable
    this.visible = this.durable
    this.watermarkEnd = point.hasWatermark || point.end === fileHeaderBytes ? point.end : 0
    this.index = point.index
    this.rollBytes = Math.min(options.segmentBytes, options.fileBytesMax)
    this.preallocation = new Preallocation(this.rollBytes)
    this.sealing = sealed
    point.segment.useIndex(point.index)
  }

  /** Bytes of the newest file that readers may see. */
  get readableEnd(): number {
    return this.visible.end
  }

  get failed(): LogletFailedError | undefined {
    return this.failure
  }

  /**
   * Drops the references to the file handle and the index; call it before closing the file. Returns false while work is
   * in progress. A later repair reopens the file.
   */
  releaseFile(): boolean {
    const isBusy =
      this.writing !== undefined || this.syncing !== undefined || this.idleLoop !== undefined
    if (!this.durable.sealed || isBusy || this.queue.length > 0) return false
    this.file = undefined
    // A sealed file never gets an index record, and readers search for entries that their index lacks.
    this.index = new SparseIndex()
    return true
  }

  /** With a `target`, the append is refused unless that position is the next one when the entry is written. */
  append(entry: Entry, bytes: number, target?: AppendTarget): Promise<Position> {
    if (this.failure !== undefined) return Promise.reject(this.failure)
    if (this.sealing && target?.repair !== true)
      return Promise.reject(new LogletSealedError(`loglet ${this.options.id} is sealed`, 'refused'))
    const limit = this.options.backlogBytesMax
    if (this.queueBytes + bytes + entryOverheadBytes > limit)
      return Promise.reject(
        new LogletRefusedError(
          'backlog',
          `loglet ${this.options.id} has ${this.queueBytes} bytes queued ` +
            `(including ${entryOverheadBytes} of overhead per entry), the limit is ${limit}`,
        ),
      )
    return this.enqueue(recordType.data, entry, bytes, target?.at)
  }

  /** Moves the next position up to `to`: the positions in between are not in this file. */
  skip(to: number): Promise<Position> {
    if (this.failure !== undefined) return Promise.reject(this.failure)
    return this.enqueue(recordType.skip, [], 0, to)
  }

  /** Writes all queued entries, then makes the seal durable. */
  async seal(): Promise<void> {
    if (this.failure !== undefined) throw this.failure
    this.sealing = true
    try {
      await this.enqueue(recordType.seal, [], 0, undefined)
    } catch (error) {
      if (error instanceof LogletRefusedError) this.sealing = false
      throw error
    }
  }

  /** Starts a new file before the newest is full. Does nothing during a write, or after a seal. */
  async rollEarly(): Promise<void> {
    const isActive = !this.sealing && !this.idle.signal.aborted && this.failure === undefined
    if (!isActive || this.writing !== undefined || this.written.next === this.segment.first) return
    await this.excludingWrites(async () => {
      await this.syncWritten()
      if (this.failure !== undefined) return
      // The trailer must be at the end of the file.
      if (this.preallocation.hasZerosAfter(this.written.end)) await this.truncateToWritten()
      await this.roll()
    })
  }

  /** Resolves once everything that was acked before the call is synced. */
  async sync(): Promise<void> {
    const { next } = this.visible
    while (this.durable.next < next && this.failure === undefined) await this.startSync()
    if (this.failure !== undefined) throw this.failure
  }

  /** Writes all queued entries and a final watermark record, so that recovery can trust the whole file. */
  async close(): Promise<void> {
    this.idle.abort()
    await Promise.all([this.idleLoop, this.syncTimer])
    while (this.writing !== undefined || this.syncing !== undefined)
      await Promise.all([this.writing, this.syncing])
    await this.finishing
    if (this.failure !== undefined) return
    try {
      await this.writeWatermarkRecord()
    } catch (error) {
      // A sealed file that was released cannot be reopened once another log has trimmed and removed the loglet.
      const isRemoved = this.file === undefined && (error as { code?: unknown }).code === 'ENOENT'
      if (!isRemoved) this.fail(error)
    }
  }

  private enqueue(
    type: QueuedRecord['type'],
    entry: Entry,
    bytes: number,
    at: number | undefined,
  ): Promise<Position> {
    return new Promise((resolve, reject) => {
      this.queue.push({ type, entry, bytes, at, resolve, reject })
      this.queueBytes += bytes + entryOverheadBytes
      this.writing ??= this.writeAll()
    })
  }

  /** Writes the queue, group by group, even while a sync runs. */
  private async writeAll(): Promise<void> {
    try {
      // The appends of this tick form one group.
      await Promise.resolve()
      while (this.queue.length > 0 && this.failure === undefined) {
        // Do not roll after a seal: recovery expects the seal in the newest file.
        if (this.written.end >= this.rollBytes && !this.written.sealed) {
          await this.syncWritten()
          if (this.failure !== undefined) break
          await this.roll()
        }
        const isSmall = this.queueBytes <= durableWriteBytesMax
        if (isSmall && this.options.syncIntervalMs === undefined && this.file?.writeDurably) {
          if (this.syncing === undefined) await this.writeDurably(this.file, this.takeGroup())
          else await this.syncing
        } else await this.write(this.takeGroup())
      }
    } catch (error) {
      this.fail(error)
    }
    this.writing = undefined
  }

  private takeGroup(): readonly QueuedRecord[] {
    const bytesMax = Math.min(groupBytesMax, this.options.fileBytesMax)
    let bytes = 0
    let count = 0
    for (const item of this.queue) {
      if (count > 0 && (bytes + item.bytes > bytesMax || count >= groupEntriesMax)) break
      bytes += item.bytes
      count++
    }
    this.queueBytes -= bytes + count * entryOverheadBytes
    return this.refuseOutOfOrder(this.queue.splice(0, count))
  }

  /** Refuses the items that are out of order because an earlier one was refused, and returns the rest. */
  private refuseOutOfOrder(items: readonly QueuedRecord[]): readonly QueuedRecord[] {
    let { next } = this.written
    return items.filter(item => {
      const { type, at } = item
      const fits = at === undefined || (type === recordType.skip ? at >= next : at === next)
      if (!fits) {
        item.reject(
          new LogletRefusedError(
            'out-of-order',
            `loglet ${this.options.id}: position ${at} is out of order, the next position is ${next}`,
          ),
        )
      } else if (type === recordType.data) next++
      else if (at !== undefined) next = at
      return fits
    })
  }

  private async write(items: readonly QueuedRecord[]): Promise<void> {
    if (items.length === 0) return
    this.groupCount++
    const group = layOut(items, this.written, this.durable.end, this.segment.salt)
    let file: DiskFile
    try {
      file = this.file ??= await this.segment.file()
      await file.write(group.buffers, this.written.end)
    } catch (error) {
      await this.rollBack(items, error)
      return this.refuse(items, error)
    }
    this.written = group.after
    this.unsynced = plus(this.unsynced, { bytes: group.bytes, entries: items.length })
    this.waiting.push(group)
    if (this.acksEarly) {
      this.ackWritten()
      if (isSyncDue(this.unsynced.bytes, this.written.next - this.durable.next))
        void this.startSync()
      this.syncTimer ??= this.syncAfterInterval()
      this.idleLoop ??= this.watchIdle()
    } else void this.startSync()
  }

  /** Only while everything that was written is synced. */
  private writeDurably(file: DiskFile, items: readonly QueuedRecord[]): Promise<void> | undefined {
    if (items.length === 0) return undefined
    const { clock, onSync } = this.options
    this.groupCount++
    const group = layOut(items, this.written, this.durable.end, this.segment.salt)
    const start = clock.now()
    const onDurable = (): void => {
      if (this.failure !== undefined) throw this.failGroup(items, this.failure)
      onSync?.({ kind: 'sync', ms: clock.now() - start, bytes: group.bytes, entries: items.length })
      this.written = group.after
      this.durable = group.after
      this.settle([group])
      this.idleLoop ??= this.watchIdle()
    }
    const zeros = this.preallocation.zerosAfter(this.written.end, group.after.end)
    const buffers = zeros === undefined ? group.buffers : [...group.buffers, zeros]
    return file.writeDurably?.(buffers, this.written.end).then(onDurable, async error => {
      await this.rollBack(items, error)
      // The group may fit without the zeros.
      return zeros === undefined ? this.refuse(items, error) : this.writeDurably(file, items)
    })
  }

  /** Whether entries are acked before they are synced. Never the case for a seal or for the repairs that follow it. */
  private get acksEarly(): boolean {
    return (
      this.options.syncIntervalMs !== undefined &&
      !this.syncBlocksAcks &&
      !this.written.sealed &&
      // The file must already show that entries were written after its last watermark record.
      this.durable.end > this.watermarkEnd &&
      this.unsynced.bytes <= unsyncedBytesMax &&
      this.written.next - this.durable.next <= unsyncedPositionsMax
    )
  }

  private startSync(): Promise<void> {
    if (this.syncing === undefined && this.durable.end < this.written.end)
      this.syncing = this.syncAll()
    return this.syncing ?? Promise.resolve()
  }

  /** The caller must hold `writing`, so that nothing is written concurrently. */
  private async syncWritten(): Promise<void> {
    while (this.durable.end < this.written.end && this.failure === undefined) await this.startSync()
    await this.syncing
  }

  /** Syncs until no written group waits for a sync. */
  private async syncAll(): Promise<void> {
    const { clock, onSync } = this.options
    while (this.durable.end < this.written.end) {
      const target = this.written
      const covered = this.unsynced
      const groups = this.takeWaiting()
      this.syncBlocksAcks = groups.length > 0
      const start = clock.now()
      try {
        this.file ??= await this.segment.file()
        await this.file.datasync()
        // If a write failed during the sync, the file can no longer be trusted, so nothing may be acked.
        if (this.failure !== undefined) throw this.failure
      } catch (error) {
        this.fail(error)
        for (const { items } of groups) this.failGroup(items, error)
        break
      }
      onSync?.({ kind: 'sync', ms: clock.now() - start, ...covered })
      this.durable = target
      this.unsynced = minus(this.unsynced, covered)
      this.syncBlocksAcks = false
      this.settle(groups)
      if (this.acksEarly) this.ackWritten()
      if (this.waiting.length === 0) break
    }
    this.syncing = undefined
    if (this.durable.end < this.written.end && this.failure === undefined)
      this.syncTimer ??= this.syncAfterInterval()
    this.idleLoop ??= this.watchIdle()
  }

  /** Syncs entries that were acked early, within the interval. */
  private async syncAfterInterval(): Promise<void> {
    const { clock, syncIntervalMs = 0 } = this.options
    await sleepUnless(clock, syncIntervalMs, this.idle.signal)
    // A sync that began earlier does not cover everything that is due.
    await this.syncing
    this.syncTimer = undefined
    // close() syncs as well.
    if (!this.idle.signal.aborted && this.failure === undefined) await this.startSync()
  }

  private takeWaiting(): readonly Group[] {
    const groups = this.waiting
    this.waiting = []
    return groups
  }

  /** Acks everything that is written. */
  private ackWritten(): void {
    this.settle(this.takeWaiting())
  }

  private settle(groups: readonly Group[]): void {
    const last = groups.at(-1)
    if (last === undefined) return
    for (const { items, positions, offsets } of groups)
      items.forEach((item, i) => {
        if (item.type === recordType.data)
          this.index.add(positions[i] as number, offsets[i] as number, item.bytes)
      })
    this.visible = last.after
    // The tail moves before the acks are sent, so an acked entry is always below the tail.
    this.options.onDurable(this.visible.next, this.visible.sealed)
    for (const { items, positions } of groups)
      items.forEach((item, i) => item.resolve(positions[i] as Position))
  }

  /**
   * Handles a failed write. On a full disk, it truncates the partial write; otherwise it throws. The truncation is
   * synced, because complete records of the group may already be on disk, and a power failure must not bring a refused
   * entry back.
   */
  private async rollBack(items: readonly QueuedRecord[], cause: unknown): Promise<void> {
    if (!isNoSpace(cause)) throw this.failGroup(items, cause)
    await this.syncing
    if (this.failure !== undefined) throw this.failGroup(items, this.failure)
    try {
      await this.truncateToWritten()
    } catch (error) {
      throw this.failGroup(items, error)
    }
  }

  private async truncateToWritten(): Promise<void> {
    this.preallocation.reset()
    await this.file?.truncate(this.written.end)
    await this.file?.datasync()
  }

  private refuse(items: readonly QueuedRecord[], cause: unknown): void {
    const refused = new LogletRefusedError(
      'no-space',
      `the disk that holds ${this.options.directory} is full`,
      cause,
    )
    for (const item of items) item.reject(refused)
  }

  private failGroup(items: readonly QueuedRecord[], cause: unknown): LogletFailedError {
    const error = this.fail(cause)
    for (const item of items) item.reject(error)
    return error
  }

  private fail(cause: unknown): LogletFailedError {
    if (this.failure !== undefined) return this.failure
    const reason = cause instanceof Error ? cause.message : String(cause)
    this.failure = new LogletFailedError(
      `loglet ${this.options.id}: storage failed: ${reason}`,
      'unknown',
      cause,
    )
    for (const { items } of this.takeWaiting()) for (const item of items) item.reject(this.failure)
    for (const item of this.queue) item.reject(this.failure)
    this.queue = []
    this.queueBytes = 0
    this.options.onFatal(this.failure)
    return this.failure
  }

  /**
   * Starts a new segment file. It is durable before the old one gets its trailer, so a trailer proves that a successor
   * existed: if the successor is missing later, it was lost. Appends continue while the trailer is written.
   */
  private async roll(): Promise<void> {
    const { disk, directory, id, onRoll } = this.options
    const { end, next: first, crc: lastCrc } = this.durable
    try {
      await createSegmentFile(disk, directory, id, first)
    } catch (error) {
      if (!isNoSpace(error)) throw error
      // Continue in the old file; the next group retries the roll. The new file may already be complete, and recovery
      // would then ignore whatever is appended to the old one.
      await discardSegmentFile(disk, directory, first)
      return
    }
    const old = this.segment
    this.writeTrailer(old, { end, next: first, lastCrc, salt: old.salt }, this.index.points)
    const segment = new SegmentFile(disk, `${directory}/${segmentName(first)}`, id, first)
    this.file = await segment.file()
    this.segment = segment
    this.durable = { end: fileHeaderBytes, next: first, crc: segment.salt, sealed: false }
    this.written = this.durable
    this.visible = this.durable
    this.watermarkEnd = fileHeaderBytes
    this.preallocation.reset()
    this.index = new SparseIndex()
    segment.useIndex(this.index)
    onRoll(segment)
  }

  private writeTrailer(segment: SegmentFile, mark: Watermark, points: readonly number[]): void {
    this.unfinished.add(segment)
    this.finishing = this.finishing
      .then(() => segment.use(file => finishSegmentFile(file, mark, points)))
      .then(() => {
        this.unfinished.delete(segment)
        return this.options.onFinished(segment)
      })
      .catch(error => {
        this.fail(error)
      })
  }

  /**
   * Writes a watermark record, so that recovery trusts everything that is synced. A file that is sealed or closing also
   * loses its preallocated zeros. Excludes all other writes.
   */
  private async writeWatermarkRecord(): Promise<void> {
    await this.syncWritten()
    if (this.failure !== undefined) return
    const isFinal = this.durable.sealed || this.idle.signal.aborted
    if (isFinal && this.preallocation.hasZerosAfter(this.written.end))
      await this.truncateToWritten()
    if (this.durable.end === this.watermarkEnd) return
    this.file ??= await this.segment.file()
    const { end, next, crc: lastCrc } = this.durable
    const { salt } = this.segment
    const crc = await writeWatermark(this.file, { end, next, lastCrc, salt })
    if (crc === undefined) return
    this.durable = { ...this.durable, end: end + recordHeaderBytes, crc }
    this.written = this.durable
    this.visible = this.durable
    this.watermarkEnd = this.durable.end
  }

  /** Sets `writing`, which MUST be unset, so that no group starts until `work` is done. */
  private async excludingWrites(work: () => Promise<void>): Promise<void> {
    this.writing = work().catch(error => {
      this.fail(error)
    })
    await this.writing
    this.writing = this.queue.length > 0 ? this.writeAll() : undefined
  }

  private async watchIdle(): Promise<void> {
    const { clock, syncIntervalMs = 0 } = this.options
    try {
      for (let seen = -1; !this.idle.signal.aborted && this.failure === undefined; ) {
        await clock.sleep(Math.max(idleMs, syncIntervalMs), this.idle.signal)
        if (this.writing !== undefined || this.syncing !== undefined) continue
        if (seen !== this.groupCount) {
          seen = this.groupCount
          continue
        }
        // No appends for a while.
        await this.excludingWrites(() => this.writeWatermarkRecord())
        if (this.writing === undefined) break
      }
    } catch {
      // Closed.
    }
    this.idleLoop = undefined
    this.options.onIdle()
  }
}

interface Amount {
  readonly bytes: number
  readonly entries: number
}

const zero: Amount = { bytes: 0, entries: 0 }

const plus = (a: Amount, b: Amount): Amount => ({
  bytes: a.bytes + b.bytes,
  entries: a.entries + b.entries,
})

const minus = (a: Amount, b: Amount): Amount => ({
  bytes: a.bytes - b.bytes,
  entries: a.entries - b.entries,
})
