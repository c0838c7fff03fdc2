// Creates a queue's share group, and subscribes it to each topic as soon as that topic exists.
//
//   pending ──► openShareGroup ──► subscribed ──► topic deleted, so the broker lists it as `unread` ──► pending
//
// A topic that did not exist at first is read from the beginning regardless of `autoOffsetReset`, because all its
// records are newer than the queue. Missing topics do not hold up the existing ones.

import { hasCode } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'
import { sleep } from '../base/clock.ts'
import { isMissingTopic } from '../base/failures.ts'
import { topicName } from '../base/topic.ts'
import type { Connection } from '../connection/connection.ts'
import { reportMissingTopic } from '../reader/missing-topic.ts'
import type { QueueSettings } from './queue-options.ts'

/** Interval between checks for missing topics. */
const pollMs = 500

export class GroupTopics {
  readonly names: readonly string[]
  readonly #connection: Connection
  readonly #settings: QueueSettings
  /** Topics that the group is not known to be subscribed to. */
  readonly #pending: Set<string>
  /** Topics that were missing at some point. */
  readonly #late = new Set<string>()
  /** True from a divergence until a fetch has found the group. */
  #mayBeLost = false
  #lastPollMs = Number.NEGATIVE_INFINITY

  constructor(connection: Connection, settings: QueueSettings) {
    this.#connection = connection
    this.#settings = settings
    this.names = [...new Set(settings.topics.map(topic => topicName(topic)))]
    this.#pending = new Set(this.names)
  }

  /** Call this when the group has been deleted, so that it is recreated. */
  reset(): void {
    for (const name of this.names) {
      this.#pending.add(name)
      if (this.#mayBeLost) this.#late.add(name)
    }
    this.#lastPollMs = Number.NEGATIVE_INFINITY
  }

  /** If the log has lost the group, it starts at the beginning, because `latest` would skip records. */
  onDivergence(): void {
    this.#mayBeLost = true
  }

  /** Handles a fetch response's list of topics that the group is not subscribed to. @returns those that are new */
  unread(names: unknown): readonly string[] {
    this.#mayBeLost = false
    if (!Array.isArray(names)) return []
    const deleted = this.names.filter(name => names.includes(name) && !this.#pending.has(name))
    for (const name of deleted) {
      this.#pending.add(name)
      this.#late.add(name)
    }
    return deleted
  }

  /**
   * Subscribes the group to the topics that exist, waiting until at least one does.
   * @throws INCONSISTENT_GROUP_PROTOCOL, AUTHORIZATION_FAILED, …
   */
  async open(signal: AbortSignal): Promise<void> {
    const { clock } = this.#connection
    while (this.#pending.size > 0 && !signal.aborted) {
      const waitMs = this.#lastPollMs + pollMs - clock.nowMs()
      if (waitMs <= 0) {
        await this.#poll(signal)
        this.#lastPollMs = clock.nowMs()
      }
      if (this.#pending.size < this.names.length) return
      await sleep(clock, Math.max(waitMs, pollMs), signal)
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { autoOffsetReset } = this.#settings
    const late = [...this.#pending].filter(name => this.#late.has(name))
    const others = [...this.#pending].filter(name => !this.#late.has(name))
    await this.#subscribe(others, autoOffsetReset, signal)
    await this.#subscribe(late, 'earliest', signal)
  }

  /** Subscribes the group to those of `names` that exist. */
  async #subscribe(names: readonly string[], autoOffsetReset: string, signal: AbortSignal) {
    const { group, deliveryCountLimit, deadLetter } = this.#settings
    const remaining = new Set(names)
    while (remaining.size > 0) {
      const topics = [...remaining]
      const rules = { deliveryCountLimit, keepsDead: deadLetter !== false }
      const fields: Frame = { group, topics, autoOffsetReset, ...rules }
      try {
        await this.#connection.call('openShareGroup', fields, { signal })
        for (const name of remaining) this.#pending.delete(name)
        return
      } catch (error) {
        if (!isMissingTopic(error)) throw error
        const missing = String(error.details['topic'])
        // The topic was deleted concurrently, so the error names it by ID.
        if (!remaining.delete(missing)) return
        if (this.#late.has(missing)) continue
        this.#late.add(missing)
        await this.#await(missing, { group, ...rules }, signal)
        reportMissingTopic(this.#connection, missing, error, signal)
      }
    }
  }

  /** Has the group remember a missing topic, which may be created while no worker runs. */
  async #await(topic: string, fields: Frame, signal: AbortSignal): Promise<void> {
    try {
      const request = { ...fields, topics: [], awaited: [topic] }
      await this.#connection.call('openShareGroup', request, { signal })
    } catch (error) {
      // A broker of the previous release needs an existing topic.
      if (!hasCode(error, ['INVALID_REQUEST']) || error.details['field'] !== 'topics') throw error
    }
  }
}
