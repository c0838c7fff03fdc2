// The state of the Kafka model.

import type { GroupOffset } from '../../../../broker/cli/import/source-groups.ts'
import type { ResponseOf } from '../../../../wire/kafka/codec/api.ts'
import type { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import type { ModelPartition } from './model-partition.ts'

export interface ModelTopic {
  readonly name: string
  readonly id: string
  readonly partitions: ModelPartition[]
  readonly config: Record<string, string>
}

export interface ModelGroup {
  readonly name: string
  readonly type: 'classic' | 'consumer'
  coordinatorId: number
  /** No node lists the group until then: the old coordinator has resigned, and the new one does not know yet. */
  movingUntil: number
  /** The topics that its members subscribe to; empty without members. */
  subscription: readonly string[]
  offsets: readonly GroupOffset[]
  /** The offset that an open transaction will commit. */
  pending: GroupOffset | undefined
}

export type TopicsMetadata = ResponseOf<typeof metadata>['topics']

export interface ModelCluster {
  /** Also the prefix of all names. */
  readonly id: string
  readonly nodeIds: readonly number[]
  /** '2.7' has no topic ids, and Redpanda's API versions. '1.0' has no leader epochs either, like Event Hubs. */
  readonly version: '1.0' | '2.7' | '2.8' | '4'
  /** Like Event Hubs, it lists only groups with members. */
  readonly listsOnlyActiveGroups?: boolean
  readonly topics: Map<string, ModelTopic>
  readonly groups: readonly ModelGroup[]
  /** By node id. */
  readonly staleMetadata: Map<number, { readonly until: number; readonly topics: TopicsMetadata }>
}

export const isCompacted = ({ config }: ModelTopic): boolean =>
  config['cleanup.policy']?.includes('compact') === true

export function metadataOf({ topics }: ModelCluster): TopicsMetadata {
  return [...topics.values()].map(({ name, id, partitions }) => ({
    errorCode: 0,
    name,
    topicId: id,
    partitions: partitions.map(({ leaderId, leaderEpoch }, index) => {
      const errorCode = leaderId < 0 ? 5 : 0
      return { errorCode, index, leaderId, leaderEpoch, replicaNodes: [], isrNodes: [] }
    }),
  }))
}
