// The in-memory cache of object parts that all loglets of a provider share. Concurrent readers of a part share one
// fetch. It also bounds the read-ahead of all readers together.

import { ByteCache } from '../cache/byte-cache.ts'
import type { CachePool } from '../cache/cache-pool.ts'

type Load = () => Promise<Uint8Array | undefined>

/** Read-ahead stops at this many parts in flight, which leaves connections for writes. */
export const prefetchesMax = 64
/** The memory that a cached part takes besides its bytes. */
const partOverheadBytes = 512

export class PartCache {
  private bytesLoading = 0
  private bytesUnread = 0
  private isClosed = false
  private readonly parts: ByteCache<string, Uint8Array>
  private readonly loading = new Map<string, Promise<Uint8Array | undefined>>()
  /** Sizes of the prefetched parts, cached or in flight, that no reader has requested yet. */
  private readonly unread = new Map<string, number>()

  constructor(bytesMax: number, pool: CachePool) {
    const onEvict = (key: string): void => this.markRead(key)
    this.parts = new ByteCache({ pool, name: 'blocks', bytesMax, onEvict })
  }

  get bytesMax(): number {
    return this.parts.bytesMax
  }

  /** Whether the part is cached or being loaded. */
  has(key: string): boolean {
    return this.parts.peek(key) !== undefined || this.loading.has(key)
  }

  /** False while too much is being loaded to allow read-ahead. */
  get canReadAhead(): boolean {
    return this.bytesLoading < this.bytesMax / 2 && this.loading.size < prefetchesMax
  }

  /** Whether `bytes` more can be prefetched without evicting other prefetched parts. */
  hasRoomFor(bytes: number): boolean {
    return this.bytesUnread + bytes <= this.bytesMax / 2
  }

  /** Returns the part from the cache or from `load`, which should yield about `size` bytes. Do not modify it. */
  get(key: string, size: number, load: Load): Promise<Uint8Array | undefined> {
    this.markRead(key)
    const part = this.parts.get(key)
    if (part === undefined) return this.loading.get(key) ?? this.load(key, size, load)
    return Promise.resolve(part)
  }

  /** Starts loading a part unless it is cached. Only readers that wait for it see a failure; later ones retry. */
  prefetch(key: string, size: number, load: Load): void {
    if (this.has(key)) return
    this.unread.set(key, size)
    this.bytesUnread += size
    this.load(key, size, load).catch(() => {})
  }

  put(key: string, part: Uint8Array): void {
    this.drop(key)
    const bytes = part.length + partOverheadBytes
    if (this.isClosed || bytes > this.bytesMax) return
    // A view would keep its whole buffer in memory: an object, or a slab of Node's pool.
    this.parts.set(key, part.buffer.byteLength > bytes ? new Uint8Array(part) : part, bytes)
  }

  drop(key: string): void {
    if (this.parts.peek(key) === undefined) return
    this.parts.delete(key)
    this.markRead(key)
  }

  /** Releases its memory. The parts that are still being loaded reach their readers, but are not stored. */
  close(): void {
    this.isClosed = true
    this.parts.clear()
  }

  private load(key: string, size: number, load: Load): Promise<Uint8Array | undefined> {
    this.bytesLoading += size
    const loading = load()
      .then(found => {
        if (found !== undefined) this.put(key, found)
        return found
      })
      .finally(() => {
        this.bytesLoading -= size
        this.loading.delete(key)
        if (this.parts.peek(key) === undefined) this.markRead(key)
      })
    this.loading.set(key, loading)
    return loading
  }

  private markRead(key: string): void {
    this.bytesUnread -= this.unread.get(key) ?? 0
    this.unread.delete(key)
  }
}
