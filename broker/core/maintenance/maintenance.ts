// Assembles and runs a broker's maintenance tasks: retention, cleaning, tiering, merging and the periodic sweeps.

import { isStoreFull } from '../../../loglets/block/ballast.ts'
import { type Segment, segmentAt } from '../../../loglets/chain.ts'
import type { Lsn } from '../../../loglets/contract.ts'
import { DiskPacer, type Throttle } from '../../../loglets/file/disk-pacer.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isChosen } from '../config/retention-defaults.ts'
import type { BrokerOptions, BrokerSettings } from '../engine/broker-options.ts'
import type { LogTrimmer } from '../engine/checkpoints/log-trimmer.ts'
import type { LogOperations } from '../engine/log-operations.ts'
import { isDiskFull } from '../engine/persister.ts'
import type { LiveBatches } from '../engine/read/live-batches.ts'
import type { SpaceMonitor } from '../engine/space/space-monitor.ts'
import type { HistoryWindow } from '../engine/undo/history-window.ts'
import type { TrimGuard } from '../engine/undo/trim-guard.ts'
import type { BackgroundTasks } from '../host/background-tasks.ts'
import type { Finding } from '../host/health.ts'
import { Cleaner } from './cleaner/cleaner.ts'
import { Headroom } from './cleaner/headroom.ts'
import { SparseSegments } from './cleaner/sparse-segments.ts'
import { BlockMerger } from './merging/block-merger.ts'
import { isExpiring } from './merging/merge-plan.ts'
import { runPeriodicTasks } from './periodic-tasks.ts'
import { Retention } from './retention.ts'
import { sweepGroupsOnce, sweepShareGroupsOnce } from './sweeps.ts'
import type { TaskContext } from './task-context.ts'
import { tierFindings } from './tiering/tier-health.ts'
import { Tiering } from './tiering/tiering.ts'

export interface MaintenanceDependencies extends TaskContext {
  readonly tasks: BackgroundTasks
  /** The broker's own time, ms since the epoch. */
  readonly time: () => number
  readonly space: SpaceMonitor
  readonly producerIdleMs: () => number
  readonly liveBatches: LiveBatches
  /** Resolves once this broker has applied the log up to its tail. */
  readonly sync: () => Promise<void>
  readonly trimmer: LogTrimmer
  readonly window: HistoryWindow
  readonly guard: TrimGuard
  readonly logOperations: LogOperations
  readonly backlogBytes: () => number
}

/** The cleaner appends too, so it pauses only for clients whose writes queue. This backlog is normal under load. */
const backlogBytesBusy = 2 << 20

export class Maintenance {
  readonly cleaner: Cleaner
  readonly tiering: Tiering | undefined
  private readonly merger: BlockMerger
  private readonly retention: Retention
  private readonly options: BrokerOptions
  private readonly settings: BrokerSettings
  private readonly deps: MaintenanceDependencies

