// The heads (entry-head.ts) of a native loglet's most recent entries. A log server keeps them so that following the log
// needs no disk read, and a client without a local replica so that it needs no request besides `log.wait`.
//
// It stores and returns copies: a view would keep a whole socket buffer alive. Small entries are stored whole, so that
// consumers at the tail get their records from memory too. It does not know which positions are committed, so callers
// must limit their reads.

import { type CacheAccount, CachePool } from '../cache/cache-pool.ts'
import { type Entry, type EntryItem, position } from '../contract.ts'
import { copyHead, headLength } from '../entry-head.ts'
import { Knob } from '../knob.ts'

const cacheBytesMax = new Knob('replica.headCacheBytes', 2 << 20)
const positionsMax = 8192
/** Longer heads are read from disk. */
const headBytesMax = 256 << 10
const wholeBytesMax = 4 << 10
/** Small heads share buffers of this size, because allocating one costs more than the copy. */
const slabBytes = 32 << 10

export class HeadCache {
  /** The byte of each entry at which its head starts. */
  readonly offset: number
  /** Its keys are in `[first, first + positionsMax)`. */
  private readonly heads = new Map<number, Uint8Array>()
  private first = 0
  private readonly account: CacheAccount
  private slab = new ArrayBuffer(0)
  private slabUsed = 0

  /** It MUST be closed. */
  constructor(offset: number, pool = new CachePool()) {
    this.offset = offset
    this.account = pool.open('heads', () => this.dropBelow(this.first + 1))
  }

  /** Ignores a head that is too long or fails its CRC. Evicts the lowest positions. */
  add(at: number, entry: Entry): void {
    if (at < this.first || this.heads.has(at)) return
    const head = copyHead(entry, this.offset, headBytesMax, wholeBytesMax, this.allocate)
    if (head === undefined) return
    this.dropBelow(at + 1 - positionsMax)
    this.account.makeSpace(head.length)
    if (at < this.first) return
    this.heads.set(at, head)
    this.account.add(head.length)
    while (cacheBytesMax.isExceededBy(this.account.bytes)) this.dropBelow(this.first + 1)
  }

  /** The head, or all of a small entry. */
  get(at: number): Uint8Array | undefined {
    const head = this.heads.get(at)
    return head && Buffer.from(head)
  }

  /** The consecutive heads from `from` on, below `to` and up to about `maxBytes`. Empty if `from` is not cached. */
  read(from: number, to: number, maxBytes = cacheBytesMax.value): EntryItem[] {
    const items: EntryItem[] = []
    let bytes = 0
    for (let at = from; at < to && (at === from || bytes < maxBytes); at++) {
      const cached = this.heads.get(at)
      if (cached === undefined) break
      const declared = headLength(cached, this.offset)
      const head = declared === undefined ? cached : cached.subarray(0, this.offset + declared)
      items.push({ kind: 'entry', position: position(at), bytes: Buffer.from(head) })
      bytes += head.length
    }
    return items
  }

  /** Evicts the positions below `before`, and never accepts them again. */
  dropBelow(before: number): void {
    for (; this.first < before && this.heads.size > 0; this.first++) {
      this.account.add(-(this.heads.get(this.first)?.length ?? 0))
      this.heads.delete(this.first)
    }
    this.first = Math.max(this.first, before)
  }

  /** Releases its memory, and accepts nothing more. */
  close(): void {
    this.dropBelow(Infinity)
  }

  private readonly allocate = (length: number): Uint8Array => {
    if (length > slabBytes / 4) return new Uint8Array(length)
    if (this.slabUsed + length > this.slab.byteLength) {
      this.slab = new ArrayBuffer(slabBytes)
      this.slabUsed = 0
    }
    this.slabUsed += length
    return new Uint8Array(this.slab, this.slabUsed - length, length)
  }
}
