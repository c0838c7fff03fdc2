// Recognizes a publish that only replaces queue records with their dead letters, which a full log still accepts.

import type { PartitionBatch } from '../../core/state/commands.ts'
import { isolationAckTypes, type ShareAck } from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { SharePartition } from '../../core/state/share/share-partition.ts'
import type { ApplicationContext } from '../application-context.ts'

/** The `deadLetters` field of the publish command. */
export function classifyDeadLetters(
  { broker }: Pick<ApplicationContext, 'broker'>,
  batches: readonly PartitionBatch[],
  ack: ShareAck | undefined,
): 'oldest' | 'later' | undefined {
  if (ack === undefined || batches.length === 0) return undefined
  const partitions = broker.shareGroup(ack.group)?.partitions
  let unmatched = batches.reduce((sum, { header }) => sum + header.count, 0)
  let isOldest = true
  /** Where each partition's previous run ends. */
  const ends = new Map<SharePartition, number>()
  for (const [topicId, partition, first, count, type] of ack.acks) {
    const share = partitions?.get(topicPartitionKey(topicId, partition))
    if (type !== isolationAckTypes.deadLettered || share === undefined) continue
    unmatched -= count
    isOldest &&= first === (ends.get(share) ?? share.start)
    ends.set(share, first + count)
  }
  if (unmatched > 0) return undefined
  return isOldest ? 'oldest' : 'later'
}
