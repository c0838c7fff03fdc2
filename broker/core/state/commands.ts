// The commands that log entries carry to the state machine, and the decisions that it returns (architecture.md 5.1,
// 5.3).
//
// Commands refer to topics by id, except when they create one. A decision is a value, not an exception. It is recorded,
// hashed and returned again for duplicates, so all brokers must compute the same one.

import type { ErrorCode } from '../../../wire/errors.ts'
import type { RetentionTimes } from '../config/retention-defaults.ts'
import type { SummarizedBatch, WholeBatch } from './entry/batch-summary.ts'
import type {
  AlterGroupConfig,
  GroupCommand,
  GroupCommit,
  GroupStatusCommand,
} from './groups/commands.ts'
import type { HeapGrowth } from './heap-size.ts'
import type { BeginTimeline } from './history/commands.ts'
import type { ProducerIdentity } from './producers/producer-identity.ts'
import type { SnapshotCommand } from './restore/commands.ts'
import type { SecurityCommand } from './security/commands.ts'
import type { ShareAck, ShareCommand } from './share/commands.ts'
import type { RecordSwitch } from './switch-records.ts'
import type { CorrectTime, Downtime, ReportClock } from './time/commands.ts'
import type { TopicIdPartition } from './topics/topics.ts'
import type { TransactionCommand } from './transactions/commands.ts'
import type { EventNote, OperationCommand, UndoCommand } from './undo/commands.ts'

export interface PartitionBatch<B extends SummarizedBatch = WholeBatch> extends TopicIdPartition {
  readonly batch: B['batch']
  readonly header: B['header']
}

/** A batch relocation: the same bytes, or what compaction left of them, at a new log location. */
export interface Move<B extends SummarizedBatch = WholeBatch> extends TopicIdPartition {
  /** The batch's base offset. */
  readonly base: number
  /** The expected current location: log position, and byte offset within that entry. */
  readonly lsn: number
  readonly start: number
  /** Empty if the batch is removed entirely. */
  readonly batch: B['batch']
  /** Header of the batch; absent if the batch is empty. */
  readonly header?: B['header']
}

/**
 * Announces a compaction pass that will remove records superseded by newer ones below `to`. The pass MUST NOT remove
 * any unless this command took effect, because it marks reads as of earlier log positions as incomplete.
 */
export interface Compacting extends TopicIdPartition {
  readonly type: 'compacting'
  readonly to: number
}

/** Records a completed compaction pass: below `to`, only the latest record of each key remains. */
export interface Compacted extends TopicIdPartition {
  readonly type: 'compacted'
  /** The compacted offset before the pass. The command has no effect if it has changed. */
  readonly from: number
  readonly to: number
  /** Batch bytes remaining below `to`. */
  readonly bytes: number
  /** Tombstones remaining below `to`. */
  readonly tombstones: number
  /** Whether the pass removed expired tombstones. If so, the retention of the remaining ones starts now. */
  readonly swept: boolean
}

export type Expectation = PartitionOffset

/** The partition count that the client used to choose partitions. */
export type PartitionMap = readonly [topicId: number, partitions: number]

/** A command of an application; `commandOf` in application.ts builds it. */
export interface ApplicationCommand {
  readonly type: 'application'
  readonly code: number
  /** Its fields, as a msgpack map. */
  readonly payload: Uint8Array
  readonly producer?: ProducerIdentity
  /** How many rows it reads or writes. Only the proposer uses this, so it is not encoded. */
  readonly rows?: number
  /** Exempts a small command from `backlogBytesMax`. The application must bound how many are pending. Not encoded. */
  readonly isUrgent?: boolean
  /** Throttles it like a produce while the state store is behind. Not encoded. */
  readonly isBulk?: boolean
  /** Accepts a bulk command while the log is full, because it only deletes. Not encoded. */
  readonly usesHeadroom?: boolean
  /** It deletes records, so it is accepted however full the log is. Not encoded. */
  readonly freesSpace?: boolean
  /** What it adds to the heap, such as a topic. Rows do not count. Not encoded. */
  readonly heapGrowth?: HeapGrowth
}

