// Reads a table's past changes from the log, for watchers that catch up.

import type { Broker } from '../../../broker.ts'
import type { PartitionState } from '../../../state/topics.ts'
import { openTableBatch } from '../state/table-batch.ts'
import { type Change, changeOf } from './change.ts'

/** All changes up to `next`, from the requested offset or an earlier one. */
export interface Chunk {
  readonly changes: readonly Change[]
  readonly next: number
  /** Whether `next` was the table's end. If not, the last log entry may have more changes. */
  readonly isEnd: boolean
  /** The position of the last log entry, and the offset of its first change in this chunk. */
  readonly lastEntry: { readonly lsn: number; readonly offset: number }
}

export const chunkBytes = 256 << 10
/** After a failover, thousands of watchers need the same changes. */
const cachedReadsMax = 16

/** A read that serves the offsets in `[from, to)`. */
interface CachedRead {
  readonly topicId: number
  readonly from: number
  to: number
  readonly chunk: Promise<Chunk | undefined>
}

export class History {
  private readonly broker: Broker
  /** Most recently used first. */
  private cache: readonly CachedRead[] = []

  constructor(broker: Broker) {
    this.broker = broker
  }

  /** `from` must be below the table's end. @returns undefined if changes were compacted, trimmed or lost */
  read(partition: PartitionState, from: number): Promise<Chunk | undefined> {
    const { topicId } = partition
    const read =
      this.cache.find(each => each.topicId === topicId && each.from <= from && from < each.to) ??
      this.startRead(partition, from)
    this.cache = [read, ...this.cache.filter(each => each !== read)].slice(0, cachedReadsMax)
    return read.chunk
  }

  clear(): void {
    this.cache = []
  }

  private startRead(partition: PartitionState, from: number): CachedRead {
    const chunk = this.load(partition, from)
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

  private async load({ topicId, start }: PartitionState, from: number): Promise<Chunk | undefined> {
    if (from < start) return undefined
    const reading = this.broker.read(topicId, 0, from, chunkBytes)
    // A synchronous result is a view of the tail cache, which does not survive an await.
    const { items, next, end } = reading instanceof Promise ? await reading : reading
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
