// Finds this broker's recent entries in the tail cache, so that the shipper need not read and verify them again. The
// cache is addressed by byte range, so the lengths of the entries are kept here.

import type { TailCache } from '../read/tail-cache.ts'

/** Older entries are read from the log. */
const entriesMax = 8192

export class CachedEntries {
  private readonly cache: Pick<TailCache, 'slice'>
  /** A ring of positions, each followed by the length of its entry. */
  private ring: Float64Array | undefined

  constructor(cache: Pick<TailCache, 'slice'>) {
    this.cache = cache
  }

  /** Call it for a committed entry of `bytes` in total. */
  add(lsn: number, bytes: number): void {
    this.ring ??= new Float64Array(2 * entriesMax).fill(-1)
    const at = 2 * (lsn % entriesMax)
    this.ring[at] = lsn
    this.ring[at + 1] = bytes
  }

  /** The whole entry, if it is cached. It is valid only in the current event loop iteration. */
  get(lsn: number): Uint8Array | undefined {
    const at = 2 * (lsn % entriesMax)
    if (this.ring?.[at] !== lsn) return undefined
    return this.cache.slice(lsn, 0, this.ring[at + 1] as number)
  }
}
