// What a transaction has read from tables, as the conditions of its commit. Keys are checked one by one, absent ones
// too, and a scan as a range. A table that exceeds the limit on checked rows must not have been written at all.

import type { Frame } from '../../../../../wire/frames/frame.ts'
import { tableLimits } from '../../../../../wire/tables.ts'
import type { Relation, ScanChunk } from '../messages.ts'
import type { Conditions } from './write-set.ts'

interface TableReads {
  readonly table: Relation
  /** By {@link idOf}. Null for an absent key. Incomplete once it exceeds the limit. */
  readonly revisions: Map<string, number | null>
  /** Set by a scan of all keys. Its count is infinite unless one has reached the end. */
  range?: { readonly count: number; readonly newest: number | null }
}

const { commitCheckedRowsMax } = tableLimits

/** A distinct string for each key, even one that is not UTF-8. */
export const idOf = (key: Uint8Array | string | null): string =>
  Buffer.from(key ?? '').toString('latin1')

export class ReadSet {
  /** By topic id, since a transaction can drop a table and create another of the same name. */
  private readonly byId = new Map<number, TableReads>()

  /** Passes on a scan of these keys, or of all keys, and records what its consumer has seen. */
  async *track(
    table: Relation,
    keys: readonly string[] | undefined,
    chunks: AsyncIterable<ScanChunk> | Iterable<ScanChunk>,
  ): AsyncGenerator<ScanChunk, void> {
    const reads: TableReads = this.byId.get(table.topicId) ?? { table, revisions: new Map() }
    this.byId.set(table.topicId, reads)
    const record = (id: string, revision: number | null): void => {
      if (reads.revisions.size <= commitCheckedRowsMax) reads.revisions.set(id, revision)
    }
    const absent = new Set(keys?.map(idOf))
    let count = 0
    let newest: number | null = null
    for await (const chunk of chunks) {
      if (keys === undefined) reads.range ??= { count: Number.POSITIVE_INFINITY, newest }
      for (const { key, revision = 0 } of chunk.rows ?? []) {
        if (keys === undefined ? count === 0 : absent.delete(idOf(key))) record(idOf(key), revision)
        count++
        newest = Math.max(newest ?? 0, revision)
      }
      yield chunk
    }
    for (const id of absent) record(id, null)
    if (keys === undefined) reads.range = { count, newest }
  }

  /** @param endOf a table's next offset at the position of the reads */
  async conditions(
    endOf: (table: Relation) => Promise<number>,
    isChecked: (table: Relation) => boolean,
  ): Promise<Conditions> {
    const tables: Frame[] = []
    const expect: Frame[] = []
    const costOf = ({ range, revisions }: TableReads): number => range?.count ?? revisions.size
    // Each table takes at least one check.
    let spare = commitCheckedRowsMax - this.byId.size
    for (const reads of [...this.byId.values()].sort((a, b) => costOf(a) - costOf(b))) {
      const { table, revisions, range } = reads
      if (!isChecked(table)) continue
      let checks: Frame[] = Array.from(revisions, ([id, revision]) => ({
        key: Buffer.from(id, 'latin1'),
        revision,
      }))
      if (costOf(reads) - 1 <= spare) {
        spare -= Math.max(0, costOf(reads) - 1)
        if (range !== undefined) checks = [{ from: '', ...range }]
      } else {
        expect.push({ topic: table.name, partition: 0, offset: await endOf(table) })
        // A check also fails if the table was recreated, which its end does not show.
        checks = checks.slice(0, 1)
      }
      if (checks.length > 0) tables.push({ table: table.name, topicId: table.topicId, checks })
    }
    return { tables, ...(expect.length > 0 && { expect }) }
  }
}