/** Conditions that an application tests before a publish takes effect; `conditionsOf` builds them. */
export interface Conditions extends Pick<ApplicationCommand, 'payload' | 'rows'> {
  /** The application's prefix. */
  readonly application: number
}

/** A command of an application that takes effect atomically with a publish. */
export interface PublishAction
  extends Pick<ApplicationCommand, 'code' | 'payload' | 'rows' | 'isBulk'> {
  /** How many of the publish's batches, at the end of its list, are appended only if the action says so. */
  readonly batches: number
}

/** A command as apply sees it. Its type hides the records, which may not have been read from the log. */
export type ParsedCommand = Command<SummarizedBatch>

/** Records from `unfinishedFrom` on are not deleted for their age. That requires `safeDefaultsLevel`. */
export type RetainedPartition = readonly [
  topicId: number,
  partition: number,
  unfinishedFrom?: number,
]

export type Command<B extends SummarizedBatch = WholeBatch> = CommandFields<B> & {
  /** Not for a `produce`, or a `publish` without conditions. */
  readonly event?: EventNote
}

type CommandFields<B extends SummarizedBatch> =
  | ({
      readonly type: 'produce'
      readonly expect?: number
      /** The partition count used to choose the partition. The command takes effect only if it is still current. */
      readonly partitions?: number
      /** Implicitly adds the partition to the batch's transaction, and begins one if none is open. */
      readonly joins?: boolean
      /** Keeps the batch in the entry's head, because an application reads it in apply. `Broker.propose` sets it. */
      readonly inline?: true
    } & PartitionBatch<B>)
  | {
      readonly type: 'publish'
      readonly producer?: ProducerIdentity
      readonly batches: readonly PartitionBatch<B>[]
      readonly expect: readonly Expectation[]
      /** Like `partitions` in a produce, for each topic whose partition was chosen by the client. */
      readonly maps?: readonly PartitionMap[]
      /** Consumed offsets, committed atomically with the batches. */
      readonly commit?: GroupCommit
      /** Share group records, acknowledged atomically with the batches. */
      readonly ack?: ShareAck
      readonly conditions?: Conditions
      readonly action?: PublishAction
      /** Accepts it while the log is full, because it only deletes or a deletion waits for it. Not encoded. */
      readonly usesHeadroom?: true
      /**
       * Set if the batches are the dead letters of `ack`, which may use a part of a full log's headroom. `oldest` means
       * that retention waits for each of their ranges. Not encoded.
       */
      readonly deadLetters?: 'oldest' | 'later'
      /** As in a produce, for all its batches. */
      readonly inline?: true
    }
  | {
      readonly type: 'createTopic'
      readonly producer?: ProducerIdentity
      readonly topic: string
      readonly partitions: number
      readonly config: Readonly<Record<string, string>>
      readonly ifNotExists: boolean
    }
  | { readonly type: 'deleteTopic'; readonly producer?: ProducerIdentity; readonly topicId: number }
  | {
      readonly type: 'alterTopic'
      readonly producer?: ProducerIdentity
      readonly topicId: number
      readonly config: Readonly<Record<string, string>>
      /** Keys to remove. */
      readonly unset?: readonly string[]
    }
  /** Raises a topic's partition count to `partitions`. `config` and `unset` are as in `alterTopic`. */
  | {
      readonly type: 'addPartitions'
      readonly producer?: ProducerIdentity
      readonly topicId: number
      readonly partitions: number
      readonly config: Readonly<Record<string, string>>
      readonly unset?: readonly string[]
    }
  | {
      readonly type: 'initProducer'
      readonly producerId?: number
      readonly producerEpoch?: number
      /** A known transactional id keeps its producer id and gets a higher epoch, which fences earlier clients. */
      readonly transactionalId?: string
      /** The principal that becomes the producer's owner, if it has none. Absent without authentication. */
      readonly owner?: string
    }
  | { readonly type: 'expireProducers'; readonly ids: readonly number[]; readonly idleMs: number }
  /** With `clean`, no live batches are below `before`, so only bookkeeping rows are dropped. */
  | { readonly type: 'trim'; readonly before: number; readonly clean?: boolean }
  /** Relocates batches. Each moves only if it is still at its expected location. The result has the new ones. */
  | { readonly type: 'relocate'; readonly moves: readonly Move<B>[] }
  | Compacting
  | Compacted
  /** Kafka's DeleteRecords: removes the records below the offset. */
  | {
      readonly type: 'deleteRecords'
      readonly topicId: number
      readonly partition: number
      readonly before: number
      /** The records are lost or about to be, so an application that owns the topic cannot reject this. */
      readonly forced?: true
    }
  /** Deletes records that are past their retention. `ms` and `bytes` are the defaults for topics without their own. */
  | {
      readonly type: 'retain'
      readonly partitions: readonly RetainedPartition[]
      readonly ms: number
      readonly bytes: number
      /** Limit on the batches deleted across all partitions. */
      readonly batchesMax?: number
      readonly downtime?: Downtime
      /** The times that the proposer's settings have, for brokers that lack them. Requires `safeDefaultsLevel`. */
      readonly chosen?: RetentionTimes
    }
  | BeginTimeline
  | ReportClock
  | CorrectTime
  | RecordSwitch
  | ApplicationCommand
  | GroupCommand
  | GroupStatusCommand
  | AlterGroupConfig
  | ShareCommand
  | SecurityCommand
  | SnapshotCommand<B>
  | TransactionCommand
  | UndoCommand
  | OperationCommand
  /** Opens a broker session. `level` is the broker's feature level (feature-level.ts). */
  | {
      readonly type: 'open'
      readonly node: string
      readonly incarnation: string
      readonly level?: number
    }
  /** Raises the log's finalized feature level. It may follow `open` in the same entry. */
  | { readonly type: 'finalizeLevel'; readonly level: number }
  | { readonly type: 'expire'; readonly session: number; readonly next: number }
  /** A heartbeat. `note` is the proposer's state hash at an earlier position. `level` is as in `open`. */
  | {
      readonly type: 'stamp'
      readonly note?: { readonly at: number; readonly hash: string }
      readonly level?: number
    }
  | { readonly type: 'void' }

