// An object store with a local disk cache in front of it. A full or failing disk affects only performance.
//
// An object is cached when it is read whole. On a miss, a range read fetches only that range: the caller knows whether
// it needs most of an object, and then requests the whole instead.

import { abortable } from '../../wire/async/abortable.ts'
import type { BlockStore, ByteRange, ListOptions } from './block-store.ts'
import { CachedFiles, type CachedFilesOptions } from './cached-files.ts'

export interface DiskCacheOptions extends CachedFilesOptions {
  /** Closed together with the cache. */
  readonly store: BlockStore & { close?(): Promise<void> }
  /**
   * Only immutable objects are cached. The cache may still serve objects that another process has deleted, so readers
   * must check validity themselves, as block readers do with `markers.ts`.
   */
  readonly isImmutable: (key: string) => boolean
  /** The files of `dir`, if several stores of the same objects share them and their size limit. */
  readonly files?: CachedFiles
}

export type DiskCache = BlockStore & { close(): Promise<void> }

interface Fetch {
  readonly object: Promise<Uint8Array | undefined>
  /** The object was replaced or removed during the fetch. */
  isStale: boolean
}

/** Readers of the same object share its bytes and MUST NOT modify them. */
export function openDiskCache(options: DiskCacheOptions): DiskCache {
  return new CachingStore(options)
}

class CachingStore implements DiskCache {
  readonly blockBytes: number
  readonly concurrency: number
  readonly uncached: BlockStore
  private readonly options: DiskCacheOptions
  private readonly files: CachedFiles
  private readonly opened: Promise<void>
  private readonly fetches = new Map<string, Fetch>()
  /** Background fetches that `close` waits for. */
  private readonly running = new Set<Promise<void>>()
  private writing = 0

  constructor(options: DiskCacheOptions) {
    this.options = options
    this.uncached = options.store
    this.blockBytes = options.store.blockBytes
    this.concurrency = options.store.concurrency
    this.files = options.files ?? new CachedFiles(options)
    this.opened = this.files.open()
  }

  create(key: string, bytes: readonly Uint8Array[], signal?: AbortSignal): Promise<boolean> {
    return this.mutate([key], () => this.options.store.create(key, bytes, signal))
  }

  async get(key: string, range?: ByteRange, signal?: AbortSignal): Promise<Uint8Array | undefined> {
    const { store, isImmutable } = this.options
    if (!isImmutable(key)) return store.get(key, range, signal)
    await this.opened
    const cached = this.files.has(key) ? await this.files.read(key, range) : undefined
    if (cached !== undefined) return cached
    const running = this.fetches.get(key)
    if (running === undefined && range !== undefined) return store.get(key, range, signal)
    const object = await abortable((running ?? this.fetch(key)).object, signal)
    return range === undefined ? object : object?.subarray(range.from, range.to)
  }

  invalidate(key: string): Promise<void> {
    return this.mutate([key], async () => {})
  }

  list(prefix: string, options: ListOptions): Promise<readonly string[]> {
    return this.options.store.list(prefix, options)
  }

  remove(keys: readonly string[]): Promise<void> {
    return this.mutate(keys, () => this.options.store.remove(keys))
  }

  async close(): Promise<void> {
    await this.options.store.close?.()
    await this.opened
    await Promise.all(this.running)
  }

  private async mutate<T>(keys: readonly string[], change: () => Promise<T>): Promise<T> {
    try {
      return await change()
    } finally {
      await this.opened
      for (const key of keys) {
        const fetch = this.fetches.get(key)
        if (fetch !== undefined) fetch.isStale = true
        this.fetches.delete(key)
        await this.files.drop(key)
      }
    }
  }

  /** Concurrent readers share one fetch. */
  private fetch(key: string): Fetch {
    const fetch: Fetch = { object: this.options.store.get(key), isStale: false }
    this.fetches.set(key, fetch)
    const caching = this.writeToCache(key, fetch).finally(() => {
      this.running.delete(caching)
      if (this.fetches.get(key) === fetch) this.fetches.delete(key)
    })
    this.running.add(caching)
    return fetch
  }

  private async writeToCache(key: string, fetch: Fetch): Promise<void> {
    // Callers that await the object receive the error.
    const object = await fetch.object.catch(() => undefined)
    // Limit concurrent writes, so that a slow disk cannot exhaust memory.
    if (object === undefined || this.writing >= this.concurrency) return
    this.writing++
    await this.files.write(key, object, () => !fetch.isStale)
    this.writing--
  }
}
