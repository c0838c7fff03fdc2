// Outgoing records, and the tickets that report their acks.
//
// A ticket creates its promise lazily, and an ignored failure never causes an unhandled rejection. Tickets learn their
// result from an `Outcome`, of which there is one per batch.

import type { Frame, HeadersInput, LogloomError } from '../../wire/index.ts'
import type { PendingWrite, WriteTicket } from './pending-writes.ts'
import type { Lsn, Offset, TopicPartition } from './positions.ts'

/**
 * A record to send. String keys and values are stored as UTF-8. A null or omitted value makes the record a tombstone;
 * an explicit `value: undefined` is rejected.
 */
export interface OutgoingRecord<T> {
  readonly key?: string | Uint8Array | null | undefined
  readonly value?: T | null
  readonly headers?: HeadersInput | undefined
  /** Unix time in ms. Default: now. */
  readonly timestamp?: number | undefined
}

/** The acknowledgment of a record: where and when it was written. With `acks: 0`, `offset` and `lsn` are −1. */
export interface Ack extends TopicPartition {
  readonly offset: Offset
  /** Position in the shared log at which the record took effect. */
  readonly lsn: Lsn
  /** When the record was appended to the log, as Unix time in ms. */
  readonly timestamp: number
  /** Present if a log switch delayed the record. Gives the sealed segment and the length of the delay. */
  readonly sealedAndRetried?: SealMet
  /**
   * Present if an earlier write had the same `idempotencyKey`. If that write went to another broker, or preceded a
   * restart of this one, `partition`, `offset`, `lsn` and `timestamp` are −1.
   */
  readonly replayed?: true
}

/** A log reconfiguration that delayed a request. */
export interface SealMet {
  /** Index of the sealed segment. */
  readonly index: number
  readonly pauseMs: number
}

/** Extracts an ack's `sealedAndRetried` field from a response. */
export function sealedAndRetriedOf(response: Frame): Pick<Ack, 'sealedAndRetried'> {
  const seal = response['sealedAndRetried']
  return seal === undefined ? {} : { sealedAndRetried: seal as SealMet }
}

/** Lists the fields, because a spread would cost more than the rest of a record's acknowledgment. */
export function ackOf(
  { topic, partition }: TopicPartition,
  offset: Offset,
  { lsn, timestamp, sealedAndRetried }: Omit<Ack, keyof TopicPartition | 'offset'>,
): Ack {
  return sealedAndRetried === undefined
    ? { topic, partition, offset, lsn, timestamp }
    : { topic, partition, offset, lsn, timestamp, sealedAndRetried }
}

/** A handle to a record that was passed to {@link Producer.enqueue}. */
export interface Ticket {
  /**
   * Resolves when the record is acknowledged, and rejects if it fails. Reading this property makes the failure yours to
   * handle: `flush` and `close` do not report it, and it never causes an unhandled rejection.
   */
  readonly acked: Promise<Ack>
}

/** The number of failed records that nobody has observed. */
export interface FailureCount {
  readonly count: number
  subtract(observed: number): void
}

/** Counts the failures of records whose tickets have not been read. */
export interface FailureCounter {
  add(error: LogloomError, count: number): FailureCount
}

/** A record's batch outcome, and its index in that batch. */
export interface BatchSlot {
  readonly outcome: Outcome
  readonly index: number
}

/** The shared outcome of a batch of consecutive records. */
export class Outcome {
  /** The first record's ack, set on success. */
  first: Ack | undefined
  error: LogloomError | undefined
  /** The records' new slots, if they were moved to other batches. */
  #slots: readonly BatchSlot[] | undefined
  #isMoved = false
  #callbacks: (() => void)[] | undefined
  /** Tickets that are being awaited. There can be one per record, so they are stored without closures. */
  #tickets: PendingTicket[] | undefined
  /** The records whose failure nobody would learn of, and where it is counted. */
  #unobserved = 0
  #counter: FailureCounter | undefined
  #failures: FailureCount | undefined

  get settled(): boolean {
    return this.first !== undefined || this.error !== undefined || this.#isMoved
  }

  /** The slot that now determines the outcome of record `index`. */
  slotOf(index: number): BatchSlot {
    return this.#slots?.[index] ?? { outcome: this, index }
  }

  /** Moves the records to slots in other batches, in order. This outcome settles once all of those have. */
  move(slots: readonly BatchSlot[]): void {
    this.#slots = slots
    const outcomes = new Set(slots.map(({ outcome }) => outcome))
    let open = outcomes.size
    for (const outcome of outcomes)
      outcome.whenSettled(() => {
        if (--open > 0) return
        this.#isMoved = true
        this.#wake()
      })
  }

