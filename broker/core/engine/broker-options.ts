// Options of the broker core: dependencies, limits, observers and health findings.

import type { OpenStore } from '../../../loglets/block/block-provider.ts'
import type { BlockStore } from '../../../loglets/block/block-store.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import type { LogletProvider } from '../../../loglets/contract.ts'
import type { LogDir } from '../../../loglets/file/log-dir.ts'
import type { MetaStore } from '../../../loglets/metastore/metastore.ts'
import type { Net } from '../../../loglets/ports/net.ts'
import type { Clock, Disk, Random } from '../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { type RetentionChoices, retentionMsDefault } from '../config/retention-defaults.ts'
import type { ClockStore } from '../host/boot-clock.ts'
import type { Finding } from '../host/health.ts'
import type { SpaceSource } from '../host/log-space.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { StateApplication } from '../state/application.ts'
import type { CheckpointSizes } from '../state/checkpoints/incremental.ts'
import type { TrackedStore } from '../state/checkpoints/tracked-store.ts'
import type { NodeLevel } from '../state/feature-level.ts'
import type { StateStore } from '../state/store/store.ts'
import type { Progress } from './checkpoints/replay-cost.ts'
import type { HealerOptions } from './healer.ts'
import type { ReadOnlyMode } from './read-only.ts'
import type { StateLimit } from './space/heap-gate.ts'
import type { PeerClockSource } from './time/peer-clock.ts'

/** Limits of the broker core. docs/reference/configuration.md explains what happens when each is reached. */
export interface BrokerSettings extends RetentionChoices {
  readonly appendsInFlightMax: number
  readonly entryBytesMax: number
  readonly tailCacheBytes: number
  readonly backlogBytesMax: number
  readonly stateCommitIntervalMs: number
  /** Producers that are idle for this long are removed. */
  readonly producerIdExpirationMs: number
  /** The wall clock is distrusted if it jumps by more than this relative to the monotonic clock. */
  readonly clockJumpMaxMs: number
  /** Default retention for topics; -1 keeps records forever. */
  readonly logRetentionMs: number
  readonly logRetentionBytes: number
  readonly retentionCheckIntervalMs: number
  /** Consumer groups without members or commits for this long are removed. */
  readonly offsetsRetentionMs: number
  readonly groupSweepIntervalMs: number
  /** Minimum dead bytes before the log is trimmed. Also the amount by which the log may exceed its target size. */
  readonly reclaimBytesMin: number
  /** Target log size, as a percentage of live bytes. */
  readonly logSizeTargetPercent: number
  /** Throttle on the bytes that the cleaner reads and relocates. */
  readonly logCleanerIoMaxBytesPerSecond: number
  /** Interval between searches for partitions to compact. */
  readonly logCleanerBackoffMs: number
  /** Memory for the keys of the partition being compacted. */
  readonly logCleanerDedupeBufferSize: number
  /** The most recent bytes of each partition, which are never compacted. */
  readonly logCleanerTailBytes: number
  readonly logEraseIntervalMs: number
  /** The history window, until an operator sets one; -1 for the default, which has a budget of space. */
  readonly historyMs: number
  /** Loglet spec of the tiered storage for old segments; empty disables tiering. */
  readonly tierTo: string
  /** The bucket of a broker without a volume; empty if the data directory is durable. */
  readonly storage: string
  /** Age and size limits for primary storage, beyond which segments are tiered; -1 means no limit. */
  readonly tierAfterMs: number
  readonly tierAfterBytes: number
  /** Loglet spec to which sealed volatile segments are copied; undefined if the broker has no data directory. */
  readonly durableSpec?: string
  /** How far each partition's offsets jump after a loss. */
  readonly offsetJump: number
  /** Whether this start treats the log as a restored copy that lacks acknowledged writes. */
  readonly assumeLoss: boolean
  /** `assumeLoss` then applies only to the promotion or a new copy, so that the same command can be repeated. */
  readonly promote: boolean
  /** Whether other brokers append to the same log. Enables tail following, heartbeats and state hash checks. */
  readonly shared: boolean
  /** Interval at which an idle broker on a shared log appends a heartbeat (a `stamp` command). */
  readonly stampEveryMs: number
  /** A broker's session on a shared log expires after this long without a heartbeat. */
  readonly sessionTimeoutMs: number
}

