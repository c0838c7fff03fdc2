// DescribeTopicPartitions (KIP-966): the topic metadata in pages, ordered by topic name and partition.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { describeTopicPartitions as api } from '../../../wire/kafka/messages/topics.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { kafkaCodeOf, kafkaError } from '../errors.ts'
import { firstSlot } from '../partition-placement.ts'
import { describePartition } from './metadata.ts'

type Request = RequestOf<typeof api>
type Topic = ResponseOf<typeof api>['topics'][number]

/** Kafka's max.request.partition.size.limit. */
export const partitionsPerPageMax = 2000

export const describeTopicPartitions = defineHandler({
  api,
  versions: [0, 0],
  category: 'admin',
  async handle(ctx, request) {
    const { caller, context, metadata } = ctx
    const { cursor, partitionsMax } = request
    if (!hasValidCursor(request)) return errorResponse(request, kafkaError.invalidRequest)
    // As for Metadata, serve possibly stale data if the log is unreachable.
    await ctx.topics
      .fresh()
      .catch(logUnexpected(context.logger, 'check the log tail', unavailableCodes))
    const placement = metadata.placement(metadata.brokers(ctx.localEndpoint))
    const topics: Topic[] = []
    let remaining = Math.max(1, Math.min(partitionsMax, partitionsPerPageMax))
    for (const name of namesFromCursor(ctx, request)) {
      if (remaining === 0) return { topics, nextCursor: { name, index: 0 } }
      await yieldIfNeeded()
      if (request.topics.length === 0 && context.broker.topicByName(name) === undefined) continue
      try {
        caller.access?.require('topic', name, 'describe')
        const topic = await ctx.topics.find(name)
        const from = name === cursor?.name ? cursor.index : 0
        const to = from + remaining
        const first = firstSlot(name)
        const partitions = topic.partitions.slice(from, to).map(({ partition }) => ({
          ...describePartition(partition, placement.replicas(first + partition)),
          eligibleLeaderReplicas: [],
          lastKnownEligibleLeaderReplicas: [],
        }))
        const topicAuthorizedOperations = authorizedOperations(caller.access, 'topic', name)
        const topicId = metadata.topicId(topic)
        topics.push({ errorCode: 0, name, topicId, partitions, topicAuthorizedOperations })
        if (to < topic.partitions.length) return { topics, nextCursor: { name, index: to } }
        remaining -= partitions.length
      } catch (error) {
        reportError(ctx, 'metadata', error)
        const errorCode = kafkaCodeOf(error)
        const operations =
          errorCode === kafkaError.topicAuthorizationFailed
            ? {}
            : { topicAuthorizedOperations: authorizedOperations(caller.access, 'topic', name) }
        topics.push({ errorCode, name, partitions: [], ...operations })
      }
    }
    return { topics }
  },
  errorResponse,
})

function errorResponse({ topics }: Request, errorCode: number): ResponseOf<typeof api> {
  return { topics: topics.map(({ name }) => ({ errorCode, name, partitions: [] })) }
}

function hasValidCursor({ cursor, topics }: Request): boolean {
  if (cursor === null) return true
  return (
    cursor.index >= 0 && (topics.length === 0 || topics.some(({ name }) => name === cursor.name))
  )
}

/** The requested names, or else all that the caller may describe, sorted. */
function namesFromCursor(
  { caller, context }: RequestContext,
  { cursor, topics }: Request,
): readonly string[] {
  const requested = new Set(topics.map(({ name }) => name))
  const names =
    requested.size > 0
      ? [...requested]
      : [...context.broker.topics()]
          .map(({ name }) => name)
          .filter(name => caller.access?.mayDescribe('topic', name) !== false)
  return names.filter(name => name >= (cursor?.name ?? '')).sort()
}
