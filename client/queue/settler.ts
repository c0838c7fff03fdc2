// Settles a member's records: it acknowledges, releases, dead-letters or drops them, and reports each failure.
//
// An outcome first waits for the writes that the application has begun for the record, whose lock is renewed meanwhile.
// A dead letter is written atomically with its acknowledgment. If that fails, the member still holds the record.
// Outcomes that the application does not await outlast an outage, so only a permanent error stops the queue.

import { type Backoff, backoffMs } from '../../wire/async/backoff.ts'
import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { hasCode, invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { type ClientClock, sleep } from '../base/clock.ts'
import { asLogloomError, isMissingTopic, isTransient } from '../base/failures.ts'
import type { WriteWait } from '../base/pending-writes.ts'
import { numberOption } from '../base/validate-number.ts'
import { formatValue } from '../base/values.ts'
import type { DeadLetters } from '../consumer/dead-letter.ts'
import type { AckBatcher } from './ack-batcher.ts'
import { type AckKind, ackOf, isLost, notHeld, rangesOf } from './ack-requests.ts'
import type { DefaultDeadLetters } from './default-dead-letters.ts'
import type { FullLogRetries } from './full-log-retries.ts'
import type { HeldRecord } from './held-record.ts'
import type { HeldRecords } from './held-records.ts'
import {
  type QueueErrorInfo,
  type QueueSettings,
  recordLockDurationMsMax,
  releaseDelayMsMax,
} from './queue-options.ts'
import type { QueueReporter } from './queue-reporter.ts'

export interface SettlerOptions {
  readonly clock: ClientClock
  readonly settings: QueueSettings
  readonly memberId: () => string
  readonly backoff: Backoff
  readonly concurrency: number | undefined
  readonly acks: AckBatcher
  readonly records: HeldRecords
  readonly deadLetters: Pick<DeadLetters, 'send'>
  readonly defaultDeadLetters: DefaultDeadLetters
  readonly fullLog: FullLogRetries
  /** Aborts when the queue starts to close. */
  readonly signal: AbortSignal
  readonly reporter: QueueReporter
  /** True once nothing can be sent any more. */
  readonly isClosed: () => boolean
  /** Receives the errors of acknowledgments that nobody awaits. */
  readonly onFailure: (error: LogloomError) => void
}

/** The acknowledgment of a longer attempt does not linger, because the next handler may block the event loop. */
const longAttemptMs = 100
const retryDelayMs = 100
const upgradeDelayMs = 60_000

export class Settler {
  readonly #options: SettlerOptions
  /** Work in progress that settles records. */
  readonly #sending = new Set<Promise<unknown>>()
  /** With one handler, dead letters keep the order of their failures. */
  readonly #inOrder: SerialQueue | undefined

  constructor(options: SettlerOptions) {
    this.#options = options
    this.#inOrder = options.concurrency === 1 ? new SerialQueue() : undefined
  }

  ack(held: HeldRecord): Promise<void> {
    return this.#acknowledge(held, 'accept', 0)
  }

  /** Acknowledges a record without waiting, which would limit a handler to one record per round trip. */
  ackInBackground(held: HeldRecord): void {
    held.isSettled = true
    const writes = held.writes?.pending()
    if (writes !== undefined) void this.#track(this.#acceptAfterWrites(held, writes))
    else this.#acceptAfterProgress(held)
  }

  /** Validates the delay here, because an invalid one would fail the other acknowledgments in the same request. */
  async nack(held: HeldRecord, requested: number | undefined): Promise<void> {
    const delayMs = durationOf('delayMs', requested ?? 0, 0, releaseDelayMsMax)
    return this.#isLastAttempt(held)
      ? this.reject(held, `delivered ${held.deliveryCount} times`)
      : this.#acknowledge(held, 'release', delayMs)
  }

  /** Has the record deferred when its handler ends. @throws INVALID_REQUEST */
  requestDefer(held: HeldRecord, requested: number): void {
    const ms = Math.round(requested)
    if (typeof requested !== 'number' || !(ms >= 0 && ms <= releaseDelayMsMax)) {
      // A failed job keeps only the message, so the remedy is part of it.
      throw invalidRequest(
        `retryLater: ms must be a number from 0 to ${releaseDelayMsMax}, not ${formatValue(requested)}; ` +
          'pass a duration, not a time',
        { field: 'ms' },
      )
    }
    held.deferMs = ms
  }

  /** Releases the record without counting the attempt, if its handler has requested that. */
  deferIfRequested(held: HeldRecord): void {
    if (held.deferMs === undefined || held.isSettled) return
    // If it fails, the record is redelivered when its lock expires.
    this.#acknowledge(held, 'defer', held.deferMs).catch((error: unknown) =>
      this.#options.reporter.reportOutcome(held, error, 'retry'),
    )
  }

  /** Dead-letters the record, or drops it with `deadLetter: false`. */
  async reject(held: HeldRecord, error: unknown, isRetried = false): Promise<void> {
    const { reporter, settings } = this.#options
    let outcome: QueueErrorInfo['outcome'] = 'dropped'
    try {
      if (settings.deadLetter === false) await this.#acknowledge(held, 'reject', 0)
      else if (await this.#deadLetter(held, error, isRetried)) outcome = 'deadLetter'
    } catch (cause) {
      if (!hasCode(cause, ['UNKNOWN_OP'])) throw cause
      // A broker of the previous release cannot move the record. It stays in the queue until that is upgraded.
      await this.#acknowledge(held, 'release', upgradeDelayMs)
      outcome = 'retry'
    }
    reporter.reportOutcome(held, error, outcome)
  }

  /** @returns false if retention has deleted the record, so that the broker could not copy it */
  #deadLetter(held: HeldRecord, error: unknown, isRetried: boolean): Promise<boolean> {
    const { clock, deadLetters, defaultDeadLetters, fullLog, settings } = this.#options
    const { deadLetter, group } = settings
    const { raw, deliveryCount } = held
    const mayWait = (cause: unknown) =>
      (isRetried || clock.nowMs() < held.deadlineMs) && this.#reportIfTransient(cause)
    const once = async (ack: Frame): Promise<boolean> => {
      if (!deadLetter) return defaultDeadLetters.send(held, ack['memberId'] as string, error)
      const send = () => deadLetters.send(deadLetter, raw, { group, deliveryCount, error }, ack)
      await (this.#inOrder?.run(send) ?? send())
      return true
    }
    const write = (ack: Frame) => fullLog.send(raw, () => once(ack), mayWait)
    const send = isRetried ? (ack: Frame) => this.#retryTransient(() => write(ack)) : write
    return this.acknowledgeWith([held], send, 'deadLettered')
  }

  /**
   * Ends a failed attempt: releases the record with backoff, or rejects it after its last attempt or if `isFinal`.
   * @throws the error from the acknowledgment or the dead letter, if it is permanent
   */
  async fail(held: HeldRecord, error: unknown, isFinal = false): Promise<void> {
    const { backoff, records, reporter } = this.#options
    const isLast = isFinal || this.#isLastAttempt(held)
    try {
      if (isLast) return await this.reject(held, error, true)
      await this.#acknowledge(
        held,
        'release',
        Math.round(backoffMs(backoff, held.deliveryCount - 1)),
      )
      reporter.reportOutcome(held, error, 'retry')
    } catch (cause) {
      reporter.reportOutcome(held, error, 'retry')
      if (!isLast && asLogloomError(cause).code === 'LIMIT_EXCEEDED') {
        // The group has too many delayed records. This one is redelivered when its lock expires.
        records.lose(held, asLogloomError(cause))
        return
      }
      if (!held.isSettled) records.abandon(held)
      if (!isLost(cause, held.raw) && !this.#reportIfTransient(cause)) throw cause
    }
  }

  /** Like {@link fail}, without keeping a handler's slot for a round trip. */
  failInBackground(held: HeldRecord, error: unknown, isFinal = false): void {
    const { onFailure } = this.#options
    void this.#track(
      this.fail(held, error, isFinal).catch((cause: unknown) => onFailure(asLogloomError(cause))),
    )
  }

  /**
   * Moves the attempt's deadline, and has the broker keep the lock until then while this member is connected. It
   * shortens neither. The lock is always renewed, to confirm that it is still held.
   */
  async extend(held: HeldRecord, requested: number): Promise<void> {
    const ms = durationOf('ms', requested, 1, recordLockDurationMsMax)
    const { acks, clock, records, settings } = this.#options
    if (held.isSettled) throw notHeld(held.raw, settings.group)
    const sentMs = clock.nowMs()
    held.deadlineMs = Math.max(held.deadlineMs, sentMs + ms)
    held.extendedUntilMs = Math.max(held.extendedUntilMs ?? 0, sentMs + ms)
    const renewal = records.renewalOf(held, sentMs)
    await acks.add(renewal)
    held.lockedUntilMs = Math.max(held.lockedUntilMs, sentMs + renewal.ms)
  }

  /** Calls `send` with the `ack` field of a publish that acknowledges the records. They are settled if it resolves. */
  async acknowledgeWith<R>(
    records: readonly HeldRecord[],
    send: (ack: Frame) => Promise<R>,
    type: AckKind = 'accept',
  ): Promise<R> {
    for (const held of records)
      if (held.isSettled) throw notHeld(held.raw, this.#options.settings.group)
    for (const held of records) held.isSettled = true
    return this.#track(this.#sendWith(records, send, type))
  }

  /** Resolves when all acknowledgments so far have completed. Their errors go to those who sent them. */
  async flush(): Promise<void> {
    do {
      await Promise.allSettled([this.#options.acks.flush(), ...this.#sending])
      await this.#options.acks.flush()
    } while (this.#sending.size > 0)
  }

  #track<R>(work: Promise<R>): Promise<R> {
    this.#sending.add(work)
    const forget = (): boolean => this.#sending.delete(work)
    work.then(forget, forget)
    return work
  }

  async #acceptAfterWrites(held: HeldRecord, writes: WriteWait): Promise<void> {
    const { isClosed, records, reporter, settings } = this.#options
    const error = await writes.flush()
    if (!records.has(held)) {
      if (!isClosed()) reporter.reportLost(held, notHeld(held.raw, settings.group))
    } else if (error === undefined) this.#acceptAfterProgress(held)
    else this.#failAfterWrite(held, error)
  }

  #acceptAfterProgress(held: HeldRecord): void {
    if (held.pendingWrite === undefined) this.#accept(held)
    else this.#acceptAfter(held, held.pendingWrite)
  }

  /** The attempt fails as if its handler had awaited the write, unless a close has interrupted that. */
  #failAfterWrite(held: HeldRecord, error: LogloomError): void {
    const { records, signal } = this.#options
    held.isSettled = false
    if (signal.aborted) records.abandon(held)
    else this.failInBackground(held, error)
  }

  /**
   * Waits before an outcome is sent.
   * @throws INVALID_RECORD_STATE if it was lost meanwhile; for an accept, the error of a write that has timed out
   */
  async #awaitWrites(held: HeldRecord, writes: WriteWait, isAccepted: boolean): Promise<void> {
    const { records, settings } = this.#options
    const error = await writes.flush()
    if (!records.has(held)) throw notHeld(held.raw, settings.group)
    if (error !== undefined && isAccepted) throw error
  }

  #accept(held: HeldRecord): void {
    const { acks, clock, onFailure, records, reporter } = this.#options
    records.remove(held)
    const isUrgent = records.size === 0 || clock.nowMs() - (held.deliveredMs ?? 0) >= longAttemptMs
    acks.enqueue(ackOf(held, 'accept'), isUrgent, error => {
      if (error === undefined) return
      if (this.#reportIfTransient(error)) {
        // Otherwise a release could overtake the retry.
        records.add(held)
        this.#acceptAfter(held, sleep(clock, retryDelayMs))
        return
      }
      held.abort(error)
      if (isLost(error, held.raw)) reporter.reportLost(held, error)
      else onFailure(error)
    })
  }

  #acceptAfter(held: HeldRecord, wait: Promise<unknown>): void {
    const accept = (): void => this.#accept(held)
    void this.#track(wait.then(accept, accept))
  }

  /** Giving up would run the handler again after its last attempt. */
  async #retryTransient<R>(send: () => Promise<R>): Promise<R> {
    for (; ; await sleep(this.#options.clock, retryDelayMs)) {
      try {
        return await send()
      } catch (error) {
        if (!this.#reportIfTransient(error)) throw error
      }
    }
  }

  #reportIfTransient(error: unknown): boolean {
    const { isClosed, reporter } = this.#options
    const mayPass = isTransient(error) || asLogloomError(error).code === 'STORAGE_FULL'
    if (isClosed() || !mayPass || isMissingTopic(error)) return false
    reporter.warn(
      'unavailable',
      () => `cannot store the outcome of a record yet: ${asLogloomError(error).message}`,
    )
    return true
  }

  #isLastAttempt({ deliveryCount }: HeldRecord): boolean {
    return deliveryCount >= this.#options.settings.deliveryCountLimit
  }

  async #sendWith<R>(
    settled: readonly HeldRecord[],
    send: (ack: Frame) => Promise<R>,
    type: AckKind,
  ): Promise<R> {
    const { memberId, records, settings } = this.#options
    const acks = settled.map(held => ackOf(held, type))
    try {
      const waits = settled.flatMap(held => {
        const writes = held.writes?.pending()
        return writes ? [this.#awaitWrites(held, writes, type === 'accept')] : []
      })
      if (waits.length > 0) await Promise.all(waits)
      const sent = await send({
        group: settings.group,
        memberId: memberId(),
        records: rangesOf(acks),
      })
      for (const held of settled) records.remove(held)
      return sent
    } catch (error) {
      for (const held of settled) held.isSettled = false
      throw error
    }
  }

  #acknowledge(held: HeldRecord, type: AckKind, ms: number): Promise<void> {
    if (held.isSettled) return Promise.reject(notHeld(held.raw, this.#options.settings.group))
    held.isSettled = true
    const writes = held.writes?.pending()
    if (writes === undefined) return this.#send(held, type, ms)
    const sent = this.#awaitWrites(held, writes, type === 'accept').then(
      () => this.#send(held, type, ms),
      (error: LogloomError) => {
        if (this.#options.records.has(held)) this.#failAfterWrite(held, error)
        throw error
      },
    )
    return this.#track(sent)
  }

  async #send(held: HeldRecord, type: AckKind, ms: number): Promise<void> {
    const { acks, records } = this.#options
    records.remove(held)
    try {
      await acks.add(ackOf(held, type, ms))
    } catch (error) {
      const failure = asLogloomError(error)
      if (type === 'release' && failure.code === 'LIMIT_EXCEEDED') {
        // The release was rejected, so this member still holds the record and can settle it another way.
        held.isSettled = false
        records.add(held)
      } else {
        held.abort(failure)
        // The broker may still have it locked.
        if (isTransient(failure) && ms === 0) records.abandon(held)
      }
      throw error
    }
  }
}

/** Validates a duration and rounds it to whole ms. @throws INVALID_REQUEST if it is missing or out of range */
const durationOf = (name: string, ms: number, min: number, max: number): number =>
  numberOption(name, ms ?? Number.NaN, min, min, max)
