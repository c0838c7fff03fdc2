// How much of a read reaches its client, for the fetch metrics. A read returns whole batches, but a response may start
// and end inside them:
//
//   batches   |--------------|--------------|--------------|
//   response          from [----------------------) next

import type { FormattedItems, ReadFormat, ReportedRead } from './items.ts'

export interface SentTraffic {
  readonly records: number
  /** A batch that is sent as it is counts in full, and decoded records count their share of theirs. */
  readonly bytes: number
}

/**
 * `page` is what was formatted of `read`. The result is an upper bound if the client gets a batch with holes, as from
 * compaction, and skips a part of it.
 */
export function sentTraffic(
  read: ReportedRead,
  from: number,
  page: FormattedItems,
  format: Pick<ReadFormat, 'records'>,
): SentTraffic {
  const to = Math.min(page.next, read.end)
  let records = 0
  let bytes = 0
  for (const item of read.items) {
    if (item.kind !== 'batch' || item.offset >= page.next) continue
    const { batch, count, offset, span } = item
    const part = Math.min(count, overlap(offset, offset + span, from, to))
    records += part
    bytes += format.records && part < count ? (batch.length * part) / count : batch.length
  }
  if (!format.records || records === 0) return { records, bytes }
  const decoded = page.items.reduce((sum, item) => sum + Number(item['gap'] === undefined), 0)
  return { records: decoded, bytes: Math.round((bytes * decoded) / records) }
}

/** The number of offsets that two half-open ranges share. */
export function overlap(from: number, to: number, otherFrom: number, otherTo: number): number {
  return Math.max(0, Math.min(to, otherTo) - Math.max(from, otherFrom))
}
