// One table as a transaction sees it: the rows that it has read, overlaid with its own writes.
//
// Reads are repeatable: the first state in which a key was seen, present or absent, is kept. Each lookup becomes one
// check, computed from the broker's response alone, because a range check is only sound for rows from one moment. If
// all checks hold at commit, everything that the transaction has seen is the table's state at that moment.

import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { compareKeys, type KeyRange, keyText } from '../../wire/tables.ts'
import type { Check, TableCommit, Write } from '../commit/commit-request.ts'
import { checkLimit, leavesExpiry, quoteKey } from '../commit/commit-request.ts'
import type { Requirement } from './context.ts'
import { isInRange, type Page, pagesOf, type Scan, splitAfter } from './lookup.ts'
import type { RawRow, Row } from './row.ts'
import type { FoundRow } from './row-reader.ts'

/** A row in a transaction. One that the transaction has written has no revision yet. */
export interface TransactionRow<V, K = string> extends Omit<Row<V, K>, 'revision'> {
  readonly revision: number | undefined
}

type VisibleRow = TransactionRow<Uint8Array, Uint8Array>

/** The part of a page that the application has iterated over. */
interface RangeRead {
  range: KeyRange
  count: number
  newest: number | null
}

interface RowSource {
  row(key: Uint8Array): Promise<FoundRow>
  page(fields: Frame): Promise<Page>
}

export class TableView {
  /** They precede the checks of reads in the commit. */
  readonly requirements: Requirement[] = []
  readonly #table: string
  readonly #source: RowSource
  readonly #seen = new Map<string, RawRow>()
  /** The keys that `get` has looked up, whether or not they have a row. */
  readonly #keyReads = new Map<string, Uint8Array>()
  readonly #rangeReads = new Set<RangeRead>()
  readonly #writes = new Map<string, Write>()
  /** The keys whose last change is a record from `tx.send`. Only the producer knows its bytes. */
  readonly #sent = new Map<string, Uint8Array>()
  #topicId: number | undefined

  constructor(table: string, source: RowSource) {
    this.#table = table
    this.#source = source
  }

  get topicId(): number | undefined {
    return this.#topicId
  }

  get hasRead(): boolean {
    return this.#keyReads.size + this.#rangeReads.size > 0
  }

