// Finds a consumer's partitions that have records but deliver none, by comparing their positions with the broker's end
// offsets. A member that waits on many partitions of a topic needs one request for all of them.

import type { Connection } from '../connection/connection.ts'
import type { ConsumerEvents } from './consumer-events.ts'
import type { HeldPartition } from './held-partition.ts'

/** A request for one partition costs about as many bytes as this many rows of the response for a whole topic. */
const rowsPerRequest = 8

interface EndOffset {
  readonly partition: number
  readonly offset: number
}

export class StallCheck {
  readonly #connection: Connection
  readonly #events: ConsumerEvents
  readonly #stalledAfterMs: number

  constructor(connection: Connection, events: ConsumerEvents, stalledAfterMs: number) {
    this.#connection = connection
    this.#events = events
    this.#stalledAfterMs = stalledAfterMs
  }

  /** Emits `stalled` for those of the partitions that are stalled. Never rejects. */
  async run(partitions: readonly HeldPartition[]): Promise<void> {
    const nowMs = this.#connection.clock.nowMs()
    const isDue = (held: HeldPartition): boolean =>
      isWaiting(held) && nowMs - held.lastDeliveryMs >= this.#stalledAfterMs
    for (const topic of new Set(partitions.filter(isDue).map(held => held.topic))) {
      const waiting = partitions.filter(held => held.topic === topic && isWaiting(held))
      const isMany = waiting.length * rowsPerRequest >= (waiting[0]?.topicPartitions ?? 0)
      if (isMany) await this.#check({ topic }, waiting, isDue)
      else
        for (const held of waiting)
          if (isDue(held)) await this.#check({ topic, partition: held.partition }, [held], isDue)
    }
  }

  async #check(
    fields: { readonly topic: string; readonly partition?: number },
    partitions: readonly HeldPartition[],
    isDue: (held: HeldPartition) => boolean,
  ): Promise<void> {
    const nowMs = this.#connection.clock.nowMs()
    const before = partitions.map(held => ({ held, position: held.position, wasDue: isDue(held) }))
    for (const { held, wasDue } of before) if (wasDue) held.lastDeliveryMs = nowMs
    // The client's status already reports an unreachable broker.
    const response = await this.#connection
      .call('listOffsets', { ...fields, at: 'end' })
      .catch(() => undefined)
    if (response === undefined) return
    const rows = response['offsets'] as readonly EndOffset[]
    const ends = new Map(rows.map(({ partition, offset }) => [partition, offset]))
    for (const { held, position, wasDue } of before) {
      if (position === undefined || held.position !== position) continue
      const end = ends.get(held.partition) ?? 0
      // Restart the timeout of a partition that has caught up, so that all idle ones are due together.
      if (end <= position) held.lastDeliveryMs = Math.max(held.lastDeliveryMs, nowMs)
      else if (wasDue) this.#events.stalled(held, position, end)
    }
  }
}

/** A partition that is waiting for the application, or for other partitions of its topic, is not stalled. */
function isWaiting({ hasBuffered, isIdle, limit, paused, position }: HeldPartition): boolean {
  return isIdle && !hasBuffered && !paused && position !== undefined && position < limit
}
