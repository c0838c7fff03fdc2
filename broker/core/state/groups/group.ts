// The state of a consumer group: its members, partition owners and committed offsets.
//
//   claim:   owner ── target changes ──► revoking ── owner releases, leaves or times out ──► owner = target
//
// A partition has one owner at a time, and gets a new one, in a new generation, only after the old one has released it.
// Partitions that do not move never pause (KIP-848).

import { type Claim, claimKey } from './claim.ts'
import type { ClassicArrangement } from './classic.ts'
import type { GroupStatus } from './group-status.ts'
import type { Holdings } from './holdings.ts'
import type { SubscriptionHistory } from './subscription-history.ts'

export const assignors = ['sticky', 'range', 'roundrobin'] as const
export type Assignor = (typeof assignors)[number]

/** The client that a member last joined from. */
export interface MemberClient {
  readonly id: string
  readonly host: string
}

export interface Member {
  /** Chosen by the client, unique per client start. */
  readonly id: string
  /** Static membership: a restart with the same instance id replaces the member (KIP-345). */
  readonly instanceId: string | undefined
  topics: readonly string[]
  /** RE2 syntax; matches whole topic names. */
  pattern: string | undefined
  sessionTimeoutMs: number
  rebalanceTimeoutMs: number
  /** The broker session that holds the member's connection; undefined while it is disconnected. */
  session: number | undefined
  /** Increases with each connection, so that closing an older one has no effect. */
  attachment: number
  /** Log time at which it disconnected, ms. */
  detachedAt: number | undefined
  /** Sequence of its latest commit, so that a delayed duplicate has no effect. */
  commitSequence: number
  /**
   * The member gets added partitions immediately, even if older partitions still have unread records. Some Kafka
   * clients never commit to partitions without new records, and would otherwise wait forever.
   */
  readonly readsAtOnce?: true
  /** For a Kafka client: its first epoch since it joined or last released partitions. */
  epochFloor?: number
  /** The member ids that it replaced, oldest first. They stay fenced. */
  readonly former: readonly string[]
  /** Absent if it joined before release 0.7.0. */
  readonly client?: MemberClient
  /** It uses Kafka's classic protocol (migration.ts). */
  readonly isClassic?: true
  /** Its client reads replay topics. */
  readonly takesReplays?: true
  /** A static Kafka client that has left temporarily, so another one may use its instance id. */
  hasLeft?: true
}

export interface CommittedOffset {
  readonly offset: number
  readonly metadata: string
  /** Log time, ms. */
  readonly committedAt: number
  /** The leader epoch that a Kafka client committed (KIP-320). */
  readonly leaderEpoch?: number
}

export interface Group extends GroupStatus {
  readonly id: number
  readonly name: string
  assignor: Assignor
  generation: number
  readonly members: Map<string, Member>
  /** By `claimKey`. */
  readonly claims: Map<string, Claim>
  /** By topic id, then by partition. */
  readonly offsets: Map<number, Map<number, CommittedOffset>>
  /** Log time since which it has had neither members nor commits, ms. */
  emptySince: number
  /** The claims by owner. */
  readonly holdings: Holdings
  /** Set for a classic Kafka group, whose `members` and `claims` are empty. */
  classic: ClassicArrangement | undefined
  /**
   * Whether a Kafka client with `group.protocol=consumer` has been a member. Such a group outlives
   * its last member, so that tools can list and delete it and its epochs are not reused.
   */
  hadKafkaMember: boolean
  /** Set when a member of the SDK joins at `safeDefaultsLevel`, and removed when Kafka's clients take over. */
  history: SubscriptionHistory | undefined
  /** True while its only offsets are the starts that the broker has stored, so it has made no progress. */
  hasOnlyStarts: boolean
  /** The ids of the copies in which it has committed (topics/copies.ts). */
  usedCopies?: Set<number>
}

/** Maximum lifetime of a group without members or offsets (Kafka's offsets.retention.check.interval.ms). */
const emptyGroupMsMax = 600_000

/** Whether a group without members is due for deletion at this log time. */
export function isExpired(group: Group, time: number, retentionMs: number): boolean {
  const isBare = group.hadKafkaMember && group.offsets.size === 0
  return time - group.emptySince >= (isBare ? Math.min(retentionMs, emptyGroupMsMax) : retentionMs)
}

/** Whether the group has Kafka's type `consumer`: the broker assigns its partitions, or did so most recently. */
export function isConsumerGroup({ classic, generation, hadKafkaMember, members }: Group): boolean {
  return classic === undefined && (members.size > 0 || generation > 0 || hadKafkaMember)
}

/** Whether each partition is with its target owner. */
export function isReconciled({ claims }: Group): boolean {
  for (const { owner, target } of claims.values()) if (owner !== target) return false
  return true
}

export function committed(
  group: Group,
  topicId: number,
  partition: number,
): CommittedOffset | undefined {
  return group.offsets.get(topicId)?.get(partition)
}

/** Each partition that the group has a claim or a committed offset for, without duplicates. */
export function* partitionsIn(
  group: Group,
): Generator<readonly [topicId: number, partition: number]> {
  for (const { topicId, partition } of group.claims.values()) yield [topicId, partition]
  for (const [topicId, ofTopic] of group.offsets)
    for (const partition of ofTopic.keys())
      if (!group.claims.has(claimKey(topicId, partition))) yield [topicId, partition]
}

/** Members in an order that is the same on all brokers. */
export function membersOf(group: Group): readonly Member[] {
  return [...group.members.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
}
