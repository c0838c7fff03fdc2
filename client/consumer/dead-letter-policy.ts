// Decides where a consumer sends records that it cannot process, because their handler kept failing or their value
// cannot be decoded.
//
// A consumer never reads its own dead-letter topics, even if its pattern matches them.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { isUnnamedDeadLetterTopic } from '../../wire/dead-letters.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { type LogloomError, warn } from '../../wire/index.ts'
import { sleep } from '../base/clock.ts'
import { isTransient } from '../base/failures.ts'
import { topicName, unwrapTopic } from '../base/topic.ts'
import type { Connection } from '../connection/connection.ts'
import type { OnInvalid } from '../reader/read-options.ts'
import type { ConsumerSettings } from './consumer-options.ts'
import { checkDeadLetterTopic, type DeadLetters } from './dead-letter.ts'
import { ConsumerRecord } from './group-record.ts'
import type { GroupReporter } from './group-reporter.ts'
import { originalOf, withOriginalPosition } from './replayed-record.ts'
import type { GiveUp, RunOptions } from './runner.ts'
import type { StoredBatches } from './stored-batches.ts'

export class DeadLetterPolicy {
  readonly #deadLetters: DeadLetters
  readonly #settings: ConsumerSettings
  readonly #connection: Connection
  readonly #reporter: GroupReporter
  /** True from a warning until a dead letter is written. */
  #hasWarned = false
  /** This consumer's dead-letter topics. */
  readonly #topics = new Set<string>()
  /** The dead-letter handler of `run`. Records are decoded only once the application consumes, so it is set by then. */
  onFailure: GiveUp | undefined
  /** True if that handler writes the stored bytes of records to a topic. */
  needsBytes = false

  constructor(
    deadLetters: DeadLetters,
    settings: ConsumerSettings,
    connection: Connection,
    reporter: GroupReporter,
  ) {
    this.#reporter = reporter
    this.#connection = connection
    this.#deadLetters = deadLetters
    this.#settings = settings
    const { onInvalid } = settings
    if (typeof onInvalid === 'object') this.#topics.add(onInvalid.deadLetter)
  }

  get topics(): readonly string[] {
    return [...this.#topics]
  }

  /** Call this once the application consumes. */
  open(): void {
    for (const topic of this.#topics)
      this.#deadLetters.openExisting(topic, this.#settings.groupId, this.#reporter)
  }

  /** True if this consumer writes dead letters to the topic, or its pattern matches those of queues by accident. */
  isDeadLetterTopic(topic: string): boolean {
    const { pattern, topics } = this.#settings
    if (this.#topics.has(topic)) return true
    return (
      pattern !== undefined && isUnnamedDeadLetterTopic(topic, topics.map(topicName), [pattern])
    )
  }

  /** The dead-letter handler for records whose handler failed. @throws INVALID_REQUEST, INVALID_TOPIC_NAME */
  forHandler(given: RunOptions['deadLetter'], topics: readonly string[]): GiveUp | undefined {
    const deadLetter = unwrapTopic(given)
    if (deadLetter === undefined || typeof deadLetter === 'function') return deadLetter
    checkDeadLetterTopic(deadLetter, topics)
    this.#topics.add(deadLetter)
    this.needsBytes = true
    this.#reporter.deadLetterTopic = deadLetter
    const { groupId: group } = this.#settings
    return async (record, error) => {
      const raw = await (ConsumerRecord.storedOf(record) as StoredBatches).read(
        ConsumerRecord.storedOffset(record),
      )
      await this.#withRetry(deadLetter, record.signal, () =>
        this.#deadLetters.send(deadLetter, raw, { group, error }),
      )
    }
  }

  /** The reader's policy for undecodable records: `onInvalid` if set, otherwise the dead-letter handler of `run`. */
  forReader(abort: AbortController, stored: () => StoredBatches | undefined): OnInvalid {
    const { onInvalid, groupId: group } = this.#settings
    if (typeof onInvalid === 'object')
      return async (record, error) => {
        await this.#withRetry(onInvalid.deadLetter, abort.signal, () =>
          this.#deadLetters.send(onInvalid.deadLetter, record, { group, error }),
        )
        this.#reporter.reportOutcome(originalOf(record), error, 'deadLetter', {
          to: onInvalid.deadLetter,
        })
      }
    if (typeof onInvalid === 'function')
      return (record, error) => onInvalid(withOriginalPosition(record), error)
    if (onInvalid !== undefined) return onInvalid
    return async (record, error: LogloomError) => {
      if (this.onFailure === undefined) throw error
      // Its `commit` is a no-op because earlier records may still be in flight. A later commit covers it.
      await this.onFailure(new ConsumerRecord(record, abort.signal, { stored: stored() }), error)
      this.#reporter.reportOutcome(record, error, 'deadLetter')
    }
  }

  /** Outlasts any outage. @throws a permanent error, or the last transient one once `signal` has aborted */
  async #withRetry(topic: string, signal: AbortSignal, write: () => Promise<void>): Promise<void> {
    const { backoff, clock } = this.#connection
    for (let attempt = 0; ; attempt++) {
      try {
        await write()
        this.#hasWarned = false
        return
      } catch (error) {
        if (!isTransient(error)) throw error
        await sleep(clock, fullJitterMs(attempt, backoff, clock), signal)
        if (signal.aborted) throw error
        if (this.#hasWarned) continue
        this.#hasWarned = true
        warn(
          `cannot write a dead letter to ${topic}, retrying: ${String(error)}`,
          'LOGLOOM_CONNECTION',
        )
      }
    }
  }
}

/** Wraps a dead-letter function, which may have been written as if it chose a topic. The record would be lost. */
export function rejectTopicName(deadLetter: GiveUp): GiveUp {
  return (record, error) => {
    const result = deadLetter(record, error)
    if (typeof result !== 'string') return result
    throw invalidRequest(
      'deadLetter returned a string, but such a function must store the record itself',
      {
        field: 'deadLetter',
        hint: 'pass the name of a topic instead of a function, or return nothing once the record is stored',
      },
    )
  }
}
