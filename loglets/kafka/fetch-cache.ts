// The most recently used Fetch responses of all loglets. Kafka returns whole batches, so a read usually brings records
// that the next one needs, and a long poll brings the records that its caller is about to read.

import { ByteCache } from '../cache/byte-cache.ts'
import type { CachePool } from '../cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../ports/node-memory-limit.ts'
import type { Records } from './record-batch.ts'

/** Bounds the time of a lookup. */
const responsesMax = 256

export class FetchCache {
  /** The owner of each response. */
  private readonly owners: ByteCache<Records, object>

  constructor(pool: CachePool) {
    const bytesMax = scaleToMemoryLimit(64 << 20)
    this.owners = new ByteCache({ pool, name: 'kafka', bytesMax, entriesMax: responsesMax })
  }

  get(owner: object, offset: number): Records | undefined {
    for (const records of this.owners.keys())
      if (hasOffset(records, offset) && this.owners.peek(records) === owner) {
        // Marks it as recently used.
        this.owners.get(records)
        return records
      }
    return undefined
  }

  add(owner: object, records: Records): void {
    this.owners.set(records, owner, records.bytes)
  }

  deleteAll(owner: object): void {
    for (const records of this.owners.keys())
      if (this.owners.peek(records) === owner) this.owners.delete(records)
  }
}

export const hasOffset = ({ from, values }: Records, offset: number): boolean =>
  offset >= from && offset < from + values.length
