// One consumer group member's view of its assignment.

import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { TopicIdPartition, TopicState } from '../topics/topics.ts'
import { type Claim, claimKey } from './claim.ts'
import { committed, type Group } from './group.ts'
import { readableUntil, readingEpoch } from './reading-epoch.ts'
import { sortedClaims } from './rebalance.ts'

interface OwnedPartition extends TopicIdPartition {
  readonly generation: number
}

export interface MemberView {
  readonly generation: number
  readonly assigned: readonly (OwnedPartition & {
    /** Committed offset; undefined if there is none, or if a Kafka client committed one that is out of range. */
    readonly offset: number | undefined
    /** The offset up to which it may currently be read; undefined means no limit. */
    readonly until: number | undefined
    /** The topic's partition count as of this view. */
    readonly partitions: number
  })[]
  /** Partitions that the member must finish, commit and release. */
  readonly revoking: readonly OwnedPartition[]
  /** Requested partitions that the member no longer owns. */
  readonly gone: readonly OwnedPartition[]
}

/**
 * Builds the view, sorted by topic and partition. It covers all the member's partitions, or only those of `claims`,
 * which may include deleted claims.
 * @returns undefined if the group has no such member
 */
export function memberViewOf(
  group: Group | undefined,
  memberId: string,
  topics: TopicRegistry,
  claims?: ReadonlySet<Claim>,
): MemberView | undefined {
  if (group?.members.has(memberId) !== true) return undefined
  const requested = claims === undefined ? group.holdings.of(memberId) : currentOf(group, claims)
  const found = sortedClaims(requested)
  const held = found.filter(({ owner }) => owner === memberId)
  const epochs = new Map<TopicState, number>()
  const limitOf = (topicId: number, partition: number) => {
    const topic = topics.byId.get(topicId)
    if (topic === undefined) return { until: undefined, partitions: 0 }
    const epoch = epochs.get(topic) ?? readingEpoch(group, topic)
    epochs.set(topic, epoch)
    return {
      until: readableUntil(topic, epoch, partition),
      partitions: topic.partitions.length,
    }
  }
  const offsetOf = ({ topicId, partition }: Claim): number | undefined => {
    const { offset = -1 } = committed(group, topicId, partition) ?? {}
    return offset >= 0 && offset <= (topics.partition(topicId, partition)?.next ?? 0)
      ? offset
      : undefined
  }
  return {
    generation: group.generation,
    assigned: held
      .filter(({ target }) => target === memberId)
      .map(claim => ({
        topicId: claim.topicId,
        partition: claim.partition,
        generation: claim.generation,
        offset: offsetOf(claim),
        ...limitOf(claim.topicId, claim.partition),
      })),
    revoking: held.filter(({ target }) => target !== memberId).map(ownedPartitionOf),
    gone: found.filter(({ owner }) => owner !== memberId).map(ownedPartitionOf),
  }
}

/** The current claim of each partition: an old claim may have been replaced by a new one. */
function currentOf({ claims }: Group, requested: ReadonlySet<Claim>): Iterable<Claim> {
  const found = new Map<string, Claim>()
  for (const claim of requested) {
    const key = claimKey(claim.topicId, claim.partition)
    found.set(key, claims.get(key) ?? claim)
  }
  return found.values()
}

const ownedPartitionOf = ({ topicId, partition, generation }: Claim): OwnedPartition => ({
  topicId,
  partition,
  generation,
})
