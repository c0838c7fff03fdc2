// Reads a table's past changes from the log, for watchers that catch up.

import { setRecent } from '../../../../wire/lru.ts'
import type { Broker } from '../../../broker.ts'
import type { PartitionState } from '../../../state/topics.ts'
import { openTableBatch } from '../state/table-batch.ts'
import { type Change, changeOf } from './change.ts'

/** All changes from an offset up to `next`. */
export interface Chunk {
  readonly changes: readonly Change[]
  readonly next: number
  /** Whether `next` was the table's end. If not, the last log entry may have more changes. */
  readonly isEnd: boolean
  /** The position of the last log entry, and the offset of its first change in this chunk. */
  readonly lastEntry: { readonly lsn: number; readonly offset: number }
}

export const chunkBytes = 256 << 10
/** After a failover, many watchers resume from the same few positions. */
const cachedChunksMax = 16

export class History {
  private readonly broker: Broker
  private readonly cache = new Map<string, Promise<Chunk | undefined>>()

  constructor(broker: Broker) {
    this.broker = broker
  }

  /** `from` must be below the table's end. @returns undefined if changes were compacted, trimmed or lost */
  read(partition: PartitionState, from: number): Promise<Chunk | undefined> {
    const id = `${partition.topicId}/${from}`
    const chunk =
      this.cache.get(id) ??
      this.load(partition, from).catch((error: unknown) => {
        this.cache.delete(id)
        throw error
      })
    setRecent(this.cache, id, chunk, cachedChunksMax)
    return chunk
  }

  clear(): void {
    this.cache.clear()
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