  /** Calls `callback` when the outcome settles, or immediately if it already has. */
  whenSettled(callback: () => void): void {
    if (this.settled) callback()
    else if (this.#callbacks) this.#callbacks.push(callback)
    else this.#callbacks = [callback]
  }

  /** Like {@link whenSettled}, for a ticket. */
  subscribe(ticket: PendingTicket): void {
    if (this.settled) ticket.settle()
    else if (this.#tickets) this.#tickets.push(ticket)
    else this.#tickets = [ticket]
  }

  /** Adds a record whose failure goes to `counter`, unless {@link observe} is called for it. */
  addUnobserved(counter: FailureCounter): void {
    if (this.error) this.#failures = counter.add(this.error, 1)
    this.#counter = counter
    this.#unobserved++
  }

  observe(): void {
    this.#unobserved--
    this.#failures?.subtract(1)
  }

  /** False once `flush` or `close` has reported the failures. */
  get isUnreported(): boolean {
    return this.#failures?.count !== 0
  }

  #countFailures(): void {
    if (this.#unobserved === 0 || this.first) return
    const errors = this.#slots?.flatMap((_, index) => this.#errorOf(index) ?? [])
    const error = this.error ?? errors?.[0]
    const count = Math.min(this.#unobserved, errors?.length ?? this.#unobserved)
    if (error) this.#failures ??= this.#counter?.add(error, count)
  }

  #errorOf(index: number): LogloomError | undefined {
    const slot = this.#slots?.[index]
    return slot ? slot.outcome.#errorOf(slot.index) : this.error
  }

  succeed(first: Ack): void {
    this.first = first
    this.#wake()
  }

  fail(error: LogloomError): void {
    this.error = error
    this.#wake()
  }

  #wake(): void {
    this.#countFailures()
    const tickets = this.#tickets
    const callbacks = this.#callbacks
    this.#tickets = undefined
    this.#callbacks = undefined
    if (tickets) for (const ticket of tickets) ticket.settle()
    if (callbacks) for (const callback of callbacks) callback()
  }
}

/** A ticket that is bound to an outcome once its record is batched. Keep it small: a million can exist at once. */
export class PendingTicket implements Ticket, WriteTicket {
  #outcome: Outcome | undefined
  #index = 0
  #promise: Promise<Ack> | undefined
  #resolve: ((ack: Ack) => void) | undefined
  #reject: ((error: Error) => void) | undefined
  #write: PendingWrite | undefined
  /** Undefined once the failure has a receiver. */
  #counter: FailureCounter | undefined

  /** The ticket ends `write` with its result. A failure goes to `counter`, unless {@link acked} is read. */
  constructor(write?: PendingWrite, counter?: FailureCounter) {
    this.#write = write
    this.#counter = counter
  }

  /** Binds the ticket to record `index` of the batch that `outcome` describes. */
  bind(outcome: Outcome, index: number): void {
    this.#outcome = outcome
    this.#index = index
    if (this.#counter) outcome.addUnobserved(this.#counter)
    if (this.#resolve || this.#write) outcome.subscribe(this)
  }

  get acked(): Promise<Ack> {
    this.observe()
    return this.result
  }

  get isUnobserved(): boolean {
    return this.#counter !== undefined && this.#outcome?.isUnreported !== false
  }

  observe(): void {
    if (this.#counter) this.#outcome?.observe()
    this.#counter = undefined
  }

  /** Like {@link acked}, for the SDK's own use, which is no receiver of a failure. */
  get result(): Promise<Ack> {
    if (!this.#promise) this.toPromise().catch(() => {})
    return this.#promise as Promise<Ack>
  }

  /** Like {@link acked}, except that an ignored failure is an unhandled rejection. */
  toPromise(): Promise<Ack> {
    this.#promise = new Promise((resolve, reject) => this.listen(resolve, reject))
    return this.#promise
  }

  /** Reports the result without a promise. Do not use {@link acked} as well. */
  listen(resolve: (ack: Ack) => void, reject: (error: Error) => void): void {
    this.#resolve = resolve
    this.#reject = reject
    this.#outcome?.subscribe(this)
  }

  /** Rejects a record that never made it into a batch. */
  fail(error: Error): void {
    this.endWrite(error)
    this.#reject?.(error)
  }

  /** Idempotent. */
  endWrite(error?: Error): void {
    const write = this.#write
    this.#write = undefined
    write?.end(error, this)
  }

  /** Called by its outcome. */
  settle(): void {
    if (this.#outcome) this.#finish({ outcome: this.#outcome, index: this.#index })
  }

  #finish({ outcome, index }: BatchSlot): void {
    const slot = outcome.slotOf(index)
    // The record was moved, possibly more than once.
    if (slot.outcome !== outcome) {
      this.#finish(slot)
      return
    }
    const { first, error } = outcome
    this.endWrite(error)
    if (error) this.#reject?.(error)
    else if (first) {
      const offset = (first.offset < 0 ? first.offset : first.offset + index) as Offset
      this.#resolve?.(index === 0 ? first : ackOf(first, offset, first))
    }
  }
}
