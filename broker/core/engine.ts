// Assembles the parts of the engine (architecture.md 5) around one log and one state machine, and passes their events
// to each other. It knows nothing about sockets or how the log stores data. lifecycle.ts starts and stops it.

import { setMaxListeners } from 'node:events'
import { acceptedLossEndOf, isPromotionGap } from '../../loglets/chain.ts'
import type { Lsn } from '../../loglets/contract.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { LogloomError } from '../../wire/errors.ts'
import { inheritRetention } from './config/retention-defaults.ts'
import { Applier } from './engine/applier.ts'
import {
  type BrokerSettings,
  defaultBrokerSettings,
  type EngineOptions,
} from './engine/broker-options.ts'
import { CheckpointUploader } from './engine/checkpoints/checkpoint-uploader.ts'
import { Checkpointer } from './engine/checkpoints/checkpointer.ts'
import { LogTrimmer } from './engine/checkpoints/log-trimmer.ts'
import { GroupWatch } from './engine/group-watch.ts'
import { HashChecks, hashCheckEvery } from './engine/hash-checks.ts'
import { isUnavailable } from './engine/healer.ts'
import { LevelGate } from './engine/level-gate.ts'
import { LogOperations } from './engine/log-operations.ts'
import { MemberWatch } from './engine/member-watch.ts'
import { checkAgainstMirror } from './engine/mirror/mirror-admin.ts'
import { createMirrorContext, type MirrorContext } from './engine/mirror/mirror-context.ts'
import { limitTrim } from './engine/mirror/mirror-trim.ts'
import { Mirroring } from './engine/mirror/mirroring.ts'
import { Persister } from './engine/persister.ts'
import { type OnOutcomes, proposeOne } from './engine/proposal.ts'
import { Proposer } from './engine/proposer.ts'
import { LiveBatches } from './engine/read/live-batches.ts'
import { Reader } from './engine/read/reader.ts'
import { nearTailMs, TailCache } from './engine/read/tail-cache.ts'
import { ReadBarrier, tailTimeoutMs } from './engine/read-barrier.ts'
import { RemoteGaps } from './engine/remote-gaps.ts'
import { ScannedFindings } from './engine/scanned-findings.ts'
import { HeapGate } from './engine/space/heap-gate.ts'
import { addsRecords } from './engine/space/space-gate.ts'
import { SpaceMonitor } from './engine/space/space-monitor.ts'
import { storeBackpressure, storeRetryAfterMs } from './engine/store-backpressure.ts'
import { ClockGuard } from './engine/time/clock-guard.ts'
import { clockTask } from './engine/time/clock-task.ts'
import { TimelineStarter } from './engine/timeline-starter.ts'
import { HistoryWindow } from './engine/undo/history-window.ts'
import { BackgroundTasks } from './host/background-tasks.ts'
import { LogThrottle } from './host/log-throttle.ts'
import { Maintenance } from './maintenance/maintenance.ts'
import type { BatchCommand, Command } from './state/commands.ts'
import { type EncodedEntry, hasOnlyOldBatches, recordsIn } from './state/entry/entry.ts'
import type { HeapGrowth } from './state/heap-size.ts'
import type { Session } from './state/sessions.ts'
import type { HashSample } from './state/state-hash.ts'
import type { ApplyResult, StateMachine } from './state/state-machine.ts'
import type { PartitionState } from './state/topics/topics.ts'

const replayReadBytes = 4 << 20
const corruptRangesMax = 1000

export class Engine {
  readonly settings: BrokerSettings
  /** The feature level that all members support. New commands and formats are gated on it. */
  readonly levels: LevelGate
  /** The times that deadlines are set and checked with, and whether the system clock is doubted. */
  readonly clockGuard: ClockGuard
  readonly options: EngineOptions
  readonly machine: StateMachine
  readonly timelines: TimelineStarter
  readonly cache: TailCache
  readonly applier: Applier
  readonly proposer: Proposer
  readonly persister: Persister
  readonly reader: Reader
  readonly liveBatches: LiveBatches
  readonly logOperations: LogOperations
  readonly tasks: BackgroundTasks
  readonly checkpointer: Checkpointer
  readonly uploader: CheckpointUploader
  readonly trimmer: LogTrimmer
  readonly window: HistoryWindow
  readonly maintenance: Maintenance
  readonly mirrorContext: MirrorContext
  readonly mirroring: Mirroring
  readonly space: SpaceMonitor
  readonly heapGate: HeapGate
  readonly checkClock: () => Promise<void>
  readonly barrier: ReadBarrier
  readonly memberWatch: MemberWatch
  readonly shareWatch = new GroupWatch()
  readonly scanned = new ScannedFindings()
  readonly hashes: HashChecks
  readonly listeners = new Map<PartitionState, Set<() => void>>()
  readonly corruptRanges = new Map<number, string>()
  readonly unsubscribe: () => void
  readonly stopping = new AbortController()
  isOpen = false
  isClosing = false
  failure: Error | undefined
  withdrawal: 'stalled' | 'removed' | undefined
  /** The last difference from the state of another broker. */
  private divergence: LogloomError | undefined

