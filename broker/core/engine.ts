// Holds the parts of the engine (architecture.md 5) around one log and one state machine, and passes their events to
// each other. It knows nothing about sockets or how the log stores data. assembly/ creates the parts, and lifecycle.ts
// starts and stops them.

import { setMaxListeners } from 'node:events'
import { isPromotionGap } from '../../loglets/chain.ts'
import type { Lsn } from '../../loglets/contract.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { LogloomError } from '../../wire/errors.ts'
import { type ApplyEvents, assembleApply } from './assembly/apply.ts'
import { assembleMaintenance } from './assembly/maintenance.ts'
import { assembleStorage } from './assembly/storage.ts'
import { inheritRetention } from './config/retention-defaults.ts'
import type { Applier } from './engine/applier.ts'
import {
  type BrokerSettings,
  defaultBrokerSettings,
  type EngineOptions,
} from './engine/broker-options.ts'
import type { CheckpointUploader } from './engine/checkpoints/checkpoint-uploader.ts'
import type { Checkpointer } from './engine/checkpoints/checkpointer.ts'
import type { LogTrimmer } from './engine/checkpoints/log-trimmer.ts'
import { GroupWatch } from './engine/group-watch.ts'
import { HashChecks, hashCheckEvery } from './engine/hash-checks.ts'
import type { LevelGate } from './engine/level-gate.ts'
import type { LogOperations } from './engine/log-operations.ts'
import { MemberWatch } from './engine/member-watch.ts'
import type { MirrorContext } from './engine/mirror/mirror-context.ts'
import type { Mirroring } from './engine/mirror/mirroring.ts'
import type { Persister } from './engine/persister.ts'
import { type OnOutcomes, type ProposalResult, proposeOne } from './engine/proposal.ts'
import type { Proposer } from './engine/proposer.ts'
import type { LiveBatches } from './engine/read/live-batches.ts'
import type { Reader } from './engine/read/reader.ts'
import type { TailCache } from './engine/read/tail-cache.ts'
import { ReadBarrier, tailTimeoutMs } from './engine/read-barrier.ts'
import { ScannedFindings } from './engine/scanned-findings.ts'
import type { HeapGate } from './engine/space/heap-gate.ts'
import { addsRecords } from './engine/space/space-gate.ts'
import type { SpaceMonitor } from './engine/space/space-monitor.ts'
import { storeBackpressure, storeRetryAfterMs } from './engine/store-backpressure.ts'
import type { ClockGuard } from './engine/time/clock-guard.ts'
import { clockTask } from './engine/time/clock-task.ts'
import type { TimelineStarter } from './engine/timeline-starter.ts'
import type { HistoryWindow } from './engine/undo/history-window.ts'
import type { TrimGuard } from './engine/undo/trim-guard.ts'
import { BackgroundTasks } from './host/background-tasks.ts'
import { LogThrottle } from './host/log-throttle.ts'
import type { Maintenance } from './maintenance/maintenance.ts'
import type { BatchCommand, Command } from './state/commands.ts'
import { type EncodedEntry, hasOnlyOldBatches, recordsIn } from './state/entry/entry.ts'
import type { HeapGrowth } from './state/heap-size.ts'
import type { Session } from './state/sessions.ts'
import type { HashSample } from './state/state-hash.ts'
import type { ApplyResult, StateMachine } from './state/state-machine.ts'
import type { PartitionState } from './state/topics/topics.ts'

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
  readonly trimGuard: TrimGuard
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
  private readonly storageFullThrottle: LogThrottle
  /** The last difference from the state of another broker. */
  private divergence: LogloomError | undefined

  constructor(options: EngineOptions, machine: StateMachine) {
    const settings = inheritRetention(
      { ...defaultBrokerSettings, ...options.settings },
      () => machine.topics.longRetention,
    )
    this.options = options
    this.settings = settings
    this.machine = machine
    const { signal } = this.stopping
    // Each tail check adds a listener.
    setMaxListeners(0, signal)
    const onFatal = (error: Error): void => this.fail(error)
    const propose = (command: Command): Promise<ProposalResult> => proposeOne(this, command)
    this.tasks = new BackgroundTasks(options.clock, options.logger, signal)
    this.barrier = new ReadBarrier(this)
    this.memberWatch = new MemberWatch(options.defer)
    this.hashes = new HashChecks(machine.applied)
    this.storageFullThrottle = new LogThrottle(options.clock)
    const { barrier, tasks } = this

    const storage = assembleStorage({
      options,
      settings,
      machine,
      barrier,
      pauseApply: () => this.applier.pause(),
      onCorruption: (lsn, detail) => this.reportCorruption(lsn, detail),
      onFatal,
    })
    this.cache = storage.cache
    this.reader = storage.reader
    this.persister = storage.persister
    this.checkpointer = storage.checkpointer

    const apply = assembleApply({
      options,
      settings,
      machine,
      barrier,
      persister: storage.persister,
      peers: () => this.peers(),
      propose,
      events: this.applyEvents(),
    })
    this.levels = apply.levels
    this.clockGuard = apply.clockGuard
    this.timelines = apply.timelines
    this.applier = apply.applier
    this.proposer = apply.proposer
    this.checkClock = clockTask(apply.clockGuard, options)

    const parts = assembleMaintenance({
      options,
      settings,
      machine,
      storage,
      apply,
      barrier,
      tasks,
      propose,
      isLeader: () => this.isLeader,
      logBytes: () => this.logBytes,
      lastCorruption: () => Math.max(-1, ...this.corruptRanges.keys()),
      onFatal,
      signal,
    })
    this.space = parts.space
    this.heapGate = parts.heapGate
    this.liveBatches = parts.liveBatches
    this.window = parts.window
    this.trimGuard = parts.guard
    this.mirrorContext = parts.mirrorContext
    this.mirroring = parts.mirroring
    this.uploader = parts.uploader
    this.trimmer = parts.trimmer
    this.logOperations = parts.logOperations
    this.maintenance = parts.maintenance
    this.unsubscribe = this.subscribe()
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

  /** Observes the state machine, the fence and the chain. @returns a function that stops observing the chain */
  private subscribe(): () => void {
    const { fence, diverged, log } = this.options
    const { signal } = this.stopping
    this.machine.onHashSample = (sample, session) => this.compareHash(sample, session)
    for (const fatal of [fence?.signal, diverged])
      fatal?.addEventListener('abort', () => this.fail(fatal.reason as Error), { signal })
    return log.onChain(() => {
      this.applier.onChainChanged()
      this.logOperations.onChainChanged()
      this.mirroring.onChainChanged()
      this.tasks.onLogMoved()
    })
  }

  private applyEvents(): ApplyEvents {
    return {
      beforeReopen: () => this.beforeReopen(),
      onCommitted: (lsn, entry, ms, index) => this.onCommitted(lsn, entry, ms, index),
      onFull: cause => this.onFull(cause),
      hold: (lsn, entry) => this.mirroring.hold(lsn, entry),
      onWholeEntry: (lsn, bytes, parsed) => {
        const isWanted = this.listeners.size > 0 && !hasOnlyOldBatches(parsed)
        if (isWanted) this.cache.put(lsn, [bytes], bytes.length)
      },
      onApplied: result => this.onApplied(result),
      onProgress: () => this.wakeReaders(),
      onLost: (from, to) => this.onLost(from, to),
      onFatal: error => this.fail(error),
    }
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

  private onLost(from: number, to: number): void {
    if (!isPromotionGap(this.options.log.chain, from))
      this.reportCorruption(from, `positions up to ${to} are lost; offsets jumped`)
    if (!this.isClosing) this.proposer.onSessionLost()
  }

  private onFull(cause: Error): void {
    this.space.onRefused()
    // Queued records would take the headroom that is about to be released.
    if (this.space.gate.isFull) this.proposer.rejectQueued(addsRecords, cause)
    if (this.storageFullThrottle.isDue)
      this.options.logger?.warn({ code: 'STORAGE_FULL' }, `writes are rejected: ${cause.message}`)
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
    this.tasks.onLogMoved()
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
