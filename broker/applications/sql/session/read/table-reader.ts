// Reads a table's rows at a log position, although `lookup` only has the current ones.
//
//   changelog   |------------ history ------------|------ changes ------|
//             start                     end, at the position      the end at a lookup
//
// A row whose revision is below `end` has not changed. A key that was written between `end` and its lookup gets its
// value from the history instead, which is read backward until all such keys are found.

import { forEachConcurrent } from '../../../../../wire/async/map-concurrent.ts'
import type { BatchRecord } from '../../../../../wire/batches/batch.ts'
import { utf8 } from '../../../../../wire/batches/batch-body.ts'
import { partitionPoint } from '../../../../../wire/binary-search.ts'
import { crc32 } from '../../../../../wire/bytes/crc32.ts'
import type { LogloomError } from '../../../../../wire/errors.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'
import type { TopicDescription } from '../../../../../wire/responses/topics.ts'
import {
  compareKeys,
  expiresHeader,
  keyAfter,
  keyText,
  leaseHeader,
  tableLimits,
} from '../../../../../wire/tables.ts'
import { walkStored } from '../../../../core/batches/stored-batch.ts'
import type { ScannedRow } from '../messages.ts'
import type { KeyRange } from './key-spellings.ts'
import { type Page, PartitionReader, type Source } from './partition-reader.ts'

export interface TableSource extends Source {
  readonly topicId: number
  /** The changelog's offsets at the position. */
  readonly start: number
  readonly end: number
  /** Unix ms. A row that had expired by then is absent, even if its tombstone came after the position. */
  readonly time: number
  /** Memory for changed keys. More of them take several passes. */
  readonly changedBytesMax?: number | undefined
}

type Row = ScannedRow & { readonly key: Uint8Array; readonly revision: number }
type Rows = AsyncGenerator<readonly ScannedRow[], void>

interface Lookup {
  readonly end: number
  readonly rows: readonly Row[]
  readonly more?: true
}

/** Whether the change of a key at an offset has hidden its row from the lookups. */
type IsHidden = (key: Uint8Array, offset: number) => boolean

const fetchBytes = 1 << 20
const lookupsInFlightMax = 32
const keyOverheadBytes = 64

export class TableReader {
  private readonly source: TableSource
  private readonly history: PartitionReader

  constructor(source: TableSource) {
    this.source = source
    this.history = new PartitionReader({ ...source, ignoresPowerCuts: true }, 0, fetchBytes)
  }

  /** All rows: the unchanged ones in key order, and then the others. */
  async *all(): Rows {
    // If so, `end` may lie beyond changes that compaction has removed.
    if (await this.history.isCompacted(this.source.end)) throw this.compacted()
    /** The last page has no `to`. */
    const pages: { readonly to: Uint8Array | undefined; readonly end: number }[] = []
    do {
      const from = pages.at(-1)?.to
      const { end, more, rows } = await this.lookup(from === undefined ? {} : { from })
      pages.push({ to: more && keyAfter((rows.at(-1) as Row).key), end })
      yield rows.filter(this.isUnchanged)
    } while (pages.at(-1)?.to !== undefined)
    const pageOf = (key: Uint8Array): number =>
      partitionPoint(pages, ({ to }) => to !== undefined && compareKeys(to, key) <= 0)
    const until = pages.at(-1)?.end ?? 0
    yield* this.changed(until, (key, offset) => offset < (pages[pageOf(key)]?.end ?? 0))
  }

  /** The rows of these keys. */
  async *byKey(names: readonly string[]): Rows {
    const keys = [...new Set(names.map(name => keyText(Buffer.from(name))))]
      .filter(key => key.length > 0 && key.length <= tableLimits.rowKeyBytesMax)
      .map(key => Buffer.from(key, 'latin1'))
    const uncertain = new Set<string>()
    let until = 0
    for (let at = 0; at < keys.length; at += lookupsInFlightMax) {
      const found = keys.slice(at, at + lookupsInFlightMax).map(async key => {
        const { end, rows } = await this.lookup({ key })
        if (rows.some(this.isUnchanged)) return rows
        uncertain.add(keyText(key))
        until = Math.max(until, end)
        return []
      })
      yield (await Promise.all(found)).flat()
    }
    const { end } = this.source
    if (until > end && (await this.history.isCompacted(end))) throw this.compacted()
    yield* this.changed(until, key => uncertain.has(keyText(key)))
  }

  /** Visits the keys in these ranges, and with `hasChanges` all that were written since the position. */
  async visitKeys(
    ranges: readonly KeyRange[],
    hasChanges: boolean,
    visit: (key: string) => void,
  ): Promise<void> {
    let until = 0
    await forEachConcurrent(ranges, lookupsInFlightMax, async range => {
      for await (const { end, rows } of this.pages({ ...range })) {
        for (const { key } of rows) visit(keyText(key))
        until = Math.max(until, end)
      }
    })
    if (!hasChanges || until <= this.source.end) return
    await this.changedKeys(until, key => {
      visit(keyText(key))
      return false
    })
  }

