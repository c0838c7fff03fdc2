// The dependencies of request handlers, grouped by the kind of request, and the signature of a handler.

import type { Segment } from '../../loglets/chain.ts'
import type { Net } from '../../loglets/ports/net.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { ConnectionDescription } from '../../wire/responses/broker.ts'
import type {
  ClusterNodeStatus,
  DrainStatus,
  LaggingReplicas,
  LogDirStatus,
  LostSegmentCopies,
  SegmentLoss,
} from '../../wire/responses/log.ts'
import type { BrokerCore } from '../core/api.ts'
import type { TopicSettings } from '../core/config/topic-settings.ts'
import type { VerifyResult } from '../core/engine/verify-log.ts'
import { type StoredNodeIds } from '../core/host/chain-annotations.ts'
import type { LoadControl } from '../core/load/load-control.ts'
import type { ReadAheadBudget } from '../core/load/read-ahead-budget.ts'
import type { SchemaDecoder } from '../core/schemas/schema-decoder.ts'
import type { Authenticator } from '../core/security/authenticator.ts'
import type { Authorizer } from '../core/security/authorizer.ts'
import type { Denial } from '../core/security/denial-log.ts'
import type { SnapshotImageCache } from '../core/snapshot/image-cache.ts'
import type { GatewayStats } from '../core/stats/stats.ts'
import type { ApplicationContext } from './application-context.ts'
import type { ClientBalancer } from './balance/client-balancer.ts'
import type { Call, Caller } from './caller.ts'
import type { CrashLoops } from './groups/crash-loops.ts'
import type { DisconnectedMembers } from './groups/disconnected-members.ts'
import type { JoinBatcher } from './groups/join-batcher.ts'
import type { LastErrors } from './groups/last-errors.ts'
import type { BatchConverter } from './read/batch-converter.ts'
import type { FilteredReads } from './read/filter/filtered-reads.ts'
import type { PushLoop } from './read/push-loop.ts'
import type { SharedReads } from './read/shared-reads.ts'
import type { Requests } from './requests.ts'
import type { HandlerResponse } from './responses.ts'
import type { BatchSlicer } from './share/batch-slicer.ts'
import type { DisconnectReporter } from './share/disconnect-reporter.ts'
import type { LockExtensions } from './share/lock-extensions.ts'
import type { ShareWorkers } from './share/share-workers.ts'
import type { TopicDirectory } from './topic-directory.ts'
import type { ApplicationHooks } from './topic-hooks.ts'
import type { RestoreAttempt, RestoreResult } from './undo/restore-attempt.ts'
import type { InPlacePlan } from './undo/restore-plan.ts'
import type { IdempotencyMarkers } from './write/idempotency-markers.ts'

export interface BrokerAddress {
  readonly nodeId: string
  readonly url: string
}

/** A log directory that gets no new loglets. */
export interface CordonedLogDir {
  readonly id: string
  readonly path: string
  /** Whether the directory holds a part of the segment. */
  readonly holds: (segment: Pick<Segment, 'id' | 'spec' | 'placement'>) => boolean
  /** How many bytes a new loglet can take in the other directories; absent if that is unknown. */
  readonly capacity?: (spec: string) => number
  /** Moves only the directory's replicas of a sealed segment; absent if the whole segment must be copied. */
  readonly moveOut?: (segmentId: string) => Promise<void>
}

/** Cordons the log directory with this path or id, by default on this node. @throws INVALID_REQUEST */
export type Cordon = (dir: string, node: string | undefined) => Promise<CordonedLogDir>

/** The replication of the whole log. */
export interface ReplicaSummary {
  /** The replicas of new records; undefined for a storage backend that does not declare them. */
  readonly factor: number | undefined
  /** False if new records go to a storage backend. */
  readonly isOnLogServers: boolean
  /** The fewest in-sync replicas in a replica set that lacks some; undefined if none does. */
  readonly fewestInSync: number | undefined
  /** The nodes with a replica that is down, behind or lost. They may have left the cluster. */
  readonly outOfSync: ReadonlySet<string>
}

/** Adds and removes nodes, and reports lost replicas. */
export interface ClusterChanges {
  readonly membership: {
    addNode(node: string, peerUrl: string): Promise<void>
    drain(node: string, action: 'drain' | 'cancel' | 'describe'): Promise<DrainStatus>
    removeNode(node: string, force: boolean): Promise<readonly SegmentLoss[]>
    degradedSegments(): readonly LostSegmentCopies[]
  }
  readonly replication: {
    laggingSegments(): readonly LaggingReplicas[]
    summary(): ReplicaSummary | undefined
    /** Reads each replica, and lists the ranges that are not intact. */
    verify(): Promise<VerifyResult['damaged']>
  }
  /** The log position that each other broker has applied, by node; undefined if it does not respond. */
  appliedPositions(): Promise<ReadonlyMap<string, number | undefined>>
  readonly brokers: {
    forFailover(): readonly BrokerAddress[]
    /** Whether clients should avoid the node's broker, by default this one, because of its links. */
    shouldAvoid(node?: string): boolean
    /** The nodes that run a broker, up or not. */
    nodes(): readonly string[]
    /** The node's `kafkaAdvertisedAddress`, if it has one. */
    kafkaAddress(node: string): string | undefined
  }
  readonly balancer: ClientBalancer
  readonly links: {
    describe(node: string): Pick<ClusterNodeStatus, 'condition' | 'disk' | 'links'>
  }
  /** False only while this broker is stalled, and has found that the others are too. */
  readonly mayOthersWrite: boolean
  /** RPC between the nodes. */
  readonly net: Net
}