  async get(key: Uint8Array): Promise<VisibleRow | undefined> {
    const id = keyText(key)
    this.#assertNotSent(this.#sent.get(id))
    const write = this.#writes.get(id)
    if (write) return rowOfWrite(write)
    if (this.#isKnown(id, key)) return this.#seen.get(id)
    const { topicId, row } = await this.#source.row(key)
    this.#dependOn(topicId)
    // A concurrent read may have returned first.
    if (!this.#isKnown(id, key)) {
      this.#see(id, row)
      this.#keyReads.set(id, key)
    }
    return this.#seen.get(id)
  }

  /** Writes that are made during the iteration do not affect it. */
  async *list(scan: Scan): AsyncGenerator<VisibleRow, void, void> {
    const { reverse } = scan
    this.#assertNotSent([...this.#sent.values()].find(key => isInRange(key, scan.range)))
    const writes = new Map([...this.#writes].filter(([, { key }]) => isInRange(key, scan.range)))
    const deletes = [...writes.values()].filter(({ value }) => value === undefined).length
    let left = scan.limit
    const pageLimit = (): number => (left === 0 ? 0 : left + deletes)
    for await (const [page, range] of pagesOf(fields => this.#read(fields), scan, pageLimit)) {
      const stored = new Map(page.rows.map(row => [keyText(row.key), row]))
      const read: RangeRead = { range, count: 0, newest: null }
      for (const [id, key] of sortedKeys([stored, this.#seen, writes], range, reverse)) {
        const row = stored.get(id)
        if (!this.#isKnown(id, key)) this.#see(id, row)
        if (row) read.count++
        if (row) read.newest = Math.max(read.newest ?? 0, row.revision)
        // The application may stop after this row, and then does not depend on the rest of the page.
        read.range = splitAfter(range, key, reverse)[0]
        this.#rangeReads.add(read)
        const write = writes.get(id)
        const visible = write ? rowOfWrite(write) : this.#seen.get(id)
        if (visible === undefined) continue
        yield visible
        if (--left === 0) return
      }
      read.range = range
      this.#rangeReads.add(read)
    }
  }

  /** The stored row, if the transaction has read it. */
  seen(key: Uint8Array): RawRow | undefined {
    return this.#seen.get(keyText(key))
  }

  /** Only the last write of a key is sent. @throws CONFLICT if an earlier write of the key fails `condition` */
  write(write: Write, condition?: Requirement): void {
    const id = keyText(write.key)
    const earlier = this.#writes.get(id)
    if (condition !== undefined) {
      this.#assertNotSent(this.#sent.get(id))
      if (earlier === undefined) this.require(condition)
      else if (earlier.value !== undefined || condition.revision !== null) {
        const message =
          `row ${quoteKey(write.key)} of table ${this.#table} does not match ifRevision, ` +
          `because this transaction has already written it`
        const hint = 'give only the first write of a key a condition'
        throw new LogloomError('CONFLICT', message, { table: this.#table }, { hint })
      }
    }
    this.#sent.delete(id)
    this.#writes.set(id, leavesExpiry(write) ? this.#withKeptExpiry(id, write, condition) : write)
  }

  /** A put of a row that the transaction has read or checked is an update. */
  #withKeptExpiry(id: string, write: Write, condition: Requirement | undefined): Write {
    const earlier = this.#writes.get(id)
    if (earlier !== undefined) return earlier.value === undefined ? write : { ...earlier, ...write }
    const row = this.#seen.get(id)
    // A broker that would ignore `keepsExpiry` rejects this TTL.
    if (row?.expiresAt !== undefined || row?.leased)
      return { ...write, keepsExpiry: true, ttlMs: 0 }
    return row === undefined && typeof condition?.revision === 'number'
      ? { ...write, keepsExpiry: true }
      : write
  }

  /** Notes a record for the table. The broker applies records before writes, so it replaces an earlier write. */
  send(key: Uint8Array): void {
    this.#writes.delete(keyText(key))
    this.#sent.set(keyText(key), key)
  }

  require(requirement: Requirement): void {
    if (this.requirements.includes(requirement)) return
    this.requirements.push(requirement)
    if (requirement.topicId !== undefined) this.#dependOn(requirement.topicId)
  }

  /** The checks, and optionally the writes. Undefined if there are none. */
  toCommit(withWrites: boolean): TableCommit | undefined {
    const checks: Check[] = this.requirements.map(({ key, revision }) => ({ key, revision }))
    for (const [id, key] of this.#keyReads)
      checks.push({ key, revision: this.#seen.get(id)?.revision ?? null })
    // A repeated scan counts only once toward the limit.
    const ranges = new Map<string, Check>()
    for (const { range, count, newest } of this.#rangeReads) {
      const { from, to } = range
      const id = JSON.stringify([keyText(from), to && keyText(to), count, newest])
      ranges.set(id, { from, ...(to && { to }), count, newest })
    }
    checks.push(...ranges.values())
    const writes = withWrites ? [...this.#writes.values()] : []
    if (checks.length + writes.length === 0) return undefined
    return {
      table: this.#table,
      ...(checks.length > 0 && this.#topicId !== undefined && { topicId: this.#topicId }),
      ...(checks.length > 0 && { checks }),
      ...(writes.length > 0 && { writes }),
    }
  }

  async #read(fields: Frame): Promise<Page> {
    const page = await this.#source.page(fields)
    this.#dependOn(page.topicId)
    return page
  }

  /** If the table was recreated in between, the lower ID belongs to the deleted one, and makes the commit fail. */
  #dependOn(topicId: number): void {
    this.#topicId = Math.min(topicId, this.#topicId ?? topicId)
  }

  #assertNotSent(key: Uint8Array | undefined): void {
    if (key === undefined) return
    const message = `cannot read or check row ${quoteKey(key)} of ${this.#table} after a tx.send of that key`
    throw invalidRequest(message, { hint: 'write it with tx.put or tx.delete' })
  }

  #isKnown(id: string, key: Uint8Array): boolean {
    if (this.#seen.has(id) || this.#keyReads.has(id)) return true
    for (const { range } of this.#rangeReads) if (isInRange(key, range)) return true
    return false
  }

  /** Fails early, so that a scan of a large table does not fill the memory first. */
  #see(id: string, row: RawRow | undefined): void {
    if (row === undefined) return
    checkLimit('commitCheckedRowsMax', this.#seen.size + 1, 'rows read in one transaction')
    this.#seen.set(id, row)
  }
}

function rowOfWrite({ key, value, lease }: Write): VisibleRow | undefined {
  return value && { key, value, revision: undefined, ...(lease !== undefined && { leased: true }) }
}

/** The distinct keys of the maps that are in the range, with their IDs, in the order of a scan. */
function sortedKeys(
  maps: readonly ReadonlyMap<string, { readonly key: Uint8Array }>[],
  range: KeyRange,
  reverse: boolean,
): readonly (readonly [string, Uint8Array])[] {
  const keys = new Map<string, Uint8Array>()
  for (const map of maps)
    for (const [id, { key }] of map) if (isInRange(key, range)) keys.set(id, key)
  return [...keys].sort(([, a], [, b]) => (reverse ? compareKeys(b, a) : compareKeys(a, b)))
}
