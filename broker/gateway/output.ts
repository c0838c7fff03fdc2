// The send buffer of a connection, for all protocols (docs/reference/configuration.md).
//
// Guarantees: everything sent in one event loop iteration goes out in one write. Large responses reserve capacity
// first, in FIFO order, so that together they use at most half of `outputBytesMax`. A read returns at least one batch,
// so a few oversized frames do not count against that limit. The bytes are not interpreted.

import type { Clock } from '../../loglets/ports/ports.ts'
import { runSoon } from '../../loglets/ports/timers.ts'
import { wireLimits } from '../../wire/limits.ts'
import { SharedMessage } from '../../wire/transport/binary-frame.ts'
import type { ServerSocket } from '../../wire/transport/server.ts'
import type { Settings } from '../core/config/settings.ts'
import { type QueueSample, sendBufferBytesMax } from '../core/host/kernel-send-queues.ts'
import type { LoadControl } from '../core/load/load-control.ts'
import { ResponseMemory, type SendBuffer } from '../core/load/response-memory.ts'
import type { HandlerContext } from '../service/context.ts'
import { fragmentsOf } from './fragments.ts'

export type OutputSocket = Pick<
  ServerSocket,
  'bufferedAmount' | 'sendChunks' | 'sendShared' | 'cork' | 'uncork' | 'stream'
>

/** Reads that were started together may all return a large batch. */
const oversizedBytesMax = 8 * wireLimits.topicBatchBytesMax
/** A socket may report no progress within a write, so an oversized frame gets `slowConsumerMs` per this many bytes. */
const oversizedStepBytes = 2 << 20
/** The client's kernel takes in some output within this time, even if the client reads nothing. */
const settleMs = 1000
/** Under pressure, the fraction of `slowConsumerMs` that a client gets until it is first seen to read. */
const firstProgressShare = 2 / 5

const noBytes = new Uint8Array()

export class Output implements SendBuffer {
  readonly memory: ResponseMemory
  /** Whether to split large frames (fragments.ts). */
  isFragmented = false
  private readonly socket: OutputSocket
  private readonly settings: Settings
  private readonly load: LoadControl
  /** Buffered bytes already counted in the memory budget. */
  private countedBytes = 0
  private corked = false
  private ended = false
  private isSocketClosed = false
  /** Since when the buffer has been above `outputBytesHigh`. */
  private fullSince: number | undefined
  /** When a periodic check first found the buffer not empty. */
  private backlogSince: number | undefined
  private progressAt = 0
  /** True once the client has been seen to read a backlog. */
  private hasProgressed = false
  /** The first sample of this backlog that had the current size. */
  private kernelSample: QueueSample | undefined
  /** An upper bound on the buffered bytes of oversized frames. */
  private oversizedBytes = 0
  private readonly clock: Clock

  constructor(socket: OutputSocket, { broker, load, settings }: HandlerContext) {
    this.clock = broker.clock
    this.socket = socket
    this.settings = settings
    this.load = load
    this.memory = new ResponseMemory(load.budget, this)
  }

  /** Bytes in the send buffer. */
  get bytes(): number {
    return this.socket.bufferedAmount
  }

  /** True while no more output should be produced. */
  get isFull(): boolean {
    if (this.ended) return true
    const { bufferedAmount } = this.socket
    if (bufferedAmount <= this.settings.outputBytesHigh * this.load.budget.outputShare) return false
    this.fullSince ??= this.clock.now()
    return true
  }

  get isProven(): boolean {
    const writtenBytes = (this.socket.stream?.bytesWritten ?? 0) - this.socket.bufferedAmount
    return this.hasProgressed || writtenBytes > 1.5 * sendBufferBytesMax
  }

  hasCapacity(reservedBytes: number, bytes: number): boolean {
    if (this.isFull) return false
    const capacity = this.settings.outputBytesMax / 2
    return reservedBytes === 0 || this.socket.bufferedAmount + reservedBytes + bytes <= capacity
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

  /** Calls `fn` once the kernel has what was written so far. After an error or without a socket, it never does. */
  afterSent(fn: () => void): void {
    const { stream } = this.socket
    if (stream?.writable !== true) return
    if (stream.writableLength === 0) fn()
    else stream.write(noBytes, error => error ?? fn())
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
    if (bytes < this.countedBytes && this.backlogSince !== undefined) this.onProgress()
    if (bytes === 0) this.backlogSince = undefined
    this.memory.add('output', bytes - this.countedBytes)
    this.countedBytes = bytes
  }

  /** Call when the socket drains. Returns true if the buffer was full and no longer is. */
  drained(): boolean {
    this.recount()
    if (this.fullSince === undefined || this.isFull) return false
    this.fullSince = undefined
    this.memory.grant()
    return true
  }

  /** Call when the client reports that it is reading. The socket shows that only once a whole write has completed. */
  onProgress(at = this.clock.now()): void {
    this.progressAt = Math.max(this.progressAt, at)
    this.hasProgressed ||= at - (this.backlogSince ?? at) >= settleMs
  }

  /**
   * Called periodically, before {@link isStalled}.
   * @returns why the connection must be closed to free its memory, if it must
   */
  check(now: number): string | undefined {
    this.recount()
    if (this.countedBytes === 0) return undefined
    if (this.backlogSince === undefined) {
      this.backlogSince = now
      this.progressAt = now
      this.kernelSample = undefined
    }
    const stalledMs = this.observeKernel(this.backlogSince) ?? this.stalledMs(now)
    const msMax = this.settings.slowConsumerMs * (this.hasProgressed ? 1 : firstProgressShare)
    if (stalledMs < msMax || !this.load.budget.responses.isUnderPressure) return undefined
    return `it read nothing for ${Math.round(stalledMs)} ms`
  }

  /** @returns for how long the kernel's send queue is known to have stalled; undefined if it cannot be seen */
  private observeKernel(backlogSince: number): number | undefined {
    const { stream } = this.socket
    const sample = stream && this.load.sendQueues.sample(stream)
    if (sample === undefined) return undefined
    if (sample.at < backlogSince) return 0
    if (sample.bytes !== this.kernelSample?.bytes) {
      if (this.kernelSample !== undefined) this.onProgress(sample.at)
      this.kernelSample = sample
    }
    return sample.at - Math.max(this.progressAt, this.kernelSample.at)
  }

  /** For how long output has been waiting without progress. */
  stalledMs(now: number): number {
    return this.backlogSince === undefined ? 0 : now - this.progressAt
  }

  /** True if the buffer is full and the client has read nothing for `slowConsumerMs`. */
  isStalled(now: number): boolean {
    if (this.fullSince === undefined || !this.isFull) return false
    const { fetchBytesMax, slowConsumerMs } = this.settings
    const excess = Math.min(this.oversizedBytes, this.socket.bufferedAmount) - fetchBytesMax
    const stalledMs = now - Math.max(this.fullSince, this.progressAt)
    return stalledMs >= slowConsumerMs * (1 + Math.max(0, excess) / oversizedStepBytes)
  }

  /** Ends the output, and rejects the pending reservations. */
  end(): void {
    this.ended = true
    this.memory.end()
  }

  /** Call when the socket has closed, to release its buffered bytes from the budget. */
  onSocketClosed(): void {
    this.isSocketClosed = true
    this.recount()
  }
}
