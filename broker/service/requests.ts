// The protocol-independent request types, one per operation. Each protocol adapter converts its messages to these, and
// authorization, audit, admission control and the handlers work on them.

import type { RecordInput } from '../../wire/batches/batch-builder.ts'
import type { FailureReport } from '../../wire/responses/group-failures.ts'
import type { RestoreSelection } from '../../wire/responses/history.ts'
import type { Unbranded } from '../../wire/responses/responses.ts'
import type { QuotaEntity } from '../../wire/responses/security.ts'
import type { DecodeOutput, EncodedRecord, SchemaId } from '../../wire/schemas.ts'
import type { SweptRange } from '../../wire/sweep.ts'
import type { MirrorChange } from '../core/engine/mirror/mirror-admin.ts'
import type { OffsetSpec } from '../core/engine/read/reader.ts'
import type { AclBinding, AclFilter } from '../core/security/acl.ts'
import type { ClientQuota } from '../core/security/client-quota.ts'
import type { Quota } from '../core/security/quota.ts'
import type { SaltedPassword } from '../core/security/scram.ts'
import type { ScramMechanism } from '../core/security/scram-credential.ts'
import type { ProducerIdentity } from '../core/state/producers/producer-identity.ts'
import type { AsOf } from '../core/undo-admin.ts'
import type { RecordFilter } from './read/filter/record-filter.ts'

/** Keys and values as received; the code that uses them validates them. */
export type Configuration = Readonly<Record<string, unknown>>

/** With a producer identity, the request is idempotent. */
interface Idempotent {
  readonly producer?: ProducerIdentity | undefined
}

interface TopicRef {
  readonly topic: string
}

interface PartitionRef extends TopicRef {
  readonly partition: number
}

interface GroupRef {
  readonly group: string
}

interface MemberRef extends GroupRef {
  readonly memberId: string
}

/** A topic, or some of its partitions. */
export type TopicPartitions =
  string | { readonly topic: string; readonly partitions?: readonly number[] | undefined }

export interface ProduceRequest extends PartitionRef {
  readonly batch: Uint8Array
  /** The expected next offset of the partition, for a conditional write. */
  readonly expect?: number | undefined
  /** The partition count from which the partition was chosen. */
  readonly partitions?: number | undefined
  /** False rejects a missing topic instead of creating it. */
  readonly autoCreate?: boolean | undefined
}

export interface PublishedRecord extends RecordInput, TopicRef {
  readonly partition?: number | undefined
}

/** Records or client-encoded batches, optionally with an offset commit or acknowledgments in the same atomic write. */
export interface PublishRequest extends Idempotent {
  readonly records?: readonly PublishedRecord[] | undefined
  /** The topic of a record that the broker has added, which needs no permission. Clients cannot set it. */
  readonly markerTopic?: string
  readonly batches?: readonly ProduceRequest[] | undefined
  readonly expect?: readonly (PartitionRef & { readonly offset: number })[] | undefined
  readonly commit?: CommitRequest | undefined
  readonly ack?: AcknowledgeRequest | undefined
}

export type HeaderPairs = readonly (readonly [name: string, value: string | Uint8Array])[]

export interface IdempotentRecord extends PublishedRecord {
  readonly idempotencyKey: string
  readonly headers: HeaderPairs
  /** More headers, which a retry need not repeat. */
  readonly traceHeaders: HeaderPairs
}

export interface InitProducerRequest {
  readonly producerId?: number | undefined
  readonly producerEpoch?: number | undefined
  readonly transactionalId?: string | undefined
}

/** The requested format: batches compressed with any of `codecs` (default: all), or single records. */
export interface FormatOptions {
  readonly format?: 'batches' | 'records' | undefined
  readonly codecs?: readonly unknown[] | undefined
  /** Whether Kafka batches are returned as stored or converted. Default: as announced in `hello`. */
  readonly stored?: boolean | undefined
}

export interface SearchRequest extends TopicRef {
  /** Empty to match all records. */
  readonly text: string
  /** Has only a key. */
  readonly filter?: RecordFilter | undefined
  readonly order: 'oldest' | 'newest'
  readonly partition: number | undefined
  readonly from: OffsetSpec
  readonly after: Uint8Array | undefined
  readonly cursor: Uint8Array | undefined
  readonly limit: number
  readonly recordBytesMax: number
}

export interface ReadRequest extends PartitionRef, FormatOptions {
  readonly from: OffsetSpec
  /** Reads the partition as of this log position. */
  readonly asOf?: number | undefined
  readonly filter?: RecordFilter | undefined
}

