// Converts a running group between Kafka's classic protocol and broker-side assignment (KIP-848, "online upgrade").
//
//   classic ── a member of another protocol joins ──► consumer ── only classic members remain, all in sync ──► classic
//
// Members keep their ids and partitions in both directions, and their generation stays valid for commits.

import { isTopicName } from '../../../../wire/topic-name.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { BalancedGroup } from './balance.ts'
import { claimKey } from './claim.ts'
import type { ClassicArrangement, ClassicMemberRow } from './classic.ts'
import {
  type AssignedTopic,
  hasUserData,
  readAssignment,
  readOwnedPartitions,
  readSubscription,
} from './consumer-protocol.ts'
import { type Group, isReconciled } from './group.ts'
import { groupEpochOf } from './member-epoch.ts'
import type { GroupRegistry } from './registry.ts'

/** Their members need no user data in an assignment, although librdkafka sends some. */
const standardAssignors = new Set(['range', 'roundrobin', 'sticky', 'cooperative-sticky'])

/** Whether the members are plain consumers. Those of Kafka Streams, for example, depend on their own assignor. */
export function canUpgrade({ members, protocol, protocolType }: ClassicArrangement): boolean {
  if (protocolType !== 'consumer') return false
  return (
    standardAssignors.has(protocol) ||
    ![...members.values()].some(({ assignment }) => hasUserData(assignment))
  )
}

/** The distinct, valid topic names in a classic member's subscription. */
export function subscribedTopics(subscription: Uint8Array): readonly string[] {
  return [...new Set(readSubscription(subscription))].filter(isTopicName).sort()
}

/** Makes the classic members owners of their partitions. Each is detached until its next request. */
export function upgrade(
  group: BalancedGroup,
  { members }: ClassicArrangement,
  { registry, topics }: { readonly registry: GroupRegistry; readonly topics: TopicRegistry },
  time: number,
): void {
  const { claims, generation, holdings } = group
  registry.setClassic(group, undefined)
  group.hadKafkaMember = true
  group.balance = undefined
  for (const member of members.values())
    registry.setMember(group, {
      id: member.id,
      instanceId: member.instanceId,
      topics: subscribedTopics(member.subscription),
      pattern: undefined,
      sessionTimeoutMs: member.sessionTimeoutMs,
      rebalanceTimeoutMs: member.rebalanceTimeoutMs,
      session: undefined,
      attachment: 0,
      detachedAt: time,
      commitSequence: 0,
      readsAtOnce: true,
      epochFloor: generation,
      former: [],
      client: { id: member.clientId, host: member.clientHost.slice(1) },
      isClassic: true,
    })
  const claimAll = (owner: string, assigned: readonly AssignedTopic[]): void => {
    for (const { topic: name, partitions } of assigned)
      for (const partition of partitions) {
        const topicId = topics.byName.get(name)?.partitions[partition]?.topicId
        if (topicId === undefined || claims.has(claimKey(topicId, partition))) continue
        const owned = { owner, target: owner, generation: generation - 1, revokedAt: undefined }
        const claim = { topicId, partition, ...owned }
        claims.set(claimKey(topicId, partition), claim)
        holdings.add(claim)
      }
  }
  for (const { id, assignment } of members.values()) claimAll(id, readAssignment(assignment))
  // A cooperative member may still be revoking partitions that the last assignment took from it.
  for (const { id, subscription } of members.values())
    claimAll(id, readOwnedPartitions(subscription))
}

/** Whether `rows` are all the group's members, all classic, and nothing has moved since they got this generation. */
export function canDowngrade(
  group: Group,
  generation: number,
  rows: readonly ClassicMemberRow[],
): boolean {
  return (
    generation === groupEpochOf(group) &&
    rows.length === group.members.size &&
    rows.every(([id]) => group.members.get(id)?.isClassic === true) &&
    isReconciled(group)
  )
}

/** Removes the members and claims, which a classic arrangement replaces. */
export function downgrade(group: BalancedGroup, registry: GroupRegistry): void {
  for (const member of group.members.values()) {
    registry.dropMember(group, member)
    group.holdings.forget(member.id)
  }
  group.claims.clear()
  group.holdings.clear()
  group.balance = undefined
}