  constructor(options: EngineOptions, machine: StateMachine) {
    const settings = inheritRetention(
      { ...defaultBrokerSettings, ...options.settings },
      () => machine.topics.longRetention,
    )
    const { log, clock, clockSource, defer, readOnly } = options
    const onFatal = (error: Error): void => this.fail(error)
    this.options = options
    // Each tail check adds a listener.
    setMaxListeners(0, this.stopping.signal)
    this.settings = settings
    this.machine = machine
    this.levels = new LevelGate({
      machine,
      registry: options.log.registry,
      node: options.nodeId,
      sessions: () => this.peers(),
      members: options.members ?? (() => []),
      onLevel: options.onLevel ?? (() => {}),
    })
    this.tasks = new BackgroundTasks(clock, options.logger, this.stopping.signal)
    this.clockGuard = new ClockGuard({
      clock,
      machine,
      jumpMaxMs: settings.clockJumpMaxMs,
      frozenAt: readOnly?.moment?.time,
      store: options.clockStore,
      isShared: settings.shared,
      source: clockSource,
      session: () => machine.sessions.live.get(this.proposer.sessionId ?? -1),
      propose: command => proposeOne(this, command),
    })
    this.checkClock = clockTask(this.clockGuard, options)
    this.timelines = new TimelineStarter(options, settings, machine)
    this.cache = new TailCache(settings.tailCacheBytes, options.caches)
    this.reader = new Reader({
      log,
      topics: machine.topics,
      history: machine.transactions.history,
      cache: this.cache,
      // Other readers near the tail would fetch the same batches from another node.
      cachesAfter: settings.shared ? () => machine.logTime - nearTailMs : undefined,
      onCorruption: (lsn, detail) => this.reportCorruption(lsn, detail),
      onTrimmed: readOnly && (lsn => readOnly.onTrimmed(lsn)),
      sync: () => this.barrier.sync(),
      defer,
    })
    this.persister = new Persister({
      machine,
      store: options.store,
      syncLog: () => log.sync(),
      onMigrated: () => options.logger?.info({}, 'finished migrating the batch index'),
      onIdle: () => options.store.releaseMemory(),
      isLogVolatile: () => log.volatileSegments().length > 0,
      clock,
      defer,
      pauseApply: () => this.applier.pause(),
      intervalMs: settings.stateCommitIntervalMs,
      onError: error =>
        options.logger?.error(
          { error: error.message },
          isUnavailable(error)
            ? 'cannot store the state until the log servers have synced; retrying'
            : 'cannot store the state: the disk is full; retrying',
        ),
      onFatal,
    })
    this.barrier = new ReadBarrier(this)
    this.memberWatch = new MemberWatch(defer)
    this.hashes = new HashChecks(machine.applied)
    machine.onHashSample = (sample, session) => this.compareHash(sample, session)
    const remoteGaps = new RemoteGaps(clock)
    this.applier = new Applier({
      log,
      machine,
      clock,
      onApplied: result => this.onApplied(result),
      onWholeEntry: (lsn, bytes, parsed) => {
        const isWanted = this.listeners.size > 0 && !hasOnlyOldBatches(parsed)
        if (isWanted) this.cache.put(lsn, [bytes], bytes.length)
      },
      hold: (lsn, entry) => this.mirroring.hold(lsn, entry),
      onProgress: () => this.wakeReaders(),
      beforeSegment: end => this.beforeSegment(end),
      beforeLost: async (from, to) => {
        remoteGaps.confirm(log.chain, from, to)
        await this.beforeLost(to)
        await remoteGaps.rejectMissing(log, from, to)
      },
      onLost: (from, to) => {
        if (!isPromotionGap(log.chain, from))
          this.reportCorruption(from, `positions up to ${to} are lost; offsets jumped`)
        if (!this.isClosing) this.proposer.onSessionLost()
      },
      onFatal,
      onUnavailable: async error => {
        await this.barrier.backOffAndRefresh(machine.applied, error)
        // Before an accepted loss, only nodes that were given up may have the entries.
        const end = acceptedLossEndOf(log.chain)
        const peer = end > machine.applied ? await options.checkpoints?.progress?.() : undefined
        if (peer !== undefined && peer.applied >= end) await this.beforeLost(end)
      },
      readBytesMax: replayReadBytes,
    })
    const storageFullThrottle = new LogThrottle(clock)
    this.proposer = new Proposer({
      log,
      clock,
      defer,
      node: options.nodeId,
      incarnation: options.random.hex(8),
      appendsInFlightMax: settings.appendsInFlightMax,
      entryBytesMax: settings.entryBytesMax,
      backlogBytesMax: settings.backlogBytesMax,
      appliedBytes: () => machine.meter.total,
      stamp: () => this.clockGuard.stamp(),
      hasHeads: () => settings.shared,
      withOpen: () => [
        ...this.levels.finalizeCommands(),
        ...this.clockGuard.openCommands(),
        this.timelines.begin(),
      ],
      beforeReopen: () => this.beforeReopen(),
      onCommitted: (lsn, entry, ms, index) => this.onCommitted(lsn, entry, ms, index),
      onStage: (stage, ms, commands) => options.observe?.produced?.(stage, ms, commands),
      onFatal,
      onFull: cause => {
        const { message } = cause
        this.space.onRefused()
        // Queued records would take the headroom that is about to be released.
        if (this.space.gate.isFull) this.proposer.rejectQueued(addsRecords, cause)
        if (storageFullThrottle.isDue)
          options.logger?.warn({ code: 'STORAGE_FULL' }, `writes are rejected: ${message}`)
      },
      onUnavailable: (index, cause) => this.barrier.healer.heal(index, cause.message),
    })
    this.checkpointer = new Checkpointer({ ...options, persister: this.persister })
    this.space = new SpaceMonitor({
      ...options,
      checkpointer: this.checkpointer,
      persister: this.persister,
      machine,
      proposer: this.proposer,
      logBytes: () => this.logBytes,
      reclaim: () => this.maintenance.scheduleCheck(),
    })
    this.heapGate = new HeapGate({
      machine,
      clock,
      nodeId: options.nodeId,
      stateLimits: options.stateLimits,
      onRejected: ({ code, hint, message }) => options.logger?.warn({ code, hint }, message),
    })
    this.liveBatches = new LiveBatches(machine, clock)
    const core = {
      machine,
      checkpointer: this.checkpointer,
      sync: () => this.barrier.sync(),
      liveBatches: this.liveBatches,
      backlogBytes: () => this.proposer.backlogBytes,
      propose: (command: Command) => proposeOne(this, command),
    }
    this.window = new HistoryWindow({
      ...options,
      ...core,
      settings,
      clockGuard: this.clockGuard,
      gate: this.space.gate,
      isLeader: () => this.isLeader,
      mirrorReport: () => this.mirrorContext.progress.report,
      signal: this.stopping.signal,
    })
    this.mirrorContext = createMirrorContext(options, {
      settings,
      window: this.window,
      machine,
      checkpointer: this.checkpointer,
      cache: this.cache,
      knownTail: () => this.applier.tail,
      // A shutdown waits for the mirror, but no longer reconfigures the log.
      checkTail: () => (this.stopping.signal.aborted ? log.checkTail() : this.barrier.checkTail()),
    })
    this.mirroring = new Mirroring(this.mirrorContext, {
      cluster: options.mirror?.cluster,
      reporter: this.tasks.reporterOf('mirror-maintenance'),
      onFatal,
    })
    this.uploader = new CheckpointUploader({
      ...options,
      ...core,
      settings,
      sessionId: () => this.proposer.sessionId,
    })
    this.trimmer = new LogTrimmer({
      ...options,
      ...core,
      persister: this.persister,
      uploader: this.uploader,
      window: this.window,
      isFull: () => this.space.gate.isFull,
      mirror: {
        catchUp: () => this.mirroring.catchUp(),
        limit: (before, isRequired) =>
          limitTrim(this.mirrorContext, before, () => this.space.gate.space, isRequired),
      },
    })
    this.logOperations = new LogOperations({
      ...core,
      log,
      clock,
      checkSpec: async spec => {
        this.levels.requireSpec(spec)
        checkAgainstMirror(options, spec)
        await options.prove?.(spec)
      },
      durableSpec: settings.durableSpec,
      volatileCopy: this.tasks.reporterOf('volatile-copy'),
      appliedUpTo: lsn => this.applier.appliedUpTo(lsn),
      logger: options.logger,
    })
    this.maintenance = new Maintenance(options, settings, {
      ...core,
      tasks: this.tasks,
      time: () => this.clockGuard.time,
      downtime: () => this.clockGuard.downtime,
      space: this.space,
      producerIdleMs: () => this.heapGate.producerIdleMs(settings.producerIdExpirationMs),
      trimmer: this.trimmer,
      window: this.window,
      logOperations: this.logOperations,
      now: () => this.clockGuard.now,
      isLeader: () => this.isLeader,
    })
    const fenced = options.fence?.signal
    const { signal } = this.stopping
    fenced?.addEventListener('abort', () => onFatal(fenced.reason as Error), { signal })
    const { diverged } = options
    diverged?.addEventListener('abort', () => this.fail(diverged.reason as Error), { signal })
    this.unsubscribe = log.onChain(() => {
      this.applier.onChainChanged()
      this.logOperations.onChainChanged()
      this.mirroring.onChainChanged()
    })
  }

