// OffsetDelete: deletes a group's offsets for topics that it no longer subscribes to.

import { allSliced } from '../../../wire/async/time-slice.ts'
import { isCopy } from '../../../wire/copies.ts'
import { offsetDelete as api } from '../../../wire/kafka/messages/offsets.ts'
import { isTopicName } from '../../../wire/topic-name.ts'
import { readSubscription } from '../../core/state/groups/consumer-protocol.ts'
import type { Group } from '../../core/state/groups/group.ts'
import { matchesPattern } from '../../core/state/groups/pattern.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { eventBy } from '../../service/undo/event-note.ts'
import { defineHandler, reportError } from '../api-handler.ts'
import { kafkaError } from '../errors.ts'
import { groupCodeOf } from '../groups/coordinator.ts'

export const offsetDelete = defineHandler({
  api,
  versions: [0, 0],
  category: 'admin',
  async handle(ctx, { groupId: group, topics: requested }) {
    const { caller, context, groups } = ctx
    caller.access?.require('group', group, 'delete')
    groups.assertCoordinator(group)
    await ctx.topics.fresh()
    const stored = context.broker.group(group)
    const classic = groups.find(group)
    const hasClassicMembers = classic !== undefined && classic.size > 0
    // Subscriptions of other protocol types, such as Kafka Connect's, cannot be parsed.
    const isOpaque = hasClassicMembers && classic.protocolType !== 'consumer'
    if (isOpaque) return { errorCode: kafkaError.nonEmptyGroup }
    const isSubscribed = subscriptionsOf(stored, classic?.subscriptions() ?? [])
    const found: (readonly [topicId: number, partition: number])[] = []
    const topics = await allSliced(requested, async ({ name, partitions }) => {
      const known = context.broker.topicByName(name)
      const isInUse = isSubscribed(name, known !== undefined && isCopy(known))
      const checkPartition = async (index: number): Promise<number> => {
        try {
          caller.access?.require('topic', name, 'read')
          const topic = await ctx.topics.find(name)
          await ctx.topics.findPartition(topic, index)
          if (isInUse) return kafkaError.groupSubscribedToTopic
          found.push([topic.id, index])
          return 0
        } catch (error) {
          reportError(ctx, 'OffsetDelete', error)
          return groupCodeOf(error)
        }
      }
      const results = await allSliced(partitions, async ({ index }) => ({
        index,
        errorCode: await checkPartition(index),
      }))
      return { name, partitions: results }
    })
    // The group is in its first rebalance, and has no offsets yet.
    if (stored === undefined && hasClassicMembers) return { errorCode: 0, topics }
    try {
      await proposeOrThrow(context, {
        type: 'deleteOffsets',
        group,
        term: groups.term,
        partitions: found,
        event: eventBy(ctx.caller, 'resetGroup'),
      })
      return { errorCode: 0, topics }
    } catch (error) {
      const code = groupCodeOf(error)
      const isInUse = code === kafkaError.inconsistentGroupProtocol
      return { errorCode: isInUse ? kafkaError.nonEmptyGroup : code }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

/** Returns a predicate for the topics that any member, of either protocol, subscribes to. */
function subscriptionsOf(
  group: Group | undefined,
  classic: readonly Uint8Array[],
): (topic: string, isNamedOnly: boolean) => boolean {
  const members = [...(group?.members.values() ?? [])]

  const names = new Set([
    ...members.flatMap(({ topics }) => topics),
    ...classic.flatMap(subscription => readSubscription(subscription)),
  ])
  const patterns = [...new Set(members.flatMap(({ pattern }) => pattern ?? []))]
  return (topic, isNamedOnly) =>
    names.has(topic) ||
    (!isNamedOnly && isTopicName(topic) && patterns.some(pattern => matchesPattern(pattern, topic)))
}