interface Poll extends FormatOptions {
  readonly maxBytes?: number | undefined
  readonly maxWaitMs?: number | undefined
}

export interface FetchRequest extends ReadRequest, Poll {
  readonly minBytes?: number | undefined
}

export interface FetchManyRequest extends TopicRef {
  readonly asOf: number
  readonly partitions: readonly Readonly<SweptRange>[]
  readonly maxBytes?: number | undefined
}

export interface CreateTopicRequest extends TopicRef, Idempotent {
  readonly partitions?: number | undefined
  readonly config?: Configuration | undefined
  readonly ifNotExists?: boolean | undefined
  /** Also accepts Kafka config keys that have no effect here. */
  readonly fromKafka?: true | undefined
  /** Only validates the request. */
  readonly dryRun?: boolean | undefined
}

export interface AlterTopicRequest extends Omit<CreateTopicRequest, 'ifNotExists'> {
  /** Keys to reset to the broker's defaults. */
  readonly unset?: readonly string[] | undefined
}

export interface DescribeTopicRequest extends TopicRef {
  /** Accepts the broker's local state if it cannot catch up with the log. */
  readonly allowStale?: boolean | undefined
  /** Returns only the number of partitions. */
  readonly brief?: boolean | undefined
  /** Validates this change of settings, and estimates what it would delete. */
  readonly ifAltered?: Pick<AlterTopicRequest, 'config' | 'unset'> | undefined
}

export interface ListOffsetsRequest extends TopicRef {
  readonly partition?: number | undefined
  readonly at: OffsetSpec
  readonly asOf?: number | undefined
}

export interface JoinGroupRequest extends MemberRef {
  readonly groupInstanceId?: string | undefined
  readonly topics?: readonly string[] | undefined
  readonly pattern?: string | undefined
  readonly assignor?: string | undefined
  readonly sessionTimeoutMs?: number | undefined
  readonly rebalanceTimeoutMs?: number | undefined
  /** The client supports delta pushes. */
  readonly steps?: boolean | undefined
  /** The client wants pushes about disconnected members. */
  readonly notify?: boolean | undefined
  /** The client reads replay topics. */
  readonly replays?: boolean | undefined
  /** Has the broker store the group's start in each partition without an offset. */
  readonly autoOffsetReset?: string | undefined
  /** The topics that the member does not read, and that need no start. */
  readonly excluded?: readonly string[] | undefined
}

export interface CommittedOffset extends PartitionRef {
  readonly offset: number
  readonly generation?: number | undefined
  readonly metadata?: string | undefined
}

export interface CommitRequest extends GroupRef {
  readonly memberId?: string | undefined
  readonly sequence?: number | undefined
  readonly offsets: readonly CommittedOffset[]
}

export interface ResetOffsetsRequest extends GroupRef {
  /** Default: everything that the group has committed. */
  readonly topics?: readonly TopicPartitions[] | undefined
  readonly to: OffsetSpec | { readonly shift: number }
  /** The rows of a dry run, which replace `topics` and `to`. */
  readonly offsets?:
    | readonly { readonly topic: string; readonly partition: number; readonly to: number }[]
    | undefined
  readonly dryRun?: boolean | undefined
}

export interface ShareFetchRequest extends MemberRef, Poll {
  readonly topics?: readonly string[] | undefined
  readonly maxRecords?: number | undefined
  readonly recordLockDurationMs?: number | undefined
  readonly isolation?: string | undefined
  readonly suspectLocksMin?: number | undefined
  /** The client takes the records of replay topics. */
  readonly replays?: boolean | undefined
  readonly notify?: boolean | undefined
}

/** A contiguous range of records in a partition. */
export interface RecordRun extends PartitionRef {
  /** Tells the topic from a later one with its name. */
  readonly topicId?: number | undefined
  readonly offset: number
  readonly count?: number | undefined
}

export interface Acknowledgement extends RecordRun {
  readonly type: string
  readonly delayMs?: number | undefined
  readonly deliveryCount?: number | undefined
  readonly recordLockDurationMs?: number | undefined
  readonly extendMs?: number | undefined
}

export interface AcknowledgeRequest extends MemberRef, Idempotent {
  readonly records: readonly Acknowledgement[]
}

export interface RestoreTopicRequest {
  readonly restore: string
  readonly index: number
  readonly page: Uint8Array
}

export interface RestoreBatchesRequest {
  readonly restore: string
  readonly index: number
  readonly partition: number
  readonly after: number
  readonly items: Uint8Array
  readonly leaderEpoch?: number | undefined
}

