// OffsetForLeaderEpoch (KIP-320), with which consumers detect log truncation after a leader change. Each partition
// has a single epoch, 0, which ends at the end of the partition. A recovery does not raise it, because librdkafka
// ignores a leader with a lower epoch than it has seen, as another log or an older copy would report.

import { offsetForLeaderEpoch as api } from '../../../wire/kafka/messages/records.ts'
import { defineHandler, reportError } from '../api-handler.ts'
import { mapPartitionsAsync, partitionErrors } from '../by-topic.ts'
import { kafkaCodeOf } from '../errors.ts'

/**
 * The end of an epoch of another cluster, from an offset that was committed there. Kafka's response, "undefined", would
 * make the consumer discard its position. With this one it keeps the position, and Fetch checks its range.
 */
const foreignEpochEnd = Number.MAX_SAFE_INTEGER

export const offsetForLeaderEpoch = defineHandler({
  api,
  versions: [2, 4],
  category: 'admin',
  async handle(ctx, { topics }) {
    // The client may have read further on another broker.
    await ctx.topics.fresh()
    return {
      topics: await mapPartitionsAsync(topics, async (name, { index, leaderEpoch }) => {
        try {
          ctx.caller.access?.require('topic', name, 'describe')
          const { next } = await ctx.topics.findPartition(await ctx.topics.find(name), index)
          if (leaderEpoch < 0) return { index, errorCode: 0 }
          const endOffset = leaderEpoch === 0 ? next : foreignEpochEnd
          return { index, errorCode: 0, leaderEpoch: 0, endOffset }
        } catch (error) {
          reportError(ctx, 'OffsetForLeaderEpoch', error)
          return { index, errorCode: kafkaCodeOf(error) }
        }
      }),
    }
  },
  errorResponse: partitionErrors,
})
