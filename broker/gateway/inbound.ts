// Inbound flow control of a WebSocket connection: pauses and resumes the socket, and defers messages to a later time
// slice when the event loop is busy.
//
// Reading pauses while too many requests or bytes are in flight, the principal is throttled, the send buffer is full,
// messages are deferred, its input waits for memory, or authentication is pending.

import type { ServerSocket } from '../../wire/transport/server.ts'
import type { Account } from '../core/load/account.ts'
import { freeInputBytes, type Input, InputMemory } from '../core/load/input-memory.ts'
import {
  currentSlice,
  deferRequest,
  enqueueBurst,
  isSliceOver,
  mustYield,
} from '../core/load/request-scheduler.ts'
import type { HandlerContext } from '../service/context.ts'
import { isJoinRequest } from './join-priority.ts'

/** A client is muted for `shedMuteMs` if more than this many of its writes per second are shed due to overload. */
const shedsPerSecondMax = 200
const shedMuteMs = 200
/** The long polls of this many idle queues do not count toward `requestsInFlightMax`. */
const longPollsMax = 4096
/** How often a throttle is re-evaluated, since the quota may have changed. */
export const throttleCheckMs = 1000

export interface MessageHandler {
  readonly closed: boolean
  /** The principal's quota account, once authenticated. */
  readonly account: Account | undefined
  readonly output: { readonly isFull: boolean }
  /** True if reading must continue although the send buffer is full. */
  readonly keepsReading?: boolean
  /** True if it carries only renewals and acks, which the principal's data in flight must not delay. */
  readonly isControl?: boolean
  /** True if requests wait in the connection instead of being rejected, so that they count as its input. */
  readonly queuesRequests?: boolean
  /** True while such requests wait for something that the client controls, such as a long poll. */
  readonly isParked?: boolean
  handleMessage(bytes: Uint8Array): void
  /** Closes the connection after `handleMessage` has thrown. */
  abort(): void
  /** The remaining throttle time of a quota that is not the principal's. */
  clientDebtMs?(): number
}

export class InboundFlow implements Input {
  readonly memory: InputMemory
  private readonly context: HandlerContext
  private readonly socket: ServerSocket
  private readonly handler: MessageHandler
  private requests = 0
  private longPolls = 0
  private bytes = 0
  private paused = false
  /** True while authentication is pending. */
  private isSuspended = false
  /** Messages received after the time slice was used up, oldest first: at most one socket chunk. */
  private deferred: Uint8Array[] | undefined
  /** The last time slice in which a message was handled immediately. */
  private lastServedSlice = -1
  /** The end of the current throttle. */
  private mutedUntil: number | undefined
  private cancelMute: (() => void) | undefined
  private deferredBytes = 0
  private sheds = 0
  private shedsSince = 0

  constructor(context: HandlerContext, socket: ServerSocket, handler: MessageHandler) {
    this.context = context
    this.socket = socket
    this.handler = handler
    this.memory = new InputMemory(context, this)
  }

  get isPaused(): boolean {
    return this.paused
  }

  get hasDeferred(): boolean {
    return this.deferred !== undefined
  }

  get requestsInFlight(): number {
    return this.requests
  }

  get partialBytes(): number {
    return this.socket.partialBytes
  }

  get expectedBytes(): number {
    return this.socket.expectedBytes ?? this.partialBytes
  }

  get pendingBytes(): number {
    return this.deferredBytes + (this.handler.queuesRequests === true ? this.bytes : 0)
  }

  get isDelayed(): boolean {
    if (this.pendingBytes > freeInputBytes) return this.handler.isParked !== true
    return this.paused || this.isSuspended
  }

  onMemory(): void {
    this.resumeIfPossible()
  }

  /** Call after each input chunk. */
  onInput(): void {
    if (!this.updateMemory()) this.pause()
    if (isSliceOver()) this.defer()
  }

  /** The input before authentication has its own bound (pending-sockets.ts). @returns whether to read on */
  private updateMemory(): boolean {
    return this.handler.account === undefined || this.memory.update()
  }

  receive(bytes: Uint8Array): void {
    if (this.handler.closed) return
    this.memory.onRequest(bytes.length)
    if (this.deferred === undefined) {
      const isBusy = mustYield()
      const isLowPriority = isBusy && isJoinRequest(bytes)
      if (!isBusy || (this.lastServedSlice !== currentSlice() && !isLowPriority)) {
        this.lastServedSlice = currentSlice()
        this.handle(bytes)
        return
      }
      this.defer(isLowPriority)
    }
    this.deferred?.push(bytes)
    this.deferredBytes += bytes.length
  }

  private handle(bytes: Uint8Array): void {
    try {
      this.handler.handleMessage(bytes)
    } catch (error) {
      this.context.onInternalError(error, 'request')
      this.handler.abort()
    }
  }

  /** Defers messages to the next time slice. With `isLowPriority`, other connections go first. */
  defer(isLowPriority = false): void {
    if (isSliceOver()) this.pause()
    if (this.deferred !== undefined) return
    this.deferred = []
    if (isLowPriority) deferRequest(this.handleDeferred)
    else enqueueBurst(this.handleDeferred)
  }

