// Decodes the client-side assignment of a classic Kafka group, so that admin operations can show partition owners.

import type { StateView } from '../../core/api.ts'
import { claimKey } from '../../core/state/groups/claim.ts'
import type { ClassicArrangement, ClassicMember } from '../../core/state/groups/classic.ts'
import { type AssignedTopic, readAssignment } from '../../core/state/groups/consumer-protocol.ts'
import type { Group } from '../../core/state/groups/group.ts'
import type { TopicIdPartition } from '../../core/state/topics/topics.ts'

interface MemberAssignment {
  readonly member: ClassicMember
  readonly topics: readonly AssignedTopic[]
}

export interface ClassicOwner extends TopicIdPartition {
  readonly member: ClassicMember
}

/** Caches the parsed assignments of each generation. */
const cache = new WeakMap<ClassicArrangement, readonly MemberAssignment[]>()

/** Partition owners by `claimKey`; empty for native groups. */
export function classicOwners(
  broker: Pick<StateView, 'topicByName'>,
  { classic }: Group,
): ReadonlyMap<string, ClassicOwner> {
  const found = new Map<string, ClassicOwner>()
  if (classic === undefined) return found
  for (const { member, topics } of assignmentsOf(classic))
    for (const { topic, partitions } of topics) {
      const topicId = broker.topicByName(topic)?.id
      if (topicId === undefined) continue
      for (const partition of partitions)
        found.set(claimKey(topicId, partition), { topicId, partition, member })
    }
  return found
}

function assignmentsOf(classic: ClassicArrangement): readonly MemberAssignment[] {
  const cached = cache.get(classic)
  if (cached !== undefined) return cached
  const parsed = [...classic.members.values()].map(member => ({
    member,
    topics: classic.protocolType === 'consumer' ? readAssignment(member.assignment) : [],
  }))
  cache.set(classic, parsed)
  return parsed
}
