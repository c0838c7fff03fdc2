// Has the broker move failed records to their topic's default dead-letter topic (`keepDeadLetters`).
//
// One request is in flight, and the next one has all the records of a partition that have failed meanwhile. So letters
// keep their order, and an outage of the handlers costs the broker one read for many records.

import { type KeptLetters, keptRecordsMax } from '../../wire/dead-letters.ts'
import { asLogloomError } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import { errorFields } from '../consumer/dead-letter.ts'
import { notHeld } from './ack-requests.ts'
import type { HeldRecord } from './held-record.ts'

interface Waiting {
  readonly resolve: (isKept: boolean) => void
  readonly reject: (error: unknown) => void
  readonly held: HeldRecord
  readonly memberId: string
  readonly error: unknown
}

export class DefaultDeadLetters {
  readonly #connection: Connection
  readonly #group: string
  #waiting: Waiting[] = []
  #isSending = false

  constructor(connection: Connection, group: string) {
    this.#connection = connection
    this.#group = group
  }

  /**
   * Finishes the record. @returns false if it has no letter, because retention has deleted it
   * @throws INVALID_RECORD_STATE, STORAGE_FULL, UNKNOWN_OP, …
   */
  send(held: HeldRecord, memberId: string, error: unknown): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ held, memberId, error, resolve, reject })
      if (!this.#isSending) void this.#sendAll()
    })
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true
    for (let first = this.#waiting[0]; first !== undefined; first = this.#waiting[0]) {
      const { memberId } = first
      const { topic, partition } = first.held.raw
      const { topicId } = first.held.fetched
      const isSame = ({ held, memberId: other }: Waiting): boolean =>
        held.fetched.topicId === topicId && held.raw.partition === partition && other === memberId
      const sent = new Set(this.#waiting.filter(isSame).slice(0, keptRecordsMax))
      this.#waiting = this.#waiting.filter(each => !sent.has(each))
      const records = [...sent].map(({ held: { raw, deliveryCount }, error }) => ({
        offset: raw.offset,
        deliveryCount,
        ...errorFields(error),
      }))
      const fields = { group: this.#group, memberId, topic, topicId, partition, records }
      try {
        const kept = (await this.#connection.call(
          'keepDeadLetters',
          fields,
        )) as unknown as KeptLetters
        for (const { held, reject, resolve } of sent) {
          if (kept.notHeld.includes(held.raw.offset)) reject(notHeld(held.raw, this.#group))
          else resolve(!kept.expired.includes(held.raw.offset))
        }
      } catch (error) {
        for (const { reject } of sent) reject(asLogloomError(error))
      }
    }
    this.#isSending = false
  }
}
