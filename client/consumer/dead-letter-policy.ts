// Decides where a consumer sends records that it cannot process, because their handler kept failing or their value
// cannot be decoded.
//
// A consumer never reads its own dead-letter topics, even if its pattern matches them.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { type LogloomError, warn } from '../../wire/index.ts'
import { sleep } from '../base/clock.ts'
import { isTransient } from '../base/failures.ts'
import { unwrapTopic } from '../base/topic.ts'
import type { Connection } from '../connection/connection.ts'
import type { OnInvalid } from '../reader/read-options.ts'
import type { ConsumerSettings } from './consumer-options.ts'
import { checkDeadLetterTopic, type DeadLetters } from './dead-letter.ts'
import { ConsumerRecord } from './group-record.ts'
import type { HeldPartition } from './held-partition.ts'
import type { FailureHandler, RunOptions } from './runner.ts'

export class DeadLetterPolicy {
  readonly #deadLetters: DeadLetters
  readonly #settings: ConsumerSettings
  readonly #connection: Connection
  /** True from a warning until a dead letter is written. */
  #hasWarned = false
  /** This consumer's dead-letter topics. */
  readonly #topics = new Set<string>()
  /** The dead-letter handler of `run`. Records are decoded only once the application consumes, so it is set by then. */
  onFailure: FailureHandler | undefined

  constructor(deadLetters: DeadLetters, settings: ConsumerSettings, connection: Connection) {
    this.#connection = connection
    this.#deadLetters = deadLetters
    this.#settings = settings
    const { onInvalid } = settings
    if (typeof onInvalid === 'object') this.#topics.add(onInvalid.deadLetter)
  }

  /** True if this consumer writes dead letters to the topic. */
  isDeadLetterTopic(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /** The dead-letter handler for records whose handler failed. @throws INVALID_REQUEST, INVALID_TOPIC_NAME */
  forHandler(
    given: RunOptions['deadLetter'],
    topics: readonly string[],
  ): FailureHandler | undefined {
    const deadLetter = unwrapTopic(given)
    if (deadLetter === undefined) return undefined
    if (typeof deadLetter === 'function') return (record, error) => deadLetter(record, error)
    checkDeadLetterTopic(deadLetter, topics)
    this.#topics.add(deadLetter)
    const { groupId: group } = this.#settings
    return (record, error, seekSignal) =>
      this.#withRetry(deadLetter, record.signal, seekSignal, () =>
        this.#deadLetters.forward(deadLetter, record, { group, error }, seekSignal),
      )
  }

  /** The reader's policy for undecodable records: `onInvalid` if set, otherwise the dead-letter handler of `run`. */
  forReader(held: HeldPartition): OnInvalid {
    const { onInvalid, groupId: group } = this.#settings
    if (typeof onInvalid === 'string') return onInvalid
    const { signal } = held.abort
    const seekSignal = held.seekSignal()
    return (record, error: LogloomError) => {
      // This ends the decoding of the batch. Its reader is closed, and reports no error.
      seekSignal.throwIfAborted()
      if (typeof onInvalid === 'function') return onInvalid(record, error)
      if (onInvalid !== undefined) {
        return this.#withRetry(onInvalid.deadLetter, signal, seekSignal, () =>
          this.#deadLetters.send(onInvalid.deadLetter, record, { group, error }),
        )
      }
      if (this.onFailure === undefined) throw error
      // Its `commit` is a no-op because earlier records may still be in flight. A later commit covers it.
      return this.onFailure(new ConsumerRecord(record, signal, undefined), error, seekSignal)
    }
  }

  /**
   * Outlasts any outage.
   * @throws a permanent error; the last transient one once `signal` has aborted; the reason of `seekSignal`
   */
  async #withRetry(
    topic: string,
    signal: AbortSignal,
    seekSignal: AbortSignal,
    write: () => Promise<void>,
  ): Promise<void> {
    const { backoff, clock } = this.#connection
    for (let attempt = 0; ; attempt++) {
      try {
        await write()
        this.#hasWarned = false
        return
      } catch (error) {
        const mayRetry = isTransient(error)
        if (mayRetry) await sleep(clock, fullJitterMs(attempt, backoff, clock), signal, seekSignal)
        seekSignal.throwIfAborted()
        if (!mayRetry || signal.aborted) throw error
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
