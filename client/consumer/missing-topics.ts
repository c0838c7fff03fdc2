// Finds the subscribed topics that do not exist yet, among those of which a member has no partition.

import { isMissingTopic } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import { reportMissingTopic } from '../reader/missing-topic.ts'
import type { HeldPartitions } from './held-partitions.ts'

/** Maximum number of unassigned topics that are checked for existence. */
const missingTopicsMax = 100

export class MissingTopics {
  readonly #connection: Connection
  readonly #topics: readonly string[]
  readonly #signal: AbortSignal
  /** Topics with no assigned partition that have already been checked. */
  readonly #checked = new Set<string>()

  /** `signal` ends the reports. */
  constructor(connection: Connection, topics: readonly string[], signal: AbortSignal) {
    this.#connection = connection
    this.#topics = topics
    this.#signal = signal
  }

  /** Reports a `waiting` status for subscribed topics that do not exist yet. */
  async report(partitions: HeldPartitions): Promise<void> {
    if (this.#topics.length === 0) return
    const held = new Set(partitions.all.map(({ topic }) => topic))
    for (const topic of this.#topics) {
      if (held.has(topic)) this.#checked.delete(topic)
      else if (!this.#checked.has(topic) && this.#checked.size < missingTopicsMax) {
        this.#checked.add(topic)
        try {
          await this.#connection.call('describeTopic', { topic, allowStale: true, brief: true })
        } catch (error) {
          if (isMissingTopic(error))
            reportMissingTopic(this.#connection, topic, error, this.#signal)
        }
      }
    }
  }
}