  /** Handles at least one message, so that every connection makes progress, and more if time remains. */
  private readonly handleDeferred = (): void => {
    const deferred = this.deferred ?? []
    let handled = 0
    do {
      const next = deferred[handled++]
      this.deferredBytes -= next?.length ?? 0
      if (next !== undefined && !this.handler.closed) this.handle(next)
    } while (handled < deferred.length && !mustYield())
    this.deferred = undefined
    if (handled < deferred.length && !this.handler.closed) {
      this.defer()
      this.deferred = deferred
      deferred.splice(0, handled)
      return
    }
    this.resumeIfPossible()
  }

  suspend(): void {
    this.isSuspended = true
    this.socket.pause()
  }

  /** Handles the messages that arrived in the meantime, then continues reading. */
  unsuspend(waiting: readonly Uint8Array[]): void {
    this.isSuspended = false
    if (!this.paused) this.socket.resume()
    if (this.deferred === undefined) for (const bytes of waiting) this.receive(bytes)
    else {
      this.deferred.unshift(...waiting)
      for (const { length } of waiting) this.deferredBytes += length
    }
    this.resumeIfPossible()
  }

  onRequestStart(bytes: number, requests = 1): void {
    this.requests += requests
    this.bytes += bytes
  }

  onRequestEnd(bytes: number, requests = 1): void {
    this.requests -= requests
    this.bytes -= bytes
  }

  /** See `Caller.beginLongPoll`. */
  beginLongPoll(): () => void {
    let count = 1
    this.longPolls++
    this.resumeIfPossible()
    return () => {
      this.longPolls -= count
      count = 0
    }
  }

  private get activeRequests(): number {
    return this.requests - Math.min(this.longPolls, longPollsMax)
  }

  /** Rejecting writes also costs CPU time, so a client that ignores the rejections is muted briefly. */
  readonly onWriteShed = (): void => {
    const now = this.context.broker.clock.now()
    if (now - this.shedsSince > 1000) {
      this.sheds = 0
      this.shedsSince = now
    }
    if (++this.sheds > shedsPerSecondMax) this.mute(shedMuteMs)
  }

  /** Stops reading for `ms`, and after that for as long as the principal is throttled. */
  mute(ms: number): void {
    if (this.handler.closed) return
    const now = this.context.broker.clock.now()
    this.mutedUntil = Math.max(this.mutedUntil ?? 0, now + ms)
    this.cancelMute ??= this.context.timers.after(Math.min(ms, throttleCheckMs), () => {
      this.cancelMute = undefined
      this.tryUnmute()
    })
    this.pauseIfFull()
  }

  private tryUnmute(): void {
    const { account, closed } = this.handler
    if (closed || account === undefined || this.mutedUntil === undefined) return
    this.context.load.accounts.refresh(account)
    const now = this.context.broker.clock.now()
    // The throttle ends early if the quota was raised. Later debt of other connections does not extend it, or they
    // could starve this one.
    const accountMs = account.isUnthrottled
      ? 0
      : Math.max(
          account.debtMs('request', now),
          account.debtMs('produce', now),
          account.debtMs('consume', now),
        )
    const debtMs = Math.max(accountMs, this.handler.clientDebtMs?.() ?? 0)
    const remainingMs = Math.min(debtMs, this.mutedUntil - now)
    this.mutedUntil = undefined
    if (remainingMs > 0) this.mute(remainingMs)
    else this.resumeIfPossible()
  }

  private get isOutputFull(): boolean {
    return this.handler.output.isFull && this.handler.keepsReading !== true
  }

  /** The principal's account, while its `inFlightBytes` quota pauses this connection. */
  private get fullAccount(): Account | undefined {
    const { account, isControl } = this.handler
    return account?.isFull === true && isControl !== true ? account : undefined
  }

  pauseIfFull(): void {
    if (this.handler.closed || this.paused) return
    const { requestsInFlightMax, bytesInFlightMax } = this.context.settings
    const { fullAccount } = this
    if (
      this.activeRequests < requestsInFlightMax &&
      this.bytes < bytesInFlightMax &&
      this.mutedUntil === undefined &&
      fullAccount === undefined &&
      !this.isOutputFull
    )
      return
    fullAccount?.onceAvailable(this.resumeIfPossible)
    this.pause()
  }

  private pause(): void {
    if (this.paused) return
    this.paused = true
    this.context.stats.pausedConnections++
    this.socket.pause()
  }

  readonly resumeIfPossible = (): void => {
    const hasMemory = this.updateMemory()
    if (!this.paused || this.handler.closed) return
    const { requestsInFlightMax, bytesInFlightMax } = this.context.settings
    // Hysteresis: resume at half the limits, so that a busy socket is not paused and resumed on every response.
    if (
      this.activeRequests > requestsInFlightMax / 2 ||
      this.bytes > bytesInFlightMax / 2 ||
      this.mutedUntil !== undefined ||
      this.deferred !== undefined ||
      this.isSuspended ||
      !hasMemory ||
      this.isOutputFull
    )
      return
    const { fullAccount } = this
    if (fullAccount !== undefined) {
      fullAccount.onceAvailable(this.resumeIfPossible)
      return
    }
    this.paused = false
    this.context.stats.pausedConnections--
    this.socket.resume()
  }

  end(): void {
    this.cancelMute?.()
    this.memory.end()
    if (this.paused) this.context.stats.pausedConnections--
  }
}