  /**
   * Appends commands to the log, in order. Each outcome is apply's decision, or one of these errors: THROTTLED,
   * STORAGE_FULL, LIMIT_EXCEEDED, SHUTTING_DOWN, MESSAGE_TOO_LARGE, UNSUPPORTED_VERSION (no effect); OUTCOME_UNKNOWN.
   */
  propose(commands: readonly [Command] | readonly BatchCommand[], onOutcomes: OnOutcomes): void {
    const rejection = commands[0] && this.beginProposal(commands[0])
    if (rejection !== undefined) {
      onOutcomes(commands.map(() => rejection))
      return
    }
    const reserved: HeapGrowth[] = []
    this.proposer.propose(
      commands,
      outcomes => {
        for (const growth of reserved) this.heapGate.release(growth)
        onOutcomes(outcomes)
      },
      (command, now) => {
        const growth = this.heapGate.admit(command)
        if (growth !== undefined) reserved.push(growth)
        return this.admit(command, now)
      },
    )
  }

  /** These checks treat all commands of a list alike. @returns the error that rejects them */
  private beginProposal(command: Command): LogloomError | undefined {
    const { readOnly } = this.options
    if (readOnly?.allows(command) === false) return readOnly.writeError()
    const overload = storeBackpressure(this.persister, command)
    if (overload === undefined) this.logOperations.onProposal()
    return overload
  }

