// An LRU cache that is bounded in bytes, and takes them from a pool (cache-pool.ts).
//
// The pool may evict any entry between two calls, so a user must be able to rebuild what it has stored. The newest
// entry stays until the next eviction, whatever its size.

import { evictOldest } from '../../wire/lru.ts'
import type { CacheAccount, CachePool } from './cache-pool.ts'

export interface ByteCacheOptions<K> {
  readonly pool: CachePool
  /** Its label in the metrics. */
  readonly name: string
  /** Its size while the pool has enough. */
  readonly bytesMax: number
  readonly entriesMax?: number
  /** Called for an entry that is evicted, but not for one that is deleted or replaced. */
  readonly onEvict?: (key: K) => void
}

interface Entry<V> {
  readonly value: V
  readonly bytes: number
}

export class ByteCache<K, V> {
  private readonly options: ByteCacheOptions<K>
  private readonly account: CacheAccount
  /** The least recently used one first. */
  private readonly entries = new Map<K, Entry<V>>()

  constructor(options: ByteCacheOptions<K>) {
    this.options = options
    this.account = options.pool.open(options.name, () => this.evict())
  }

  get bytes(): number {
    return this.account.bytes
  }

  /** The most that it can hold at the pool's current size. */
  get bytesMax(): number {
    return Math.min(this.options.bytesMax, this.options.pool.bytesMax)
  }

  /** Also marks the entry as the most recently used one. */
  get(key: K): V | undefined {
    const entry = this.entries.get(key)
    if (entry === undefined) return undefined
    this.entries.delete(key)
    this.entries.set(key, entry)
    return entry.value
  }

  /** Like {@link get}, without changing the order of eviction. */
  peek(key: K): V | undefined {
    return this.entries.get(key)?.value
  }

  /** The least recently used one first. Entries may be deleted meanwhile. */
  keys(): Iterable<K> {
    return this.entries.keys()
  }

  /** Whether it can grow by `bytes`. Otherwise, {@link set} evicts its own entries. */
  hasCapacity(bytes: number): boolean {
    return this.bytes + bytes <= this.options.bytesMax && this.account.hasCapacity(bytes)
  }

  /** Adds or replaces an entry. `bytes` is a positive integer: the memory of the key, the value and their overhead. */
  set(key: K, value: V, bytes: number): void {
    const { account, entries } = this
    const { bytesMax, entriesMax = Infinity } = this.options
    this.delete(key)
    while (entries.size > 0 && (account.bytes + bytes > bytesMax || entries.size >= entriesMax))
      this.evict()
    account.makeSpace(bytes)
    entries.set(key, { value, bytes })
    account.add(bytes)
  }

  delete(key: K): void {
    const entry = this.entries.get(key)
    if (entry === undefined) return
    this.entries.delete(key)
    this.account.add(-entry.bytes)
  }

  clear(): void {
    this.entries.clear()
    this.account.add(-this.bytes)
  }

  private evict(): void {
    const [key, { bytes }] = evictOldest(this.entries)
    this.account.add(-bytes)
    this.options.onEvict?.(key)
  }
}
