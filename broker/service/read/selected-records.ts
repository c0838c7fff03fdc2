// Reads selected records of a partition, decoded, for the operations of applications.

import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { headerMemoryBytes } from '../../core/batches/batch-part.ts'
import { walkStored } from '../../core/batches/stored-batch.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import type { ApplicationBroker } from '../application-context.ts'

export interface SelectedRecord extends BatchRecord {
  readonly offset: number
  /** The key, value and headers were left out, because they are above `recordBytesMax`. */
  readonly isTooLarge: boolean
}

export interface Selection {
  readonly topicId: number
  readonly partition: number
  /** The first selected offset from this one on; Infinity if there is none. */
  readonly next: (offset: number) => number
  readonly recordBytesMax: number
}

export interface SelectedPage {
  readonly records: readonly SelectedRecord[]
  /** Where the next page starts; Infinity after the last one. */
  readonly next: number
}

const pageBytes = 512 << 10
const readBytes = 64 << 10

/** Reads up to `limit` selected records from the offset `from` on, and about `pageBytes`. */
export async function readSelected(
  broker: ApplicationBroker,
  { topicId, partition, next, recordBytesMax }: Selection,
  from: number,
  limit: number,
): Promise<SelectedPage> {
  const records: SelectedRecord[] = []
  let bytes = 0
  let wanted = next(from)
  const isDone = (): boolean => wanted === Infinity || records.length >= limit || bytes >= pageBytes
  while (!isDone()) {
    const page = await readPage(broker, { topicId, partition, from: wanted, bytesMax: readBytes })
    if (page.items.length === 0) return { records, next: Infinity }
    for (const item of page.items) {
      if (isDone() || item.kind === 'gap' || item.offset + item.span <= wanted) continue
      const visit = (record: BatchRecord, size: number): boolean => {
        const offset = item.offset + record.offsetDelta
        if (offset > wanted) wanted = next(offset)
        if (offset === wanted) {
          const isTooLarge = size > recordBytesMax
          records.push({ ...copyOf(record), offset, isTooLarge })
          bytes += isTooLarge ? 0 : size + headerMemoryBytes * record.headers.length
          wanted = next(offset + 1)
        }
        return !isDone()
      }
      await walkStored(item.batch, {
        from: Math.max(0, wanted - item.offset),
        recordBytesMax,
        visit,
        visitWithoutHeaders: record => visit({ ...record, key: null, value: null }, Infinity),
      })
    }
    if (!isDone() && wanted < page.next) wanted = next(page.next)
  }
  return { records, next: wanted }
}

/** The last value of a header, as text. */
export function headerOf({ headers }: BatchRecord, name: string): string | undefined {
  const value = headers.findLast(([each]) => each === name)?.[1]
  return value && Buffer.from(value).toString()
}

function copyOf({ offsetDelta, timestamp, key, value, headers }: BatchRecord): BatchRecord {
  return {
    offsetDelta,
    timestamp,
    key: key && Buffer.from(key),
    value: value && Buffer.from(value),
    headers: headers.map(([name, bytes]) => [name, Buffer.from(bytes)]),
  }
}
