// Assembles what keeps the log within its space: the gates for disk and heap, the trim with all that holds it back, the
// operations on the log, and the background tasks.

import type { BrokerSettings, EngineOptions } from '../engine/broker-options.ts'
import { CheckpointUploader } from '../engine/checkpoints/checkpoint-uploader.ts'
import { LogTrimmer } from '../engine/checkpoints/log-trimmer.ts'
import { LogOperations } from '../engine/log-operations.ts'
import { checkAgainstMirror } from '../engine/mirror/mirror-admin.ts'
import { createMirrorContext, type MirrorContext } from '../engine/mirror/mirror-context.ts'
import { limitTrim } from '../engine/mirror/mirror-trim.ts'
import { Mirroring } from '../engine/mirror/mirroring.ts'
import type { ProposalResult } from '../engine/proposal.ts'
import { LiveBatches } from '../engine/read/live-batches.ts'
import type { ReadBarrier } from '../engine/read-barrier.ts'
import { HeapGate } from '../engine/space/heap-gate.ts'
import type { SpaceGate } from '../engine/space/space-gate.ts'
import { SpaceMonitor, type SpaceMonitorOptions } from '../engine/space/space-monitor.ts'
import { HistoryWindow } from '../engine/undo/history-window.ts'
import { TrimGuard } from '../engine/undo/trim-guard.ts'
import type { BackgroundTasks } from '../host/background-tasks.ts'
import { Maintenance } from '../maintenance/maintenance.ts'
import type { Command } from '../state/commands.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { ApplyParts } from './apply.ts'
import type { StorageParts } from './storage.ts'

export interface MaintenanceArguments {
  readonly options: EngineOptions
  readonly settings: BrokerSettings
  readonly machine: StateMachine
  readonly storage: StorageParts
  readonly apply: ApplyParts
  readonly barrier: ReadBarrier
  readonly tasks: BackgroundTasks
  readonly propose: (command: Command) => Promise<ProposalResult>
  readonly isLeader: () => boolean
  readonly logBytes: SpaceMonitorOptions['logBytes']
  /** The highest position that is known to be unreadable, or -1. */
  readonly lastCorruption: () => number
  readonly onFatal: (error: Error) => void
  /** Aborted when the broker stops. */
  readonly signal: AbortSignal
}

interface TrimParts {
  readonly liveBatches: LiveBatches
  readonly window: HistoryWindow
  readonly mirrorContext: MirrorContext
  readonly mirroring: Mirroring
  readonly uploader: CheckpointUploader
  readonly trimmer: LogTrimmer
  readonly guard: TrimGuard
}

export interface MaintenanceParts extends TrimParts {
  readonly space: SpaceMonitor
  readonly heapGate: HeapGate
  readonly logOperations: LogOperations
  readonly maintenance: Maintenance
}

export function assembleMaintenance(args: MaintenanceArguments): MaintenanceParts {
  const { options, settings, machine, storage, barrier, tasks, propose, isLeader } = args
  const { clockGuard, proposer } = args.apply
  const { log, clock } = options
  const space = new SpaceMonitor({
    log,
    clock,
    defer: options.defer,
    store: options.store,
    space: options.space,
    quotaStore: options.quotaStore,
    dataDir: options.dataDir,
    logger: options.logger,
    checkpointer: storage.checkpointer,
    persister: storage.persister,
    machine,
    proposer,
    logBytes: args.logBytes,
    reclaim: () => maintenance.scheduleCheck(),
  })
  const heapGate = new HeapGate({
    machine,
    clock,
    nodeId: options.nodeId,
    stateLimits: options.stateLimits,
    onRejected: ({ code, hint, message }) => options.logger?.warn({ code, hint }, message),
  })
  const trim = assembleTrim(args, space.gate)
  const logOperations = createLogOperations(args)
  const maintenance: Maintenance = new Maintenance(options, settings, {
    machine,
    propose,
    isLeader,
    tasks,
    space,
    logOperations,
    liveBatches: trim.liveBatches,
    trimmer: trim.trimmer,
    window: trim.window,
    guard: trim.guard,
    sync: () => barrier.sync(),
    backlogBytes: () => proposer.backlogBytes,
    now: () => clockGuard.now,
    time: () => clockGuard.time,
    downtime: () => clockGuard.downtime,
    producerIdleMs: () => heapGate.producerIdleMs(settings.producerIdExpirationMs),
  })
  return { ...trim, space, heapGate, logOperations, maintenance }
}

