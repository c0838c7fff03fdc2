// The state of topics and partitions. topic-registry.ts maintains it.

import type { PartitionEpoch } from '../../../../wire/responses/topics.ts'
import { IndexEntries, type IndexEntry } from '../index/index-entries.ts'

export type { IndexEntry }

/** The progress of key compaction in a partition. */
export interface CompactionState {
  /** Below this offset, only the latest record of each key remains. */
  readonly to: number
  /** Batch bytes below it. */
  readonly bytes: number
  /** Tombstones below it. */
  readonly tombstones: number
  /** Tombstones below this offset may be removed `delete.retention.ms` after `horizonTime` (log time). */
  readonly horizon: number
  readonly horizonTime: number
}

/** Bounds on the newest records that may have caused compaction to remove older ones. */
export interface CompactingState {
  /** The records are below this offset. */
  readonly to: number
  /** The records took effect at or before this LSN. */
  readonly lsn: number
}

/** The transaction state of a partition. */
export interface PartitionTransactions {
  /** First offset of the oldest open transaction; `Number.MAX_SAFE_INTEGER` if there is none. */
  unstable: number
  /** There are no aborted records at or after this offset. */
  abortedTo: number
}

/** The final properties of a topic that is being restored. */
export interface HiddenTopic {
  readonly restore: string
  readonly index: number
  readonly topic: string
  readonly config: Readonly<Record<string, string>>
  readonly epochs: readonly (readonly [partitions: number, ends: readonly number[]])[]
  /** Start and end of each partition, u64 each. */
  readonly ranges: Uint8Array
  /** Present for an import. */
  readonly source?: ImportSource
  /** For each partition, a u64: its leader epoch is raised only if it has no batch past this offset. */
  readonly verified?: Uint8Array
}

/** The Kafka topic that an import copies. The numbers only grow, so that several importers can update them. */
export interface ImportSource {
  /** Kafka's topic id. */
  readonly id: string
  /** For each partition, a u64: no batch was read from a later leader. */
  readonly leaderEpochs: Uint8Array
  /** The records that Kafka had at this time are copied; ms since the epoch. */
  readonly copiedAt: number
  /** Log entries were lost during the import, so it can only be dropped. Commands do not have it. */
  readonly hasLoss?: true
}

export interface TopicIdPartition {
  readonly topicId: number
  readonly partition: number
}

/** The offsets `[start, end)` that a partition has skipped after a loss (offset-jumps.ts). */
export type Jump = readonly [start: number, end: number]

/** The batches below this log position were written to that topic, and are in its runs. */
export type Origin = readonly [topicId: number, below: number]

export interface PartitionState extends TopicIdPartition {
  /** First readable offset. */
  start: number
  /** Offset of the next record. */
  next: number
  /** Stored batch bytes between start and next. */
  bytes: number
  /** Records in these batches; includes records below `start` in the first batch. */
  records: number
  maxTimestamp: number
  /** No batch from this offset on was relocated, so their locations increase with offsets, unless held back. */
  movedTo: number
  compaction: CompactionState
  /** Undefined if compaction has removed nothing since release 0.3.0. */
  compacting: CompactingState | undefined
  /** Before this log position it is no longer known which transactions were open. */
  historyFrom: number
  /** Effect LSN of the last advance of `start`; 0 if it never advanced. */
  trimmedAt: number
  /** Effect LSN at which a restore last lowered `start`, or 0. What was derived before it lacks those records. */
  prependedAt: number
  /** For a restored topic that has indexed the batches of others. The oldest is first. */
  origins?: readonly Origin[]
  /** The short jumps and the latest trimmed ones, in order. `TopicRegistry.jumpsOf` adds the others. */
  listedJumps?: readonly Jump[]
  /** Undefined if no transaction ever wrote to it. */
  transactions?: PartitionTransactions
  /** Increases whenever an index entry is removed or changed. Not part of the replicated state. */
  changes: number
  /** Index entries that the store does not have yet. */
  recent: IndexEntries
  /** The same, for entries that a restore has put before the others. The lowest offsets are first. */
  prepended: readonly PrependedEntries[]
  /** Replacements for entries in memory or in the store, by base offset; undefined if the entry is gone. */
  changed: ReadonlyMap<number, IndexEntry | undefined>
}

/** All entries below the offset `to`, except for those of the preceding element. */
export interface PrependedEntries {
  entries: IndexEntries
  readonly to: number
}

