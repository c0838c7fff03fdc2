// The most recently used Fetch responses of all loglets. Kafka returns whole batches, so a read usually brings records
// that the next one needs, and a long poll brings the records that its caller is about to read.

import { evictOldest } from '../../wire/lru.ts'
import { scaleToMemoryLimit } from '../ports/node-memory-limit.ts'
import type { Records } from './record-batch.ts'

const bytesMax = (): number => scaleToMemoryLimit(64 << 20)
/** Bounds the time of a lookup. */
const responsesMax = 256

export class FetchCache {
  /** Each response and its owner, least recently used first. */
  private readonly owners = new Map<Records, object>()
  private readonly bytesMax = bytesMax()
  private bytes = 0

  get(owner: object, offset: number): Records | undefined {
    for (const [records, each] of this.owners)
      if (each === owner && hasOffset(records, offset)) {
        this.owners.delete(records)
        this.owners.set(records, owner)
        return records
      }
    return undefined
  }

  add(owner: object, records: Records): void {
    this.owners.set(records, owner)
    this.bytes += records.bytes
    // The newest response stays whatever its size, because its records are about to be read.
    while (
      (this.bytes > this.bytesMax && this.owners.size > 1) ||
      this.owners.size > responsesMax
    ) {
      const [oldest] = evictOldest(this.owners)
      this.bytes -= oldest.bytes
    }
  }

  deleteAll(owner: object): void {
    for (const [records, each] of this.owners) if (each === owner) this.delete(records)
  }

  private delete(records: Records): void {
    this.owners.delete(records)
    this.bytes -= records.bytes
  }
}

export const hasOffset = ({ from, values }: Records, offset: number): boolean =>
  offset >= from && offset < from + values.length
