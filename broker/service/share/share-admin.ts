// Share group administration (protocol.md 11.4).

import { mapSliced } from '../../../wire/async/time-slice.ts'
import type { GroupListing, ShareGroupDescription } from '../../../wire/responses/groups.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import type { BrokerCore } from '../../core/api.ts'
import type { ShareGroup } from '../../core/state/share/share-group.ts'
import type { SharePartition } from '../../core/state/share/share-partition.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { ClusterContext } from '../context.ts'
import { fetchShareConsumers, type ShareConsumers, shareMembersOf } from './share-members.ts'

/** `only` limits the lag to the topic with this id. */
export function shareListing(
  context: ClusterContext,
  group: ShareGroup,
  consumers: ShareConsumers,
  only?: number,
): GroupListing {
  const members = shareMembersOf(group, consumers).length
  let lag = 0
  for (const { topicId, partition } of activePartitions(context.broker, group))
    if ((only ?? topicId) === topicId && context.broker.readsTopic(group, topicId))
      lag += context.broker.shareLag(group, topicId, partition)
  return { group: group.name, type: 'share', state: stateOf(members), members, lag }
}

export async function shareDescription(
  context: ClusterContext,
  group: ShareGroup,
  isVisible: (topic: string) => boolean,
): Promise<Unbranded<ShareGroupDescription>> {
  const { broker } = context
  const members = shareMembersOf(group, await fetchShareConsumers(context, group.name))
  const replayTopics = broker.replayTopics(group.name)
  const found = await mapSliced(activePartitions(broker, group), partition => {
    const { topicId, partition: number } = partition
    const topic = broker.topicById(topicId)
    if (topic === undefined || !isVisible(topic.name)) return undefined
    const { start, end, held, records, delivered, redelivered, acknowledged, archived } = partition
    const isRead = broker.readsTopic(group, topicId)
    const lagIn = (id = -1): number => (isRead ? broker.shareLag(group, id, number) : 0)
    const replaying = lagIn(replayTopics.get(topic.name)?.id)
    return {
      topic: topic.name,
      partition: number,
      startOffset: start,
      nextOffset: end,
      endOffset: topic.partitions[number]?.next ?? end,
      held,
      waiting: records.size - held,
      lag: lagIn(topicId) + replaying,
      ...(!isRead && { hasLeft: true as const }),
      ...(replaying > 0 && { replaying }),
      delivered,
      redelivered,
      acknowledged,
      archived,
      deadLettered: partition.deadLettered,
      expired: expiredRecords(broker, group, partition),
    }
  })
  const partitions = found.filter(row => row !== undefined)
  return {
    group: group.name,
    type: 'share',
    state: stateOf(members.length),
    deliveryCountLimit: group.deliveryCountLimit,
    keepsDead: group.keepsDead,
    members,
    partitions: partitions.sort((a, b) =>
      a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
    ),
  }
}

/** The records that were trimmed before the group finished them, including those that its next fetch will notice. */
export function expiredRecords(
  broker: BrokerCore,
  group: ShareGroup,
  share: SharePartition,
): number {
  if (!broker.readsTopic(group, share.topicId)) return share.expired
  const { start = 0, listedJumps = [] } =
    broker.topicById(share.topicId)?.partitions[share.partition] ?? {}
  const [, , unnoticed = 0] = share.expiredBelow(start, listedJumps) ?? []
  return share.expired + unnoticed
}

/** The partitions that a share group reads; undefined if the group does not exist. */
export function sharePartitions(
  { broker }: ClusterContext,
  group: ShareGroup | undefined,
): readonly PartitionState[] | undefined {
  if (group === undefined) return undefined
  return activePartitions(broker, group).flatMap(({ topicId, partition }) => {
    const state = broker.topicById(topicId)?.partitions[partition]
    return state === undefined ? [] : [state]
  })
}

/** The group's partitions, without those of the copies that it has not used. */
export function activePartitions(broker: BrokerCore, group: ShareGroup): readonly SharePartition[] {
  return [...group.partitions.values()].filter(
    ({ topicId }) => !broker.isInactiveIn(group, topicId),
  )
}

const stateOf = (members: number): 'stable' | 'empty' => (members === 0 ? 'empty' : 'stable')