export type CommandType = Command['type']

export interface PartitionOffset extends TopicIdPartition {
  readonly offset: number
}

/** The state machine's decision about a command. `lsn` is the effect LSN, `timestamp` the log time in ms. */
export type Decision =
  | {
      readonly ok: true
      readonly lsn: number
      readonly timestamp: number
      /** produce, publish: base offset of each batch, in the command's order. */
      readonly offsets?: readonly PartitionOffset[]
      /** Command-specific response fields, for example of createTopic and initProducer. */
      readonly result?: Readonly<Record<string, unknown>>
      /** True when this repeats an earlier decision. */
      readonly duplicate?: true
    }
  | {
      readonly ok: false
      readonly code: ErrorCode
      readonly message: string
      readonly details: Readonly<Record<string, unknown>>
      /** True if the rejection was recorded and consumed the sequence number; false if it left no trace. */
      readonly decided: boolean
    }

/** The entry header, which SessionOrder reads. entry.ts defines its encoding. */
export interface EntryHeader {
  /** LSN of the session's `open` entry; -1 for the entry that opens one. */
  readonly session: number
  /** Sequence of this entry in its session, from 0. */
  readonly sequence: number
  /** The proposer's wall clock, ms. */
  readonly stamp: number
  /** Consumer groups are rebalanced once for all commands of the entry; see `defersRebalances`. */
  readonly together?: boolean
}

/** A command and the locations of its batches within its entry. */
export interface LocatedCommand {
  readonly command: ParsedCommand
  /** Byte offset of each batch of the command in the entry; empty for commands without batches. */
  readonly batchStarts: readonly number[]
}

export interface ParsedEntry {
  readonly header: EntryHeader
  /** Size of the whole entry in the log. */
  readonly bytes: number
  readonly commands: readonly LocatedCommand[]
  /** The bytes from which this can be parsed again: the head, or the whole entry if it has none. */
  readonly head: readonly Uint8Array[]
}

/** The command that appends one batch. */
export type BatchCommand = Extract<Command, { type: 'produce' }>
