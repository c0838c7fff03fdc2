// What the broker reports about consumer groups and share groups (protocol.md 10.4).

import type { Frame } from '../frames/frame.ts'
import type { Offset, PartitionOffset, TopicPartition } from './positions.ts'

export interface GroupListing {
  readonly group: string
  /** Share groups back queues; see {@link Client.queue}. */
  readonly type: 'consumer' | 'share'
  readonly state: 'stable' | 'rebalancing' | 'empty'
  /** For a share group, only members that currently hold records are counted. */
  readonly members: number
  /** Consumer groups only. */
  readonly assignor?: string
  readonly generation?: number
  /** Uncommitted records (unacknowledged, for a share group), summed over all partitions. */
  readonly lag: number
}

export interface GroupMemberDescription {
  readonly memberId: string
  readonly groupInstanceId: string | null
  /** The member's client id and IP address. Null if it joined before they were recorded. */
  readonly clientId: string | null
  readonly host?: string | null
  /** True while the member is connected to a broker. Otherwise its session timeout is running. */
  readonly attached: boolean
  /** The broker that the member is connected to. */
  readonly node: string | null
  readonly topics: readonly string[]
  readonly pattern: string | null
  readonly partitions: number
}

export interface GroupPartition extends TopicPartition {
  /** The committed offset; null if there is none. */
  readonly offset: Offset | null
  readonly startOffset: Offset
  readonly endOffset: Offset
  /** Before the first commit, it counts from where the consumer has started. Null if that is unknown. */
  readonly lag: number | null
  /** Set if the group no longer reads the topic. It then has no lag there, and its offset will expire. */
  readonly hasLeft?: true
  /** The replayed dead letters that the group has not committed, if any. They are included in `lag`. */
  readonly replaying?: number
  /** Age of the first uncommitted record, from its append time, in ms. */
  readonly lagMs: number | null
  /** Unread records that retention has deleted, until the group skips them. */
  readonly expired?: number
  readonly memberId: string | null
  /** True while the partition is being revoked from the member. */
  readonly revoking: boolean
  /** Unix time in ms. */
  readonly committedAt: number | null
}

export interface GroupDescription {
  readonly group: string
  readonly type: 'consumer'
  readonly state: 'stable' | 'rebalancing' | 'empty'
  readonly assignor: string
  readonly generation: number
  readonly members: readonly GroupMemberDescription[]
  readonly partitions: readonly GroupPartition[]
}

/** One partition of a share group. */
export interface SharePartitionDescription extends TopicPartition {
  /** Every record before this offset has been acknowledged or archived. */
  readonly startOffset: Offset
  /** Offset of the first record that was never delivered. */
  readonly nextOffset: Offset
  readonly endOffset: Offset
  /** Records currently acquired by members. */
  readonly held: number
  /** Released records awaiting redelivery. */
  readonly waiting: number
  /** Records that are not yet acknowledged or archived. */
  readonly lag: number
  /** Set if the workers no longer read the topic. The group then has no lag there, and its offsets will expire. */
  readonly hasLeft?: true
  /** The replayed dead letters that are not finished, if any. They are included in `lag`. */
  readonly replaying?: number
  readonly delivered: number
  /** How many of the acquired records are redeliveries. */
  readonly redelivered: number
  readonly acknowledged: number
  /** Records that were dropped without a dead letter: they were rejected or reached the delivery limit. */
  readonly archived: number
  /** Records that were moved to a dead-letter topic. */
  readonly deadLettered: number
  /** Records that retention or a trim removed before they were finished. */
  readonly expired: number
}

export interface ShareGroupDescription {
  readonly group: string
  readonly type: 'share'
  readonly state: 'stable' | 'empty'
  readonly deliveryCountLimit: number
  /** True if records that reached the delivery limit are redelivered until a member has dead-lettered them. */
  readonly keepsDead: boolean
  /** Kafka's share consumers, and the workers that currently hold records. */
  readonly members: readonly {
    readonly memberId: string
    /** The client id and host of a Kafka client; null for other workers. */
    readonly clientId: string | null
    readonly host?: string | null
    readonly records: number
  }[]
  readonly partitions: readonly SharePartitionDescription[]
}

export interface CommittedOffset extends TopicPartition {
  readonly offset: Offset
  readonly metadata: string
  /** Unix time in ms. */
  readonly committedAt: number
}

export interface OffsetReset extends TopicPartition {
  readonly from: Offset | null
  readonly to: Offset
  /** How many offsets between the two were skipped after a loss, and have no records. Absent if none were. */
  readonly skipped?: number
}

/** One partition's records in a `shareFetch` response. */
export interface Delivered extends TopicPartition {
  readonly topicId: number
  readonly acquired: readonly (readonly [first: number, count: number, deliveryCount: number])[]
  readonly items: readonly Frame[]
}

/** Describes the only record of a `shareFetch` response, if it may have crashed an earlier member. */
export interface Suspect {
  /** How many of its locks have expired in a row. */
  readonly expiredLocks: number
  /** True if it has no attempts left, and must be dead-lettered or rejected without being processed. */
  readonly isDead: boolean
}

/** `count` records in `[offset, next)` that were removed from the topic before the group finished them. */
export interface ExpiredRecords extends TopicPartition {
  readonly offset: number
  readonly next: number
  readonly count: number
}

export interface RejectedRange extends PartitionOffset {
  readonly count: number
  /** The error code. Absent if the member simply no longer holds the records. */
  readonly code?: string
  readonly message?: string
  readonly limit?: number
}