  /** The first or last of the current rows. */
  async *sample(limit: number, reverse: boolean): Rows {
    yield (await this.lookup({ limit: Math.min(limit, tableLimits.pageRowsMax), reverse })).rows
  }

  /** All current rows, whatever the position is. */
  async *current(): Rows {
    for await (const { rows } of this.pages({})) yield rows
  }

  private async *pages(range: Frame): AsyncGenerator<Lookup> {
    for (let fields: Frame | undefined = range; fields !== undefined; ) {
      const page = await this.lookup(fields)
      yield page
      fields = page.more && { ...range, from: keyAfter((page.rows.at(-1) as Row).key) }
    }
  }

  private readonly isUnchanged = (row: Row): boolean => row.revision < this.source.end

  private async lookup(fields: Frame): Promise<Lookup> {
    const { request, signal, topic: table, topicId } = this.source
    return (await request('lookup', { table, topicId, ...fields }, signal)) as unknown as Lookup
  }

  /** The rows that changes below `until` have hidden, of the keys whose hash is `remainder` modulo `divisor`. */
  private async *changed(until: number, isHidden: IsHidden, divisor = 1, remainder = 0): Rows {
    const { end, start, time } = this.source
    if (until <= end) return
    const keys = await this.changedKeys(
      until,
      (key, offset) =>
        isHidden(key, offset) && (divisor === 1 || crc32(key) % divisor === remainder),
    )
    if (keys === undefined) {
      yield* this.changed(until, isHidden, 2 * divisor, remainder)
      yield* this.changed(until, isHidden, 2 * divisor, remainder + divisor)
      return
    }
    if (keys.size === 0) return
    for await (const page of this.history.backward(start, end)) {
      const latest = new Map<string, ScannedRow>()
      await walk(page, (key, record, revision) => {
        const text = keyText(key)
        if (keys.has(text)) latest.set(text, rowOf(record, revision))
      })
      const rows: ScannedRow[] = []
      for (const [text, row] of latest) {
        // The time of the change guards against a client's clock that is ahead.
        const isExpired = (row.expiresAt ?? Infinity) <= Math.min(time, keys.get(text) as number)
        if (row.value !== null && !isExpired) rows.push(row)
        keys.delete(text)
      }
      yield rows
      if (keys.size === 0) return
    }
    // The other keys are new, unless the changelog has lost its start.
    if (start > 0 && (await this.isTrimmed())) throw this.history.gapError('trimmed', 0, start)
  }

  /** A table that was created after a loss starts above offset 0 without a trim. */
  private async isTrimmed(): Promise<boolean> {
    const { request, signal, topic } = this.source
    const { partitions } = await request('describeTopic', { topic }, signal)
    return (partitions as TopicDescription['partitions'])[0]?.untrimmed !== true
  }

  /** The time of each key's first change. Undefined if they are too many. */
  private async changedKeys(
    until: number,
    isHidden: IsHidden,
  ): Promise<Map<string, number> | undefined> {
    const { changedBytesMax = 32 << 20, end, request, signal } = this.source
    const position = (await request('snapshot', {}, signal))['position'] as number
    const onGap = (error: LogloomError): never => {
      throw error.code === 'LOG_LOST' ? error : this.compacted()
    }
    const changes = new PartitionReader({ ...this.source, position, onGap }, 0, fetchBytes)
    let unread = until - end
    const keys = new Map<string, number>()
    let bytes = 0
    for await (const page of changes.forward(end, until)) {
      await walk(page, (key, { timestamp }, offset) => {
        const text = keyText(key)
        if (keys.has(text) || !isHidden(key, offset)) return
        keys.set(text, timestamp)
        bytes += key.length + keyOverheadBytes
      })
      if (bytes > changedBytesMax) return undefined
      unread -= page.records
    }
    if (unread > 0) throw this.compacted()
    return keys
  }

  private compacted(): LogloomError {
    return this.history.gapError('compacted', this.source.start, this.source.end)
  }
}

/** The bytes are valid only during `visit`. */
async function walk(
  { batches }: Page,
  visit: (key: Uint8Array, record: BatchRecord, offset: number) => void,
): Promise<void> {
  for (const { batch, from, offset, to } of batches)
    await walkStored(batch, {
      from: from - offset,
      recordBytesMax: Number.MAX_SAFE_INTEGER,
      visit: record => {
        if (offset + record.offsetDelta >= to) return false
        if (record.key !== null) visit(record.key, record, offset + record.offsetDelta)
        return true
      },
    })
}

function rowOf({ headers, key, value }: BatchRecord, revision: number): ScannedRow {
  const expires = headers.find(([name]) => name === expiresHeader)?.[1]
  return {
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    revision,
    ...(expires !== undefined && { expiresAt: Number(utf8.decode(expires)) }),
    ...(headers.some(([name]) => name === leaseHeader) && { leased: true }),
  }
}
