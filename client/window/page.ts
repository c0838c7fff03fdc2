// A page: the slots whose hashes share a prefix, stored in up to two rows.
//
// A row for each key would limit a commit to 1,000 keys, and rows cost the broker far more than records. The *base* row
// has all slots of the page as of some commit. The *delta* row has those that have changed since, so that a commit need
// not rewrite a large state. Both are JSON: `[[period, [key, slot, key, slot, …], [deleted key, …]], …]`.

import { encodeUtf8 } from '../../wire/index.ts'
import { evictOldest } from '../../wire/lru.ts'
import { parseJson } from '../../wire/text/parse-json.ts'

/** A leaf of a binary trie over the hash. The root has the ID 1, and the children of n have 2n and 2n+1. */
export interface Page {
  readonly id: number
  /** No window of the page is due earlier. */
  due: number
  /** How many rows it has: none, the base, or the base and the delta. */
  rows: number
  /** Undefined unless it is loaded. */
  content: PageContent | undefined
}

/** Slots by period and key. */
export class Slots {
  readonly periods = new Map<number, Map<string, unknown>>()
  size = 0

  get(period: number, key: string): unknown {
    return this.periods.get(period)?.get(key)
  }

  /** @returns whether the slot is new */
  set(period: number, key: string, slot: unknown): boolean {
    let slots = this.periods.get(period)
    if (slots === undefined) this.periods.set(period, (slots = new Map()))
    const { size } = slots
    const isNew = slots.set(key, slot).size > size
    if (isNew) this.size++
    return isNew
  }

  delete(period: number, key: string): void {
    const slots = this.periods.get(period)
    if (slots?.delete(key)) this.size--
    if (slots?.size === 0) this.periods.delete(period)
  }

  /** A slot that is undefined is stored as deleted. */
  encode(): Uint8Array {
    const row = [...this.periods].map(([period, slots]): StoredPeriod => {
      const items: unknown[] = []
      const deleted: string[] = []
      slots.forEach((slot, key) => (slot === undefined ? deleted.push(key) : items.push(key, slot)))
      return [period, items, deleted]
    })
    return encodeUtf8(JSON.stringify(row))
  }
}

type StoredPeriod = readonly [period: number, items: readonly unknown[], deleted: readonly string[]]

export class PageContent {
  readonly slots = new Slots()
  /** The slots that differ from the base. */
  changed = new Slots()
  baseBytes = 0
  deltaBytes = 0
  /** The bytes of all deltas since the base. Once they exceed it, a new base is cheaper than more deltas. */
  writtenBytes = 0

  static decode(base?: Uint8Array, delta?: Uint8Array): PageContent {
    const content = new PageContent()
    if (base) decodeInto(content.slots, base)
    if (delta) decodeInto(content, delta)
    content.baseBytes = base?.length ?? 0
    content.deltaBytes = content.writtenBytes = delta?.length ?? 0
    return content
  }

  get bytes(): number {
    return this.baseBytes + this.deltaBytes
  }

  /** Deletes the slot if it is undefined. @returns whether the delta has grown by a slot */
  set(period: number, key: string, slot: unknown): boolean {
    if (slot === undefined) this.slots.delete(period, key)
    else this.slots.set(period, key, slot)
    return this.changed.set(period, key, slot)
  }
}

export function decodeRow(bytes: Uint8Array): unknown {
  return parseJson(new TextDecoder().decode(bytes), bytes)
}

function decodeInto(target: Pick<Slots, 'set'>, row: Uint8Array): void {
  for (const [period, items, deleted] of decodeRow(row) as readonly StoredPeriod[]) {
    for (let i = 0; i < items.length; i += 2) target.set(period, items[i] as string, items[i + 1])
    for (const key of deleted) target.set(period, key, undefined)
  }
}

/** Stored pages depend on this function. The seed is random, so that a producer cannot aim keys at one page. */
export function hashOf(key: string, salt: number, seed: number): number {
  let hash = mix(seed ^ salt)
  for (let i = 0; i < key.length; i++) hash = mix(hash ^ key.charCodeAt(i))
  return mix(hash)
}

function mix(bits: number): number {
  const product = Math.imul(bits, 0x9e3779b1)
  return product ^ (product >>> 15)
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
