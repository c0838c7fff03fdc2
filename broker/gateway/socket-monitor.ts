// Liveness and abuse checks for a WebSocket client: it must respond to pings, send few of its own, complete the
// messages it starts, and close when requested.

import { runSoon } from '../../loglets/ports/timers.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { ServerSocket } from '../../wire/transport/server.ts'
import { isSliceOver } from '../core/load/request-scheduler.ts'
import type { HandlerContext } from '../service/context.ts'

/** Pings and pongs that a client may send per half-second check interval. */
const pingsPerSweepMax = 50
/** Bytes that a client may still send after a violation, until its own close frame arrives. */
const discardBytesMax = 8 << 20
/** `messageTimeoutMs` starts again after this many bytes. Not above `frameBytesMax`, where other messages wait. */
const progressBytes = 128 << 10

export class SocketMonitor {
  private readonly context: HandlerContext
  private readonly socket: ServerSocket
  private pings = 0
  private gotPong = true
  /** True if the client was sent a close frame because of a violation. */
  private rejected = false
  private discardedBytes = 0
  private partialBytes = 0
  /** When the current incomplete message began or last made progress, and its size then. */
  private partialSince: number | undefined
  private partialSinceBytes = 0

  constructor(context: HandlerContext, socket: ServerSocket) {
    this.context = context
    this.socket = socket
  }

  get isRejected(): boolean {
    return this.rejected
  }

  markRejected(): void {
    this.rejected = true
  }

  /**
   * Sends a ping, or disconnects a client that missed the last one. A paused socket cannot receive pongs, and they are
   * queued behind a large message, which has its own timeout.
   */
  ping(isReading: boolean): void {
    if (!isReading || this.partialBytes > this.context.settings.frameBytesMax) this.gotPong = true
    else if (this.gotPong) {
      this.gotPong = false
      this.socket.ping()
    } else this.socket.terminate()
  }

  /** Call for input that counts as a pong, which may be queued behind an upload, or its ping behind a download. */
  onInput(): void {
    this.gotPong = true
  }

  onPong(): LogloomError | undefined {
    this.gotPong = true
    return this.onPing()
  }

  /** Rate-limits pings and pongs, which cost as much as small requests. @returns the fatal error, if any */
  onPing(): LogloomError | undefined {
    if (++this.pings <= pingsPerSweepMax) return undefined
    return new LogloomError(
      'LIMIT_EXCEEDED',
      `more than ${pingsPerSweepMax} pings and pongs in half a second (pingsPerSweepMax)`,
      { limit: pingsPerSweepMax },
    )
  }

  /**
   * Called periodically.
   * @param mayRetry whether the client is known to handle a stalled message as a network failure
   * @returns the error if the client must be disconnected
   */
  check(now: number, isReading: boolean, mayRetry = false): LogloomError | undefined {
    this.pings = 0
    const { frameBytesMax, messageTimeoutMs } = this.context.settings
    const { partialBytes } = this.socket
    this.partialBytes = partialBytes
    // Nothing can arrive while the socket is paused.
    if (partialBytes === 0 || !isReading) this.partialSince = undefined
    else if (
      this.partialSince === undefined ||
      Math.min(partialBytes, frameBytesMax) >= this.partialSinceBytes + progressBytes
    ) {
      this.partialSince = now
      this.partialSinceBytes = partialBytes
    }
    if (now - (this.partialSince ?? now) <= messageTimeoutMs) return undefined
    return new LogloomError(
      'BAD_FRAME',
      `a message was not complete within ${messageTimeoutMs} ms (messageTimeoutMs)`,
      {},
      { retriable: mayRetry },
    )
  }

  onMessage(): void {
    this.partialSince = undefined
  }

  /**
   * Discards input while waiting for the client's close frame, in time slices. After a violation, reading stops
   * permanently beyond `discardBytesMax`.
   */
  discardInput(bytes: number): void {
    if (this.rejected) this.discardedBytes += bytes
    if (this.discardedBytes <= discardBytesMax && !isSliceOver()) return
    this.socket.pause()
    if (this.discardedBytes <= discardBytesMax)
      runSoon(this.context.broker.clock, () => this.socket.resume())
  }
}
