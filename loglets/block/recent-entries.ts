// The most recent committed entries of a loglet, in memory: whole on a sequencer that serves other nodes, and otherwise
// only their heads.
//
// The loglets of a provider copy them into one ring buffer, which overwrites the oldest. Reusing it costs far less than
// a buffer per block (ADR 1). The pool of the caches evicts the ring as a whole.

import { type CacheAccount, type CachePool } from '../cache/cache-pool.ts'
import { type Entry, type EntryItem, position, type Slice } from '../contract.ts'
import { headOf } from '../entry-head.ts'
import { entryBytes } from '../entry-size.ts'

interface Slot {
  /** Counts all bytes that the ring has ever allocated before it. */
  readonly start: number
  readonly length: number
  readonly position: number
  /** Set if the entry may have been cut after a head at this byte. */
  readonly headOffset: number | undefined
  /** The slots of its loglet, by position. */
  readonly index: Map<number, Slot>
}

/** An entry takes at least this fraction of the ring, which bounds the number of slots. */
const slotsMax = 65_536
/** A larger ring would be the first cache to be evicted. */
const poolShareMax = 1 / 4
/** Limit on the items of one read, so that they fit in an RPC response. */
const itemsMax = 4096

export class EntryRing {
  private readonly bytesMax: number
  private readonly account: CacheAccount
  private buffer: Uint8Array | undefined
  private end = 0
  /** In order of allocation. Those before `oldest` are overwritten. */
  private slots: Slot[] = []
  private oldest = 0

  constructor(bytesMax: number, pool: CachePool) {
    this.bytesMax = Math.min(bytesMax, Math.floor(pool.bytesMax * poolShareMax))
    this.account = pool.open('entries', () => this.clear())
  }

  /** Copies the entry and adds it to `slot.index`, unless it is larger than the ring or memory is short. */
  add(entry: Entry, slot: Omit<Slot, 'start' | 'length'>): void {
    const { bytesMax } = this
    const length = entryBytes(entry)
    const buffer = length > bytesMax ? undefined : (this.buffer ?? this.allocate())
    if (buffer === undefined) return
    const room = bytesMax - (this.end % bytesMax)
    const start = length > room ? this.end + room : this.end
    this.end = start + Math.max(length, Math.ceil(bytesMax / slotsMax))
    this.evictBelow(this.end - bytesMax)
    let at = start % bytesMax
    for (const part of entry) {
      buffer.set(part, at)
      at += part.length
    }
    const added = { ...slot, start, length }
    this.slots.push(added)
    slot.index.set(slot.position, added)
  }

  /** Valid until the next {@link add}. */
  view({ start, length }: Slot): Uint8Array {
    const from = start % this.bytesMax
    return (this.buffer as Uint8Array).subarray(from, from + length)
  }

  /** Returns the buffer to the pool. */
  clear(): void {
    this.evictBelow(Infinity)
    this.buffer = undefined
    this.account.add(-this.account.bytes)
  }

  private allocate(): Uint8Array | undefined {
    const { account, bytesMax } = this
    if (!account.hasCapacity(bytesMax)) return undefined
    account.makeSpace(bytesMax)
    account.add(bytesMax)
    this.buffer = new Uint8Array(bytesMax)
    return this.buffer
  }

  private evictBelow(start: number): void {
    for (let slot = this.slots[this.oldest]; slot !== undefined && slot.start < start; ) {
      slot.index.delete(slot.position)
      slot = this.slots[++this.oldest]
    }
    if (this.oldest <= this.slots.length / 2) return
    this.slots = this.slots.slice(this.oldest)
    this.oldest = 0
  }
}

export class RecentEntries {
  private readonly ring: EntryRing
  private readonly trimPoint: () => number
  private readonly index = new Map<number, Slot>()

  /** Nothing below `trimPoint` is returned. */
  constructor(ring: EntryRing, trimPoint: () => number) {
    this.ring = ring
    this.trimPoint = trimPoint
  }

  /** Copies a committed entry. With `headOffset`, it may have been cut after its head. */
  add(at: number, entry: Entry, headOffset?: number): void {
    const { index } = this
    if (!index.has(at)) this.ring.add(entry, { position: at, headOffset, index })
  }

  /**
   * Copies of the consecutive entries from `from` on, below `to` and up to about `maxBytes`; empty if `from` is not in
   * memory. With `headOffset`, they are cut after their heads.
   */
  read(from: number, to: number, maxBytes: number, headOffset?: number): EntryItem[] {
    const items: EntryItem[] = []
    const end = Math.min(to, from + itemsMax)
    for (let at = from, total = 0; at < end && (at === from || total < maxBytes); at++) {
      const entry = this.view(at, headOffset)
      if (entry === undefined) break
      const bytes = ((headOffset !== undefined && headOf(entry, headOffset)) || entry).slice()
      items.push({ kind: 'entry', position: position(at), bytes })
      total += bytes.length
    }
    return items
  }

  /** A view that is valid until the next entry is added; undefined unless a whole entry in memory contains it. */
  slice({ position: at, start, length }: Slice): Uint8Array | undefined {
    const entry = this.view(at)
    const isInside = start >= 0 && length >= 0 && start + length <= (entry?.length ?? -1)
    return isInside ? entry?.subarray(start, start + length) : undefined
  }

  /** Whether the whole entry is in memory. */
  has(at: number): boolean {
    return this.view(at) !== undefined
  }

  private view(at: number, headOffset?: number): Uint8Array | undefined {
    const slot = at < this.trimPoint() ? undefined : this.index.get(at)
    const isUsable = slot !== undefined && (slot.headOffset ?? headOffset) === headOffset
    return isUsable ? this.ring.view(slot) : undefined
  }
}
