// A page: the slots whose hashes share a prefix, stored in up to two rows.
//
// A row for each key would limit a commit to 1,000 keys, and rows cost the broker far more than records. The *base* row
// has all slots of the page as of some commit. The *delta* row has those that have changed since, so that a commit need
// not rewrite a large state. Both are JSON arrays: `[id, slot, id, slot, …]`, where an empty slot is a deleted one.

import { encodeUtf8 } from '../../wire/index.ts'
import { evictOldest } from '../../wire/lru.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import type { Slot } from './window-kinds.ts'

/** Pages are the leaves of a binary trie over the hash. The root has the ID 1, and the children of n have 2n and 2n+1. */
export interface Page {
  readonly id: number
  /** No window of the page is due earlier. */
  due: number
  /** How many rows it has: none, the base, or the base and the delta. */
  rows: number
  /** Undefined unless it is loaded. */
  content: PageContent | undefined
}

export class PageContent {
  readonly slots = new Map<string, Slot>()
  /** The slots that differ from the base. */
  readonly changed = new Map<string, Slot>()
  baseBytes = 0
  deltaBytes = 0
  /** The bytes of all deltas since the base. Once they exceed it, a new base is cheaper than more deltas. */
  writtenBytes = 0

  static decode(base?: Uint8Array, delta?: Uint8Array): PageContent {
    const content = new PageContent()
    if (base) forEachSlot(base, (id, slot) => content.slots.set(id, slot))
    if (delta) forEachSlot(delta, (id, slot) => content.set(id, slot))
    content.baseBytes = base?.length ?? 0
    content.deltaBytes = content.writtenBytes = delta?.length ?? 0
    return content
  }

  get bytes(): number {
    return this.baseBytes + this.deltaBytes
  }

  /** Call this after each change of a slot. */
  set(id: string, slot: Slot): void {
    if (slot.length === 0) this.slots.delete(id)
    else this.slots.set(id, slot)
    this.changed.set(id, slot)
  }
}

export function encodeSlots(slots: ReadonlyMap<string, Slot>): Uint8Array {
  const items: unknown[] = []
  for (const [id, slot] of slots) items.push(id, slot)
  return encodeUtf8(JSON.stringify(items))
}

export function decodeRow(bytes: Uint8Array): unknown {
  return parseJson(new TextDecoder().decode(bytes), bytes)
}

function forEachSlot(row: Uint8Array, visit: (id: string, slot: Slot) => void): void {
  const items = decodeRow(row) as readonly unknown[]
  for (let i = 0; i < items.length; i += 2) visit(items[i] as string, items[i + 1] as Slot)
}

/** Stored pages depend on this function. The seed is random, so that a producer cannot aim keys at one page. */
export function hashOf(id: string, seed: number): number {
  let hash = seed
  for (let i = 0; i < id.length; i++) {
    hash = Math.imul(hash ^ id.charCodeAt(i), 0x9e3779b1)
    hash ^= hash >>> 15
  }
  return hash
}

/** The child of page `id` that has this hash. */
export const childOf = (id: number, hash: number): number => 2 * id + ((hash >>> depthOf(id)) & 1)

export const depthOf = (id: number): number => 31 - Math.clz32(id)

/** The memory of a loaded page besides its slots. */
const pageOverheadBytes = 128

/** The loaded pages of a worker, of which the least recently used are unloaded. */
export class PageCache {
  readonly #sizes = new Map<Page, number>()
  #bytes = 0

  /** Call this when a page was loaded or written. */
  use(page: Page): void {
    this.remove(page)
    const bytes = pageOverheadBytes + (page.content?.bytes ?? 0)
    this.#sizes.set(page, bytes)
    this.#bytes += bytes
  }

  remove(page: Page): void {
    this.#bytes -= this.#sizes.get(page) ?? 0
    this.#sizes.delete(page)
  }

  /** Call this only between transactions, when no page has uncommitted changes. */
  shrinkTo(bytesMax: number): void {
    while (this.#bytes > bytesMax) {
      const [page, bytes] = evictOldest(this.#sizes)
      page.content = undefined
      this.#bytes -= bytes
    }
  }
}
