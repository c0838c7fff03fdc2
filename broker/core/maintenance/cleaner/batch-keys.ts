// The per-record data that compaction needs from a batch: key hash, offset, and whether it is a tombstone. The arrays
// are reused across batches to avoid allocating long-lived objects per record.

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { walkStored, withoutHeaders } from '../../batches/stored-batch.ts'
import { hashWords, type KeyHash } from './key-hash.ts'

const keyless = 0
const tombstone = 1
const regular = 2

export class BatchKeys {
  count = 0
  /** `hashWords` words per record. */
  hashes = new Uint32Array(0)
  private deltas = new Uint32Array(0)
  private kinds = new Uint8Array(0)
  private readonly hash: KeyHash

  constructor(hash: KeyHash) {
    this.hash = hash
  }

  /** Loads a batch of at most `count` records, replacing the previous one. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
  async read(batch: Uint8Array, count: number): Promise<void> {
    if (this.kinds.length < count) {
      this.hashes = new Uint32Array(count * hashWords)
      this.deltas = new Uint32Array(count)
      this.kinds = new Uint8Array(count)
    }
    this.count = 0
    // Views of a Buffer are expensive, and each record needs two.
    const plain = new Uint8Array(batch.buffer, batch.byteOffset, batch.length)
    await walkStored(plain, {
      from: 0,
      recordBytesMax: Number.MAX_SAFE_INTEGER,
      ...withoutHeaders(({ key, offsetDelta, value }: BatchRecord) => {
        const i = this.count++
        this.deltas[i] = offsetDelta
        this.kinds[i] = key === null ? keyless : value === null ? tombstone : regular
        if (key !== null) this.hash.write(key, this.hashes, i * hashWords)
        return true
      }),
    })
  }

  offsetDelta(i: number): number {
    return this.deltas[i] as number
  }

  hasKey(i: number): boolean {
    return this.kinds[i] !== keyless
  }

  isTombstone(i: number): boolean {
    return this.kinds[i] === tombstone
  }
}