export interface CreateTokenRequest extends Idempotent {
  readonly tokenId: string
  readonly principal: string
  readonly hash: Uint8Array
  /** See security/scram.ts. */
  readonly scram?: Uint8Array | undefined
  readonly description?: string | undefined
  /** Mutually exclusive with `ttlMs`. */
  readonly expiresAt?: number | undefined
  readonly ttlMs?: number | undefined
}

export type NoParams = undefined

/** By operation; protocol.md describes each. */
export interface Requests {
  readonly produce: ProduceRequest
  readonly publish: PublishRequest
  readonly publishIdempotent: { readonly records: readonly IdempotentRecord[] }
  readonly initProducer: InitProducerRequest
  readonly fetch: FetchRequest
  readonly fetchMany: FetchManyRequest
  readonly searchRecords: SearchRequest
  readonly decodeRecords: TopicRef & {
    readonly records: readonly EncodedRecord[]
    readonly output?: DecodeOutput | undefined
    readonly readers?: readonly SchemaId[] | undefined
  }
  readonly createTopic: CreateTopicRequest
  readonly deleteTopic: TopicRef & Idempotent
  readonly alterTopic: AlterTopicRequest
  readonly deleteRecords: PartitionRef & { readonly before: number }
  readonly listTopics: NoParams
  readonly describeTopic: DescribeTopicRequest
  readonly listOffsets: ListOffsetsRequest
  readonly joinGroup: JoinGroupRequest
  /** With `stay`, the member is only detached from the connection and keeps its partitions. */
  readonly leaveGroup: MemberRef & { readonly stay?: boolean | undefined }
  readonly releasePartitions: MemberRef & {
    readonly partitions: readonly (PartitionRef & { readonly generation: number })[]
  }
  readonly commitOffsets: CommitRequest
  readonly fetchOffsets: GroupRef
  readonly openShareGroup: GroupRef & {
    readonly topics: readonly string[]
    readonly autoOffsetReset?: string | undefined
    readonly deliveryCountLimit?: number | undefined
    readonly keepsDead?: boolean | undefined
    readonly awaited?: readonly string[] | undefined
  }
  readonly shareFetch: ShareFetchRequest
  readonly shareAcknowledge: AcknowledgeRequest & { readonly backpressure?: boolean | undefined }
  readonly leaveShareGroup: MemberRef &
    Pick<AcknowledgeRequest, 'producer'> & {
      readonly expire?: boolean | undefined
      readonly except?: readonly RecordRun[] | undefined
    }
  readonly listGroups: { readonly topic?: string | undefined }
  readonly describeGroup: GroupRef
  readonly reportFailures: GroupRef & { readonly failures: readonly Unbranded<FailureReport>[] }
  readonly describeFailures: GroupRef
  readonly resetOffsets: ResetOffsetsRequest
  readonly deleteGroup: GroupRef
  readonly deleteOffsets: GroupRef & {
    readonly topics: readonly string[]
    readonly dryRun?: boolean | undefined
  }
  readonly describeLog: NoParams
  readonly snapshot: NoParams
  readonly findPosition: { readonly asOf: AsOf }
  readonly openSnapshot: {
    readonly holdMs?: number | undefined
    readonly security?: boolean | undefined
    /** Takes the snapshot even if it lacks rows of a table. */
    readonly force?: boolean | undefined
  }
  readonly openPastSnapshot: {
    readonly asOf: AsOf
    /** That of the previous response, if it had only the progress. */
    readonly snapshot?: string | undefined
    readonly holdMs?: number | undefined
    readonly security?: boolean | undefined
    readonly force?: boolean | undefined
  }
  readonly readPastBatches: Omit<FetchManyRequest, 'asOf'> & { readonly snapshot: string }
  readonly startRestore: RestoreSelection & {
    readonly asOf: AsOf
    readonly dryRun?: boolean | undefined
  }
  readonly listRestores: {
    readonly restoreId?: number | undefined
    /** With `restoreId`: waits for at most this long until a running restore has news. */
    readonly waitMs?: number | undefined
  }
  readonly cancelRestore: { readonly restoreId: number }
  readonly describeHistory: {
    readonly limit?: number | undefined
    readonly topic?: string | undefined
    readonly group?: string | undefined
  }
  readonly setHistory: {
    readonly windowMs?: number | undefined
    readonly mirrorWindowMs?: number | undefined
  }
  readonly readSnapshot: { readonly snapshot: string; readonly page: number }
  readonly renewSnapshot: { readonly snapshot: string; readonly holdMs?: number | undefined }
  readonly closeSnapshot: { readonly snapshot: string }
  readonly restoreTopic: RestoreTopicRequest
  readonly restoreBatches: RestoreBatchesRequest
  readonly restoreState: {
    readonly restore: string
    readonly kind?: string | undefined
    readonly page?: Uint8Array | undefined
    readonly nextProducerId?: number | undefined
  }
  readonly importTopic: {
    readonly restore: string
    readonly page: Uint8Array
    readonly sourceId: string
    readonly leaderEpochs: Uint8Array
    readonly copiedAt: number
    readonly verified?: Uint8Array | undefined
  }
  readonly readImport: {
    readonly restore: string
    readonly partition: number
    readonly from: number
    readonly to: number
  }
  readonly finishRestore: {
    readonly restore: string
    readonly topics: number
    readonly offsetJump?: number | undefined
    /** For a restore of the past: its moment. */
    readonly asOfTime?: number | undefined
    /** Repeats the jump for each whole day since this log time. */
    readonly snapshotTime?: number | undefined
    /** Limits the jump to the restored topics. */
    readonly isPartial?: boolean | undefined
  }
  readonly dropRestore: { readonly restore: string }
  /** Without `restore`, lists all unfinished restores. */
  readonly describeRestore: {
    readonly restore?: string | undefined
    readonly from?: number | undefined
    /** That of a later `finishRestore`. It is checked and echoed. */
    readonly offsetJump?: number | undefined
    /** For a dry run: an application whose state would be restored, or the page of a `restoreTopic`. */
    readonly application?: string | undefined
    readonly page?: Uint8Array | undefined
  }
  readonly switchLog: {
    readonly spec: string
    readonly expectedIndex?: number | undefined
    readonly measureSeconds?: number | undefined
  }
  readonly checkSwitch: { readonly spec: string }
  readonly describeLoad: { readonly since?: number | undefined }
  readonly adviseLog: NoParams
  readonly sealLog: NoParams
  readonly changeMirror: MirrorChange
  readonly confirmTime: { readonly time: number }
  readonly moveSegment: { readonly index: number; readonly spec: string }
  readonly drainLogDir: { readonly dir: string; readonly node: string | undefined }
  readonly trimLog: {
    readonly lsn: number
    readonly force?: boolean | undefined
    readonly cutHistory?: boolean | undefined
  }
  readonly retirePrefix: { readonly spec: string }
  readonly verifyLog: NoParams
  readonly describeCluster: NoParams
  readonly describeBroker: NoParams
  readonly listConnections: { readonly limit?: number | undefined }
  readonly closeConnection: { readonly connection: number }
  readonly listTransactions: { readonly limit?: number | undefined }
  readonly abortTransaction: { readonly transaction: number }
  readonly addNode: { readonly node: string; readonly peerUrl: string }
  readonly drainNode: { readonly node: string; readonly cancel?: boolean | undefined }
  readonly describeDrain: { readonly node: string }
  readonly removeNode: { readonly node: string; readonly force?: boolean | undefined }
  readonly createToken: CreateTokenRequest
  readonly listTokens: { readonly after?: string | undefined; readonly limit?: number | undefined }
  readonly revokeToken: Idempotent & { readonly tokenId: string }
  readonly revokeSubject: {
    readonly subject: string
    readonly minter?: string | undefined
    readonly jwtLifetimeMs?: number | undefined
  }
  readonly createAcls: Idempotent & { readonly bindings: readonly AclBinding[] }
  readonly deleteAcls: Idempotent & {
    readonly filter: AclFilter
    readonly dryRun?: boolean | undefined
  }
  /** `asStored` keeps the bindings' `separate` field. */
  readonly listAcls: { readonly filter?: AclFilter | undefined; readonly asStored?: boolean }
  /** `null` removes the quota. */
  readonly setQuota: Idempotent & { readonly principal: string; readonly quota: Quota | null }
  readonly listQuotas: NoParams
  readonly setClientQuota: Idempotent & {
    readonly entity: QuotaEntity
    readonly quota: ClientQuota | null
  }
  readonly listClientQuotas: NoParams
  /** `null` deletes the credential. */
  readonly setScramCredential: Idempotent & {
    readonly principal: string
    readonly mechanism: ScramMechanism
    readonly password: SaltedPassword | null
  }
  readonly listScramCredentials: NoParams
  readonly health: NoParams
  readonly ping: NoParams
}
