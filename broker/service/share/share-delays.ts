// Limits the delayed records per share group partition. A record beyond the limit stays locked by its member, which
// gets an error and can release it without a delay or let the lock expire.
//
// The check runs before the command is proposed, so concurrent requests may exceed the limit by what is in flight. The
// total state is bounded where records are acquired, so a member may choose that backpressure instead of this check.

import { LogloomError } from '../../../wire/errors.ts'
import {
  type AckRun,
  ackTypes,
  deferAckType,
  type ShareAck,
} from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import { delayedRecordsMax } from '../../core/state/share/share-partition.ts'
import type { HandlerContext } from '../context.ts'

/** Splits acknowledgments into those that are accepted and those that would exceed the delay limit. */
export function applyDelayLimit(
  { broker }: HandlerContext,
  { group: name, memberId, acks }: ShareAck,
): { readonly accepted: readonly AckRun[]; readonly tooMany: readonly AckRun[] } {
  const group = broker.shareGroup(name)
  const isDelayed = ([, , , , type, ms]: AckRun): boolean =>
    (type === ackTypes.release || type === deferAckType) && ms > 0
  if (group === undefined || !acks.some(isDelayed)) return { accepted: acks, tooMany: [] }
  const accepted: AckRun[] = []
  const tooMany: AckRun[] = []
  const added = new Map<string, number>()
  for (const ack of acks) {
    const [topicId, number, first, count] = ack
    const key = topicPartitionKey(topicId, number)
    const partition = group.partitions.get(key)
    if (!isDelayed(ack) || partition === undefined) {
      accepted.push(ack)
      continue
    }
    let more = added.get(key) ?? 0
    // Count only records that this member has acquired. Others are rejected; a retry gets its original response.
    for (let offset = first; offset < first + count; offset++)
      if (partition.isHeldBy(offset, memberId)) more++
    if (partition.delayed + more > delayedRecordsMax) tooMany.push(ack)
    else {
      accepted.push(ack)
      added.set(key, more)
    }
  }
  return { accepted, tooMany }
}

export function tooManyDelays(
  { broker }: HandlerContext,
  [topicId, partition]: AckRun,
): LogloomError {
  const topic = broker.deliveredTopic(topicId)?.name ?? ''
  return new LogloomError(
    'LIMIT_EXCEEDED',
    `${delayedRecordsMax} records of ${topic}[${partition}] are delayed (delayedRecordsMax): ` +
      'release this one without a delay, or later',
    { limit: delayedRecordsMax, topic, partition },
  )
}
