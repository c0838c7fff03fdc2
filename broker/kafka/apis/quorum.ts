// DescribeQuorum. Kafka's metadata log corresponds to the shared log, and its voters to the brokers: each applies the
// log, and its "log end offset" is the position that it has applied. There is no leader, so the responding broker takes
// that role. The epoch changes whenever a broker's session begins or ends.

import { describeQuorum as api } from '../../../wire/kafka/messages/brokers.ts'
import type { ClusterContext } from '../../service/context.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { mapPartitions } from '../by-topic.ts'
import { kafkaError } from '../errors.ts'

const metadataTopic = '__cluster_metadata'

export const describeQuorum = defineHandler({
  api,
  versions: [0, 2],
  category: 'admin',
  async handle(ctx: RequestContext<ClusterContext>, { topics }) {
    const { caller, context, metadata } = ctx
    caller.access?.requireCluster('describe')
    const [topic] = topics
    if (
      topics.length !== 1 ||
      topic?.partitions.length !== 1 ||
      topic.name !== metadataTopic ||
      topic.partitions[0]?.index !== 0
    ) {
      const unknown = {
        errorCode: kafkaError.unknownTopicOrPartition,
        leaderId: 0,
        leaderEpoch: 0,
        highWatermark: 0,
        voters: [],
        observers: [],
      }
      return { errorCode: 0, topics: mapPartitions(topics, ({ index }) => ({ index, ...unknown })) }
    }
    const partition = { index: 0, errorCode: 0, ...(await describeLog(ctx)) }
    const name = context.settings.tlsCertFile === '' ? 'PLAINTEXT' : 'SSL'
    return {
      errorCode: 0,
      topics: [{ name: metadataTopic, partitions: [partition] }],
      nodes: metadata
        .brokers(ctx.localEndpoint)
        .map(({ nodeId, host, port }) => ({ nodeId, listeners: [{ name, host, port }] })),
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

/** A broker that does not respond has the position -1, like a voter that has never fetched. */
async function describeLog({
  context: { broker, cluster },
  metadata,
}: RequestContext<ClusterContext>) {
  await broker.fresh()
  const { applied: highWatermark } = broker
  const now = broker.clock.wall()
  const others = (await cluster?.appliedPositions()) ?? new Map<string, undefined>()
  const leaderId = metadata.ownNodeId
  const voter = (replicaId: number, applied: number | undefined) => ({
    replicaId,
    // The others are queried later, so they may be ahead.
    logEndOffset: Math.min(applied ?? -1, highWatermark),
    lastFetchTimestamp: applied === undefined ? -1 : now,
    lastCaughtUpTimestamp: applied !== undefined && applied >= highWatermark ? now : -1,
  })
  const voters = [...others].map(([node, applied]) => voter(metadata.nodeId(node), applied))
  return {
    leaderId,
    leaderEpoch: (broker.term + 1) % 2 ** 31,
    highWatermark,
    voters: [voter(leaderId, highWatermark), ...voters].sort((a, b) => a.replicaId - b.replicaId),
    observers: [],
  }
}
