// CreateTopics, DeleteTopics, CreatePartitions, DeleteRecords. Each runs one service operation per topic or partition.

import { allSliced } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { zeroUuid } from '../../../wire/kafka/messages/records.ts'
import {
  createPartitions as createPartitionsApi,
  createTopics as createTopicsApi,
  deleteRecords as deleteRecordsApi,
  deleteTopics as deleteTopicsApi,
} from '../../../wire/kafka/messages/topics.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { defineHandler, errorFields, type RequestContext, reportError } from '../api-handler.ts'
import { mapPartitionsAsync, partitionErrors } from '../by-topic.ts'
import { describeTopicConfigs } from '../config-defs.ts'
import { parseConfigEntries } from '../config-entries.ts'
import { ApiError, invalidRequest, kafkaCodeOf, kafkaError } from '../errors.ts'
import { findDuplicates } from '../find-duplicates.ts'

type NewTopic = RequestOf<typeof createTopicsApi>['topics'][number]
type CreatedTopic = ResponseOf<typeof createTopicsApi>['topics'][number]
type Configs = ReturnType<typeof describeTopicConfigs>

/** Like Kafka, rejects names that occur more than once in a request. */
function checkUnique(duplicates: ReadonlySet<string>, name: string): void {
  if (duplicates.has(name)) invalidRequest(`duplicate topic name ${name}`)
}

export const createTopics = defineHandler({
  api: createTopicsApi,
  versions: [2, 7],
  async handle(ctx, { topics, validateOnly }) {
    const duplicates = findDuplicates(topics.map(({ name }) => name))
    // Most of the topics in a large request have the same settings.
    const shared = new Map<string, Configs>()
    const create = async (topic: NewTopic): Promise<CreatedTopic> => {
      try {
        checkUnique(duplicates, topic.name)
        return await createTopic(ctx, topic, validateOnly, shared)
      } catch (error) {
        return { name: topic.name, ...errorFields(ctx, error) }
      }
    }
    return { topics: await allSliced(topics, create) }
  },
  errorResponse: ({ topics }, errorCode) => ({
    topics: topics.map(({ name }) => ({ name, errorCode })),
  }),
})

async function createTopic(
  ctx: RequestContext,
  topic: NewTopic,
  dryRun: boolean,
  shared: Map<string, Configs>,
): Promise<CreatedTopic> {
  const { assignments, configs, name, numPartitions, replicationFactor } = topic
  const { broker } = ctx.context
  if (assignments.length > 0 && (numPartitions !== -1 || replicationFactor !== -1))
    invalidRequest(
      'specify either replica assignments, or a partition count and replication factor',
    )
  if (numPartitions === 0 || numPartitions < -1)
    throw new ApiError(
      kafkaError.invalidPartitions,
      `the partition count must be at least 1, got ${numPartitions}`,
    )
  if (replicationFactor === 0 || replicationFactor < -1)
    throw new ApiError(
      kafkaError.invalidReplicationFactor,
      `the replication factor must be at least 1, got ${replicationFactor}; replication is configured per log`,
    )
  const config = parseConfigEntries(configs, kafkaError.invalidConfig)
  const partitions = numPartitions === -1 ? assignments.length || undefined : numPartitions
  const result = await ctx.run('createTopic', {
    topic: name,
    partitions,
    config,
    fromKafka: true,
    dryRun,
  })
  const state = broker.topicByName(name)
  const replication = ctx.metadata.replication(ctx.localEndpoint)
  const stored = state?.config ?? config
  return {
    name,
    topicId: state === undefined ? zeroUuid : ctx.metadata.topicId(state),
    errorCode: 0,
    numPartitions: Number(result['partitions']),
    replicationFactor: replication.replicationFactor,
    configs: shared.getOrInsertComputed(JSON.stringify(stored), () =>
      describeTopicConfigs(ctx.context, stored, replication),
    ),
  }
}

export const deleteTopics = defineHandler({
  api: deleteTopicsApi,
  versions: [1, 6],
  async handle(ctx, { names, topics }) {
    const requested = [...names.map(name => ({ name, topicId: zeroUuid })), ...topics]
    const duplicates = findDuplicates(requested.flatMap(({ name }) => name ?? []))
    const remove = async ({ name, topicId }: (typeof requested)[number]) => {
      try {
        if (name !== null) checkUnique(duplicates, name)
        if ((name === null) === (topicId === zeroUuid))
          invalidRequest('specify either the topic name or the topic id')
        const topic = name ?? (await ctx.topics.findById(topicId)).name
        const state = ctx.context.broker.topicByName(topic)
        await ctx.run('deleteTopic', { topic })
        const id = state === undefined ? topicId : ctx.metadata.topicId(state)
        return { name: topic, topicId: id, errorCode: 0 }
      } catch (error) {
        return { name, topicId, ...errorFields(ctx, error) }
      }
    }
    return { topics: await allSliced(requested, remove) }
  },
  errorResponse: ({ names, topics }, errorCode) => ({
    topics: [
      ...names.map(name => ({ name, errorCode })),
      ...topics.map(each => ({ ...each, errorCode })),
    ],
  }),
})

export const createPartitions = defineHandler({
  api: createPartitionsApi,
  versions: [0, 3],
  async handle(ctx, { topics, validateOnly }) {
    const duplicates = findDuplicates(topics.map(({ name }) => name))
    const add = async ({ name, numPartitions: count }: (typeof topics)[number]) => {
      try {
        checkUnique(duplicates, name)
        const { partitions } = await ctx.topics.find(name)
        if (count <= partitions.length)
          throw new LogloomError(
            'INVALID_PARTITIONS',
            `${name} has ${pluralize(partitions.length, 'partition')}: the new count must be higher, got ${count}`,
          )
        await ctx.run('alterTopic', {
          topic: name,
          partitions: count,
          fromKafka: true,
          dryRun: validateOnly,
        })
        return { name, errorCode: 0 }
      } catch (error) {
        return { name, ...errorFields(ctx, error) }
      }
    }
    return { topics: await allSliced(topics, add) }
  },
  errorResponse: ({ topics }, errorCode) => ({
    topics: topics.map(({ name }) => ({ name, errorCode })),
  }),
})

export const deleteRecords = defineHandler({
  api: deleteRecordsApi,
  versions: [0, 2],
  async handle(ctx, { topics }) {
    const deleteBefore = async (
      topic: string,
      { index, offset }: (typeof topics)[number]['partitions'][number],
    ) => {
      try {
        const found = await ctx.topics.find(topic)
        const { next } = await ctx.topics.findPartition(found, index)
        if (offset < -1)
          throw new ApiError(
            kafkaError.offsetOutOfRange,
            `invalid offset ${offset}: use -1 for the high watermark`,
          )
        const before = offset === -1 ? next : offset
        const result = await ctx.run('deleteRecords', { topic, partition: index, before })
        return { index, lowWatermark: Number(result['startOffset']), errorCode: 0 }
      } catch (error) {
        reportError(ctx, 'admin', error)
        return { index, errorCode: kafkaCodeOf(error) }
      }
    }
    return { topics: await mapPartitionsAsync(topics, deleteBefore) }
  },
  errorResponse: partitionErrors,
})
