// A record that this member has acquired. It holds the record until it acknowledges it or the lock expires.

import type { Frame, LogloomError } from '../../wire/index.ts'
import type { WriteScope } from '../base/pending-writes.ts'
import type { RawRecord } from '../consumer/dead-letter.ts'

/** What a response says about the records of one partition. */
export interface Fetched {
  readonly topicId: number | undefined
  readonly lockedUntilMs: number
}

export class HeldRecord {
  readonly raw: RawRecord
  readonly timestamp: number
  readonly deliveryCount: number
  /** The earliest time at which the lock can expire, in monotonic ms. */
  lockedUntilMs: number
  /** The end of the application's extension, in monotonic ms. */
  extendedUntilMs?: number
  /** Since when no renewal has been confirmed although one was sent, in ms. */
  renewingSinceMs: number | undefined
  readonly fetched: Fetched
  /** The action that completes a job with an id. */
  completion: Frame | undefined
  /** The delay after which its handler wants it again, in ms. */
  deferMs: number | undefined
  /** A write that must end before the record is accepted. */
  pendingWrite: Promise<unknown> | undefined
  /** The application's writes for this attempt, which its outcome waits for. */
  writes?: WriteScope | undefined
  onRemoved: (() => void) | undefined
  needsStartReport = true
  /** When the record entered the buffer, in ms. */
  bufferedMs: number
  /** When its attempt times out, in ms. */
  deadlineMs = Number.POSITIVE_INFINITY
  /** True while suspects must wait for it. */
  isActive = false
  /** When the record was delivered to the application, in ms. Undefined while it is buffered. */
  deliveredMs: number | undefined
  /** True once a final acknowledgment has been queued or sent. */
  isSettled = false
  /** Created on first use, because signals are expensive and most handlers need none. */
  #controller: AbortController | undefined
  #abortedBy: LogloomError | undefined

  constructor(
    raw: RawRecord,
    timestamp: number,
    deliveryCount: number,
    fetched: Fetched,
    nowMs: number,
  ) {
    this.raw = raw
    this.timestamp = timestamp
    this.deliveryCount = deliveryCount
    this.lockedUntilMs = fetched.lockedUntilMs
    this.fetched = fetched
    this.bufferedMs = nowMs
  }

  get isAborted(): boolean {
    return this.#abortedBy !== undefined
  }

  get hasSignal(): boolean {
    return this.#controller !== undefined
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#abortedBy !== undefined) this.#controller.abort(this.#abortedBy)
    return this.#controller.signal
  }

  /** Aborts the record's signal, because further work on it is pointless. */
  abort(error: LogloomError): void {
    this.#abortedBy ??= error
    this.#controller?.abort(error)
  }

  /** Call this when another member may have acquired the record. */
  lose(error: LogloomError): void {
    this.isSettled = true
    this.abort(error)
  }
}
