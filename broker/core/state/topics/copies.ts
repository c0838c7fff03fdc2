// A copy (wire/copies.ts) brings the offsets that its groups had, so that they can continue in it. Those offsets are
// inactive until the group uses the copy: they are stored and served to a consumer, but no report counts them.

import { isCopy } from '../../../../wire/copies.ts'
import { isReplayTopicName, sourceTopicName } from '../../../../wire/topic-name.ts'
import type { Group } from '../groups/group.ts'
import { hasSubscriber } from '../groups/subscribers.ts'
import type { ShareGroup } from '../share/share-group.ts'
import type { TopicRegistry } from './topic-registry.ts'
import { isHidden, type TopicState } from './topics.ts'

/**
 * Whether the group's offsets in the topic are inactive. That holds in a copy that the group neither reads now nor has
 * used, in the replay topics of such a copy, and during a restore.
 */
export function isInactiveIn(
  topics: Pick<TopicRegistry, 'byId' | 'byName'>,
  group: Group | ShareGroup,
  topicId: number,
): boolean {
  const topic = topics.byId.get(topicId)
  if (topic === undefined) return false
  if (isHidden(topic)) return true
  const source = isReplayTopicName(topic.name)
    ? topics.byName.get(sourceTopicName(topic.name))
    : topic
  if (source === undefined || !isCopy(source) || group.usedCopies?.has(source.id)) return false
  return !('holdings' in group && hasSubscriber(group, source))
}

/** Activates the group's offsets if the topic is a copy. Runs inside apply. @returns whether the group has changed */
export function markCopyUsed(group: Group | ShareGroup, topic: TopicState | undefined): boolean {
  if (topic === undefined || !isCopy(topic) || group.usedCopies?.has(topic.id)) return false
  group.usedCopies ??= new Set()
  group.usedCopies.add(topic.id)
  return true
}