/** The restore that created a topic. The topic cannot be found by its name until the restore is complete. */
export interface TopicRestore {
  readonly id: string
  /** The topic's index in the archive. */
  readonly index: number
  readonly done: boolean
  /**
   * Final start and end of each partition, u64 each; empty once the restore is complete. An import may pass the ends,
   * and keeps the ranges with which it completed.
   */
  readonly ranges: Uint8Array
  readonly source?: ImportSource
  readonly past?: PastRestore
}

/** A finished restore of a past moment, whose records must not expire at once. */
export interface PastRestore {
  /** The log time and the position at which it finished. */
  readonly time: number
  readonly lsn: number
  /** How long ago the moment was then. */
  readonly ageMs: number
  /** The end of the first partition. A table's rows below it were restored. */
  readonly end: number
  /** The topic that it has replaced. Producers continue their sequences there, so that a retry is stored once. */
  readonly lanesOf?: number
}

export interface TopicState {
  readonly id: number
  readonly name: string
  /** Never shrinks. */
  partitions: readonly PartitionState[]
  /** Oldest first, starting with the topic's creation. The last one is current. */
  epochs: readonly PartitionEpoch[]
  config: Readonly<Record<string, string>>
  /** Log time, ms. */
  createdAt: number
  /** Undefined if no restore created it. */
  restore?: TopicRestore
  /** For a hidden topic: the log time and position of a recent request of its client (restore/activity.ts). */
  activity?: { readonly time: number; readonly lsn: number }
  /** Only a managed topic has one. It is derived from `config`, and not stored. */
  status?: TopicStatus
}

/** A `closed` topic gets no more records. A `deleted` one has freed its name, but a snapshot may still read it. */
export type TopicStatus = 'creating' | 'open' | 'closed' | 'deleted'

type Config = TopicState['config']

/** A topic's configuration after a command has set `config` and removed `unset`. */
export function mergeConfig(before: Config, config: Config, unset: readonly string[] = []): Config {
  const kept = Object.entries(before).filter(([key]) => !unset.includes(key))
  return { ...Object.fromEntries(kept), ...config }
}

/** The offset after a batch. */
export function endOf({ base, span }: IndexEntry): number {
  return base + span
}

/** Kafka's last stable offset: all transactions below it have ended. Only read-uncommitted readers see past it. */
export function lastStableOffset({ next, start, transactions }: PartitionState): number {
  const unstable = transactions?.unstable ?? next
  return unstable >= next ? next : Math.max(start, unstable)
}

/** Whether the topic is being restored. It then accepts only restored batches and is invisible to clients. */
export function isHidden({ restore }: TopicState): boolean {
  return restore !== undefined && !restore.done
}

/** Whether the topic's status lets clients see it. */
export function isVisible({ status }: TopicState): boolean {
  return status !== 'creating' && status !== 'deleted'
}

/** Maximum partitions in the cluster. */
export const partitionsMax = 200_000
/** How many times a topic's partition count can be set, including at creation. */
export const partitionEpochsMax = 16
/** How far offsets jump over a lost range by default, so that no offset is ever used twice. */
export const lostOffsets = 2 ** 32

// Shared by all partitions that were never compacted.
const uncompacted: CompactionState = {
  to: 0,
  bytes: 0,
  tombstones: 0,
  horizon: 0,
  horizonTime: 0,
}
const nonePrepended: readonly PrependedEntries[] = []
export const unchanged: ReadonlyMap<number, IndexEntry | undefined> = new Map()

/** Empty partitions with the numbers `[from, to)`. */
export function newPartitions(topicId: number, from: number, to: number): PartitionState[] {
  return Array.from({ length: to - from }, (_, i) => ({
    topicId,
    partition: from + i,
    start: 0,
    next: 0,
    bytes: 0,
    records: 0,
    maxTimestamp: 0,
    movedTo: 0,
    trimmedAt: 0,
    prependedAt: 0,
    changes: 0,
    compaction: uncompacted,
    compacting: undefined,
    historyFrom: 0,
    recent: new IndexEntries(),
    prepended: nonePrepended,
    changed: unchanged,
  }))
}

/** The offset below which compaction may have removed records, including a pass that is in progress. */
export function compactedEnd({ compacting, compaction }: PartitionState): number {
  return Math.max(compaction.to, compacting?.to ?? 0)
}
