// Recognizes the retry of a write whose marker the log cannot read (idempotent-publisher.ts).
//
// The marker's key is unknown then. But its records took effect at the same position, so a write with one of their
// values may be that retry. Other writes are unaffected, and so is a retry whose records are lost too.

import { createHash } from 'node:crypto'
import type { BrokerCore } from '../../core/api.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import { readSelected } from '../read/selected-records.ts'
import type { PublishedRecord } from '../requests.ts'

export class UnreadableMarkers {
  /** By the marker's offset, the position at which it took effect. */
  private readonly positions = new Map<number, number>()
  /** By topic id, the hashes of the values that were written at those positions. */
  private readonly values = new Map<number, ReadonlySet<string>>()

  get isEmpty(): boolean {
    return this.positions.size === 0
  }

  /** Notes the markers in the offsets `[from, to)`. A jump has none. */
  add(broker: BrokerCore, state: PartitionState, from: number, to: number): void {
    for (const { base, effectLsn, length } of broker.entriesFrom(state, from)) {
      if (base >= to) break
      if (length > 0) this.positions.set(base, effectLsn)
    }
    this.values.clear()
  }

  /** Forgets the markers whose keys would have expired. */
  removeBelow(offset: number): void {
    for (const base of this.positions.keys()) {
      if (base >= offset) break
      this.positions.delete(base)
      this.values.clear()
    }
  }

  async mayCover(broker: BrokerCore, topic: TopicState, record: PublishedRecord): Promise<boolean> {
    const values = this.values.get(topic.id) ?? (await this.readValues(broker, topic))
    this.values.set(topic.id, values)
    return values.has(hashOf(record.value))
  }

  private async readValues(broker: BrokerCore, topic: TopicState): Promise<ReadonlySet<string>> {
    const values = new Set<string>()
    for (const position of this.positions.values()) {
      const { partitions = 0 } = topic.epochs.findLast(({ lsn }) => lsn < position) ?? {}
      for (let partition = 0; partition < partitions; partition++) {
        const { end } = broker.past(topic.id, partition, position + 1)
        const next = (offset: number): number => (offset < end ? offset : Infinity)
        const selection = { topicId: topic.id, partition, next, recordBytesMax: Infinity }
        for (let from = broker.past(topic.id, partition, position).end; from < end; ) {
          const page = await readSelected(broker, selection, from, Infinity)
          for (const { omitted, value } of page.records) if (!omitted) values.add(hashOf(value))
          from = page.next
        }
      }
    }
    return values
  }
}

const hashOf = (value: PublishedRecord['value']): string =>
  createHash('sha256')
    .update(value ?? '')
    .digest('base64')
