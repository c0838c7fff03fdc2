// Caches the newest records for readers near the tail: this broker's entries, small ones of other brokers, and the
// batches that a reader has fetched. It takes its slabs from the pool of the caches, and evicts the oldest one first.
//
// Entries are copied into a ring of reusable slabs. Retaining the socket buffers instead would make the garbage
// collector repeatedly trace 64 MiB of external memory (measured at 130 MB/s: 38 major GCs in 3 s, a sixth of the CPU
// time). A copy costs about 10 µs per 64 KiB.

import { type CacheAccount, CachePool } from '../../../../loglets/cache/cache-pool.ts'
import type { Location } from './batch-reads.ts'

interface Slab {
  readonly bytes: Uint8Array
  used: number
  /** False if a recent view of it may still be in use when it becomes the oldest. */
  isReusable: boolean
  /** Positions of the entries stored in it. */
  lsns: number[]
  /** The single batches stored in it. */
  batches: Location[]
}

interface Cached {
  readonly slab: Slab
  readonly start: number
  readonly length: number
}

/** Older batches are not cached when they are read, so that a replay evicts nothing. */
export const nearTailMs = 10_000
const slabBytesMax = 4 << 20
/** The oldest 1/`copyShare` of the slabs return copies, because they may be reused while a view is still needed. */
const copyShare = 4
/** A single batch takes at least this much of a slab, which bounds the size of the maps. */
const batchBytesMin = 1024

export class TailCache {
  private readonly entries = new Map<number, Cached>()
  /** By position, then by start within the entry. */
  private readonly batches = new Map<number, Map<number, Cached>>()
  /** Oldest first, which is the order of reuse. */
  private readonly slabs: Slab[] = []
  private readonly slabBytes: number
  private readonly slabsMax: number
  private readonly account: CacheAccount

  constructor(bytesMax: number, pool = new CachePool()) {
    const bytes = Math.min(bytesMax, pool.bytesMax)
    this.slabBytes = Math.min(slabBytesMax, Math.max(1, Math.floor(bytes / copyShare)))
    this.slabsMax = Math.floor(bytes / this.slabBytes)
    this.account = pool.open('tail', () => this.shrink())
  }

  /** Copies an entry into the cache, unless it is larger than a slab or memory is short. */
  put(lsn: number, buffers: readonly Uint8Array[], length: number): void {
    if (length > this.slabBytes || this.slabsMax === 0 || this.entries.has(lsn)) return
    const slab = this.slabFor(length)
    if (slab === undefined) return
    const start = slab.used
    for (const buffer of buffers) {
      slab.bytes.set(buffer, slab.used)
      slab.used += buffer.length
    }
    slab.lsns.push(lsn)
    this.entries.set(lsn, { slab, start, length })
  }

  /** Copies one verified batch into the cache, unless it is larger than a slab or memory is short. */
  putBatch(location: Location, batch: Uint8Array): void {
    const { lsn, start, length } = location
    const size = Math.max(length, batchBytesMin)
    if (size > this.slabBytes || this.slabsMax === 0 || this.has(lsn, start)) return
    const slab = this.slabFor(size)
    if (slab === undefined) return
    const batches = this.batches.get(lsn) ?? new Map<number, Cached>()
    this.batches.set(lsn, batches.set(start, { slab, start: slab.used, length }))
    slab.bytes.set(batch, slab.used)
    slab.used += size
    slab.batches.push(location)
  }

  /** Whether the batch at this byte of the entry is cached. */
  has(lsn: number, start: number): boolean {
    return this.entries.has(lsn) || this.batches.get(lsn)?.has(start) === true
  }

  /** The batch at this byte of the entry, if it is cached. It is valid only in the current event loop iteration. */
  slice(lsn: number, start: number, length: number): Uint8Array | undefined {
    const whole = this.entries.get(lsn)
    const entry = whole ?? this.batches.get(lsn)?.get(start)
    const offset = whole === undefined ? 0 : start
    if (entry === undefined || offset + length > entry.length) return undefined
    const from = entry.start + offset
    const isOld = this.slabs.indexOf(entry.slab) < Math.ceil(this.slabs.length / copyShare)
    return isOld
      ? entry.slab.bytes.slice(from, from + length)
      : entry.slab.bytes.subarray(from, from + length)
  }

  /** Like {@link slice}, for a whole entry. */
  entry(lsn: number): Uint8Array | undefined {
    const length = this.entries.get(lsn)?.length
    return length === undefined ? undefined : this.slice(lsn, 0, length)
  }

  private slabFor(length: number): Slab | undefined {
    const { account, slabBytes, slabs } = this
    const newest = slabs.at(-1)
    if (newest !== undefined && newest.used + length <= slabBytes) return newest
    let reused: Uint8Array | undefined
    if (slabs.length < this.slabsMax && account.hasCapacity(slabBytes)) {
      account.makeSpace(slabBytes)
      account.add(slabBytes)
    } else if (newest === undefined) return undefined
    else {
      const oldest = this.removeOldest()
      if (oldest.isReusable) reused = oldest.bytes
    }
    const bytes = reused ?? new Uint8Array(slabBytes)
    const slab = { bytes, used: 0, isReusable: true, lsns: [], batches: [] }
    slabs.push(slab)
    return slab
  }

  /** Returns a slab to the pool. The next ones become the oldest without having been served as copies. */
  private shrink(): void {
    this.removeOldest()
    this.account.add(-this.slabBytes)
    for (const slab of this.slabs.slice(0, Math.ceil(this.slabs.length / copyShare)))
      slab.isReusable = false
  }

  private removeOldest(): Slab {
    const oldest = this.slabs.shift() as Slab
    for (const lsn of oldest.lsns) this.entries.delete(lsn)
    for (const { lsn, start } of oldest.batches) {
      const batches = this.batches.get(lsn)
      if (batches?.delete(start) === true && batches.size === 0) this.batches.delete(lsn)
    }
    return oldest
  }
}