export const defaultBrokerSettings: BrokerSettings = {
  appendsInFlightMax: 8,
  entryBytesMax: 1 << 20,
  tailCacheBytes: 64 << 20,
  backlogBytesMax: 64 << 20,
  stateCommitIntervalMs: 30_000,
  producerIdExpirationMs: 86_400_000,
  clockJumpMaxMs: 10 * 60_000,
  logRetentionMs: retentionMsDefault,
  logRetentionBytes: -1,
  retentionCheckIntervalMs: 30_000,
  offsetsRetentionMs: retentionMsDefault,
  groupSweepIntervalMs: 1000,
  reclaimBytesMin: 64 << 20,
  logSizeTargetPercent: 200,
  logCleanerIoMaxBytesPerSecond: 64 << 20,
  logCleanerBackoffMs: 15_000,
  logCleanerDedupeBufferSize: 128 << 20,
  logCleanerTailBytes: 1 << 20,
  logEraseIntervalMs: -1,
  historyMs: -1,
  tierTo: '',
  storage: '',
  tierAfterMs: 86_400_000,
  tierAfterBytes: 10 * 2 ** 30,
  offsetJump: 2 ** 32,
  assumeLoss: false,
  promote: false,
  shared: false,
  stampEveryMs: 2000,
  sessionTimeoutMs: 15_000,
}

/** Hooks for metrics and logging. They run on hot paths, so implementations should only update counters. */
export interface BrokerObserver {
  /** Called when a segment with this loglet spec acks an append. */
  appended?(spec: string, bytes: number, records: number, ms: number): void
  /** Latency of a produce or publish stage: `queue` (until sent), `append` (until acked) or `apply` (until applied). */
  produced?(stage: 'queue' | 'append' | 'apply', ms: number, commands: number): void
}

export interface BrokerOptions {
  readonly disk: Disk
  readonly clock: Clock
  /** The pool that the log's caches use too. Default: a new one. */
  readonly caches?: CachePool | undefined
  /** Aborted once this node's history is known to differ from its cluster's. The caller reports the reason. */
  readonly diverged?: AbortSignal
  /** Whether the chain records the loss that `assumeLoss` declares, so that offsets have jumped already. */
  readonly isLossRecorded?: boolean
  /** Called if `assumeLoss` is set, but has no effect. */
  readonly onAssumeLossUnused?: (reason: string) => void
  /** Without it, each start counts as a reboot. */
  readonly clockStore?: ClockStore | undefined
  /** Shared logs only. */
  readonly clockSource?: PeerClockSource
  /** The startup time according to a source other than the system clock, if there is one, in ms since the epoch. */
  readonly expectedTime?: number
  /** If it is positive, `expectedTime` is doubted, and the start counts as a reboot. */
  readonly doubtMs?: number
  readonly random: Random
  /** Runs a function in the next event loop iteration; `setImmediate` in production. */
  readonly defer: (fn: () => void) => void
  readonly log: VirtualLog
  readonly store: StateStore
  /** Opens an empty store for the state of a past moment, which `close` deletes. Default: one in memory. */
  readonly openScratchStore?: (() => Promise<StateStore>) | undefined
  /** All brokers of a log must have the same ones. */
  readonly applications?: readonly StateApplication[]
  readonly checkpointsDir: string
  /** Lets tests reach incremental checkpoints with a small state. */
  readonly checkpointSizes?: CheckpointSizes | undefined
  /** Checkpoints on other brokers' nodes. Shared logs only. */
  readonly checkpoints?: RemoteCheckpoints | undefined
  /** A state that ends before this position is loaded from a checkpoint, as if the log were trimmed there. */
  readonly replayStart?: number | undefined
  /** Whether all connections to the node are closed. Shared logs only. */
  readonly isGone?: (node: string) => boolean
  /** Whether the node's disk is hung or full, unlike those of other nodes. Shared logs only. */
  readonly hasUnusableDisk?: (node: string) => boolean
  /** Asks the other nodes whether a segment that has failed a request should be replaced. */
  readonly preVote?: HealerOptions['preVote']
  /** Present if another process can replace this one. */
  readonly fence?: {
    /** Aborted once this process is known to be fenced; the broker then fails with the reason. */
    readonly signal: AbortSignal
    /** Waits for the metastore, and rejects if this process is fenced. */
    confirm(): Promise<void>
  }
  /** The other cluster members, whether or not they run a broker. A member that is down has level 0. */
  readonly members?: () => readonly NodeLevel[]
  /** The number of members that run a broker, up or not. */
  readonly brokersTotal?: () => number
  /** See `HeapGateOptions.stateLimits`. */
  readonly stateLimits?: () => readonly StateLimit[]
  /** Called when the finalized feature level is first known or rises, before data of that level is stored here. */
  readonly onLevel?: (level: number) => void
  /** Set if `log` is a private fork of another log. */
  readonly readOnly?: ReadOnlyMode | undefined
  readonly nodeId: string
  /** See `DirectoryOrigin.copyId`. */
  readonly directoryCopyId?: string | undefined
  /** The id of a new log's first topic. If it is random, clients can tell its topics from another log's. Default: 1. */
  readonly firstTopicId?: number
  readonly settings?: Partial<BrokerSettings>
  readonly observe?: BrokerObserver
  /** Additional findings for `health`, for example about the disk and the cluster. */
  readonly findings?: () => readonly Finding[]
  /** The space on the log's disks. Without it, writes are rejected only once the storage refuses them. */
  readonly space?: SpaceSource | undefined
  /** The directory of `disk`, in which space is kept for the state and its checkpoints. */
  readonly dataDir?: LogDir | undefined
  /** The object store of a spec, if it can have a quota. It must return the same object for the same location. */
  readonly quotaStore?: ((spec: string) => BlockStore | undefined) | undefined
  /** True if the start has left part of the check for missing objects to a maintenance task (check-store.ts). */
  readonly needsStoreCheck?: boolean
  /** Checks that all brokers can use a spec's backend. @throws LOG_UNAVAILABLE with their names; LogletSpecError */
  readonly prove?: (spec: string) => Promise<void>
  /** Without it, the broker cannot write a mirror. */
  readonly mirror?: MirrorOptions
  readonly onFatal: (error: Error) => void
  readonly logger?: BrokerLogger | undefined
}

