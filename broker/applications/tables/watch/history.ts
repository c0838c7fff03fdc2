// Reads a table's past changes from the log, for watchers that catch up.

import { partitionPoint } from '../../../../wire/binary-search.ts'
import { compareKeys, type KeyRange, rangeOfKey } from '../../../../wire/tables.ts'
import type { BrokerCore } from '../../../core/api.ts'
import { readPage } from '../../../core/engine/read/read-range.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'
import type { PushScheduler } from '../../../gateway/push-scheduler.ts'
import { openTableBatch } from '../state/table-batch.ts'
import { type Change, changeOf } from './change.ts'

/** All changes up to `next`, from the requested offset or an earlier one. */
export interface Chunk {
  readonly changes: readonly Change[]
  /** The same changes, sorted by the first watcher that needs only some of them. */
  byKey?: readonly Change[]
  readonly next: number
  /** Whether `next` was the table's end. If not, the last log entry may have more changes. */
  readonly isEnd: boolean
  /** The position of the last log entry, and the offset of its first change in this chunk. */
  readonly lastEntry: { readonly lsn: number; readonly offset: number }
}

const chunkBytes = 256 << 10
/** After a failover, thousands of watchers need the same changes. */
const cachedReadsMax = 16

/** A read that serves the offsets in `[from, to)`. */
interface CachedRead {
  readonly topicId: number
  readonly from: number
  to: number
  readonly chunk: Promise<Chunk | undefined>
}

/** The chunk's changes of some keys, in the order of their revisions. */
export function changesOf(chunk: Chunk, keys: Uint8Array | KeyRange): readonly Change[] {
  const { from, to } = keys instanceof Uint8Array ? rangeOfKey(keys) : keys
  if (from.length === 0 && to === undefined) return chunk.changes
  const sorted = (chunk.byKey ??= chunk.changes.toSorted((a, b) =>
    compareKeys(a.row.key, b.row.key),
  ))
  const indexOf = (key: Uint8Array): number =>
    partitionPoint(sorted, ({ row }) => compareKeys(row.key, key) < 0)
  return sorted
    .slice(indexOf(from), to && indexOf(to))
    .sort((a, b) => a.row.revision - b.row.revision)
}

export class History {
  private readonly broker: BrokerCore
  /** Most recently used first. */
  private cache: readonly CachedRead[] = []

  constructor(broker: BrokerCore) {
    this.broker = broker
  }

  /**
   * `from` must be below the table's end. A read that is not cached counts against the scheduler's connection.
   * @returns undefined if changes were compacted, trimmed or lost
   */
  read(
    partition: PartitionState,
    from: number,
    scheduler: PushScheduler,
  ): Promise<Chunk | undefined> {
    const { topicId } = partition
    const read =
      this.cache.find(each => each.topicId === topicId && each.from <= from && from < each.to) ??
      this.startRead(partition, from, scheduler)
    this.cache = [read, ...this.cache.filter(each => each !== read)].slice(0, cachedReadsMax)
    return read.chunk
  }

  clear(): void {
    this.cache = []
  }

  private startRead(partition: PartitionState, from: number, scheduler: PushScheduler): CachedRead {
    const chunk = scheduler.trackRead(chunkBytes, this.load(partition, from))
    const read = { topicId: partition.topicId, from, to: from + 1, chunk }
    chunk.then(
      loaded => {
        read.to = Math.max(read.to, loaded?.lastEntry.offset ?? 0)
      },
      // The callers get the error, and the next one reads again.
      () => {
        read.to = from
      },
    )
    return read
  }

  private async load({ topicId }: PartitionState, from: number): Promise<Chunk | undefined> {
    const range = { topicId, partition: 0, from, bytesMax: chunkBytes }
    const { items, next, end } = await readPage(this.broker, range)
    const changes: Change[] = []
    let lastEntry = { lsn: -1, offset: from }
    for (const item of items) {
      if (item.kind === 'gap') return undefined
      const records = openTableBatch(item.batch)
      // Judging by the records themselves also covers a compaction pass that is in progress or races with this read.
      if ('ok' in records || records.length < item.span) return undefined
      if (item.lsn !== lastEntry.lsn)
        lastEntry = { lsn: item.lsn, offset: Math.max(from, item.offset) }
      for (const record of records) changes.push(changeOf(item.offset, record))
    }
    return next > from ? { changes, next, isEnd: next >= end, lastEntry } : undefined
  }
}
