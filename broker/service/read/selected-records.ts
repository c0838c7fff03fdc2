// Reads selected records of a partition, decoded, for the operations of applications.
//
// A selected record that the log cannot read is returned without its content, so that no caller takes it for absent.

import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { headerMemoryBytes } from '../../core/batches/batch-part.ts'
import { walkStored } from '../../core/batches/stored-batch.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import type { GapItem } from '../../core/engine/read/read-result.ts'
import type { ApplicationBroker } from '../application-context.ts'

export interface SelectedRecord extends BatchRecord {
  readonly offset: number
  /** Why the key, value and headers are missing: they are above `recordBytesMax`, or the log cannot read them. */
  readonly omitted?: 'too-large' | 'lost'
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

/** What a listing shows as the error of a record that is `lost`. */
export const lostMessage = 'LOG_LOST: this record is unreadable; see `logloom log verify`'

const pageBytes = 512 << 10
const readBytes = 64 << 10
const noContent = { offsetDelta: 0, key: null, value: null, headers: [] } as const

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
  const addLost = (gap: GapItem): void => {
    const state = broker.topicById(topicId)?.partitions[partition]
    if (state === undefined) return
    if (wanted < gap.offset) wanted = next(gap.offset)
    while (!isDone() && wanted < gap.next) {
      const offset = wanted
      // The offsets of a jump never had records.
      const jump = broker.jumpsOf(state).find(([start, end]) => start <= offset && offset < end)
      wanted = next(jump?.[1] ?? offset + 1)
      if (jump !== undefined) continue
      const [entry] = broker.entriesFrom(state, offset)
      records.push({ ...noContent, timestamp: entry?.timestamp ?? 0, offset, omitted: 'lost' })
    }
  }
  while (!isDone()) {
    const page = await readPage(broker, { topicId, partition, from: wanted, bytesMax: readBytes })
    if (page.items.length === 0) return { records, next: Infinity }
    for (const item of page.items) {
      if (item.kind === 'gap' && item.gap === 'lost') addLost(item)
      if (isDone() || item.kind === 'gap' || item.offset + item.span <= wanted) continue
      const visit = (record: BatchRecord, size: number): boolean => {
        const offset = item.offset + record.offsetDelta
        if (offset > wanted) wanted = next(offset)
        if (offset === wanted) {
          const isTooLarge = size > recordBytesMax
          records.push({ ...copyOf(record), offset, ...(isTooLarge && { omitted: 'too-large' }) })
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

/** The error for a record that is `lost`. `remedy` says how to give it up, as an alternative to a repair. */
export function lostError(
  topic: string,
  partition: number,
  offset: number,
  remedy: string,
): LogloomError {
  return new LogloomError(
    'LOG_LOST',
    `${topic}[${partition}] ${offset} is unreadable`,
    { topic, partition, offset },
    { hint: `repair the storage (see \`logloom log verify\`), or ${remedy}` },
  )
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
