// Applies `relocate` and `compacted` (architecture.md 5.2 "Cleaning"). A batch, or what compaction left of it, gets a
// new log location, and keeps its offsets, effect position and timestamps. A move has no effect unless the batch is
// still where the proposer found it.

import type { Compacted, Move } from '../commands.ts'
import type { SummarizedBatch } from '../entry/batch-summary.ts'
import type { TopicRegistry } from './topic-registry.ts'

/**
 * Applies the moves whose batches are at their expected locations. In a topic that `isHeld`, applies only those
 * that keep all records.
 * @returns the base offsets of the moved batches
 */
export function relocate(
  topics: TopicRegistry,
  moves: readonly Move<SummarizedBatch>[],
  batchStarts: readonly number[],
  entryLsn: number,
  isHeld: (topicId: number) => boolean,
): readonly number[] {
  const moved: number[] = []
  moves.forEach((move, i) => {
    const partition = topics.partition(move.topicId, move.partition)
    const entry = partition === undefined ? undefined : topics.at(partition, move.base)
    if (partition === undefined || entry === undefined) return
    const isExpected = entry.lsn === move.lsn && entry.start === move.start
    if (!isExpected) return
    const { header, batch } = move
    if (header?.count !== entry.count && isHeld(move.topicId)) return
    if (header === undefined) topics.replace(partition, entry, undefined)
    // A different span means a bug in the proposer. Ignore the move instead of corrupting the index.
    else if (header.span !== entry.span) return
    else
      topics.replace(partition, entry, {
        ...entry,
        count: header.count,
        lsn: entryLsn,
        start: batchStarts[i] as number,
        length: batch.length,
      })
    moved.push(move.base)
  })
  return moved
}

/** Records how far a partition is compacted. @returns whether it had an effect */
export function compacted(topics: TopicRegistry, command: Compacted, time: number): boolean {
  const partition = topics.partition(command.topicId, command.partition)
  if (partition === undefined || partition.compaction.to !== command.from) return false
  const { horizon, horizonTime } = partition.compaction
  topics.setCompaction(partition, {
    to: command.to,
    bytes: Math.min(command.bytes, partition.bytes),
    tombstones: command.tombstones,
    horizon: command.swept ? command.to : horizon,
    horizonTime: command.swept ? time : horizonTime,
  })
  return true
}
