// Finds the partitions of a worker that have had no records for a while.
//
// A backlog or an outage is not idleness: the worker must have reached the partition's end, and the time counts only
// while one connection lasts. After a broker's restart, producers therefore have a whole timeout to catch up.

import type { Admin } from '../admin/admin.ts'
import { isTransient } from '../base/failures.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'
import type { Consumer } from '../consumer/consumer.ts'
import { sourceName } from './step.ts'

export class IdlePartitions {
  readonly #connection: Connection
  readonly #admin: Admin
  readonly #consumer: Pick<Consumer, 'assignment' | 'position'>
  /** By `sourceName`: a partition's position, and when it was first seen there. */
  #seen = new Map<string, { readonly position: number | undefined; readonly sinceMs: number }>()
  #link: unknown

  constructor(
    connection: Connection,
    admin: Admin,
    consumer: Pick<Consumer, 'assignment' | 'position'>,
  ) {
    this.#connection = connection
    this.#admin = admin
    this.#consumer = consumer
  }

  /** Call this periodically. A partition is idle if its position has not changed for `timeoutMs`, and is its end. */
  async find(timeoutMs: number): Promise<readonly TopicPartition[]> {
    const { link, clock } = this.#connection
    const before = link !== undefined && link === this.#link ? this.#seen : undefined
    const nowMs = clock.nowMs()
    this.#link = link
    this.#seen = new Map()
    const quiet = this.#consumer.assignment.filter(each => {
      const position = this.#consumer.position(each.topic, each.partition)
      const last = before?.get(sourceName(each))
      const sinceMs = last !== undefined && last.position === position ? last.sinceMs : nowMs
      this.#seen.set(sourceName(each), { position, sinceMs })
      return nowMs - sinceMs >= timeoutMs
    })
    const ends = new Map<string, number>()
    try {
      for (const topic of new Set(quiet.map(each => each.topic)))
        for (const { partition, offset } of await this.#admin.listOffsets(topic, 'end'))
          ends.set(sourceName({ topic, partition }), offset)
    } catch (error) {
      // The client's status reports the outage, and the next call asks again.
      if (isTransient(error)) return []
      throw error
    }
    if (this.#connection.link !== link) return []
    return quiet.filter(each => {
      const name = sourceName(each)
      return (this.#seen.get(name)?.position ?? -1) >= (ends.get(name) ?? Infinity)
    })
  }
}
