// Caches the newest log entries for readers near the tail. Bounded in bytes; the oldest slab is evicted first.
//
// Entries are copied into a ring of reusable slabs. Retaining the socket buffers instead would make the garbage
// collector repeatedly trace 64 MiB of external memory (measured at 130 MB/s: 38 major GCs in 3 s, a sixth of the CPU
// time). A copy costs about 10 µs per 64 KiB.

interface Slab {
  readonly bytes: Uint8Array
  used: number
  /** Positions of the entries stored in it. */
  lsns: number[]
}

interface CachedEntry {
  readonly slab: Slab
  readonly start: number
  readonly length: number
}

const slabBytesMax = 4 << 20
/** The oldest 1/`copyShare` of the slabs return copies, because they may be reused while a view is still needed. */
const copyShare = 4

export class TailCache {
  private readonly entries = new Map<number, CachedEntry>()
  /** Oldest first, which is the order of reuse. */
  private readonly slabs: Slab[] = []
  private readonly slabBytes: number
  private readonly slabsMax: number

  constructor(bytesMax: number) {
    this.slabBytes = Math.min(slabBytesMax, Math.max(1, Math.floor(bytesMax / copyShare)))
    this.slabsMax = Math.floor(bytesMax / this.slabBytes)
  }

  /** Bytes of memory in use. */
  get bytes(): number {
    return this.slabs.length * this.slabBytes
  }

  /** Copies an entry into the cache, unless it is larger than a slab. */
  put(lsn: number, buffers: readonly Uint8Array[], length: number): void {
    if (length > this.slabBytes || this.slabsMax === 0 || this.entries.has(lsn)) return
    const slab = this.slabFor(length)
    const start = slab.used
    for (const buffer of buffers) {
      slab.bytes.set(buffer, slab.used)
      slab.used += buffer.length
    }
    slab.lsns.push(lsn)
    this.entries.set(lsn, { slab, start, length })
  }

  has(lsn: number): boolean {
    return this.entries.has(lsn)
  }

  /** A byte range of the entry, if it is cached. It is valid only in the current event loop iteration. */
  slice(lsn: number, start: number, length: number): Uint8Array | undefined {
    const entry = this.entries.get(lsn)
    if (entry === undefined || start + length > entry.length) return undefined
    const from = entry.start + start
    const isOld = this.slabs.indexOf(entry.slab) < Math.ceil(this.slabs.length / copyShare)
    return isOld
      ? entry.slab.bytes.slice(from, from + length)
      : entry.slab.bytes.subarray(from, from + length)
  }

  private slabFor(length: number): Slab {
    const newest = this.slabs.at(-1)
    if (newest !== undefined && newest.used + length <= this.slabBytes) return newest
    if (this.slabs.length < this.slabsMax) {
      const slab = { bytes: new Uint8Array(this.slabBytes), used: 0, lsns: [] }
      this.slabs.push(slab)
      return slab
    }
    const oldest = this.slabs.shift() as Slab
    for (const lsn of oldest.lsns) this.entries.delete(lsn)
    oldest.lsns = []
    oldest.used = 0
    this.slabs.push(oldest)
    return oldest
  }
}
