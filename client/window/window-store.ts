// The stored state of one task: a header row, and pages that are loaded when they are needed.
//
//   state/TASK          the header: the event time and the offset of each partition, and the list of pages
//   state/TASK/17       the base of page 17
//   state/TASK/17+      its delta
//
// Each transaction reads the header, and each change replaces it with a new random version. So the header alone is
// checked at the commit, and the cached pages are valid as long as it is the one that this store has read or written.
// A store whose transaction has failed has uncommitted changes, and must be discarded.

import { LogloomError } from '../../wire/errors.ts'
import { encodeUtf8 } from '../../wire/index.ts'
import { compareKeys, tableLimits } from '../../wire/tables.ts'
import { randomId } from '../base/random-id.ts'
import type { Table } from '../table/table.ts'
import type { Transaction } from '../transaction.ts'
import type { Budget } from './budget.ts'
import {
  childOf,
  decodeRow,
  depthOf,
  hashOf,
  type Page,
  type PageCache,
  PageContent,
  Slots,
} from './page.ts'
import type { WindowKind } from './window-kinds.ts'

export const statePrefix = 'state/'

/** The progress in one input partition. */
export interface Source {
  /** The highest event time so far, or -1. */
  time: number
  /** The offset after the last record that the state includes. */
  next: number
}

interface Header {
  readonly version: string
  readonly seed: number
  readonly watermark: number
  readonly sources: readonly (readonly [name: string, time: number, next: number])[]
  /** The `due` of an empty page is null, which is what JSON makes of Infinity. */
  readonly pages: readonly (readonly [id: number, due: number | null, rows: number])[]
}

export interface StoreContext {
  readonly table: Table<Uint8Array>
  readonly kind: WindowKind
  readonly cache: PageCache
}

/** Pages split at the first size until there are 256, so that a commit can change them all. Then they grow. */
const smallPage = { bytesMax: 16 << 10, depthMax: 8 }
const largePage = { bytesMax: 128 << 10, depthMax: 30 }

export class WindowStore {
  /** Windows that are due by this event time are closed, even if they have not been emitted yet. It never decreases. */
  watermark: number
  /** By `sourceName`. */
  readonly sources: Map<string, Source>
  /** Set it after a change of a source. */
  isChanged = false
  readonly #context: StoreContext
  readonly #key: string
  readonly #seed: number
  readonly #pages = new Map<number, Page>()
  /** The pages that this transaction has changed. */
  readonly #dirty = new Set<Page>()
  #header: Uint8Array | undefined
  /** The average size of the slots that were last read or written. */
  #slotBytes = 64

  /** @param stored the header row, if the task has one */
  constructor(context: StoreContext, key: string, stored: Uint8Array | undefined) {
    const header = stored && (decodeRow(stored) as Header)
    this.#context = context
    this.#key = key
    this.#header = stored
    this.#seed = header?.seed ?? (crypto.getRandomValues(new Int32Array(1))[0] as number)
    this.watermark = header?.watermark ?? -1
    this.sources = new Map(header?.sources.map(([name, time, next]) => [name, { time, next }]))
    for (const [id, due, rows] of header?.pages ?? [[1, null, 0]])
      this.#pages.set(id, { id, due: due ?? Infinity, rows, content: undefined })
  }

