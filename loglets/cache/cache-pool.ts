// The memory that all caches of a broker share. Its owner sets the size (broker/core/load/memory-budget.ts).
//
// Nothing waits for it. When it shrinks or is full, the largest cache evicts, so a cache that is in use gets at least
// an equal share. A cache may always keep the entry that it has just added, until the next eviction. Its readers
// therefore make progress however small the pool is, and the pool exceeds its size by at most that entry.

/** One cache's part of a pool. */
export interface CacheAccount {
  readonly bytes: number
  /** Counts memory that the cache has taken. `bytes` is negative when it is released. */
  add(bytes: number): void
  /** Whether `bytes` more are free, or can be taken from a larger cache. */
  hasCapacity(bytes: number): boolean
  /** Evicts until `bytes` more fit, or until only smaller caches are left. It may evict from this cache too. */
  makeSpace(bytes: number): void
}

interface Holder {
  readonly name: string
  readonly evict: () => void
  bytes: number
}

export class CachePool {
  private limit: number
  private total = 0
  /** Only those that hold memory, so that the pool does not keep an unused cache alive. */
  private readonly holders = new Set<Holder>()
  private readonly names = new Set<string>()

  constructor(bytesMax = Infinity) {
    this.limit = bytesMax
  }

  get bytesMax(): number {
    return this.limit
  }

  get bytes(): number {
    return this.total
  }

  /**
   * Adds a cache. Several may have one name. `evict` MUST release the cache's least valuable entry, and is called only
   * while it holds memory. A cache that is discarded before its pool MUST release all its memory.
   */
  open(name: string, evict: () => void): CacheAccount {
    const holder: Holder = { name, evict, bytes: 0 }
    this.names.add(name)
    return {
      get bytes() {
        return holder.bytes
      },
      add: bytes => {
        if (holder.bytes === 0) this.holders.add(holder)
        holder.bytes += bytes
        this.total += bytes
        if (holder.bytes === 0) this.holders.delete(holder)
      },
      hasCapacity: bytes =>
        this.total + bytes <= this.limit || this.largerThan(holder.bytes + bytes) !== undefined,
      makeSpace: bytes => {
        while (this.total + bytes > this.limit) {
          const victim = this.largerThan(holder.bytes + bytes) ?? holder
          if (victim.bytes === 0) return this.resize(this.limit)
          victim.evict()
        }
      },
    }
  }

  /** Sets the size, and evicts until the caches fit. */
  resize(bytesMax: number): void {
    this.limit = bytesMax
    while (this.total > bytesMax) this.largerThan(0)?.evict()
  }

  /** Has an entry for each name that was ever opened. */
  bytesByName(): ReadonlyMap<string, number> {
    const sums = new Map([...this.names].map(name => [name, 0]))
    for (const { name, bytes } of this.holders) sums.set(name, (sums.get(name) ?? 0) + bytes)
    return sums
  }

  /** The largest cache, if it holds more than `bytes`. */
  private largerThan(bytes: number): Holder | undefined {
    let largest: Holder | undefined
    for (const holder of this.holders)
      if (holder.bytes > (largest?.bytes ?? bytes)) largest = holder
    return largest
  }
}
