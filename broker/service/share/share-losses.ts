// Reports the lost offsets that a share group skips. They are never acquired, so no delivery would show them.
//
// Guarantees: the member whose fetch moves the group past a lost range is notified. Concurrent fetches may report the
// range too.

import type { Frame } from '../../../wire/frames/frame.ts'
import type { AcquiredRun } from '../../core/state/share/acquire-records.ts'
import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { HandlerContext } from '../context.ts'
import { gapItem } from '../read/items.ts'

/** Call before acquiring records, and call the result afterwards to get the skipped gaps. */
export function watchLosses(
  { broker }: HandlerContext,
  group: ShareGroup,
  partitions: readonly (readonly [topicId: number, partition: number])[],
): (acquired: readonly AcquiredRun[]) => readonly Frame[] {
  const endOf = (topicId: number, partition: number): number =>
    group.partitions.get(topicPartitionKey(topicId, partition))?.end ?? 0
  const before = partitions.map(([topicId, partition]) => endOf(topicId, partition))
  return acquired =>
    partitions.flatMap(([topicId, partition], i) => {
      const [from, to] = [before[i] as number, endOf(topicId, partition)]
      const topic = broker.deliveredTopic(topicId)
      if (topic === undefined || to <= from) return []
      const isFullyAcquired = acquired.some(
        ([id, number, first, count]) =>
          id === topicId && number === partition && first <= from && first + count >= to,
      )
      if (isFullyAcquired) return []
      const gaps = broker.lostBetween(topicId, partition, from, to)
      return gaps.map(gap => ({ topic: topic.name, partition, ...gapItem(gap) }))
    })
}