/** Access to a bucket's objects that does not go through a loglet. */
export interface Buckets {
  /** Does no I/O. The caller closes the store. */
  readonly openStore: (spec: string) => OpenStore
  /** Lets a copy of a data directory write to a prefix that is its own. */
  readonly allowWrites: (spec: string) => void
}

export interface MirrorOptions {
  /** Without it, nested prefixes are not detected, and no prefix can be retired. */
  readonly buckets?: Buckets
  /** The ids of the data directories of the log's nodes. */
  readonly directoryIds?: () => readonly string[]
  /** The metastore in a bucket. Does no I/O. @throws INVALID_SPEC for any other spec */
  readonly openMetaStore: (spec: string) => MetaStore
  /** Opens separate providers, which reject writes. Without it, the past is not read from the mirror. */
  readonly openReadOnlyLoglets?: (() => ReadOnlyLoglets) | undefined
  /** The id that Kafka's clients know the log by, which a promoted mirror keeps. */
  readonly kafkaClusterId?: string | undefined
  /** Shared logs only. `others` are the brokers that are up. */
  readonly cluster?: { readonly net: Net; readonly others: () => readonly string[] } | undefined
}

export interface ReadOnlyLoglets {
  readonly providers: readonly LogletProvider[]
  close(): Promise<void>
}

/** The options inside the broker, whose store records its changes for checkpoints. */
export interface EngineOptions extends BrokerOptions {
  readonly store: TrackedStore
  readonly caches: CachePool
}

/** Access to checkpoints on other nodes, for state that can no longer be rebuilt from the log. */
export interface RemoteCheckpoints {
  /** Downloads a checkpoint at or after the position, if another node has one. */
  fetch(past: number): Promise<number | undefined>
  /** Resolves once enough other nodes have a checkpoint at or after the position. @throws THROTTLED */
  spread(past: number, replicasNeeded?: number, acceptsStore?: boolean): Promise<void>
  /** Lets other nodes request a checkpoint from this node. */
  offer(
    make: (past: number, acceptsStore?: boolean) => Promise<number>,
    applied: () => number,
    logBytes?: () => number,
  ): void
  /** How far another running broker has applied the log, if there is one. */
  progress?(): Promise<Progress | undefined>
  /** Has another node at or after `past` write a checkpoint. Resolves with its position, if there is such a node. */
  ahead(past: number): Promise<number | undefined>
}
