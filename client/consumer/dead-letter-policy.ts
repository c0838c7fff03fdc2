// Decides where a consumer sends records that it cannot process, because their handler kept failing or their value
// cannot be decoded.
//
// A consumer never reads its own dead-letter topics, even if its pattern matches them.

import type { LogloomError } from '../../wire/index.ts'
import { unwrapTopic } from '../base/topic.ts'
import type { OnInvalid } from '../reader/read-options.ts'
import type { ConsumerSettings } from './consumer-options.ts'
import { checkDeadLetterTopic, type DeadLetters } from './dead-letter.ts'
import { ConsumerRecord } from './group-record.ts'
import type { GiveUp, RunOptions } from './runner.ts'

export class DeadLetterPolicy {
  readonly #deadLetters: DeadLetters
  readonly #settings: ConsumerSettings
  /** This consumer's dead-letter topics. */
  readonly #topics = new Set<string>()
  /** The dead-letter handler of `run`. Records are decoded only once the application consumes, so it is set by then. */
  onFailure: GiveUp | undefined

  constructor(deadLetters: DeadLetters, settings: ConsumerSettings) {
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
  forHandler(given: RunOptions['deadLetter'], topics: readonly string[]): GiveUp | undefined {
    const deadLetter = unwrapTopic(given)
    if (deadLetter === undefined || typeof deadLetter === 'function') return deadLetter
    checkDeadLetterTopic(deadLetter, topics)
    this.#topics.add(deadLetter)
    const { groupId: group } = this.#settings
    return (record, error) => this.#deadLetters.forward(deadLetter, record, { group, error })
  }

  /** The reader's policy for undecodable records: `onInvalid` if set, otherwise the dead-letter handler of `run`. */
  forReader(abort: AbortController): OnInvalid {
    const { onInvalid, groupId: group } = this.#settings
    if (typeof onInvalid === 'object')
      return (record, error) =>
        this.#deadLetters.send(onInvalid.deadLetter, record, { group, error })
    if (onInvalid !== undefined) return onInvalid
    return async (record, error: LogloomError) => {
      if (this.onFailure === undefined) throw error
      // Its `commit` is a no-op because earlier records may still be in flight. A later commit covers it.
      await this.onFailure(new ConsumerRecord(record, abort.signal, undefined), error)
    }
  }
}