  /** Whether the table still has the state that this store has. */
  matches(stored: Uint8Array | undefined): boolean {
    return stored && this.#header
      ? compareKeys(stored, this.#header) === 0
      : stored === this.#header
  }

  /** No window is due earlier. */
  get due(): number {
    let due = Infinity
    for (const page of this.#pages.values()) due = Math.min(due, page.due)
    return due
  }

  /** The pages that may have closed windows, earliest first. */
  duePages(): Page[] {
    const pages = [...this.#pages.values()].filter(({ due }) => due <= this.watermark)
    return pages.sort((a, b) => a.due - b.due)
  }

  pageOf(period: number, key: string): Page {
    const hash = this.#hashOf(period, key)
    for (let id = 1; ; id = childOf(id, hash)) {
      const page = this.#pages.get(id)
      if (page !== undefined) return page
    }
  }

  /** The pages may be newer than the header, but then the transaction cannot commit. */
  async load(pages: Iterable<Page>): Promise<void> {
    const { table, cache } = this.#context
    const read = async (key: string): Promise<Uint8Array> => {
      const row = await table.get(key)
      if (row !== undefined) return row.value
      throw new LogloomError(
        'INVALID_REQUEST',
        `the row ${key} of the window state in ${table.name} is missing`,
        { table: table.name },
        { hint: 'restore the table with its group, or delete both to start over' },
      )
    }
    const missing = [...pages].filter(page => page.content === undefined)
    const stored = await Promise.all(
      missing.map(page => Promise.all(this.#rowKeys(page).slice(0, page.rows).map(read))),
    )
    for (const [i, page] of missing.entries()) {
      page.content = PageContent.decode(...(stored[i] as Uint8Array[]))
      const { bytes, slots } = page.content
      if (slots.size > 0) this.#slotBytes = bytes / slots.size
      cache.use(page)
    }
  }

  /** Stores a slot in its page, which must be loaded, or deletes it if it is undefined. */
  set(page: Page, period: number, key: string, slot: unknown, budget: Budget): void {
    const content = page.content as PageContent
    if (!this.#dirty.has(page)) {
      this.#dirty.add(page)
      budget.pages++
      budget.changedBytes += content.deltaBytes
      budget.loadedBytes += content.bytes
    }
    if (content.set(period, key, slot)) budget.changedBytes += this.#slotBytes
    if (slot !== undefined) page.due = Math.min(page.due, this.#context.kind.dueOf(period, slot))
    this.isChanged = true
  }

  /** Makes `page.due` exact. It is too low after a window has closed or a session has grown. */
  updateDue(page: Page): void {
    const { kind } = this.#context
    page.due = Infinity
    for (const [period, slots] of (page.content as PageContent).slots.periods)
      for (const slot of slots.values()) {
        page.due = Math.min(page.due, kind.dueOf(period, slot))
        if (kind.isAligned) break
      }
    this.isChanged = true
  }

  /**
   * The first half of writing the changes, which reserves the rows that the commit needs at least.
   * @returns the second half, which may use what all stores have left of the budget
   * @throws LIMIT_EXCEEDED if a slot does not fit in a row
   */
  write(tx: Transaction, budget: Budget): () => void {
    const deltas: (readonly [Page, Uint8Array])[] = []
    for (const page of this.#dirty) {
      const { slots, changed } = page.content as PageContent
      const isMostlyChanged = page.rows === 0 || changed.size >= 0.75 * slots.size
      const delta = isMostlyChanged ? undefined : changed.encode()
      if (delta === undefined || delta.length > largePage.bytesMax) this.#compact(tx, page, budget)
      else {
        deltas.push([page, delta])
        budget.writtenRows++
        budget.writtenBytes += delta.length
      }
    }
    this.#dirty.clear()
    return () => {
      for (const [page, delta] of deltas.sort(([, a], [, b]) => b.length - a.length))
        this.#writeDelta(tx, page, delta, budget)
      if (this.isChanged) this.#writeHeader(tx, budget)
    }
  }

  /** Frees the cached pages. */
  discard(): void {
    for (const page of this.#pages.values()) this.#context.cache.remove(page)
  }

  #hashOf(period: number, key: string): number {
    return hashOf(key, Math.floor(period / this.#context.kind.periodsPerPage), this.#seed)
  }

  #writeDelta(tx: Transaction, page: Page, delta: Uint8Array, budget: Budget): void {
    const content = page.content as PageContent
    content.writtenBytes += delta.length
    if (content.writtenBytes > content.baseBytes && budget.hasRoomFor(content.baseBytes)) {
      budget.writtenBytes -= delta.length
      this.#compact(tx, page, budget)
      return
    }
    tx.put(this.#context.table, this.#rowKeys(page)[1], delta)
    page.rows = 2
    content.deltaBytes = delta.length
    this.#slotBytes = delta.length / content.changed.size
    this.#context.cache.use(page)
  }

  /** Replaces the page's rows with a new base, with those of two new pages, or with nothing. */
  #compact(tx: Transaction, page: Page, budget: Budget): void {
    const { table, cache } = this.#context
    const content = page.content as PageContent
    const { slots } = content
    const base = slots.size > 0 ? slots.encode() : undefined
    const keys = this.#rowKeys(page)
    const isSplit = [smallPage, largePage].some(
      ({ bytesMax, depthMax }) =>
        slots.size > 1 && (base?.length ?? 0) > bytesMax && depthOf(page.id) < depthMax,
    )
    const rows = base === undefined || isSplit ? 0 : 1
    for (const key of keys.slice(rows, page.rows)) tx.delete(table, key)
    budget.writtenRows += Math.max(rows, page.rows)
    if (isSplit) {
      for (const child of this.#split(page)) this.#compact(tx, child, budget)
      return
    }
    if (base !== undefined) {
      this.#checkSize(base, slots)
      tx.put(table, keys[0], base)
      budget.writtenBytes += base.length
      this.#slotBytes = base.length / slots.size
    }
    page.rows = rows
    content.changed = new Slots()
    content.baseBytes = base?.length ?? 0
    content.deltaBytes = content.writtenBytes = 0
    cache.use(page)
  }

  #split(page: Page): readonly Page[] {
    const children = [2 * page.id, 2 * page.id + 1].map(id => ({
      id,
      due: Infinity,
      rows: 0,
      content: new PageContent(),
    }))
    for (const [period, slots] of (page.content as PageContent).slots.periods)
      for (const [key, slot] of slots) {
        const child = children[childOf(page.id, this.#hashOf(period, key)) & 1]
        child?.content.slots.set(period, key, slot)
      }
    this.#pages.delete(page.id)
    this.#context.cache.remove(page)
    page.content = undefined
    for (const child of children) {
      this.#pages.set(child.id, child)
      this.updateDue(child)
    }
    return children
  }

  #checkSize({ length: actual }: Uint8Array, { periods }: Slots): void {
    const limit = tableLimits.rowValueBytesMax
    if (actual <= limit) return
    const [key] = periods.values().next().value?.keys() ?? []
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `the window state of ${JSON.stringify(key)} has ${actual} bytes, the limit is ${limit} (rowValueBytesMax)`,
      { limit, actual },
      { hint: 'let reduce keep a summary instead of the records, or use shorter windows' },
    )
  }

  #writeHeader(tx: Transaction, budget: Budget): void {
    const header: Header = {
      version: randomId(),
      seed: this.#seed,
      watermark: this.watermark,
      sources: [...this.sources].map(([name, { time, next }]) => [name, time, next]),
      pages: [...this.#pages.values()].map(({ id, due, rows }) => [id, due, rows]),
    }
    this.#header = encodeUtf8(JSON.stringify(header))
    tx.put(this.#context.table, this.#key, this.#header)
    budget.writtenRows++
    budget.writtenBytes += this.#header.length
    this.isChanged = false
  }

  #rowKeys({ id }: Page): readonly [base: string, delta: string] {
    return [`${this.#key}/${id}`, `${this.#key}/${id}+`]
  }
}
