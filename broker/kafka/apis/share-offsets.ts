// DescribeShareGroupOffsets, AlterShareGroupOffsets, DeleteShareGroupOffsets. A share partition's start offset is that
// of its oldest unfinished record. Offsets can be changed only while the group has no members.

import { mapSliced } from '../../../wire/async/time-slice.ts'
import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import {
  alterShareGroupOffsets as alterApi,
  deleteShareGroupOffsets as deleteApi,
  describeShareGroupOffsets as describeApi,
} from '../../../wire/kafka/messages/share-admin.ts'
import { offsetsPerCommitMax } from '../../core/state/group-limits.ts'
import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ClusterContext } from '../../service/context.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { activePartitions } from '../../service/share/share-admin.ts'
import { requireNoShareConsumers } from '../../service/share/share-members.ts'
import { eventBy } from '../../service/undo/event-note.ts'
import { checkCount } from '../../service/validation.ts'
import { defineHandler, errorFields, type RequestContext } from '../api-handler.ts'
import { audited } from '../audited.ts'
import { byTopic } from '../by-topic.ts'
import { kafkaError } from '../errors.ts'
import { addTopics, createShareGroup } from '../share/open-group.ts'
import { findShareGroup, groupErrorFields, noShareGroup } from './share-group-describe.ts'

type StartOffset = readonly [topicId: number, partition: number, offset: number]
type Query = NonNullable<RequestOf<typeof describeApi>['groups'][number]['topics']>[number]

export const describeShareGroupOffsets = defineHandler({
  api: describeApi,
  versions: [0, 1],
  category: 'admin',
  async handle(ctx, { groups }) {
    const { caller, context } = ctx
    await ctx.topics.fresh()
    return {
      groups: await mapSliced(groups, async ({ groupId, topics }) => {
        try {
          caller.access?.require('group', groupId, 'describe')
          const group = context.broker.shareGroup(groupId)
          const queries =
            topics ??
            byTopic(context.broker, group ? activePartitions(context.broker, group) : [])
              .map(([{ name }, partitions]) => ({ name, partitions }))
              .filter(({ name }) => caller.access?.mayDescribe('topic', name) !== false)
          const described = await mapSliced(queries, query => describeTopic(ctx, group, query))
          return { groupId, errorCode: 0, topics: described }
        } catch (error) {
          return { groupId, topics: [], ...groupErrorFields(ctx, error) }
        }
      }),
    }
  },
  errorResponse: ({ groups }, errorCode) => ({
    groups: groups.map(({ groupId }) => ({ groupId, topics: [], errorCode })),
  }),
})

async function describeTopic(
  { caller, context: { broker }, metadata }: RequestContext,
  group: ShareGroup | undefined,
  { name, partitions }: Query,
) {
  const isDenied = caller.access?.may('topic', name, 'describe') === false
  const topic = isDenied ? undefined : broker.topicByName(name)
  const errorCode = isDenied ? kafkaError.topicAuthorizationFailed : 0
  if (topic === undefined)
    return { name, partitions: partitions.map(index => ({ index, errorCode })) }
  return {
    name,
    topicId: metadata.topicId(topic),
    partitions: await mapSliced(partitions, index => {
      const share = group?.partitions.get(topicPartitionKey(topic.id, index))
      if (group === undefined || share === undefined) return { index, errorCode }
      const lag = broker.shareLag(group, topic.id, index)
      return { index, errorCode, startOffset: share.start, lag }
    }),
  }
}