  /** @returns the command in the form in which it is appended */
  private admit(command: Command, now: number): Command {
    const marked = this.machine.applications.markInline(command)
    const noSpace = this.space.gate.admit(marked, now)
    if (noSpace !== undefined) throw noSpace
    this.levels.requireCommand(marked)
    return marked
  }

  /** Size of the live batches, and of all untrimmed log entries. */
  get logBytes(): { readonly live: number; readonly total: number } {
    return { live: this.machine.topics.bytes, total: this.maintenance.cleaner.logBytes }
  }

  /**
   * True on the maintenance leader, which has the oldest session, runs the cluster-wide tasks and reports their
   * metrics.
   */
  get isLeader(): boolean {
    return this.machine.sessions.isOldest(this.proposer.sessionId)
  }

  /** The other brokers' sessions. Excludes this node's unclosed session from a previous run. */
  *peers(): Iterable<Session> {
    for (const session of this.machine.sessions.live.values())
      if (session.node !== this.options.nodeId) yield session
  }

  reportCorruption(lsn: number, detail: string): void {
    if (this.corruptRanges.has(lsn) || this.corruptRanges.size >= corruptRangesMax) return
    this.corruptRanges.set(lsn, detail)
    this.options.logger?.error({ lsn, detail, code: 'LOG_LOST' }, 'part of the log cannot be read')
  }

