// Commands for share groups (KIP-932). Groups are identified by name, topics by id.

import type { ProducerIdentity } from '../producers/producer-identity.ts'

/** KIP-932's acknowledgment types and their wire values. `gap` means that the offset has no record. */
export const ackTypes = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4 } as const
export type AckType = keyof typeof ackTypes

/**
 * Types that only the broker uses. `undo` releases a record without counting the delivery. `deadLetter` rejects it, but
 * a group with `keepsDead` keeps it as a dead record.
 */
export const internalAckTypes = { undo: 5, deadLetter: 6 } as const

/**
 * `start` and `startAlone` report a record's stage (delivery.ts). `deadLettered` finishes
 * a record whose dead letter is in the same publish.
 */
export const isolationAckTypes = { start: 7, startAlone: 8, deadLettered: 9 } as const

/** Like `release`, but the delivery does not count. */
export const deferAckType = 10

/** A member that asks for isolation reports stages, and gets either one suspect or only other records. */
export const isolations = ['takeSuspect', 'skipSuspects'] as const
export type Isolation = (typeof isolations)[number]

/** A share partition's totals, as they are stored. */
export type ShareCounters = readonly [
  delivered: number,
  redelivered: number,
  acknowledged: number,
  archived: number,
  deadLettered?: number,
  expired?: number,
]

/** How a Kafka consumer acquires records. It skips dead records, because it cannot write dead letters. */
export interface KafkaAcquireOptions {
  /** Whether `maxRecords` may be exceeded to end with a whole batch (KIP-1206). */
  readonly wholeBatches: boolean
  /** Limit on the locked records per partition, at most `recordLocksMax`. */
  readonly locksMax: number
  /** Include the records of open transactions. */
  readonly uncommitted: boolean
}

/** A range of consecutive offsets. */
export type OffsetRun = readonly [topicId: number, partition: number, first: number, count: number]

/**
 * `ms` is the redelivery delay for a release, and the new lock duration for a renew. A release with `deliveryCount`
 * does not end a later delivery.
 */
export type AckRun = readonly [...OffsetRun, type: number, ms: number, deliveryCount?: number]

/** A member's acknowledgment of records that it has locked. */
export interface ShareAck {
  readonly group: string
  readonly memberId: string
  readonly acks: readonly AckRun[]
}

/**
 * A cluster's log time lags by a heartbeat, which would shorten locks and delays, and let
 * a rate limit advance only in steps.
 */
export interface ProposerTime {
  /** The clock of the broker that proposed the command, ms. */
  readonly now?: number
}

export type ShareCommand =
  /** Creates the group, or adds topics to it. The other settings replace the earlier ones. */
  | {
      readonly type: 'openShareGroup'
      readonly group: string
      readonly topics: readonly number[]
      /** Where to start in the topics' current partitions. Partitions added later are read from the beginning. */
      readonly reset: 'earliest' | 'latest'
      /** Start offsets by partition, which override `reset`. Only for a single topic. */
      readonly offsets?: readonly number[]
      readonly deliveryCountLimit: number
      /**
       * If true, a record that reaches the delivery limit keeps being redelivered, marked as dead, until a member
       * accepts or rejects it. Otherwise it is archived.
       */
      readonly keepsDead: boolean
      /** If true, an existing group keeps its `deliveryCountLimit` and `keepsDead`. */
      readonly keepsRules?: true
      /** The names of all the member's topics, including missing ones. Requires `safeDefaultsLevel`. */
      readonly subscription?: readonly string[]
    }
  /** Locks records for a member, taking from these partitions in order. */
  | (ProposerTime & {
      readonly type: 'acquireRecords'
      readonly group: string
      readonly memberId: string
      readonly partitions: readonly (readonly [topicId: number, partition: number])[]
      readonly maxRecords: number
      /** Limit on the total batch size. The first batch always fits. */
      readonly maxBytes: number
      readonly lockMs: number
      /**
       * New records are delivered only while their partition has fewer unfinished records than this. If set, delayed
       * records do not count toward the lock limit.
       */
      readonly unfinishedMax?: number
      readonly kafka?: KafkaAcquireOptions
      readonly isolation?: Isolation
      /** The expired locks that make a record a suspect. Default: 1. */
      readonly suspectLocksMin?: number
    })
  | ({ readonly type: 'acknowledgeRecords'; readonly producer?: ProducerIdentity } & ShareAck &
      ProposerTime)
  /** Releases all the member's records except these, without counting the delivery. */
  | {
      readonly type: 'releaseRecords'
      readonly group: string
      readonly memberId: string
      readonly except: readonly OffsetRun[]
      readonly producer?: ProducerIdentity
    }
  /** Removes topics from the group. Rejected while any record is locked. */
  | {
      readonly type: 'deleteShareOffsets'
      readonly group: string
      readonly topics: readonly number[]
    }
  /** Ends expired locks and delays, and removes groups that have not been used for `retentionMs`. */
  | {
      readonly type: 'sweepShareGroups'
      readonly groups: readonly string[]
      readonly retentionMs: number
    }
