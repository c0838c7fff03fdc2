// ElectLeaders, AlterPartitionReassignments, ListPartitionReassignments, AlterReplicaLogDirs.
//
// The log handles replication and any broker can serve any partition, so these are no-ops. Leadership returns to the
// preferred leader by itself.

import { alterReplicaLogDirs as alterDirsApi } from '../../../wire/kafka/messages/brokers.ts'
import {
  alterPartitionReassignments as alterApi,
  electLeaders as electApi,
  listPartitionReassignments as listApi,
} from '../../../wire/kafka/messages/topics.ts'
import type { AdminContext } from '../../service/context.ts'
import { defineHandler, errorFields, type RequestContext } from '../api-handler.ts'
import { mapPartitionsAsync } from '../by-topic.ts'
import { ApiError, kafkaError } from '../errors.ts'
import { firstSlot } from '../partition-placement.ts'

const preferredElection = 0

interface PartitionResult {
  readonly index: number
  readonly errorCode: number
  readonly errorMessage?: string | null
}

/** Calls `act` if the partition exists. A thrown error becomes the partition's result. */
async function onPartition(
  ctx: RequestContext,
  topic: string,
  index: number,
  act: () => void,
): Promise<PartitionResult> {
  try {
    await ctx.topics.findPartition(await ctx.topics.find(topic), index)
    act()
    return { index, errorCode: 0 }
  } catch (error) {
    return { index, ...errorFields(ctx, error) }
  }
}

export const electLeaders = defineHandler({
  api: electApi,
  versions: [0, 2],
  category: 'admin',
  async handle(ctx, { electionType, topics }) {
    ctx.caller.access?.requireCluster('alter')
    const placement = ctx.metadata.placement(ctx.metadata.brokers(ctx.localEndpoint))
    const elect = (topic: string, index: number): void => {
      const { leaderId, replicaNodes } = placement.replicas(firstSlot(topic) + index)
      if (electionType === preferredElection && leaderId !== replicaNodes[0])
        throw new ApiError(
          kafkaError.preferredLeaderNotAvailable,
          `broker ${replicaNodes[0]} is down, has bad links or is not in sync: see logloom health`,
        )
      throw new ApiError(
        kafkaError.electionNotNeeded,
        'every broker serves this partition, so it needs no election',
      )
    }
    return {
      errorCode: 0,
      // For a request for all partitions, Kafka reports only those whose leader changed.
      topics: await mapPartitionsAsync(topics ?? [], (name, index) =>
        onPartition(ctx, name, index, () => elect(name, index)),
      ),
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, topics: [] }),
})

export const alterPartitionReassignments = defineHandler({
  api: alterApi,
  versions: [0, 1],
  category: 'admin',
  async handle(ctx, { allowReplicationFactorChange, topics }) {
    ctx.caller.access?.requireCluster('alter')
    return {
      allowReplicationFactorChange,
      errorCode: 0,
      topics: await mapPartitionsAsync(topics, (name, { index, replicaNodes }) =>
        onPartition(ctx, name, index, () => checkReplicas(replicaNodes)),
      ),
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, topics: [] }),
})

/** Validates the replica list. Any brokers are accepted, as for a new topic. @throws ApiError */
function checkReplicas(nodes: readonly number[] | null): void {
  if (nodes === null)
    throw new ApiError(
      kafkaError.noReassignmentInProgress,
      'no reassignment is in progress: replication is configured per log',
    )
  if (nodes.length === 0 || new Set(nodes).size < nodes.length)
    throw new ApiError(
      kafkaError.invalidReplicaAssignment,
      `[${nodes.join(', ')}]: list at least one broker, without duplicates`,
    )
}

export const listPartitionReassignments = defineHandler({
  api: listApi,
  versions: [0, 0],
  category: 'admin',
  handle({ caller }) {
    caller.access?.requireCluster('describe')
    return { errorCode: 0, topics: [] }
  },
  errorResponse: (_, errorCode) => ({ errorCode, topics: [] }),
})

/** All partitions share the log's directories, so any directory that DescribeLogDirs lists is accepted. */
export const alterReplicaLogDirs = defineHandler({
  api: alterDirsApi,
  versions: [1, 2],
  category: 'admin',
  async handle(ctx: RequestContext<AdminContext>, { dirs }) {
    ctx.caller.access?.requireCluster('alter')
    const known = ctx.context.logDirs().map(({ path }) => path)
    if (known.length === 0) known.push(ctx.context.settings.data)
    const topics = dirs.flatMap(({ path, topics }) =>
      topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(index => ({ index, path })),
      })),
    )
    return {
      topics: await mapPartitionsAsync(topics, (name, { index, path }) =>
        onPartition(ctx, name, index, () => {
          if (!known.includes(path))
            throw new ApiError(kafkaError.logDirNotFound, 'this broker has no such log directory')
        }),
      ),
    }
  },
  errorResponse: ({ dirs }, errorCode) => ({
    topics: dirs
      .flatMap(({ topics }) => topics)
      .map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(index => ({ index, errorCode })),
      })),
  }),
})
