// `deleteOffsets` (protocol.md 10.4): deletes the offsets of a consumer group or a share group in some topics. Unlike a
// reset, it works while the group runs, as long as no member reads those topics.

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import type { PartitionOffset } from '../../../wire/responses/positions.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import { groupStatusLevel } from '../../core/state/feature-level.ts'
import { topicsPerMemberMax } from '../../core/state/group-limits.ts'
import type { Group } from '../../core/state/groups/group.ts'
import { hasReader, stillReads } from '../../core/state/groups/status-machine.ts'
import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ClusterContext, GroupContext, OpHandler } from '../context.ts'
import { proposeOrThrow, rejectionError } from '../propose.ts'
import { eventBy } from '../undo/event-note.ts'
import { checkCount } from '../validation.ts'
import { checkStoredGroupName } from './groups.ts'

export const deleteOffsets: OpHandler<'deleteOffsets', GroupContext & ClusterContext> = async (
  context,
  request,
  caller,
) => {
  const { broker } = context
  const name = checkStoredGroupName(context, request.group)
  if (request.topics.length === 0)
    throw invalidRequest('deleteOffsets: field topics is empty', { field: 'topics' })
  checkCount(request.topics.length, 'topics', topicsPerMemberMax, 'topicsPerMemberMax')
  await broker.fresh()
  broker.levels.require('deleting the offsets of a topic', groupStatusLevel)
  const topics: TopicState[] = []
  for (const topic of new Set(request.topics)) topics.push(await context.topics.find(topic))
  const polled = broker.shareGroup(name) && (await context.shareWorkers.polledTopics())
  const group = broker.group(name) ?? broker.shareGroup(name)
  if (group === undefined)
    throw new LogloomError('UNKNOWN_GROUP', `group ${name} does not exist`, { group: name })
  for (const topic of topics) {
    if (hasReader(group, topic) || polled?.byGroup.get(name)?.has(topic.id) === true)
      throw rejectionError(stillReads(name, topic.name))
    if (broker.reservedGroupTopic(name) === topic)
      for (const rules of context.applications.rules) rules.checkGroupDeletion?.(name)
  }
  const offsets = topics.flatMap(topic => offsetsIn(group, topic))
  if (request.dryRun !== true && offsets.length > 0)
    await proposeOrThrow(context, {
      type: 'deleteGroupTopics',
      group: name,
      topics: topics.map(({ id }) => id),
      event: eventBy(caller, 'resetGroup'),
    })
  return { group: name, offsets }
}

function offsetsIn(
  group: Group | ShareGroup,
  { id, name: topic, partitions }: TopicState,
): readonly Unbranded<PartitionOffset>[] {
  return partitions.flatMap(({ partition }) => {
    const offset =
      'holdings' in group
        ? group.offsets.get(id)?.get(partition)?.offset
        : group.partitions.get(topicPartitionKey(id, partition))?.start
    return offset === undefined ? [] : { topic, partition, offset }
  })
}
