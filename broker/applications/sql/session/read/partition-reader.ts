// Reads the stored batches of one partition at a log position, in either direction (protocol.md 6.5).
//
// Guarantees: it yields all records of the range that were committed at the position, or throws. Only records that
// compaction has removed in favor of others from before the position may be missing.

import { LogloomError } from '../../../../../wire/errors.ts'
import { unpackFrame } from '../../../../../wire/frames/frame.ts'
import type { SweptPage } from '../../../../../wire/sweep.ts'
import { readStoredHeader } from '../../../../core/batches/stored-batch.ts'
import { sqlError } from '../errors.ts'
import type { ScannedBatch } from '../messages.ts'
import type { Requester } from './requester.ts'

/** A topic at a position. */
export interface Source {
  readonly request: Requester
  readonly topic: string
  readonly position: number
  /** Whether the user chose the position, so that a retry would use the same one. */
  readonly isPinned: boolean
  /** For a table, whose rows are the fold of the records that survived. */
  readonly ignoresPowerCuts?: boolean | undefined
  readonly signal?: AbortSignal | undefined
  /** Gets the error for missing records, which are then skipped. By default it is thrown. */
  readonly onGap?: ((error: LogloomError) => void) | undefined
}

export interface Page {
  /** In offset order. */
  readonly batches: readonly ScannedBatch[]
  /** A lower bound, which is exact unless the range cuts a compacted batch. */
  readonly records: number
}

type Item =
  | {
      readonly gap: string
      readonly offset: number
      readonly next: number
      readonly cause?: string
    }
  | (Pick<ScannedBatch, 'offset' | 'timestamp' | 'batch'> & { readonly gap?: undefined })

interface Fetched {
  readonly items: readonly Item[]
  readonly next: number
  readonly compacted?: boolean
}

/** Fetches start small and double, so that the first records arrive soon. */
const firstFetchBytes = 128 << 10
/** A sample of a few records starts smaller, because it is repeated for each partition. */
const firstRecordBytes = 512

export class PartitionReader {
  private readonly source: Source
  private readonly partition: number
  private readonly maxBytes: number

  constructor(source: Source, partition: number, maxBytes: number) {
    this.source = source
    this.partition = partition
    this.maxBytes = maxBytes
  }

  /** Reads the offsets `[from, to)`, or at least their first `limit` records. */
  async *forward(from: number, to: number, limit = Infinity): AsyncGenerator<Page, void> {
    let bytes = Math.min(firstFetchBytes, limit * firstRecordBytes)
    for (let at = from, left = limit; at < to && left > 0; bytes *= 2) {
      const fetched = await this.fetch(at, Math.min(bytes, this.maxBytes))
      const page = this.pageOf(fetched, at, Math.min(to, fetched.next), left, false)
      at = fetched.next
      left -= page.records
      yield page
    }
  }

  /** Reads the offsets `[from, to)`, or at least their last `limit` records. The newest page comes first. */
  async *backward(from: number, to: number, limit = Infinity): AsyncGenerator<Page, void> {
    // A fetch only reads forward, so this looks for the number of offsets that fill one.
    for (let end = to, left = limit, width = Math.min(limit, 1000); end > from && left > 0; ) {
      const at = Math.max(from, end - width)
      const fetched = await this.fetch(at)
      if (fetched.next < end) {
        width = Math.min(end - fetched.next, Math.ceil((end - at) / 2))
        continue
      }
      const [first] = fetched.items
      // The first batch may start earlier, and should not be read twice.
      const start = first?.gap === undefined ? Math.max(from, first?.offset ?? at) : at
      const page = this.pageOf(fetched, start, end, left, true)
      const bytes = page.batches.reduce((sum, { batch }) => sum + batch.length, 0)
      width = (end - start) * (2 * bytes < this.maxBytes ? 2 : 1)
      end = start
      left -= page.records
      yield page
    }
  }

  /** The offsets up to `to` of a page from a sweep. */
  decode({ from, next, page }: SweptPage<unknown>, to: number): Page {
    const fetched = unpackFrame(page) as unknown as Fetched
    return this.pageOf(fetched, from, Math.min(to, next), Infinity, false)
  }

  /** Whether compaction has passed the position. `end` is the partition's end there. */
  async isCompacted(end: number): Promise<boolean> {
    return (await this.fetch(end)).compacted === true
  }

  /** The error for the missing offsets `[from, to)`. */
  gapError(gap: string, from: number, to: number): LogloomError {
    const { isPinned, position, topic } = this.source
    const records = `offsets ${from} to ${to - 1} of ${topic}[${this.partition}]`
    const details = { topic, partition: this.partition }
    if (gap !== 'compacted' && gap !== 'trimmed') {
      const hint =
        'exclude them with a condition on _partition and _offset, or see `logloom log verify`'
      return new LogloomError(
        'LOG_LOST',
        `${records} are lost or corrupt, or were skipped in a recovery`,
        details,
        { hint },
      )
    }
    const [message, hint] =
      gap === 'compacted'
        ? [
            `${topic} has been compacted beyond position ${position}`,
            'read at a newer position, or raise min.compaction.lag.ms to keep more history',
          ]
        : [
            `${records} have been deleted since position ${position}`,
            'read at a newer position, or exclude the oldest records with a condition on _timestamp or _offset',
          ]
    return isPinned
      ? sqlError('snapshotTooOld', message, hint)
      : new LogloomError('CONFLICT', message, details, { hint })
  }

  private async fetch(from: number, maxBytes = this.maxBytes): Promise<Fetched> {
    const { partition } = this
    const { position: asOf, request, signal, topic } = this.source
    try {
      const fields = { topic, partition, from, asOf, maxBytes, stored: true }
      return (await request('fetch', fields, signal)) as unknown as Fetched
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'OFFSET_TRIMMED') throw error
      const next = error.details['start'] as number
      return { items: [{ gap: 'trimmed', offset: from, next }], next }
    }
  }

  /** The first or last `limit` records in `[from, to)`. Gaps beyond them do not matter. */
  private pageOf(
    { compacted = false, items }: Fetched,
    from: number,
    to: number,
    limit: number,
    isBackward: boolean,
  ): Page {
    const batches: ScannedBatch[] = []
    let records = 0
    const missing = (gap: string, start: number, end: number): void => {
      if (gap === 'aborted' || (gap === 'compacted' && !compacted)) return
      const error = this.gapError(gap, start, end)
      if (this.source.onGap === undefined) throw error
      this.source.onGap(error)
    }
    for (const item of isBackward ? items.toReversed() : items) {
      if (records >= limit) break
      if (item.offset >= to) continue
      let start = Math.max(from, item.offset)
      if (item.gap !== undefined) {
        if (item.cause !== 'power-cut' || this.source.ignoresPowerCuts !== true)
          missing(item.gap, start, Math.min(to, item.next))
        continue
      }
      const { batch, offset, timestamp } = item
      const { count, span } = readStoredHeader(batch)
      let end = Math.min(to, offset + span)
      if (count < span) missing('compacted', start, end)
      else if (isBackward) start = Math.max(start, end - (limit - records))
      else end = Math.min(end, start + (limit - records))
      records += Math.max(0, end - start - (span - count))
      batches.push({ partition: this.partition, offset, from: start, to: end, timestamp, batch })
    }
    return { batches: isBackward ? batches.reverse() : batches, records }
  }
}
