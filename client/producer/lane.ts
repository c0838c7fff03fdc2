// A lane pipelines requests so that they take effect in order and exactly once across retries and reconnects
// (protocol.md 5, KIP-98, KIP-360).
//
//   queue: not sent         window: sent, oldest first, at most 5
//   [ 7 8 9 … ]  ──────►    [ 2✗ 3✓ 4? 5? 6? ]  ──► settled items leave from the front
//
// A sent request keeps its contents and sequence number until its outcome is decided. After a failure, nothing new is
// sent until all unresolved requests have been resent in order. The window starts at the oldest undecided item, because
// the broker remembers only its last 5 decisions. An item is in doubt if an attempt got no response: it must never get
// another sequence number, or it could take effect twice.

import { classifyFailure, retryAfterOf } from '../../wire/failure-kind.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { asLogloomError, isMissingTopic, isTransient, notSentError } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import type { Link } from '../connection/link.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import { isDenial } from '../connection/token-refresh.ts'
import type { ProducerId, ProducerIdSource } from './producer-id.ts'

/** The producer ID and sequence number of one attempt. */
export interface Stamp extends ProducerId {
  readonly sequence: number
}

/** One request in a lane. Exactly one of `succeed` and `fail` is called, once. */
export interface LaneItem {
  /** The number of sequence numbers that it consumes. */
  readonly count: number
  /** The delivery deadline, in monotonic ms. */
  readonly deadlineMs: number
  /** False while it is being prepared. The lane waits for it, and its owner then calls {@link Lane.pump}. */
  readonly ready: boolean
  /** Sends one attempt. `stamp` is undefined if the lane is not idempotent. */
  transmit(link: Link, stamp: Stamp | undefined): Promise<Frame>
  succeed(response: Frame): void
  fail(error: LogloomError): void
  /** On STALE_PARTITIONS, rebuilds the item for resending with the same sequence number, or throws. */
  readonly renew?: (error: LogloomError) => void
  /** On STALE_PARTITIONS, returns the item to its owner. The lane drops it without settling it. */
  readonly recall?: ((error: LogloomError) => void) | undefined
  /**
   * Called when the item is refused. Returns true if the owner will replace it with smaller items. Until {@link
   * Lane.replace} is called or it fails, it keeps its position and is not {@link ready}.
   */
  readonly split?: (error: LogloomError) => boolean
}

interface Entry {
  readonly item: LaneItem
  sequence: number
  /** Incremented on each attempt, so that responses to abandoned attempts are ignored. */
  attempt: number
  inFlight: boolean
  inDoubt: boolean
  /** No attempt can be below this log position. */
  sentAfter: number
  /** Set once it has been resent with a new token. */
  wasDenied: boolean
  settled: boolean
}

const sequenceModulus = 2 ** 31
const headRejectionsMax = 3

export class Lane {
  /** Called when {@link isBusy} may have become false. */
  onProgress: () => void = () => {}
  readonly #connection: Connection
  readonly #ids: ProducerIdSource | undefined
  readonly #metadata: MetadataCache | undefined
  readonly #name: string
  #queue: Entry[] = []
  #window: Entry[] = []
  #id: ProducerId | undefined
  #acquiring = false
  /** Set when a sequence number is unused or lost. Later items need a new producer ID once the window is empty. */
  #needsNewId = false
  /** The ID that it has given up. */
  #formerId: ProducerId | undefined
  #nextSequence = 0
  /** The decisions that the broker has reported are below this log position. */
  #decidedBelow = 0
  #recovering = false
  #lostId = false
  /** Set if the next attempt needs only a new producer ID, and no backoff. */
  #retriesAtOnce = false
  /** Consecutive OUT_OF_ORDER_SEQUENCE errors for the oldest item, which has no predecessor left to resend. */
  #headRejections = 0
  #retries = 0
  #cancelRetry: (() => void) | undefined
  #lastError: LogloomError | undefined
  /**
   * When the last `retryAfterMs` ends. It counts from its arrival, since it includes the writes that were in flight.
   */
  #retryAtMs = Number.NEGATIVE_INFINITY
  #closedBy: LogloomError | undefined
  /** The last divergence that the window was checked against. */
  #divergence: LogloomError | undefined
  /** Deferred failure callbacks. They may reenter `pump`, so they run only once the lane's state is consistent. */
  #pendingFailures: (() => void)[] = []

