// What the layers above see of the core. A module takes the narrowest of these interfaces that serves it.

import type { CachePool } from '../../loglets/cache/cache-pool.ts'
import type { Clock, Random } from '../../loglets/ports/ports.ts'
import { type ProposalOutcome, type ProposalResult } from './engine/proposal.ts'
import type { ReadBarrier } from './engine/read-barrier.ts'
import type { HeapGate } from './engine/space/heap-gate.ts'
import type { Engine } from './engine.ts'
import type { BrokerHealth } from './host/health.ts'
import type { Lifecycle } from './lifecycle.ts'
import type { LogAdmin } from './log-admin.ts'
import type { CleaningStats } from './maintenance/cleaner/cleaner.ts'
import type { TieringState } from './maintenance/tiering/tiering.ts'
import { type BatchCommand, type Command } from './state/commands.ts'
import type { StateView } from './state-view.ts'
import type { UndoAdmin } from './undo-admin.ts'

export type { StateView }

/** Proposals, read barriers and time. A write's result comes from apply. */
export interface EngineApi
  extends Pick<Engine, 'settings' | 'levels' | 'clockGuard' | 'isLeader'>,
    Pick<ReadBarrier, 'sync' | 'fresh'>,
    Pick<Lifecycle, 'setWithdrawal' | 'endSessions' | 'startTask'> {
  /** Proposes synchronously, and resolves with apply's decision. @throws if the command does not reach apply */
  propose(command: Command): Promise<ProposalResult>
  /** Proposes the batches of a send, in order. Never rejects: an error is its batch's outcome. */
  proposeBatches(commands: readonly BatchCommand[]): Promise<readonly ProposalOutcome[]>
  readonly isReadOnly: boolean
  /** Applications use this clock and {@link random}, so that they can be simulated. */
  readonly clock: Clock
  readonly random: Random
  /** The `unfinishedMax` for `acquireRecords`. */
  readonly unfinishedMax: number
  /** Log time, or the wall clock if it is ahead, ms. Log time alone stops when there are no writes. */
  readonly now: number
  /** The broker's jump-protected wall clock, ms since the epoch. */
  readonly time: number
  /** How much longer background expiry waits because the time is not verified. */
  readonly doubtMs: number
  /** Schedules a retention and compaction check, for example after a topic's configuration has changed. */
  enforceRetention(): void
}

/** For health checks, load control and metrics. */
export interface EngineStatus extends Pick<Engine, 'logBytes'> {
  /** Total size of the pending proposals. */
  readonly backlogBytes: number
  /** How long writes or a tail check have made no progress. Infinite while the state cannot be stored. */
  readonly stalledMs: number
  /** Like `applied`, for positions that clients keep: it stays valid when a synchronous mirror is promoted. */
  readonly snapshotPosition: number
  /** Whether apply waits for a mirror with `acks: 'both'`, which `health` then reports. */
  readonly isBlockedByMirror: boolean
  /** The bytes in flight that saturate the open segment, or a synchronous mirror; 0 if unknown. */
  readonly saturatingBytes: number
  /** See {@link Persister.unstoredRowBytes}. */
  readonly unstoredRowBytes: number
  readonly heapGate: Pick<HeapGate, 'usage' | 'limit' | 'check'>
  /** The memory of all caches. The gateway's memory budget sets its size. */
  readonly caches: CachePool
  readonly tail: number
  readonly cleaning: Readonly<CleaningStats>
  /** Failures per maintenance task since startup. */
  readonly taskFailures: ReadonlyMap<string, number>
  /** Tiering status; undefined without `tierTo`. */
  readonly tieringState: TieringState | undefined
  /** Number of corrupt or lost ranges found since startup. */
  readonly damagedRanges: number
  /** The checkpoints on the backend, for metrics; undefined if the brokers keep them. */
  readonly checkpointStats:
    | { readonly lagBytes: number; readonly uploadedBytes: number }
    | undefined
  /** Whether producers are rejected because the log's storage is at its watermark. */
  readonly isFull: boolean
  /** Whether this broker has found the log's bucket at its quota, which an idle one cannot tell. */
  readonly isBucketFull: boolean
  /** Whether clients should be sent here. Unlike `health`, it ignores a lack of space and stalled writes. */
  readonly isReady: boolean
  health(): BrokerHealth
}

export interface BrokerCore
  extends EngineApi,
    EngineStatus,
    StateView,
    Pick<LogAdmin, keyof LogAdmin> {
  readonly undo: UndoAdmin
}
