// Settles a member's records: it acknowledges, releases, dead-letters or drops them, and reports each failure.
//
// A dead letter is written atomically with its acknowledgment. If that fails, the member still holds the record.

import { type Backoff, backoffMs } from '../../wire/async/backoff.ts'
import type { Frame, LogloomError } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import { asLogloomError } from '../base/failures.ts'
import { numberOption } from '../base/validate-number.ts'
import type { DeadLetters } from '../consumer/dead-letter.ts'
import { type AckBatcher, type AckKind, ackOf, notHeld, rangesOf } from './ack-batcher.ts'
import type { FailureReporter } from './failure-reporter.ts'
import type { HeldRecord } from './held-record.ts'
import type { HeldRecords } from './held-records.ts'
import { type QueueSettings, recordLockDurationMsMax, releaseDelayMsMax } from './queue-options.ts'

export interface SettlerOptions {
  readonly clock: ClientClock
  readonly settings: QueueSettings
  readonly memberId: string
  readonly backoff: Backoff
  readonly acks: AckBatcher
  readonly records: HeldRecords
  readonly deadLetters: Pick<DeadLetters, 'send'>
  readonly reporter: FailureReporter
  /** Receives the errors of acknowledgments that nobody awaits. */
  readonly onFailure: (error: LogloomError) => void
}

export class Settler {
  readonly #options: SettlerOptions
  /** In-flight appends that acknowledge records. */
  readonly #sending = new Set<Promise<unknown>>()

  constructor(options: SettlerOptions) {
    this.#options = options
  }

  ack(held: HeldRecord): Promise<void> {
    return this.#acknowledge(held, 'accept', 0)
  }

  /** Acknowledges a record without waiting, which would limit a handler to one record per round trip. */
  ackInBackground(held: HeldRecord): void {
    const { acks, records, onFailure } = this.#options
    held.isSettled = true
    records.remove(held)
    acks.enqueue(ackOf(held, 'accept'), records.size === 0, error => {
      if (error === undefined) return
      held.abort(error)
      if (!isLost(error)) onFailure(error)
    })
  }

  /** Validates the delay here, because an invalid one would fail the other acknowledgments in the same request. */
  async nack(held: HeldRecord, requested: number | undefined): Promise<void> {
    const delayMs = durationOf('delayMs', requested ?? 0, 0, releaseDelayMsMax)
    return this.#isLastAttempt(held)
      ? this.reject(held, `delivered ${held.deliveryCount} times`)
      : this.#acknowledge(held, 'release', delayMs)
  }

  /** Dead-letters the record, or drops it if there is no dead-letter topic. */
  async reject(held: HeldRecord, error: unknown): Promise<void> {
    const { deadLetters, reporter, settings } = this.#options
    const { deadLetter, group } = settings
    const { raw, deliveryCount } = held
    if (deadLetter === undefined) await this.#acknowledge(held, 'reject', 0)
    else {
      const send = (ack: Frame) =>
        deadLetters.send(deadLetter, raw, { group, deliveryCount, error }, ack)
      await this.acknowledgeWith([held], send, held.hasIsolation ? 'deadLettered' : 'accept')
    }
    reporter.report(held, error, deadLetter === undefined ? 'dropped' : 'deadLetter')
  }

  /**
   * Ends a failed attempt: releases the record with backoff, or rejects it after its last attempt or if `isFinal`.
   * @throws the error from the acknowledgment or the dead letter, unless another member has acquired the record
   */
  async fail(held: HeldRecord, error: unknown, isFinal = false): Promise<void> {
    const { backoff, records, reporter } = this.#options
    const isLast = isFinal || this.#isLastAttempt(held)
    try {
      if (isLast) return await this.reject(held, error)
      await this.#acknowledge(
        held,
        'release',
        Math.round(backoffMs(backoff, held.deliveryCount - 1)),
      )
      reporter.report(held, error, 'retry')
    } catch (cause) {
      reporter.report(held, error, 'retry')
      if (!isLast && asLogloomError(cause).code === 'LIMIT_EXCEEDED') {
        // Too many records are delayed, so this one is redelivered when its lock expires.
        records.lose(held)
        return
      }
      if (!held.isSettled) records.abandon(held)
      if (!isLost(cause)) throw cause
    }
  }

  async extend(held: HeldRecord, requested: number): Promise<void> {
    const ms = durationOf('ms', requested, 1, recordLockDurationMsMax)
    const { acks, clock, settings } = this.#options
    if (held.isSettled) throw notHeld(held.raw, settings.group)
    const sentMs = clock.nowMs()
    held.deadlineMs = Math.max(held.deadlineMs, sentMs + ms)
    await acks.add(ackOf(held, 'renew', ms))
    held.lockedUntilMs = sentMs + ms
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
    const sent = this.#sendWith(records, send, type)
    this.#sending.add(sent)
    const forget = (): boolean => this.#sending.delete(sent)
    sent.then(forget, forget)
    return sent
  }

  /** Resolves when all acknowledgments so far have completed. Their errors go to those who sent them. */
  async flush(): Promise<void> {
    await Promise.allSettled([this.#options.acks.flush(), ...this.#sending])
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
      const sent = await send({ group: settings.group, memberId, records: rangesOf(acks) })
      for (const held of settled) records.remove(held)
      return sent
    } catch (error) {
      for (const held of settled) held.isSettled = false
      throw error
    }
  }

  async #acknowledge(held: HeldRecord, type: AckKind, ms: number): Promise<void> {
    const { acks, records, settings } = this.#options
    if (held.isSettled) throw notHeld(held.raw, settings.group)
    held.isSettled = true
    records.remove(held)
    try {
      await acks.add(ackOf(held, type, ms))
    } catch (error) {
      const failure = asLogloomError(error)
      if (type === 'release' && failure.code === 'LIMIT_EXCEEDED') {
        // The release was rejected, so this member still holds the record and can settle it another way.
        held.isSettled = false
        records.add(held)
      } else held.abort(failure)
      throw error
    }
  }
}

/** Whether the error means that another member has acquired the record. */
const isLost = (error: unknown): boolean => asLogloomError(error).code === 'INVALID_RECORD_STATE'

/** Validates a duration and rounds it to whole ms. @throws INVALID_REQUEST if it is missing or out of range */
const durationOf = (name: string, ms: number, min: number, max: number): number =>
  numberOption(name, ms ?? Number.NaN, min, min, max)
