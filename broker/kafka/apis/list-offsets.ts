// ListOffsets: the earliest and latest offset of a partition, and the first offset at or after a timestamp.

import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { listOffsets as api } from '../../../wire/kafka/messages/records.ts'
import { lastStableOffset } from '../../core/state/topics/topics.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { mapPartitions, mapPartitionsAsync } from '../by-topic.ts'
import { ApiError, kafkaCodeOf, kafkaError } from '../errors.ts'
import { type ListedOffset, observeStarts } from '../groups/observed-starts.ts'

type PartitionResult = ResponseOf<typeof api>['topics'][number]['partitions'][number]
type PartitionQuery = RequestOf<typeof api>['topics'][number]['partitions'][number]

/** Sentinel timestamps. */
const latest = -1
const earliest = -2
const maxTimestamp = -3
const earliestLocal = -4
/** These refer to Kafka's remote storage (KIP-405) and never match an offset here. */
const latestTiered = -5
const earliestPending = -6
/** The first version that supports each sentinel. */
const sentinelSince: ReadonlyMap<number, number> = new Map([
  [latest, 0],
  [earliest, 0],
  [maxTimestamp, 7],
  [earliestLocal, 8],
  [latestTiered, 9],
  [earliestPending, 11],
])

export const listOffsets = defineHandler({
  api,
  versions: [1, 11],
  category: 'admin',
  async handle(ctx, { isolationLevel, topics }) {
    const listed: ListedOffset[] = []
    const results = await mapPartitionsAsync(topics, async (name, each) => {
      const result = await findOffset(ctx, name, each, isolationLevel === 0)
      const topicId = ctx.context.broker.topicByName(name)?.id
      if (topicId !== undefined && result.offset >= 0)
        listed.push([topicId, each.index, result.offset])
      return result
    })
    observeStarts(ctx, listed)
    return { topics: results }
  },
  errorResponse: ({ topics }, errorCode) => ({
    topics: mapPartitions(topics, ({ index }) => noOffset(index, errorCode)),
  }),
})

async function findOffset(
  ctx: RequestContext,
  name: string,
  { index, timestamp }: PartitionQuery,
  uncommitted: boolean,
): Promise<PartitionResult> {
  const { caller } = ctx
  try {
    if (timestamp < 0 && ctx.version < (sentinelSince.get(timestamp) ?? Number.POSITIVE_INFINITY))
      throw new ApiError(kafkaError.unsupportedVersion, `unsupported timestamp ${timestamp}`)
    caller.access?.require('topic', name, 'describe')
    const topic = await ctx.topics.find(name)
    const state = await ctx.topics.findPartition(topic, index)
    // Catch up first, so that the result covers everything that a client may have seen on another broker.
    if (timestamp !== earliest && timestamp !== earliestLocal) await ctx.topics.fresh()
    const end = uncommitted ? state.next : lastStableOffset(state)
    if (timestamp === latest) return { ...noOffset(index), offset: end, leaderEpoch: 0 }
    if (timestamp === earliest || timestamp === earliestLocal)
      return { ...noOffset(index), offset: state.start, leaderEpoch: 0 }
    if (timestamp < maxTimestamp) return noOffset(index)
    const time = timestamp === maxTimestamp ? 'newest' : timestamp
    const found = await ctx.context.broker.recordAtTime(state, time, uncommitted)
    return found === undefined ? noOffset(index) : { index, errorCode: 0, leaderEpoch: 0, ...found }
  } catch (error) {
    reportError(ctx, 'listOffsets', error)
    return noOffset(index, kafkaCodeOf(error))
  }
}

function noOffset(index: number, errorCode = 0): PartitionResult {
  return { index, errorCode, timestamp: -1, offset: -1 }
}
