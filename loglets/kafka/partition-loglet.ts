// A loglet on one Kafka partition (architecture.md 4.4). A position is an offset, and the first seal record is the
// tail. A trim never passes the tail, so it keeps the seal.
//
//   offset   0        trim point           first seal          high watermark
//            |--deleted--|-------entries-------|--never acked or read--|

import { setMaxListeners } from 'node:events'
import { abortable, linkSignals, sleepUnless } from '../../wire/async/abortable.ts'
import { CoalescedTask } from '../block/coalesced-task.ts'
import {
  type Conflict,
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletSealedError,
  type Position,
  position,
  type Slice,
  type SliceResult,
  type TailState,
} from '../contract.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import { prefixBytes } from '../striped/frame.ts'
import { TailWatch } from '../tail-watch.ts'
import { Appender, truncatedError } from './appender.ts'
import type { ControlLog } from './control-log.ts'
import { hasErrorName, permanentError } from './errors.ts'
import type { FetchCache } from './fetch-cache.ts'
import type { Partition } from './partition.ts'
import { PartitionReader } from './partition-reader.ts'
import { encodeBatch, sealTimestamp } from './record-batch.ts'

const pollWaitMs = 500
const pollBytes = 4 << 20
/** A long poll downloads the next batch, so the only writer starts one after it has been idle for this long. */
const pollDelayMs = 50
/** A deposed leader answers polls with no records, so an idle reader reloads the leaders this often. */
const leaderAgeMsMax = 2000

export class PartitionLoglet implements Loglet {
  readonly kind = 'kafka'
  readonly copyBytes = 4 << 20
  private readonly partition: Partition
  private readonly control: ControlLog
  private readonly watch = new TailWatch()
  private readonly appender: Appender
  private readonly reader: PartitionReader
  private readonly tailCheck = new CoalescedTask(() => this.retry(() => this.refreshTail()))
  private readonly pollChannel = Symbol('poll')
  private isFollowing = false
  private hasCheckedTail = false
  private deletedBefore = 0
  private readonly closing = new AbortController()

  constructor(partition: Partition, control: ControlLog, cache: FetchCache) {
    this.partition = partition
    this.control = control
    this.appender = new Appender(partition, this.watch, () => this.refreshTail())
    this.reader = new PartitionReader(partition, control, cache)
    setMaxListeners(0, this.closing.signal)
  }

  append(entry: Entry): Promise<Position> {
    if (this.closing.signal.aborted) return Promise.reject(this.closedError('refused'))
    const bytes = entryBytes(entry)
    // The frame of a stripe does not count toward the limit.
    const isFramed = this.control.header.stripes > 1 && bytes > prefixBytes
    const error = entrySizeError(isFramed ? bytes - prefixBytes : bytes)
    return error === undefined ? this.appender.append(entry, bytes) : Promise.reject(error)
  }

  /** Kafka has no conditional write, so this detects only the conflicts that the handle knows of. */
  appendBelow(entry: Entry, limit: Position): Promise<Position | Conflict> {
    const { tail, sealed } = this.watch.state
    const isTaken = tail >= limit && !sealed && !this.closing.signal.aborted
    return isTaken ? Promise.resolve({ next: tail }) : this.append(entry)
  }

  async checkTail(signal?: AbortSignal): Promise<TailState> {
    this.closing.signal.throwIfAborted()
    if (!this.watch.sealed) await abortable(this.tailCheck.run(), signal)
    return this.watch.state
  }

  readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.read(signal, linked => this.reader.readNext(from, to, maxBytes, linked))
  }

  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return this.read(signal, linked => this.reader.readSlices(slices, linked))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    const waiting = this.watch.wait(beyond, signal)
    if (!this.isFollowing) void this.follow()
    return waiting
  }

  async prefixTrim(before: Position): Promise<Position> {
    const { control, partition } = this
    this.closing.signal.throwIfAborted()
    if (before > this.watch.tail) await this.checkTail()
    const trimPoint = Math.min(before, this.watch.tail)
    await abortable(control.refresh(), this.closing.signal)
    if (trimPoint > control.trimPointOf(partition.index))
      await abortable(
        control.recordTrim({ stripe: partition.index, trimPoint }),
        this.closing.signal,
      )
    if (trimPoint > this.deletedBefore) {
      await this.retry(() => partition.deleteBefore(trimPoint))
      this.deletedBefore = Math.max(this.deletedBefore, trimPoint)
    }
    return position(control.trimPointOf(partition.index))
  }

  async seal(): Promise<void> {
    const { partition, appender } = this
    this.closing.signal.throwIfAborted()
    if (this.watch.sealed) return
    // On the appender's connection, the seal follows the batches in flight, and they can still be acked.
    const batch = encodeBatch([null], sealTimestamp)
    await this.retry(() => partition.produce(appender.channel, batch))
    if (!(await this.checkTail()).sealed)
      throw permanentError(
        `${partition.name} cannot be sealed: set message.timestamp.type=CreateTime on its topic`,
      )
  }

  async close(): Promise<void> {
    const error = this.closedError('unknown')
    const { cluster } = this.partition.topic
    this.closing.abort(error)
    this.appender.stop(error)
    this.watch.end(error)
    this.reader.close()
    cluster.disconnect(this.appender.channel)
    cluster.disconnect(this.pollChannel)
  }

  private retry<T>(work: () => Promise<T>): Promise<T> {
    return this.partition.retry(work, this.closing.signal)
  }

  private async read<T>(
    signal: AbortSignal | undefined,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    this.closing.signal.throwIfAborted()
    if (signal === undefined) return work(this.closing.signal)
    const linked = linkSignals(signal, this.closing.signal)
    try {
      return await work(linked.signal)
    } finally {
      linked.release()
    }
  }

  private async refreshTail(): Promise<void> {
    const known = this.watch.tail
    const { end, seal } = await this.partition.offsets()
    if ((seal ?? end) < known) {
      const error = truncatedError(this.partition, seal ?? end, known)
      this.appender.stop(error)
      throw error
    }
    this.hasCheckedTail = true
    this.advance(end, seal)
  }

  private advance(end: number, seal: number | undefined): void {
    if (this.watch.sealed) return
    if (seal !== undefined)
      this.appender.stop(new LogletSealedError(`${this.partition.name} is sealed`, 'unknown'))
    this.watch.merge(seal ?? end, seal !== undefined)
  }

  /** Follows the tail while there are waiters. Never rejects. */
  private async follow(): Promise<void> {
    const { appender, watch } = this
    const { clock } = this.partition.topic.cluster
    this.isFollowing = true
    try {
      while (watch.watched) {
        const delayMs = appender.isShared ? 0 : appender.ackedAt + pollDelayMs - clock.now()
        // An ack advances the tail too, past the entries of other writers.
        if (appender.drained !== undefined) await appender.drained
        else if (delayMs > 0) await sleepUnless(clock, delayMs, this.closing.signal)
        else await this.retry(() => this.poll())
      }
    } catch (error) {
      watch.fail(error as Error)
    } finally {
      this.isFollowing = false
    }
  }

  private async poll(): Promise<void> {
    // The first poll must not download the partition from its start.
    if (!this.hasCheckedTail) return this.refreshTail()
    const { partition } = this
    const { tail } = this.watch
    const options = { channel: this.pollChannel, maxBytes: pollBytes, maxWaitMs: pollWaitMs }
    try {
      const records = await partition.fetch(tail, options)
      if (records === undefined) return await partition.topic.refresh(leaderAgeMsMax)
      // A missing record may have been the seal.
      if (records.values.length === 0 || records.from > tail) return await this.refreshTail()
      this.reader.add(records)
      this.advance(records.from + records.values.length, records.seal)
    } catch (error) {
      if (!hasErrorName(error, 'OFFSET_OUT_OF_RANGE')) throw error
      await this.refreshTail()
      if (this.watch.tail === tail && !this.watch.sealed) throw error
    }
  }

  private closedError(outcome: 'refused' | 'unknown'): LogletClosedError {
    return new LogletClosedError(`the loglet on ${this.partition.name} is closed`, outcome)
  }
}