  constructor(options: BrokerOptions, settings: BrokerSettings, deps: MaintenanceDependencies) {
    const { clock, log, logger } = options
    const { backlogBytes, tasks, liveBatches, logOperations, machine, trimmer } = deps
    const pacer = options.dataDir?.pacer ?? new DiskPacer(clock)
    const createThrottle = (): Throttle =>
      pacer.throttle(
        settings.logCleanerIoMaxBytesPerSecond,
        () => backlogBytes() > backlogBytesBusy,
      )
    const bytesOf = (segment: Segment): number => logOperations.bytesOf(segment)
    const intervalMs = settings.retentionCheckIntervalMs
    const common = { ...deps, clock, log, logger, bytesOf, intervalMs }
    const headroom = new Headroom(deps.space.gate, clock)
    this.options = options
    this.settings = settings
    this.deps = deps
    this.retention = new Retention({
      ...common,
      settings,
      growthBytes: Math.max(1, settings.reclaimBytesMin),
      reporter: tasks.reporterOf('retention'),
    })
    this.cleaner = new Cleaner({
      ...common,
      compactionIntervalMs: settings.logCleanerBackoffMs,
      reclaimBytesMin: settings.reclaimBytesMin,
      targetPercent: settings.logSizeTargetPercent,
      isTiered: lsn => this.tiering?.hasMoved(segmentAt(log.chain, lsn as Lsn)) === true,
      throttle: createThrottle(),
      keyBytesMax: settings.logCleanerDedupeBufferSize,
      tailBytes: settings.logCleanerTailBytes,
      isLeader: deps.isLeader,
      whileDurable: work => logOperations.whileDurable(work),
      eraseIntervalMs: settings.logEraseIntervalMs,
      trim: before => trimmer.trim(before, false),
      enforceRetention: signal => this.retention.retainAll(signal),
      trimAtAnyCost: () => trimmer.trimDeadPrefix(true),
      headroom,
      trimDeadPrefix: () =>
        trimmer.trimDeadPrefix(headroom.isLow).catch((cause: Error) => {
          if (!isDiskFull(cause) && !isStoreFull(cause)) throw cause
          deps.space.onTrimFailed(cause)
          throw new LogloomError('STORAGE_FULL', cause.message, {}, { cause })
        }),
      reporter: tasks.reporterOf('cleaning'),
    })
    this.merger = new BlockMerger({
      ...common,
      applied: () => machine.applied,
      isLeader: () => deps.isLeader() && !headroom.isLow,
      isTiered: segment => this.tiering?.hasMoved(segment) === true,
      isRetained: async ({ start, end = Number.POSITIVE_INFINITY }, ageMs, signal) => {
        if (isExpiring(machine.topics.byId.values(), settings.logRetentionMs, ageMs)) return false
        const before = Math.min(end, machine.locationsCompleteBelow)
        return (await liveBatches.first({ lsn: start, start: 0 }, before, signal)) !== undefined
      },
      throttle: createThrottle(),
      reporter: tasks.reporterOf('block-merge'),
    })
    if (settings.tierTo === '') return
    this.tiering = new Tiering({
      ...common,
      logBytes: () => this.cleaner.logBytes,
      tierTo: settings.tierTo,
      afterMs: settings.tierAfterMs,
      // The cleaner does not relocate a tiered log, so tiering has to free a full disk.
      get afterBytes() {
        return deps.space.gate.isFull ? 0 : settings.tierAfterBytes
      },
      isLeader: deps.isLeader,
      isFull: () => headroom.isFull,
      holdsRecords: from => liveBatches.hasAny(from),
      // What only the history window keeps is tiered too.
      firstLive: async signal => deps.window.limit(await liveBatches.lowest(signal)),
      sparse: new SparseSegments({
        ...common,
        relocateRange: (from, to, signal) => this.cleaner.relocateRange(from, to, signal),
      }),
      ensureCheckpoint: position => trimmer.ensureCheckpoint(position),
      isHeld: position => trimmer.isHeld(position),
      isInWindow: ({ start, end = Infinity }) => deps.window.holdsRange('log', log, start, end),
      checkSpec: spec => logOperations.checkSpec(spec),
      reporters: { seal: tasks.reporterOf('tier-seal'), cleanup: tasks.reporterOf('tier-cleanup') },
      throttle: createThrottle(),
    })
  }

  /** Starts the tasks. The promises resolve after the signal is aborted, and never reject. */
  start(signal: AbortSignal): Promise<void>[] {
    if (this.options.readOnly !== undefined) return [this.expireMembers()]
    const { deps, options, settings, tiering } = this
    return [
      this.retention.run(signal),
      this.cleaner.run(signal),
      this.merger.run(signal),
      runPeriodicTasks(deps.tasks, {
        ...deps,
        log: options.log,
        clock: options.clock,
        intervalMs: settings.groupSweepIntervalMs,
        eraseIntervalMs: settings.logEraseIntervalMs,
        get retentionMs() {
          return settings.offsetsRetentionMs
        },
        get sparesUnread() {
          return !isChosen(settings, 'offsetsRetentionMs')
        },
        startedAt: deps.now(),
      }),
      ...(tiering === undefined ? [] : [tiering.run(signal)]),
    ]
  }

  /** The only task of a read-only broker: members and record locks time out, and nothing is deleted. */
  private expireMembers(): Promise<void> {
    const { deps, options, settings } = this
    const retentionMs = Number.MAX_SAFE_INTEGER
    const sweep = {
      ...deps,
      clock: options.clock,
      retentionMs,
      sparesUnread: true,
      startedAt: deps.now(),
    }
    return deps.tasks.every('group-sweep', settings.groupSweepIntervalMs, async () => {
      await sweepGroupsOnce(sweep)
      await sweepShareGroupsOnce(sweep)
    })
  }

  scheduleCheck(): void {
    this.retention.scheduleCheck()
    this.cleaner.scheduleCheck()
  }

  tierFindings(): readonly Finding[] {
    if (this.tiering === undefined) return []
    return tierFindings(
      this.tiering.state,
      this.settings.tierTo,
      this.options.clock.now(),
      this.deps.space.gate.isFull,
    )
  }
}
