// AddPartitionsToTxn, AddOffsetsToTxn: register partitions and groups with a transaction before anything is written.
// The first of them begins the transaction.

import { allSliced } from '../../../wire/async/time-slice.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import {
  addOffsetsToTxn as addOffsetsApi,
  addPartitionsToTxn as addPartitionsApi,
} from '../../../wire/kafka/messages/transactions.ts'
import { requireWrite } from '../../core/security/record-key.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { checkTopicChange } from '../../service/topic-hooks.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { mapPartitions } from '../by-topic.ts'
import { kafkaError } from '../errors.ts'
import { groupCodeOf } from '../groups/coordinator.ts'
import { producerOf, transactionCodeOf } from '../transactional.ts'

type Request = RequestOf<typeof addPartitionsApi>
type Topic = NonNullable<ResponseOf<typeof addPartitionsApi>['topics']>[number]
type PartitionResult = Topic['partitions'][number]

/** A requested partition, with the error code if it cannot be added. */
interface ResolvedPartition {
  readonly name: string
  readonly index: number
  readonly topicId: number
  readonly errorCode: number
}

export const addPartitionsToTxn = defineHandler({
  api: addPartitionsApi,
  // Later versions are for brokers, but some clients would use them.
  versions: [0, 3],
  category: 'admin',
  async handle(ctx, request) {
    const producer = producerOf(ctx, request)
    const requested = request.topics.flatMap(({ name, partitions }) =>
      partitions.map(index => ({ name, index })),
    )
    const resolved = await allSliced(requested, ({ name, index }) =>
      resolvePartition(ctx, name, index),
    )
    if (resolved.some(({ errorCode }) => errorCode !== 0))
      return { topics: topicResults(request, resolved, kafkaError.operationNotAttempted) }
    try {
      await proposeOrThrow(ctx.context, {
        type: 'addToTransaction',
        ...producer,
        partitions: resolved.map(({ index, topicId }) => [topicId, index] as const),
        groups: [],
      })
      return { topics: topicResults(request, resolved, 0) }
    } catch (error) {
      return {
        topics: topicResults(request, resolved, transactionCodeOf(ctx, error, ctx.version >= 2)),
      }
    }
  },
  errorResponse: (request, errorCode) => ({ topics: topicResults(request, [], errorCode) }),
})

export const addOffsetsToTxn = defineHandler({
  api: addOffsetsApi,
  versions: [0, 4],
  category: 'admin',
  async handle(ctx, request) {
    const { groupId } = request
    const producer = producerOf(ctx, request)
    try {
      ctx.caller.access?.require('group', groupId, 'read')
      await proposeOrThrow(ctx.context, {
        type: 'addToTransaction',
        ...producer,
        partitions: [],
        groups: [groupId],
      })
      return { errorCode: 0 }
    } catch (error) {
      return { errorCode: transactionCodeOf(ctx, error, ctx.version >= 2) }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

async function resolvePartition(
  { caller, context, topics }: RequestContext,
  name: string,
  index: number,
): Promise<ResolvedPartition> {
  try {
    // Produce checks the keys.
    requireWrite(caller.access, name)
    const topic = await topics.find(name)
    await topics.findPartition(topic, index)
    checkTopicChange(context, { type: 'addToTransaction' }, topic)
    return { name, index, topicId: topic.id, errorCode: 0 }
  } catch (error) {
    return { name, index, topicId: 0, errorCode: groupCodeOf(error) }
  }
}

/** `errorCode` applies to all partitions without an error of their own. */
function topicResults(
  { topics }: Request,
  resolved: readonly ResolvedPartition[],
  errorCode: number,
) {
  let at = 0
  return mapPartitions(
    topics,
    (index): PartitionResult => ({ index, errorCode: resolved[at++]?.errorCode || errorCode }),
  )
}
