// The send buffer of a connection and its memory accounting (docs/reference/configuration.md).
//
// Guarantees: everything sent in one event loop iteration goes out in one write. Large responses reserve capacity
// first, in FIFO order, so that together they use at most half of `outputBytesMax`. A read returns at least one batch,
// so a few oversized frames do not count against that limit. The bytes are not interpreted.

import type { Clock } from '../../loglets/ports/ports.ts'
import { runSoon } from '../../loglets/ports/timers.ts'
import { wireLimits } from '../../wire/limits.ts'
import { SharedMessage } from '../../wire/transport/binary-frame.ts'
import type { ServerSocket } from '../../wire/transport/server.ts'
import type { Settings } from '../config/settings.ts'
import type { MemoryBudget } from '../load/memory-budget.ts'
import type { Reservation, ResponseBudget } from '../service/caller.ts'
import type { ServiceContext } from '../service/context.ts'
import { fragmentsOf } from './fragments.ts'

type OutputSocket = Pick<
  ServerSocket,
  'bufferedAmount' | 'sendChunks' | 'sendShared' | 'cork' | 'uncork'
>

interface Waiter {
  readonly holder: Reservation
  readonly bytes: number
  readonly resolve: () => void
}

/** Reads that were started together may all return a large batch. */
const oversizedBytesMax = 8 * wireLimits.topicBatchBytesMax
/** A socket reports no progress within a write, so an oversized frame gets `slowConsumerMs` per this many bytes. */
const oversizedStepBytes = 2 << 20

export class Output implements ResponseBudget {
  /** Whether to split large frames (fragments.ts). */
  isFragmented = false
  private readonly socket: OutputSocket
  private readonly settings: Settings
  private readonly budget: MemoryBudget
  /** Buffered bytes already counted in the memory budget. */
  private countedBytes = 0
  private corked = false
  private ended = false
  private isSocketClosed = false
  /** Since when the buffer has been above `outputBytesHigh` without the client reading. */
  private fullSince: number | undefined
  private fullBytes = 0
  /** An upper bound on the buffered bytes of oversized frames. */
  private oversizedBytes = 0
  private reservedBytes = 0
  private waiters: Waiter[] | undefined
  private readonly clock: Clock

  constructor(socket: OutputSocket, { broker, load, settings }: ServiceContext) {
    this.clock = broker.clock
    this.socket = socket
    this.settings = settings
    this.budget = load.budget
  }

  /** Bytes in the send buffer. */
  get bytes(): number {
    return this.socket.bufferedAmount
  }

  /** True while no more output should be produced. */
  get isFull(): boolean {
    if (this.ended) return true
    const { bufferedAmount } = this.socket
    if (bufferedAmount <= this.settings.outputBytesHigh * this.budget.outputShare) return false
    if (this.fullSince === undefined) {
      this.fullSince = this.clock.now()
      this.fullBytes = bufferedAmount
    }
    return true
  }

  /** Sends one frame, given as one or more chunks. Returns false if the buffer exceeds `outputBytesMax`. */
  write(...chunks: readonly Uint8Array[]): boolean {
    if (this.isFragmented) return this.writeShared(new SharedMessage(chunks))
    const before = this.beginWrite()
    this.socket.sendChunks(chunks)
    return this.endWrite(before)
  }

  /** Like {@link write}, for a frame that other connections may send too. */
  writeShared(message: SharedMessage): boolean {
    const before = this.beginWrite()
    if (this.isFragmented) for (const fragment of fragmentsOf(message)) this.send(fragment)
    else this.send(message)
    return this.endWrite(before)
  }

  private send(message: SharedMessage): void {
    if (this.socket.sendShared === undefined) this.socket.sendChunks(message.chunks)
    else this.socket.sendShared(message)
  }

  /** Holds back writes until {@link flush}, which the caller MUST call in this event loop iteration. */
  cork(): void {
    if (this.corked) return
    this.corked = true
    this.socket.cork()
  }

  /** @returns the buffered bytes */
  private beginWrite(): number {
    if (!this.corked) {
      this.cork()
      this.flushSoon()
    }
    return this.socket.bufferedAmount
  }

  private flushSoon(): void {
    runSoon(this.clock, () => this.flush())
  }