/** The admin view of a connection. */
export interface OpenConnection {
  readonly id: number
  readonly closed: boolean
  describe(): ConnectionDescription
  /** Closes the connection. The client may reconnect. */
  disconnect(reason: string): void
}

/** Restores an application's state from a snapshot. */
export interface Restorer {
  /** Validates a page of its state's snapshot, and proposes it. It must be idempotent. */
  restorePage?(restore: string, page: Frame): Promise<void>
  /** For a dry run. @throws what the first page of the restore would, given the current state */
  checkRestore?(restore: string): void
  /** Undoes the statement of the plan's event. */
  undoRows?(attempt: RestoreAttempt, plan: InPlacePlan): Promise<RestoreResult>
  /** Called once a group has its past offsets and replay topics again. It must be idempotent. */
  groupRestored?(attempt: RestoreAttempt, group: string): Promise<void>
}

/** What each handler has. One that needs more takes one of the contexts below. */
export interface HandlerContext extends ApplicationContext {
  readonly applications: ApplicationHooks & {
    readonly topicSettings: TopicSettings
    readonly capabilities: Frame
    readonly operations: Readonly<Record<string, { readonly auditedFields?: readonly string[] }>>
    readonly restorers: ReadonlyMap<string | undefined, Restorer>
  }
  readonly broker: BrokerCore
  readonly stats: GatewayStats
  readonly authenticator: Authenticator
  readonly topics: TopicDirectory
  readonly shareWorkers: ShareWorkers
  readonly load: LoadControl
  readonly authorizer: Authorizer
  readonly onDenied: (denial: Denial) => void
  /** Writes a line to the audit log, see audit.ts. */
  readonly onAudit: (line: Frame) => void
  /** Called when a client is disconnected for a protocol violation. */
  readonly onProtocolViolation: (address: string, client: string, reason: string) => void
  readonly onInternalError: (error: unknown, op: string) => void
}

/** The readers of records, and their buffers. */
export interface ReadContext extends HandlerContext {
  readonly reads: SharedReads
  readonly filtered: FilteredReads
  readonly pushLoop: PushLoop
  readonly readAhead: ReadAheadBudget
  readonly converter: BatchConverter
  readonly schemas: SchemaDecoder
}

/** What a write of records needs. */
export interface ProduceContext extends HandlerContext {
  readonly idempotencyMarkers: IdempotencyMarkers
}

/** The members of consumer groups on this broker. */
export interface GroupContext extends HandlerContext {
  readonly joins: JoinBatcher
  readonly disconnectedMembers: DisconnectedMembers
  readonly crashLoops: CrashLoops
  readonly lastErrors: LastErrors
}

/** The workers of share groups on this broker. */
export interface ShareContext extends HandlerContext {
  readonly slicer: BatchSlicer
  readonly lockExtensions: LockExtensions
  readonly workerDisconnects: DisconnectReporter
}

/** Who this broker is, and which other nodes it knows. */
export interface ClusterContext extends HandlerContext {
  readonly version: string
  readonly serverId: string
  /** The brokers that clients can use, including this one; empty for a standalone broker. */
  readonly brokers: () => readonly BrokerAddress[]
  /** All nodes of the cluster; empty for a standalone broker. */
  readonly nodes: () => readonly ClusterNodeStatus[]
  /** Undefined for a standalone broker. */
  readonly cluster: ClusterChanges | undefined
  /** Overrides the cluster id that Kafka clients see. */
  readonly kafkaClusterId?: string | undefined
  /** See `Chain.copyId`. */
  readonly storageCopyId?: string | undefined
  readonly kafkaNodeIds?: (() => StoredNodeIds | undefined) | undefined
  /** The data directory, if there is one. See `DirectoryOrigin.copyId`. */
  readonly directory?: { readonly path: string; readonly copyId: string | undefined } | undefined
}

/** What operators inspect and change. */
export interface AdminContext extends HandlerContext {
  readonly cordon: Cordon | undefined
  /** This node's log directories; empty for a broker that keeps nothing on disk. */
  readonly logDirs: () => readonly LogDirStatus[]
  readonly snapshots: SnapshotImageCache
  readonly restores: { readonly scheduleCheck: () => void }
  /** Monotonic time in ms. */
  readonly startedAt: number
  /** Oldest first. */
  readonly connections: () => Iterable<OpenConnection>
}

/** All parts, for the listeners and for the code that dispatches requests. */
export interface ServiceContext
  extends ReadContext,
    ProduceContext,
    GroupContext,
    ShareContext,
    ClusterContext,
    AdminContext {}

export type Handler<R, C extends Caller = Caller, T = Frame, Context = ServiceContext> = (
  context: Context,
  request: R,
  caller: C,
  call: Call,
) => T | Promise<T>

/** The handler of a service operation. */
export type OpHandler<Op extends keyof Requests, Context = HandlerContext> = Handler<
  Requests[Op],
  Caller,
  HandlerResponse<Op>,
  Context
>
