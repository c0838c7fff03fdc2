// Commands for consumer groups. Groups are identified by name, topics by id.

import type { ProducerIdentity } from '../producers/producer-identity.ts'
import type { ClassicMemberRow } from './classic.ts'
import type { Assignor, MemberClient } from './group.ts'
import type { ReportedError } from './group-status.ts'

/** `generation` is that of the claim, as sent to the member; -1 if the committer is not a member. */
export type OffsetCommit = readonly [
  topicId: number,
  partition: number,
  offset: number,
  generation: number,
  metadata: string,
]

export interface GroupCommit {
  readonly group: string
  readonly memberId?: string
  /** Increases with each of the member's commits, so that a delayed duplicate has no effect. */
  readonly sequence?: number
  readonly offsets: readonly OffsetCommit[]
}

/** A command from the group's coordinator, valid only in this term (coordinator.ts). */
export interface Coordinated {
  readonly group: string
  readonly term: number
}

/** An offset committed by a Kafka client. As in Kafka, it may be past the partition's end. */
export type ClassicOffset = readonly [
  topicId: number,
  partition: number,
  offset: number,
  metadata: string,
  leaderEpoch?: number,
]

/** Where a member of the SDK starts in the topics that existed before its group subscribed to them. */
export interface StartRule {
  readonly reset: 'earliest' | 'latest' | 'error'
  /** Topics that it does not read, even if its pattern matches them. */
  readonly excluded: readonly string[]
}

export type GroupCommand =
  /** Adds a member or reconnects a known one. The proposing broker's session holds its connection. */
  | {
      readonly type: 'joinGroup'
      readonly group: string
      readonly memberId: string
      readonly instanceId?: string
      readonly topics: readonly string[]
      readonly pattern?: string
      readonly assignor: Assignor
      readonly sessionTimeoutMs: number
      readonly rebalanceTimeoutMs: number
      /** Set for clients of Kafka's protocol; see `Member.readsAtOnce`. */
      readonly readsAtOnce?: true
      readonly client?: MemberClient
      readonly isClassic?: true
      readonly takesReplays?: true
      /** Requires `safeDefaultsLevel`. */
      readonly start?: StartRule
    }
  | { readonly type: 'leaveGroup'; readonly group: string; readonly memberId: string }
  /**
   * `detachMember`: the connection closed, so the session timeout starts, unless there is a newer connection.
   * `attachMember`: the connection is still open, although its broker's session ended.
   */
  | {
      readonly type: 'detachMember' | 'attachMember'
      readonly group: string
      readonly memberId: string
      readonly attachment: number
      /** See `Member.hasLeft`. */
      readonly hasLeft?: true
    }
  | {
      readonly type: 'releasePartitions'
      readonly group: string
      readonly memberId: string
      readonly partitions: readonly (readonly [
        topicId: number,
        partition: number,
        generation: number,
      ])[]
    }
  | ({ readonly type: 'commitOffsets' } & GroupCommit)
  | {
      readonly type: 'resetOffsets'
      readonly producer?: ProducerIdentity
      readonly group: string
      readonly offsets: readonly (readonly [topicId: number, partition: number, offset: number])[]
      /** The offsets that a consumer group loses. */
      readonly unset?: readonly (readonly [topicId: number, partition: number])[]
    }
  | { readonly type: 'deleteGroup'; readonly producer?: ProducerIdentity; readonly group: string }
  /** Expires timed-out members and revocations, and groups that have been empty for `retentionMs`. */
  | {
      readonly type: 'sweepGroups'
      readonly groups: readonly string[]
      readonly retentionMs: number
    }
  /**
   * Stores a classic group after a rebalance, or after a member left or got a new id. `members` may be empty. With
   * members but no `leader`, it converts a consumer group (migration.ts).
   */
  | ({
      readonly type: 'arrangeClassicGroup'
      readonly generation: number
      readonly protocolType: string
      readonly protocol: string
      readonly leader: string
      readonly members: readonly ClassicMemberRow[]
    } & Coordinated)
  /**
   * A commit from a member of that generation, or, with generation -1, from a standalone consumer of an empty group. At
   * `servesBothProtocols`, members with `group.protocol=consumer` also use it, with their epoch.
   */
  | ({
      readonly type: 'commitClassicOffsets'
      readonly memberId: string
      readonly generation: number
      readonly offsets: readonly ClassicOffset[]
    } & Coordinated)
  | ({
      readonly type: 'deleteOffsets'
      readonly partitions: readonly (readonly [topicId: number, partition: number])[]
    } & Coordinated)

/** Sets the keys of `config` and removes those in `remove`. The proposer validates them. */
export interface AlterGroupConfig {
  readonly type: 'alterGroupConfig'
  readonly group: string
  readonly config: Readonly<Record<string, string>>
  readonly remove: readonly string[]
}

/** For consumer groups and share groups alike (status-machine.ts). They require `groupStatusLevel`. */
export type GroupStatusCommand = { readonly group: string } & (
  | {
      /** Sets the topics that the group has left. One that it had left already keeps its time. */
      readonly type: 'markLeftTopics'
      readonly topics: readonly number[]
    }
  | {
      /** Deletes the offsets in the topics that the group left `retentionMs` ago, and an outdated error. */
      readonly type: 'sweepGroupStatus'
      readonly retentionMs: number
    }
  | {
      /** Deletes all offsets in these topics. Rejected if a member reads one of them. */
      readonly type: 'deleteGroupTopics'
      readonly topics: readonly number[]
    }
  | {
      /** The first start of a partition in each generation counts, and none once it has a commit. */
      readonly type: 'recordGroupStarts'
      readonly generation: number
      readonly starts: readonly (readonly [topicId: number, partition: number, offset: number])[]
    }
  | { readonly type: 'recordGroupError'; readonly error: ReportedError }
)
