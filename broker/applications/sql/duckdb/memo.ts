// What this process has derived from a text or a sample, and would derive again for the next statement.
//
// A key MUST contain everything that its value depends on, so that no entry ever has to be invalidated. The process
// serves one principal, and exits when it is idle.

import { ByteCache } from '../../../../loglets/cache/byte-cache.ts'
import { CachePool } from '../../../../loglets/cache/cache-pool.ts'

const bytesMax = 32 << 20
const entryOverheadBytes = 256
/** A longer text is unlikely to recur. V8 also hashes only the length of a string beyond 16,383 characters. */
export const keyLengthMax = 16_000

const pool = new CachePool(bytesMax)

/** The caller MUST NOT change a value. */
export class Memo<V> {
  private readonly cache: ByteCache<string, { readonly value: V }>
  private readonly bytesOf: (value: V) => number

  constructor(name: string, bytesOf: (value: V) => number) {
    this.cache = new ByteCache({ pool, name, bytesMax })
    this.bytesOf = bytesOf
  }

  get(key: string): V | undefined {
    return this.cache.get(key)?.value
  }

  set(key: string, value: V): void {
    const bytes = entryOverheadBytes + 2 * key.length + this.bytesOf(value)
    if (key.length <= keyLengthMax && bytes <= bytesMax / 2) this.cache.set(key, { value }, bytes)
  }

  /** Without a key, the value is only computed. */
  async getOrCompute(key: string | undefined, compute: () => Promise<V>): Promise<V> {
    const entry = key === undefined ? undefined : this.cache.get(key)
    if (entry !== undefined) return entry.value
    const value = await compute()
    if (key !== undefined) this.set(key, value)
    return value
  }
}

export const textBytes = (text: string): number => 2 * text.length
