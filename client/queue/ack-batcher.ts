// Batches a queue's acknowledgments and sends them as ranges of adjacent offsets on a dedicated command lane.
//
// Each acknowledgment takes effect once, however often it is resent, and has its own result even if others in the same
// request are rejected.
//
// Unless the application sets a linger, an idle batcher sends at the end of the event loop iteration. While a request
// is in flight, acknowledgments wait for its response, but at most 2 ms. They wait the full 2 ms where that saves
// requests at little cost: on a slow link, under a quota, and if nobody awaits them and more will follow.

import { type Frame, type LogloomError, nextLoopIteration, wireLimits } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import { type AckTarget, type OffsetAck, type PendingAck, sendAcks } from './ack-requests.ts'
import { slowRoundTripMs } from './fetch-window.ts'

/** Receives the result of an acknowledgment: undefined once the broker has applied it. It must not throw. */
export type AckCallback = (error: LogloomError | undefined) => void

interface Pending extends PendingAck {
  readonly onResult: AckCallback
}

const defaultLingerMs = 2
/** Maximum acknowledgments per request, before adjacent ones are merged. */
const acksPerRequest = 1000

export interface AckBatcherOptions extends AckTarget {
  readonly clock: ClientClock
  /** Undefined unless the application has set it. */
  readonly lingerMs: number | undefined
  readonly wasThrottled: () => boolean
}

export class AckBatcher {
  readonly #options: AckBatcherOptions
  #pending: Pending[] = []
  #cancelLinger: (() => void) | undefined
  #isDue = false
  #isSendScheduled = false
  /** True if a pending acknowledgment should not linger. */
  #isUrgent = false
  #lastRoundTripMs: number | undefined
  /** When the first lock of the pending outcomes may expire, and the same for each request in flight. */
  #pendingLockMs = Infinity
  readonly #sending = new Map<Promise<void>, number>()
  /** When the last request ended that has outlasted one of its locks. */
  #lastLateMs = -Infinity

  constructor(options: AckBatcherOptions) {
    this.#options = options
  }

  /**
   * Queues an acknowledgment, and resolves when the broker has applied it.
   * @throws INVALID_RECORD_STATE if this member no longer holds the record; OUTCOME_UNKNOWN, TIMEOUT, CONNECTION_CLOSED
   */
  add(ack: OffsetAck): Promise<void> {
    const result = new Promise<void>((resolve, reject) => {
      this.enqueue(ack, true, error => (error === undefined ? resolve() : reject(error)))
    })
    return ignorable(result)
  }

  /** Like {@link add}, without the cost of a promise. Unless `isUrgent`, it also lingers while idle. */
  enqueue(ack: OffsetAck, isUrgent: boolean, onResult: AckCallback): void {
    this.#isUrgent ||= isUrgent
    this.#pending.push({ ack, error: undefined, onResult })
    this.#pendingLockMs = Math.min(this.#pendingLockMs, ack.lockedUntilMs ?? Infinity)
    if (this.#pending.length >= acksPerRequest) this.#send()
    else if (this.#canSkipLinger()) this.#scheduleSend()
    else this.#cancelLinger ??= this.#startLinger()
  }

  /** Provides an estimate of the round trip time, for use until a request has measured it. */
  estimateRoundTrip(roundTripMs: number): void {
    this.#lastRoundTripMs ??= roundTripMs
  }

  /** Sends the pending acknowledgments, and resolves when all requests have completed. */
  async flush(): Promise<void> {
    this.#send()
    await Promise.all(this.#sending.keys())
  }

  /** Sends another command after the requests so far. It takes effect once, however often it is resent. */
  run(op: string, fields: Frame, signal: AbortSignal): Promise<Frame> {
    const { lane, timeoutMs } = this.#options
    return lane.run(op, fields, { timeoutMs, signal })
  }

  /**
   * Whether an outcome may have reached the broker after both `sinceMs` and the end of its lock. It would settle a new
   * delivery of the same record to this member.
   */
  hasLateOutcome(sinceMs: number, nowMs: number): boolean {
    return (
      this.#lastLateMs > sinceMs ||
      Math.min(this.#pendingLockMs, ...this.#sending.values()) <= nowMs
    )
  }

  #canSkipLinger(): boolean {
    if (!this.#isUrgent || this.#options.lingerMs !== undefined || this.#options.wasThrottled())
      return false
    return this.#sending.size === 0 && (this.#lastRoundTripMs ?? 0) < slowRoundTripMs
  }

  /** Not a microtask, so that the handlers of all records from one fetch can join the request. */
  #scheduleSend(): void {
    if (this.#isSendScheduled) return
    this.#isSendScheduled = true
    void nextLoopIteration().then(() => {
      this.#isSendScheduled = false
      if (this.#canSkipLinger()) this.#send()
    })
  }

  #startLinger(): () => void {
    const { clock, lingerMs = defaultLingerMs } = this.#options
    return clock.schedule(lingerMs, () => {
      this.#isDue = true
      this.#sendIfPossible()
    })
  }

  /** While the lane is full, acknowledgments accumulate for the next request. */
  #sendIfPossible(): void {
    if (this.#isDue && this.#sending.size < wireLimits.producerInFlightMax) this.#send()
  }

  #send(): void {
    this.#isDue = false
    this.#isUrgent = false
    this.#cancelLinger?.()
    this.#cancelLinger = undefined
    const pending = this.#pending
    if (pending.length === 0) return
    const lockMs = this.#pendingLockMs
    this.#pending = []
    this.#pendingLockMs = Infinity
    const { clock } = this.#options
    const sentMs = clock.nowMs()
    const sent = sendAcks(this.#options, pending).then(() => {
      const nowMs = clock.nowMs()
      this.#lastRoundTripMs = nowMs - sentMs
      if (lockMs <= nowMs) this.#lastLateMs = nowMs
      this.#sending.delete(sent)
      for (const { onResult, error } of pending) onResult(error)
      this.#sendIfPossible()
      if (this.#canSkipLinger()) this.#scheduleSend()
    })
    this.#sending.set(sent, lockMs)
  }
}

/** Prevents an unhandled rejection. `result` still rejects, and the record's signal or redelivery shows the failure. */
export function ignorable(result: Promise<void>): Promise<void> {
  result.catch(() => {})
  return result
}
