// Remembers a field's hash for each offset that was scanned or dispatched, so that later reads skip the offsets with
// other hashes. Without it, each subscriber would scan the same batches again after a broker restart.
//
// A committed record never changes, and compaction only removes records, so an entry is never wrong about a match.

import { ByteCache } from '../../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../../../../loglets/ports/node-memory-limit.ts'
import type { TopicIdPartition } from '../../../core/state/topics/topics.ts'
import type { Field } from './record-filter.ts'

const pageOffsets = 1024
const pageBytes = pageOffsets * Int32Array.BYTES_PER_ELEMENT
const unknownHash = 0
/** Bounds the time of one search, to about 0.3 ms. */
const searchedOffsetsMax = 256 * pageOffsets
/** Candidates at most this far apart are read together, which saves requests to slow storage. */
const joinedDistanceMax = 256

/** The offsets `[from, to)` may match, unlike those before them. The range is empty if the search has found none. */
export interface Candidates {
  readonly from: number
  readonly to: number
  /** False if `from` has not been scanned yet. */
  readonly isScanned: boolean
}

export class HashCache {
  private readonly pages: ByteCache<string, Int32Array>

  constructor(pool: CachePool) {
    this.pages = new ByteCache({ pool, name: 'hashes', bytesMax: scaleToMemoryLimit(32 << 20) })
  }

  of({ topicId, partition }: TopicIdPartition, { name }: Field): FieldHashes {
    return new FieldHashes(this.pages, `${topicId}/${partition}/${name}/`)
  }
}

/** The hashes of one field in one partition. */
export class FieldHashes {
  private readonly pages: ByteCache<string, Int32Array>
  private readonly prefix: string
  /** The page of the last access. */
  private start = -pageOffsets
  private page: Int32Array | undefined

  constructor(pages: ByteCache<string, Int32Array>, prefix: string) {
    this.pages = pages
    this.prefix = prefix
  }

  /** Equal for the offsets of one page. */
  pageKey(offset: number): string {
    return `${this.prefix}${Math.floor(offset / pageOffsets)}`
  }

  /** The first run of offsets in `[from, to)` that have this hash or an unknown one. */
  find(hash: number, from: number, to: number): Candidates {
    this.start = -pageOffsets
    const limit = Math.min(to, from + searchedOffsetsMax)
    let first = from
    while (first < limit && !this.mayHave(first, hash)) first++
    if (first === limit) return { from: limit, to: limit, isScanned: true }
    if (this.at(first) === unknownHash) return { from: first, to, isScanned: false }
    let last = first
    const end = Math.min(to, first + pageOffsets)
    for (let offset = first + 1; offset < end && offset - last <= joinedDistanceMax; offset++) {
      const known = this.at(offset)
      if (known === unknownHash) break
      if (known === hash) last = offset
    }
    return { from: first, to: last + 1, isScanned: true }
  }

  /** Where the unscanned offsets at `from` end. A long run counts as reaching `to`, since reads have a size limit. */
  unscannedEnd(from: number, to: number): number {
    for (let offset = from + 1; offset < Math.min(to, from + pageOffsets); offset++)
      if (this.at(offset) !== unknownHash) return offset
    return to
  }

  set(offset: number, hash: number): void {
    if (this.at(offset) === hash) return
    this.page ??= this.openPage(this.pageKey(offset))
    this.page[offset - this.start] = hash
  }

  /** Leaves a long range unknown: one read skips it, and its pages would evict useful ones. */
  fill(from: number, to: number, hash: number): void {
    if (to - from > pageOffsets) return
    for (let offset = from; offset < to; offset++) this.set(offset, hash)
  }

  /** Another scan may have added the page since the last access. */
  private openPage(key: string): Int32Array {
    const existing = this.pages.get(key)
    if (existing !== undefined) return existing
    const page = new Int32Array(pageOffsets)
    this.pages.set(key, page, pageBytes + key.length)
    return page
  }

  private mayHave(offset: number, hash: number): boolean {
    const known = this.at(offset)
    return known === hash || known === unknownHash
  }

  private at(offset: number): number {
    if (offset < this.start || offset >= this.start + pageOffsets) {
      this.start = offset - (offset % pageOffsets)
      this.page = this.pages.get(this.pageKey(offset))
    }
    return this.page?.[offset - this.start] ?? unknownHash
  }
}