  fail(error: Error): void {
    if (this.failure !== undefined || this.isClosing) return
    this.failure = error
    this.applier.stop(error)
    this.proposer.end(
      new LogloomError(
        'SHUTTING_DOWN',
        `the broker failed: ${error.message}`,
        {},
        { cause: error },
      ),
    )
    // During `open`, the error is thrown from there instead.
    if (this.isOpen && error !== this.options.diverged?.reason) this.options.onFatal(error)
  }

  /** Compares another broker's state hash with the local one. Diverged brokers must not both continue (invariant 8). */
  private compareHash(sample: HashSample, session: number): void {
    const { live } = this.machine.sessions
    const own = this.proposer.sessionId
    const others = [...live.keys()].filter(id => id !== own)
    const brokersTotal = this.options.brokersTotal?.()
    const { same, outvoted } = this.hashes.compare(sample, session, others, brokersTotal)
    if (!same) {
      const { node = '' } = live.get(session) ?? {}
      const position = sample.at * hashCheckEvery.value
      const message = `the state at log position ${position} differs from node ${node}'s: one of them is wrong`
      this.divergence = new LogloomError('STATE_DIVERGED', message, { node, position })
      this.options.logger?.error({ code: this.divergence.code, node, position }, message)
    }
    // The last broker to report may agree with this one, and still leave it without a majority.
    if (outvoted && this.divergence !== undefined) this.fail(this.divergence)
  }

  /** A withdrawn broker opens a new session only once that is all that it lacks. */
  private async beforeReopen(): Promise<void> {
    const { clock, fence } = this.options
    const { signal } = this.stopping
    const isStuck = (): boolean =>
      this.withdrawal === 'removed' ||
      this.persister.stalled ||
      this.barrier.tailCheckMs > tailTimeoutMs
    while (this.withdrawal !== undefined && isStuck() && !signal.aborted)
      await sleepUnless(clock, storeRetryAfterMs, signal)
    await fence?.confirm()
  }

  /** Before skipping a lost range, prefers the state of another node that applied the range while it was readable. */
  private async beforeLost(to: number): Promise<void> {
    const applied = (await this.options.checkpoints?.ahead(to)) ?? -1
    if (applied < to) return
    throw new LogloomError(
      'STATE_BEHIND',
      `log positions up to ${to} are lost; loading the state of another node that had applied them`,
      { applied: this.machine.applied, start: to },
    )
  }

  /** Entries after a volatile segment may be acknowledged only once the stored state covers that segment. */
  private beforeSegment(end: number): Promise<void> | undefined {
    const { log } = this.options
    const volatile = log.volatileSegments().some(s => s.end === end)
    return volatile ? this.persister.flushWithRetry() : undefined
  }

  private onCommitted(lsn: number, entry: EncodedEntry, ms: number, segmentIndex: number): void {
    this.barrier.onLogAvailable()
    // Relocated and restored batches must not evict data that tail readers need.
    if (!hasOnlyOldBatches(entry.parsed)) this.cache.put(lsn, entry.buffers, entry.bytes)
    const { observe, log } = this.options
    if (observe?.appended !== undefined) {
      const spec = log.chain.segments.find(s => s.index === segmentIndex)?.spec ?? 'unknown'
      observe.appended(spec, entry.bytes, recordsIn(entry), ms)
    }
    this.applier.committed(lsn, entry.parsed)
  }

  private onApplied(result: ApplyResult): void {
    if (!this.window.keepsPrimaryTrims)
      this.options.log.observeTrim(this.machine.meter.trimPoint as Lsn)
    this.levels.reportLevel()
    if (this.settings.shared) this.hashes.sample(this.machine.applied, () => this.machine.digest())
    if (result.opened !== undefined) this.proposer.onOpened(result.opened)
    this.clockGuard.onApplied()
    for (const applied of result.applied) this.proposer.onApplied(applied)
    if (result.applied.length > 0) this.logOperations.onResponse()
    const session = this.proposer.sessionId
    if (session !== undefined && !this.isClosing && !this.machine.sessions.live.has(session))
      this.proposer.onSessionLost()
  }

  private wakeReaders(): void {
    this.memberWatch.wake(this.machine.groups.touched)
    this.shareWatch.wake(this.machine.shares.touched)
    this.machine.security.registry.notify()
    this.machine.applications.hasChanges = false
    for (const listeners of this.machine.touched.take(this.listeners))
      for (const listener of listeners) listener()
    this.persister.scheduleCommit()
  }
}
