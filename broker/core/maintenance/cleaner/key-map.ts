// Maps each key to its latest offset in bounded memory: an open-addressing hash table with 16-byte slots, like Kafka's
// SkimpyOffsetMap. Keys are identified by their hash (key-hash.ts). Offsets are stored relative to the first one, so a
// map covers at most 2^32 offsets.

import { hashWords } from './key-hash.ts'

const slotWords = hashWords + 1
const slotBytes = slotWords * 4
/** A higher load factor would need too many probes. */
const loadFactorMax = 0.75
/** Words cleared in one step, which takes a fraction of a millisecond. */
const clearWords = 1 << 19

/** Number of offsets that a map covers. */
export const offsetsPerMap = 2 ** 32 - 1

/** The size of a map for this many keys. */
export function bytesForKeys(keys: number): number {
  return Math.ceil(keys / loadFactorMax + 1) * slotBytes
}

export class KeyMap {
  /** Each slot has the hash and the relative offset plus one; 0 marks a free slot. */
  private readonly words: Uint32Array
  private readonly slots: number
  private used = 0
  private first = 0

  constructor(bytesMax: number) {
    this.slots = Math.max(16, Math.floor(bytesMax / slotBytes))
    this.words = new Uint32Array(this.slots * slotWords)
  }

  get size(): number {
    return this.used
  }

  /** Whether this many more keys fit, even if all are new. */
  fits(keys: number): boolean {
    return this.used + keys <= this.slots * loadFactorMax
  }

  /** Clears the map for offsets starting at `first`. The caller must exhaust the generator and may yield in between. */
  *clear(first: number): Generator<void> {
    if (this.used > 0)
      for (let at = 0; at < this.words.length; at += clearWords) {
        this.words.fill(0, at, at + clearWords)
        yield
      }
    this.used = 0
    this.first = first
  }

  /** Sets the offset of the key whose hash is at `at`. A key's offsets must increase. Check `fits` first. */
  set(hashes: Uint32Array, at: number, offset: number): void {
    const slot = this.findSlot(hashes, at)
    const { words } = this
    if (words[slot + hashWords] === 0) {
      this.used++
      for (let i = 0; i < hashWords; i++) words[slot + i] = hashes[at + i] as number
    }
    words[slot + hashWords] = offset - this.first + 1
  }

  /** The offset of the key, or -1 if it is not in the map. */
  get(hashes: Uint32Array, at: number): number {
    const distance = this.words[this.findSlot(hashes, at) + hashWords] as number
    return distance === 0 ? -1 : this.first + distance - 1
  }

  /** The start of the key's slot, or of the free slot where it belongs. */
  private findSlot(hashes: Uint32Array, at: number): number {
    const { words } = this
    const a = hashes[at] as number
    const b = hashes[at + 1] as number
    const c = hashes[at + 2] as number
    let slot = (a % this.slots) * slotWords
    while (words[slot + hashWords] !== 0) {
      if (words[slot] === a && words[slot + 1] === b && words[slot + 2] === c) return slot
      slot += slotWords
      if (slot === words.length) slot = 0
    }
    return slot
  }
}