/** A trim must respect the live batches, the history window, the mirror and the stored checkpoints. */
function assembleTrim(args: MaintenanceArguments, gate: SpaceGate): TrimParts {
  const { options, settings, machine, storage, apply, barrier, propose, signal } = args
  const { log, clock, checkpoints } = options
  const { checkpointer } = storage
  const sync = (): Promise<void> => barrier.sync()
  const liveBatches = new LiveBatches(machine, clock)
  const window = new HistoryWindow({
    log,
    clock,
    random: options.random,
    store: options.store,
    dataDir: options.dataDir,
    settings,
    machine,
    checkpointer,
    liveBatches,
    clockGuard: apply.clockGuard,
    gate,
    propose,
    isLeader: args.isLeader,
    lastCorruption: args.lastCorruption,
    mirrorReport: () => mirrorContext.progress.report,
    signal,
  })
  const { mirrorContext, mirroring } = assembleMirror(args, window)
  const uploader = new CheckpointUploader({
    log,
    clock,
    checkpoints,
    checkpointSizes: options.checkpointSizes,
    replayStart: options.replayStart,
    logger: options.logger,
    settings,
    machine,
    checkpointer,
    sync,
    sessionId: () => apply.proposer.sessionId,
  })
  // A broker that has taken a bucket over may run beside this one for a moment.
  const isShared = settings.shared || options.fence !== undefined
  const guard = new TrimGuard({ machine, isShared, propose, sync })
  const trimmer = new LogTrimmer({
    log,
    clock,
    checkpoints,
    machine,
    liveBatches,
    checkpointer,
    persister: storage.persister,
    uploader,
    window,
    guard,
    propose,
    sync,
    isFull: () => gate.isFull,
    mirror: {
      catchUp: () => mirroring.catchUp(),
      limit: (before, isRequired) => limitTrim(mirrorContext, before, () => gate.space, isRequired),
    },
  })
  return { liveBatches, window, mirrorContext, mirroring, uploader, trimmer, guard }
}

function assembleMirror(
  {
    options,
    settings,
    machine,
    storage,
    apply,
    barrier,
    tasks,
    onFatal,
    signal,
  }: MaintenanceArguments,
  window: HistoryWindow,
): Pick<TrimParts, 'mirrorContext' | 'mirroring'> {
  const mirrorContext = createMirrorContext(options, {
    settings,
    window,
    machine,
    checkpointer: storage.checkpointer,
    cache: storage.cache,
    knownTail: () => apply.applier.tail,
    // A shutdown waits for the mirror, but does not reconfigure the log.
    checkTail: () => (signal.aborted ? options.log.checkTail() : barrier.checkTail()),
  })
  const mirroring = new Mirroring(mirrorContext, {
    cluster: options.mirror?.cluster,
    reporter: tasks.reporterOf('mirror-maintenance'),
    onFatal,
  })
  return { mirrorContext, mirroring }
}

function createLogOperations({
  options,
  settings,
  machine,
  apply,
  tasks,
}: MaintenanceArguments): LogOperations {
  const { log, clock } = options
  const { levels, applier, proposer } = apply
  return new LogOperations({
    machine,
    backlogBytes: () => proposer.backlogBytes,
    log,
    clock,
    checkSpec: async spec => {
      levels.requireSpec(spec)
      checkAgainstMirror(options, spec)
      await options.prove?.(spec)
    },
    durableSpec: settings.durableSpec,
    volatileCopy: tasks.reporterOf('volatile-copy'),
    appliedUpTo: lsn => applier.appliedUpTo(lsn),
    logger: options.logger,
  })
}