  private endWrite(before: number): boolean {
    const { batchBytesMax, outputBytesMax } = this.settings
    this.recount()
    const bytes = this.countedBytes - before
    const oversized =
      Math.min(this.oversizedBytes, before) + (bytes > 2 * batchBytesMax ? bytes : 0)
    this.oversizedBytes = Math.min(oversized, oversizedBytesMax)
    return this.countedBytes <= outputBytesMax + this.oversizedBytes
  }

  /** Flushes everything written in this event loop iteration. */
  flush(): void {
    if (!this.corked) return
    this.corked = false
    this.socket.uncork()
    this.recount()
  }

  /** Syncs the memory budget with the buffer size, since the socket does not report write progress. */
  recount(): void {
    const bytes = this.isSocketClosed ? 0 : this.socket.bufferedAmount
    if (bytes === this.countedBytes) return
    this.budget.add('output', bytes - this.countedBytes)
    this.countedBytes = bytes
  }

  /** Reserves about `bytes` for a response. Returns undefined if granted immediately, otherwise a promise. */
  reserve(holder: Reservation, bytes: number): Promise<void> | undefined {
    if (this.waiters === undefined && this.hasCapacity(bytes)) {
      this.allocate(holder, bytes)
      return undefined
    }
    return new Promise(resolve => {
      this.waiters ??= []
      this.waiters.push({ holder, bytes, resolve })
      this.budget.onceAvailable(this.grantLater)
    })
  }

  /** Releases a reservation except for `keepBytes`. */
  release(holder: Reservation, keepBytes = 0): void {
    if (holder.reservedBytes <= keepBytes) return
    this.reservedBytes -= holder.reservedBytes - keepBytes
    this.budget.add('reserved', keepBytes - holder.reservedBytes)
    holder.reservedBytes = keepBytes
    this.grant()
  }

  /** Call when the socket drains. Returns true if the buffer was full and no longer is. */
  drained(): boolean {
    this.recount()
    if (this.fullSince === undefined || this.isFull) return false
    this.fullSince = undefined
    this.grant()
    return true
  }

  /** Call when the client reports that it is reading. The socket shows that only once a whole write has completed. */
  onProgress(): void {
    if (this.fullSince !== undefined) this.fullSince = this.clock.now()
  }

  /** Called periodically. True if the buffer is full and the client has read nothing for `slowConsumerMs`. */
  isStalled(now: number): boolean {
    if (this.fullSince === undefined || !this.isFull) return false
    const { bufferedAmount } = this.socket
    // A client that reads, however slowly, is not stalled.
    if (bufferedAmount < this.fullBytes) this.fullSince = now
    this.fullBytes = bufferedAmount
    const { fetchBytesMax, slowConsumerMs } = this.settings
    const excess = Math.min(this.oversizedBytes, bufferedAmount) - fetchBytesMax
    return now - this.fullSince >= slowConsumerMs * (1 + Math.max(0, excess) / oversizedStepBytes)
  }

  /** Ends the output and wakes pending reservations, whose owners then see the closed connection. */
  end(): void {
    this.ended = true
    this.grant()
  }

  /** Call when the socket has closed, to release its buffered bytes from the budget. */
  onSocketClosed(): void {
    this.isSocketClosed = true
    this.recount()
  }

  private hasCapacity(bytes: number): boolean {
    if (this.ended) return true
    if (this.isFull) return false
    const capacity = this.settings.outputBytesMax / 2
    const fits =
      this.reservedBytes === 0 ||
      this.socket.bufferedAmount + this.reservedBytes + bytes <= capacity
    return fits && this.budget.hasCapacity(bytes)
  }

  private allocate(holder: Reservation, bytes: number): void {
    holder.reservedBytes += bytes
    this.reservedBytes += bytes
    this.budget.add('reserved', bytes)
  }

  private readonly grantLater = (): void => this.grant()

  private grant(): void {
    const { waiters } = this
    if (waiters === undefined) return
    for (
      let next = waiters[0];
      next !== undefined && this.hasCapacity(next.bytes);
      next = waiters[0]
    ) {
      waiters.shift()
      this.allocate(next.holder, next.bytes)
      next.resolve()
    }
    if (waiters.length === 0) this.waiters = undefined
    // The waiter may be blocked on memory that another connection holds.
    else this.budget.onceAvailable(this.grantLater)
  }
}