  /** Without `ids`, retries may duplicate a request unless it `isIdempotent` itself. `name` is for error messages. */
  constructor(
    connection: Connection,
    ids: ProducerIdSource | undefined,
    name: string,
    metadata?: MetadataCache,
    isIdempotent = false,
  ) {
    this.#metadata = metadata
    this.#connection = connection
    this.#ids = ids
    this.#name = name
    connection.mayDuplicate ||= !ids && !isIdempotent
  }

  get idle(): boolean {
    return this.#queue.length === 0 && this.#window.length === 0
  }

  /** True if another item would have to wait for earlier ones. */
  get isBusy(): boolean {
    const depthMax = this.#connection.limits?.producerInFlightMax ?? 1
    return this.#queue.length > 0 || this.#window.length >= depthMax
  }

  push(item: LaneItem): void {
    if (this.#closedBy) {
      item.fail(this.#closedBy)
      return
    }
    this.#queue.push(entryOf(item))
    this.pump()
  }

  /** Replaces a split item with `items`. @returns false if the item is no longer in the lane */
  replace(original: LaneItem, items: () => readonly LaneItem[]): boolean {
    const at = this.#queue.findIndex(({ item }) => item === original)
    if (at < 0) return false
    this.#queue.splice(at, 1, ...items().map(entryOf))
    this.pump()
    return true
  }

  /** Sends whatever can be sent now. Call it after a reconnect and when an item becomes ready. */
  pump(): void {
    const { divergence } = this.#connection
    if (divergence && divergence !== this.#divergence) this.#onDivergence(divergence)
    this.#sendQueued()
    this.onProgress()
  }

  /** An attempt that can only be in the lost part is resent. A restored snapshot cannot deduplicate the others. */
  #onDivergence(divergence: LogloomError): void {
    const { event, position } = divergence.details
    this.#divergence = this.#lastError = divergence
    for (const entry of this.#window) entry.inDoubt &&= entry.sentAfter < Number(position)
    // The broker would reject the next sequence number, and a disconnect before that would leave its outcome unknown.
    if (this.#ids?.isAnonymous && this.#decidedBelow > Number(position)) this.#needsNewId = true
    const isOtherLog = event === 'snapshot' || event === 'replaced'
    const mayDuplicate = isOtherLog && this.#window.some(entry => entry.inDoubt)
    if (!mayDuplicate && !this.#ids?.isSuperseded(this.#id)) return
    this.#resetProducerId()
    this.#flushFailures()
  }

  #sendQueued(): void {
    const link = this.#connection.link
    if (!link || this.#closedBy || this.#cancelRetry || this.idle) return
    const { throttledMs } = this.#connection
    if (throttledMs > 0 && !this.#ids?.route) {
      this.#pumpAfter(throttledMs)
      return
    }
    if (this.#recovering) {
      if (this.#window.some(entry => entry.inFlight)) return
      this.#recovering = false
      for (const entry of this.#window) {
        if (!entry.settled) this.#transmit(entry, link)
      }
    }
    if (this.#queue.length === 0 || !this.#hasId()) return
    const depthMax = link.limits.producerInFlightMax
    // `transmit` may fail synchronously and change the lane's state, which ends the loop.
    while (this.#window.length < depthMax && !this.#recovering && !this.#needsNewId) {
      const entry = this.#queue[0]
      if (!entry?.item.ready) return
      this.#queue.shift()
      entry.sequence = this.#nextSequence
      this.#nextSequence = (entry.sequence + entry.item.count) % sequenceModulus
      this.#window.push(entry)
      this.#transmit(entry, link)
    }
  }

  /** Removes and returns the unsent items that match, in order. */
  recall(matches: (item: LaneItem) => boolean): readonly LaneItem[] {
    const recalled = this.#queue.filter(({ item }) => matches(item))
    this.#queue = this.#queue.filter(({ item }) => !matches(item))
    return recalled.map(({ item }) => item)
  }

  /** True if a matching item has been sent but has not settled. */
  hasInFlight(matches: (item: LaneItem) => boolean): boolean {
    return this.#window.some(({ item, settled }) => !settled && matches(item))
  }

  /** Rejects the items whose deadline has passed. */
  expire(nowMs: number): void {
    let broken = false
    for (const entry of this.#window) {
      if (entry.settled || entry.item.deadlineMs > nowMs) continue
      broken = true
      this.#fail(entry, this.#timeoutError(entry))
    }
    if (broken) this.#resetProducerId('an earlier request timed out')
    while (this.#queue[0] && this.#queue[0].item.deadlineMs <= nowMs) {
      const entry = this.#queue.shift() as Entry
      this.#fail(entry, this.#timeoutError(entry))
    }
    // The backoff was for the expired items. A new one would otherwise spend its timeout waiting for it.
    if (this.idle && nowMs >= this.#retryAtMs) {
      this.#cancelRetry?.()
      this.#cancelRetry = undefined
    }
    if (broken) this.pump()
    this.#flushFailures()
  }

  /** Rejects all current and future items. */
  close(error: LogloomError): void {
    if (this.#closedBy) return
    this.#closedBy = error
    this.#cancelRetry?.()
    const unsettled = [...this.#window.filter(entry => !entry.settled), ...this.#queue]
    this.#window = []
    this.#queue = []
    for (const entry of unsettled) {
      const uncertain = entry.inFlight || entry.inDoubt
      this.#fail(
        entry,
        uncertain
          ? outcomeUnknown(`${error.message}; the request had already been sent`, error)
          : error,
      )
    }
    this.#flushFailures()
  }

  #hasId(): boolean {
    if (!this.#ids) return true
    if (this.#needsNewId) {
      if (this.#window.length > 0) return false
      this.#needsNewId = false
      this.#formerId = this.#id ?? this.#formerId
      this.#id = undefined
      this.#nextSequence = 0
    }
    if (!this.#id) this.#acquireId(this.#ids)
    return this.#id !== undefined
  }

  #acquireId(ids: ProducerIdSource): void {
    if (this.#acquiring) return
    this.#acquiring = true
    const ready = this.#formerId ? ids.replace(this.#formerId) : ids.shared()
    ready.then(
      id => {
        this.#acquiring = false
        this.#id = id
        this.pump()
      },
      (error: unknown) => {
        this.#acquiring = false
        this.#lastError = asLogloomError(error)
        // A malformed response is retried, since another broker may send a valid one.
        const isRetriable = isTransient(error) || this.#lastError.code === 'BAD_FRAME'
        if (isRetriable) this.#retryLater()
        else this.#rejectQueued(this.#lastError)
      },
    )
  }

  /** Rejects all queued items after a non-retriable failure to get a producer ID. */
  #rejectQueued(error: LogloomError): void {
    const queued = this.#queue
    this.#queue = []
    for (const entry of queued) this.#fail(entry, error)
    this.#flushFailures()
  }

  #transmit(entry: Entry, link: Link): void {
    const attempt = ++entry.attempt
    entry.inFlight = true
    if (!entry.inDoubt) entry.sentAfter = link.channel.seen
    const { sequence } = entry
    const id = this.#id
    const stamp = id && { producerId: id.producerId, producerEpoch: id.producerEpoch, sequence }
    const onDenial = entry.wasDenied ? undefined : link.tokenRefresh?.denialHandler()
    entry.item.transmit(link, stamp).then(
      response => {
        if (entry.attempt !== attempt || entry.settled) return
        entry.inFlight = false
        entry.settled = true
        this.#decidedBelow = link.channel.seen
        this.#retries = 0
        this.#connection.retries.succeeded()
        this.#headRejections = 0
        entry.item.succeed(response)
        this.#advance()
      },
      async (error: unknown) => {
        // The entry stays in flight meanwhile, so that it is resent before the later ones.
        const hasNewToken = onDenial !== undefined && isDenial(error) && (await onDenial())
        const isRecreated =
          this.#divergence && isMissingTopic(error) && (await this.#metadata?.recreate(error))
        if (entry.attempt !== attempt || entry.settled) return
        entry.inFlight = false
        if (hasNewToken || isRecreated) {
          entry.wasDenied ||= hasNewToken
          this.#recovering = true
        } else this.#onError(entry, asLogloomError(error), link)
        this.#advance()
        this.#flushFailures()
      },
    )
  }

  #onError(entry: Entry, error: LogloomError, link: Link): void {
    this.#lastError = error
    const retryAtMs = this.#connection.clock.nowMs() + retryAfterOf(error)
    this.#retryAtMs = Math.max(this.#retryAtMs, retryAtMs)
    // Attempts that timed out here may still be running on the broker and count toward its in-flight limit.
    const isOverLimit = error.code === 'LIMIT_EXCEEDED' && this.#window.some(other => other.inDoubt)
    const isSelfFenced = error.code === 'PRODUCER_FENCED' && this.#ids?.isSuperseded(this.#id)
    const kind = isSelfFenced ? 'unknownProducer' : classifyFailure(error, entry.inDoubt)
    // The broker learns the epoch of a reused ID from its first batch, and knows none of the later ones until then.
    const isEarly = error.code === 'UNKNOWN_PRODUCER' && entry !== this.#head()
    switch (isOverLimit || isEarly ? 'retry' : kind) {
      case 'decided':
        this.#decidedBelow = link.channel.seen
        this.#fail(entry, error)
        return
      case 'refused':
        this.#onRefused(entry, error)
        return
      case 'outdated':
        this.#onStalePartitions(entry, error)
        return
      case 'unknownProducer':
        this.#lostId = true
        this.#recovering = true
        return
      case 'doubt':
        entry.inDoubt = true
        this.#recovering = true
        return
      case 'retry':
        this.#recovering = true
        if (error.code === 'OUT_OF_ORDER_SEQUENCE' && entry === this.#head()) {
          // The broker's and the lane's sequence numbers have diverged, for example because the topic was recreated or
          // the broker has forgotten the decision.
          // If the broker has none of this lane's sequence numbers, a retry cannot succeed.
          this.#retriesAtOnce =
            error.details['expected'] === 0 &&
            entry.sequence > 0 &&
            this.#ids?.isAnonymous === true &&
            !entry.inDoubt
          if (this.#retriesAtOnce || ++this.#headRejections >= headRejectionsMax)
            this.#lostId = true
        }
    }
  }

  #advance(): void {
    while (this.#window[0]?.settled) this.#window.shift()
    if (!this.#recovering) {
      this.pump()
      return
    }
    if (this.#window.some(entry => entry.inFlight)) return
    if (this.#lostId) this.#resetProducerId()
    if (this.#retriesAtOnce && !this.#cancelRetry) this.#pumpAfter(0)
    else this.#retryLater()
    this.#retriesAtOnce = false
  }

  #retryLater(): void {
    if (this.#cancelRetry || this.#closedBy) return
    // Without a link, pump() is called on reconnect.
    if (!this.#connection.link) return
    const retryAfterMs = Math.max(0, this.#retryAtMs - this.#connection.clock.nowMs())
    this.#pumpAfter(this.#connection.retries.delayMs(this.#retries++, retryAfterMs))
  }

  #pumpAfter(delayMs: number): void {
    this.#cancelRetry = this.#connection.clock.schedule(delayMs, () => {
      this.#cancelRetry = undefined
      this.pump()
    })
  }

  /**
   * Handles a rejection that did not consume the sequence number. Later items can then never take effect with their old
   * numbers, so they can safely move to a new producer ID, even if they are in doubt.
   */
  #onRefused(entry: Entry, error: LogloomError): void {
    const at = this.#window.indexOf(entry)
    const later = this.#window.slice(at + 1)
    if (entry.inDoubt) {
      // An earlier attempt may have taken effect, and so may the later items.
      this.#fail(entry, outcomeUnknown(error.message, error))
      if (this.#ids) this.#requeue(at, later)
      return
    }
    if (entry.item.split?.(error) === true) {
      entry.attempt++
      entry.settled = true
      if (this.#ids) this.#truncateAt(entry)
      this.#queue.unshift(entryOf(entry.item))
      return
    }
    this.#fail(entry, error)
    if (this.#ids) this.#truncateAt(entry)
  }

  /**
   * Removes an entry whose sequence number was not consumed. If it was the last entry, the next item reuses the number.
   * Otherwise the later items are resent with a new producer ID.
   */
  #truncateAt(entry: Entry): void {
    const at = this.#window.indexOf(entry)
    const later = this.#window.slice(at + 1)
    if (later.length === 0) {
      this.#window.pop()
      this.#nextSequence = entry.sequence
      return
    }
    for (const item of later) abandonAttempt(item)
    this.#requeue(at, later)
  }

  /**
   * Handles STALE_PARTITIONS. The log decides this deterministically, so no attempt has taken effect or ever will. The
   * same holds for the later items, so none of them is in doubt.
   */
  #onStalePartitions(entry: Entry, error: LogloomError): void {
    const { renew, recall } = entry.item
    entry.inDoubt = false
    if (renew) {
      try {
        renew(error)
        this.#recovering = true
      } catch (cause) {
        this.#onRefused(entry, asLogloomError(cause))
      }
      return
    }
    if (!recall) {
      this.#onRefused(entry, error)
      return
    }
    entry.attempt++
    entry.inFlight = false
    entry.settled = true
    if (this.#ids) this.#truncateAt(entry)
    recall(error)
  }

  /** Abandons the producer ID. Items known not to be written are resent with a new ID, and the others are rejected. */
  #resetProducerId(reason?: string): void {
    this.#lostId = false
    this.#headRejections = 0
    if (this.#ids) this.#requeue(0, [...this.#window], reason)
    else while (this.#window[0]?.settled) this.#window.shift()
  }

  /** Truncates the window at `at`. The `entries` that are not in doubt return to the front of the queue. */
  #requeue(
    at: number,
    entries: readonly Entry[],
    reason = 'its sequence number is no longer usable',
  ): void {
    this.#window.length = at
    this.#needsNewId = true
    const resend: Entry[] = []
    for (const entry of entries) {
      if (entry.settled) continue
      if (entry.inDoubt || entry.inFlight) {
        const cause = this.#connection.link?.divergence?.message ?? reason
        const message = `${this.#name}: sent without a response, and ${cause}`
        this.#fail(entry, outcomeUnknown(message, this.#lastError))
      } else resend.push(entry)
    }
    this.#queue = [...resend, ...this.#queue]
    if (this.#window.every(entry => entry.settled)) this.#recovering = false
  }

  #timeoutError(entry: Entry): LogloomError {
    if (!entry.inDoubt && !entry.inFlight) {
      return notSentError(
        `${this.#name}: not written before the delivery timeout`,
        this.#cause(),
        this.#connection.link !== undefined,
      )
    }
    return new LogloomError(
      'TIMEOUT',
      `${this.#name}: sent, but no response arrived before the delivery timeout`,
      { outcome: 'unknown' },
      { cause: this.#cause() },
    )
  }

  #head(): Entry | undefined {
    return this.#window.find(entry => !entry.settled)
  }

  #cause(): unknown {
    return this.#connection.link ? this.#lastError : (this.#connection.lastError ?? this.#lastError)
  }

  #fail(entry: Entry, error: LogloomError): void {
    entry.attempt++
    entry.inFlight = false
    entry.settled = true
    this.#pendingFailures.push(() => entry.item.fail(error))
  }

  #flushFailures(): void {
    for (let notify = this.#pendingFailures.shift(); notify; notify = this.#pendingFailures.shift())
      notify()
    this.onProgress()
  }
}

function entryOf(item: LaneItem): Entry {
  return {
    item,
    sequence: -1,
    attempt: 0,
    inFlight: false,
    inDoubt: false,
    sentAfter: 0,
    wasDenied: false,
    settled: false,
  }
}

function abandonAttempt(entry: Entry): void {
  entry.attempt++
  entry.inFlight = false
  entry.inDoubt = false
}

function outcomeUnknown(message: string, cause: unknown): LogloomError {
  return new LogloomError('OUTCOME_UNKNOWN', message, {}, { cause })
}