/** Creates the group if necessary, so that its start offsets can be set before its first member runs. */
export const alterShareGroupOffsets = defineHandler({
  api: alterApi,
  versions: [0, 0],
  category: 'admin',
  async handle(ctx: RequestContext<ClusterContext>, { groupId: group, topics }) {
    try {
      // Kafka asks for `read`, which all workers have. A reset through the SDK needs `alter`.
      ctx.caller.access?.require('group', group, ctx.context.settings.strictAcls ? 'read' : 'alter')
      await ctx.topics.fresh()
      findShareGroup(ctx, group)
      await requireNoShareConsumers(ctx.context, group)
      const offsets: StartOffset[] = []
      const found = new Set<TopicState>()
      const results = await mapSliced(topics, async ({ name, partitions }) => {
        const { topic, ...result } = await findTopic(ctx, name)
        const { errorCode, errorMessage, ...ids } = result
        const checked = partitions.map(({ index, startOffset }) => {
          if (topic === undefined) return { index, errorCode, errorMessage }
          const error = checkOffset(topic, index, startOffset)
          if (error !== undefined) return { index, ...error }
          offsets.push([topic.id, index, startOffset])
          found.add(topic)
          return { index, errorCode }
        })
        return { ...ids, partitions: checked }
      })
      const names = [...found].map(({ name }) => name)
      await audited(ctx, 'resetOffsets', { group, topics: names }, () =>
        reset(ctx, group, found, offsets),
      )
      return { errorCode: 0, topics: results }
    } catch (error) {
      return { topics: [], ...groupErrorFields(ctx, error) }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, topics: [] }),
})

/** In a topic that is new to the group, the other partitions start where the group's config says. */
async function reset(
  { context, caller }: RequestContext,
  group: string,
  topics: ReadonlySet<TopicState>,
  offsets: readonly StartOffset[],
): Promise<void> {
  checkCount(offsets.length, 'offsets', offsetsPerCommitMax, 'offsetsPerCommitMax')
  const { topics: known } = await createShareGroup(context, group)
  const added = [...topics].filter(({ id }) => !known.has(id))
  if (added.length > 0) await addTopics(context, group, added)
  await proposeOrThrow(context, {
    type: 'resetOffsets',
    group,
    offsets,
    event: eventBy(caller, 'resetGroup'),
  })
}

function checkOffset({ name, partitions }: TopicState, index: number, offset: number) {
  const end = partitions[index]?.next
  if (end === undefined) {
    const errorMessage = `${name} has no partition ${index}`
    return { errorCode: kafkaError.unknownTopicOrPartition, errorMessage }
  }
  if (offset >= 0 && offset <= end) return undefined
  const errorMessage = `offset ${offset} is outside ${name}[${index}]: use 0 to ${end}`
  return { errorCode: kafkaError.offsetOutOfRange, errorMessage }
}

/** Removes topics from the group. A member that subscribes to one again starts as in a new topic. */
export const deleteShareGroupOffsets = defineHandler({
  api: deleteApi,
  versions: [0, 0],
  category: 'admin',
  async handle(ctx: RequestContext<ClusterContext>, { groupId: group, topics }) {
    try {
      ctx.caller.access?.require('group', group, 'delete')
      await ctx.topics.fresh()
      const share = findShareGroup(ctx, group) ?? noShareGroup(group)
      await requireNoShareConsumers(ctx.context, group)
      const found = new Set<TopicState>()
      const results = await mapSliced(topics, async ({ name }) => {
        const { topic, ...result } = await findTopic(ctx, name)
        if (topic === undefined) return result
        if (!share.topics.has(topic.id)) {
          const errorMessage = `share group ${group} has no offsets for ${name}`
          return { name, errorCode: kafkaError.unknownTopicOrPartition, errorMessage }
        }
        found.add(topic)
        return result
      })
      const [ids, names] = [[...found].map(({ id }) => id), [...found].map(({ name }) => name)]
      if (found.size > 0)
        await audited(ctx, 'deleteShareOffsets', { group, topics: names }, () =>
          proposeOrThrow(ctx.context, {
            type: 'deleteShareOffsets',
            group,
            topics: ids,
            event: eventBy(ctx.caller, 'resetGroup'),
          }),
        )
      return { errorCode: 0, topics: results }
    } catch (error) {
      return { topics: [], ...groupErrorFields(ctx, error) }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, topics: [] }),
})

/** The topic if the caller may read it, with its fields in the response. */
async function findTopic(ctx: RequestContext, name: string) {
  try {
    ctx.caller.access?.require('topic', name, 'read')
    const topic = await ctx.topics.find(name)
    return { topic, name, topicId: ctx.metadata.topicId(topic), errorCode: 0, errorMessage: null }
  } catch (error) {
    return { topic: undefined, name, ...errorFields(ctx, error) }
  }
}
