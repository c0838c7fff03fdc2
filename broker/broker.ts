// The broker core: one log, one state machine, many topics. It assembles the engine (architecture.md 5) and is the API
// that the gateway calls. It knows nothing about sockets or how the log stores data.
//
// A write's result comes from apply. Reads that follow `sync` are linearizable.

import { setMaxListeners } from 'node:events'
import { acceptedLossEndOf, holesMax, lastSegment } from '../loglets/chain.ts'
import type { Lsn } from '../loglets/contract.ts'
import { backendOf } from '../loglets/durability.ts'
import type { Clock, Random } from '../loglets/ports/ports.ts'
import { ForeignSealError } from '../loglets/virtual-log/foreign-seal.ts'
import { NotOwnerError } from '../loglets/virtual-log/ownership.ts'
import { abortable, sleepUnless } from '../wire/async/abortable.ts'
import { errorTable, LogloomError } from '../wire/errors.ts'
import type { SwitchCheck } from '../wire/responses/log.ts'
import { isInternalTopicName } from '../wire/topic-name.ts'
import { Applier } from './engine/applier.ts'
import {
  type BrokerOptions,
  type BrokerSettings,
  defaultBrokerSettings,
  type EngineOptions,
} from './engine/broker-options.ts'
import { finishStoreCheck } from './engine/check-store.ts'
import { CheckpointUploader } from './engine/checkpoints/checkpoint-uploader.ts'
import { Checkpointer, firstScrubMs, scrubIntervalMs } from './engine/checkpoints/checkpointer.ts'
import { loadState, restoreEmptyStore } from './engine/checkpoints/load-state.ts'
import { deleteBatchesMax, LogTrimmer } from './engine/checkpoints/log-trimmer.ts'
import { lagFrom, lagRecords } from './engine/group-lag.ts'
import { GroupWatch } from './engine/group-watch.ts'
import { HashChecks, hashCheckEvery } from './engine/hash-checks.ts'
import { Healer, isUnavailable } from './engine/healer.ts'
import {
  corruptionFindings,
  logFindings,
  stallFindings,
  storeFindings,
  transactionFindings,
} from './engine/health-findings.ts'
import { createHeartbeat } from './engine/heartbeats.ts'
import { finalizeCheckMs, LevelGate } from './engine/level-gate.ts'
import { chainLimitFindings, stateLimitFindings } from './engine/limit-findings.ts'
import {
  type LogDescription,
  LogOperations,
  operatorError,
  type SwitchResult,
} from './engine/log-operations.ts'
import { MemberWatch } from './engine/member-watch.ts'
import { runWithApplyPaused } from './engine/paused-scan.ts'
import { Persister } from './engine/persister.ts'
import { type ProposalResult, Proposer } from './engine/proposer.ts'
import { LiveBatches } from './engine/read/live-batches.ts'
import { type PastResult, pastResult } from './engine/read/past-read.ts'
import type { PlannedReads } from './engine/read/planned-reads.ts'
import {
  type GapItem,
  type OffsetSpec,
  Reader,
  type ReadOptions,
  type ReadResult,
} from './engine/read/reader.ts'
import { nearTailMs, TailCache } from './engine/read/tail-cache.ts'
import type { TimedOffset } from './engine/read/time-search.ts'
import { RemoteGaps } from './engine/remote-gaps.ts'
import type { MovedSegment, MoveOptions } from './engine/segment-moves.ts'
import { addsRecords } from './engine/space/space-gate.ts'
import { SpaceMonitor } from './engine/space/space-monitor.ts'
import { followTail } from './engine/tail-follower.ts'
import { TailTimeout } from './engine/tail-timeout.ts'
import { clockFindings } from './engine/time/clock-findings.ts'
import { ClockGuard, clockCheckMs, skewMsMax } from './engine/time/clock-guard.ts'
import { clockTask, loadClockState } from './engine/time/clock-task.ts'
import { waitForLogTime } from './engine/time/stale-log-time.ts'
import { type VerifyResult, verifyLog } from './engine/verify-log.ts'
import { logUnexpected, unavailableCodes } from './host/background-proposals.ts'
import { BackgroundTasks, type Task, taskDone } from './host/background-tasks.ts'
import { type BrokerHealth, type Finding, summarizeHealth, unavailable } from './host/health.ts'
import { LogThrottle } from './host/log-throttle.ts'
import type { CleaningStats } from './maintenance/cleaner/cleaner.ts'
import { Maintenance } from './maintenance/maintenance.ts'
import type { TieringState } from './maintenance/tiering/tiering.ts'
import { packImage, type SnapshotImage } from './snapshot/image.ts'
import { copyState } from './snapshot/state-copy.ts'
import type { ApplicationMachine, StateApplication } from './state/application.ts'
import { TrackedStore } from './state/checkpoints/tracked-store.ts'
import type { Command } from './state/commands.ts'
import { coordinatorOf } from './state/coordinator.ts'
import { type EncodedEntry, hasOnlyOldBatches, recordsIn } from './state/entry/entry.ts'
import {
  batchesRebalances,
  cleaningLevel,
  delaysLevel,
  featureLevel,
  longRunLevel,
  lowestLevel,
  scaleOutLevel,
} from './state/feature-level.ts'
import type { Claim } from './state/groups/claim.ts'
import type { Group } from './state/groups/group.ts'
import type { GroupConfig } from './state/groups/group-configs.ts'
import { type MemberView, memberViewOf } from './state/groups/member-view.ts'
import type { Producer, Producers } from './state/producers/producers.ts'
import type { SecurityView } from './state/security/security-registry.ts'
import type { Session } from './state/sessions.ts'
import { addTo, removeFrom } from './state/set-map.ts'
import { type ShareGroup, topicPartitionKey } from './state/share/share-group.ts'
import { unfinishedRecordsMax } from './state/share/share-partition.ts'
import { type HashSample, stateVersion } from './state/state-hash.ts'
import type { ApplyResult, StateMachine } from './state/state-machine.ts'
import type { PastRange } from './state/topics/past.ts'
import { isInvisibleStream, type StreamIndex } from './state/topics/stream-topics.ts'
import {
  type IndexEntry,
  isHidden,
  type PartitionState,
  type TopicState,
} from './state/topics/topics.ts'
import type { TransactionRegistry } from './state/transactions/registry.ts'

const replayReadBytes = 4 << 20
/** Longer than a failover takes. */
const tailTimeoutMs = 3000
const unavailableRetryMs = 50
const corruptRangesMax = 1000
const storeCheckRetryMs = 10_000
/** The commands that are throttled while the state store is behind. */
const batchCommands: ReadonlySet<Command['type']> = new Set([
  'produce',
  'publish',
  'relocate',
  'restoreBatches',
])
const storeRetryAfterMs = 250

export class Broker {
  readonly settings: BrokerSettings
  /** The state right after replay, before this process wrote anything. A rebuilt state must equal it. */
  replayed = { applied: 0, hash: '' }
  /** The feature level that all members support. New commands and formats are gated on it. */
  readonly levels: LevelGate
  /** The times that deadlines are set and checked with, and whether the system clock is doubted. */
  readonly clockGuard: ClockGuard
  private readonly options: BrokerOptions
  private readonly machine: StateMachine
  private readonly cache: TailCache
  private readonly applier: Applier
  private readonly proposer: Proposer
  private readonly persister: Persister
  private readonly reader: Reader
  private readonly liveBatches: LiveBatches
  private readonly logOperations: LogOperations
  private readonly tasks: BackgroundTasks
  private readonly checkpointer: Checkpointer
  private readonly uploader: CheckpointUploader
  private readonly trimmer: LogTrimmer
  private readonly maintenance: Maintenance
  private readonly space: SpaceMonitor
  private readonly checkClock: () => Promise<void>
  private readonly healer: Healer
  private readonly tailTimeout: TailTimeout
  private readonly memberWatch: MemberWatch
  private readonly shareWatch = new GroupWatch()
  private readonly hashes: HashChecks
  private readonly unavailableThrottle: LogThrottle
  private readonly listeners = new Map<PartitionState, Set<() => void>>()
  private readonly corruptRanges = new Map<number, string>()
  private readonly unsubscribe: () => void
  private readonly stopping = new AbortController()
  /** Background loops, which run until `stopping` is aborted. */
  private readonly loops: Promise<void>[] = []
  private opened = false
  private failure: Error | undefined
  private closing: Promise<void> | undefined
  private withdrawal: 'stalled' | 'removed' | undefined
  /** When the running tail check began. */
  private tailCheckAt: number | undefined
  private runningSync: Promise<void> | undefined
  private queuedSync: Promise<void> | undefined

  private constructor(options: EngineOptions, machine: StateMachine) {
    const settings = { ...defaultBrokerSettings, ...options.settings }
    const { log, clock, clockSource, defer, readOnly } = options
    const onFatal = (error: Error): void => this.fail(error)
    this.options = options
    // Each tail check adds a listener.
    setMaxListeners(0, this.stopping.signal)
    this.settings = settings
    this.machine = machine
    this.levels = new LevelGate({
      machine,
      node: options.nodeId,
      sessions: () => this.peers(),
      members: options.members ?? (() => []),
      onLevel: options.onLevel ?? (() => {}),
    })
    options.log.gateFillerMarkers(() =>
      this.levels.findError(
        `copying a segment with over ${holesMax} ranges of fillers`,
        longRunLevel,
      ),
    )
    this.tasks = new BackgroundTasks(clock, options.logger, this.stopping.signal)
    this.clockGuard = new ClockGuard({
      clock,
      machine,
      jumpMaxMs: settings.clockJumpMaxMs,
      peers: settings.shared ? clockSource && (() => clockSource.peerClocks()) : () => [],
      session: () => machine.sessions.live.get(this.proposer.sessionId ?? -1),
      propose: command => this.propose(command),
    })
    this.checkClock = clockTask(this.clockGuard, options)
    this.cache = new TailCache(settings.tailCacheBytes)
    this.reader = new Reader({
      log,
      topics: machine.topics,
      history: machine.transactions.history,
      cache: this.cache,
      // Other readers near the tail would fetch the same batches from another node.
      cachesAfter: settings.shared ? () => machine.logTime - nearTailMs : undefined,
      onCorruption: (lsn, detail) => this.reportCorruption(lsn, detail),
      onTrimmed: readOnly && (lsn => readOnly.onTrimmed(lsn)),
      sync: () => this.sync(),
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
    this.unavailableThrottle = new LogThrottle(clock)
    this.memberWatch = new MemberWatch(defer)
    this.healer = new Healer({
      log,
      clock,
      random: options.random,
      onError: (error, index) => this.logUnavailable(index, error),
    })
    this.tailTimeout = new TailTimeout({
      clock,
      timeoutMs: tailTimeoutMs,
      problem: () => this.healer.problem,
      signal: this.stopping.signal,
    })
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
      onProgress: () => this.wakeReaders(),
      beforeSegment: end => this.beforeSegment(end),
      beforeLost: async (from, to) => {
        remoteGaps.confirm(log.chain, from, to)
        await this.beforeLost(to)
        await remoteGaps.rejectMissing(log, from, to)
      },
      onLost: (from, to) =>
        this.reportCorruption(from, `positions up to ${to} are lost; offsets jumped`),
      onFatal,
      onUnavailable: error => this.backOffAndRefresh(error),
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
      stamp: () => this.clockGuard.stamp(),
      batchesRebalances: commands => batchesRebalances(commands, () => this.peers()),
      hasHeads: () => settings.shared && this.levels.has(scaleOutLevel),
      withOpen: () => [...this.levels.finalizeCommands(), ...this.clockGuard.openCommands()],
      beforeReopen: () => this.beforeReopen(),
      onCommitted: (lsn, entry, ms, index) => this.onCommitted(lsn, entry, ms, index),
      onStage: (stage, ms, commands) => options.observe?.produced?.(stage, ms, commands),
      onFatal,
      onFull: cause => {
        const { message } = cause
        this.space.onRefused()
        // Queued records would take the headroom that is about to be released.
        if (this.isFull) this.proposer.rejectQueued(addsRecords, cause)
        if (storageFullThrottle.isDue)
          options.logger?.warn({ code: 'STORAGE_FULL' }, `writes are rejected: ${message}`)
      },
      onUnavailable: (index, cause) => this.healer.heal(index, cause.message),
    })
    this.checkpointer = new Checkpointer({ ...options, machine, persister: this.persister })
    this.space = new SpaceMonitor({
      ...options,
      checkpointer: this.checkpointer,
      persister: this.persister,
      machine,
      proposer: this.proposer,
      logBytes: () => this.logBytes,
      reclaim: () => this.maintenance.scheduleCheck(),
    })
    this.liveBatches = new LiveBatches(machine, clock)
    const core = {
      machine,
      liveBatches: this.liveBatches,
      backlogBytes: () => this.proposer.backlogBytes,
      propose: (command: Command) => this.propose(command),
    }
    this.uploader = new CheckpointUploader({
      ...options,
      settings,
      machine,
      checkpointer: this.checkpointer,
      sessionId: () => this.proposer.sessionId,
      sync: () => this.sync(),
    })
    this.trimmer = new LogTrimmer({
      ...options,
      ...core,
      checkpointer: this.checkpointer,
      persister: this.persister,
      uploader: this.uploader,
      isFull: () => this.isFull,
      sync: () => this.sync(),
    })
    this.logOperations = new LogOperations({
      ...core,
      log,
      clock,
      checkSpec: async spec => {
        this.levels.requireSpec(spec)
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
      time: () => this.time,
      downtime: () => this.clockGuard.downtime,
      space: this.space,
      trimmer: this.trimmer,
      logOperations: this.logOperations,
      now: () => this.now,
      isLeader: () => this.isOldest,
      sync: () => this.sync(),
      canClean: () => this.isOldest && lowestLevel(this.peers()) >= cleaningLevel,
    })
    const fenced = options.fence?.signal
    const { signal } = this.stopping
    fenced?.addEventListener('abort', () => onFatal(fenced.reason as Error), { signal })
    this.unsubscribe = log.onChain(() => {
      this.applier.onChainChanged()
      this.logOperations.onChainChanged()
    })
  }

  /** Loads the state, replays the rest of the log, and opens a session. @throws if the state cannot catch up */
  static async open(given: BrokerOptions): Promise<Broker> {
    const options = { ...given, store: new TrackedStore(given.store, given.defer) }
    await restoreEmptyStore(options)
    for (let start = Math.max(options.log.trimPoint, options.replayStart ?? 0); ; ) {
      const broker = new Broker(options, await loadState(options, start))
      try {
        options.fence?.signal.throwIfAborted()
        await broker.space.state?.load()
        await broker.replay()
        await broker.checkpointAfterLoss()
        await options.clockSource?.refreshClocks()
        if (!broker.isReadOnly) broker.clockGuard.start(loadClockState(options, broker.machine))
        await broker.proposer.open()
      } catch (error) {
        const cause = broker.failure ?? error
        await broker.abandon(cause as Error)
        // Another node trimmed the log during the replay.
        const isBehind = cause instanceof LogloomError && cause.code === 'STATE_BEHIND'
        if (!isBehind) throw cause
        start = Number(cause.details.start)
        continue
      }
      broker.logOperations.onChainChanged()
      broker.startLoops()
      await broker.startClockTask()
      options.checkpoints?.offer(
        async (past, acceptsStore = false) => {
          // The trimming broker waits for this node, so that this node does not fall behind the trim point.
          await broker.applier.appliedUpTo(past)
          return broker.checkpointer.cover(past, acceptsStore)
        },
        () => broker.machine.applied,
        () => broker.machine.meter.total,
      )
      const mayBeStale = broker.isMetered || broker.time - broker.machine.logTime > skewMsMax
      if (broker.settings.shared && mayBeStale && !broker.isReadOnly)
        await waitForLogTime({
          machine: broker.machine,
          clock: options.clock,
          now: broker.time,
          sessionTimeoutMs: broker.settings.sessionTimeoutMs,
          hasFailed: () => broker.failure !== undefined,
        })
      return broker
    }
  }

  /** Total size of the pending proposals. */
  get backlogBytes(): number {
    return this.proposer.backlogBytes
  }

  /** How long writes or a tail check have made no progress. Infinite while the state cannot be stored. */
  get stalledMs(): number {
    if (this.persister.stalled) return Number.POSITIVE_INFINITY
    return Math.max(this.proposer.stalledMs, this.tailCheckMs)
  }

  /** A broker that refuses clients must not be a coordinator or the maintenance leader, so it ends its session. */
  setWithdrawal(reason: 'stalled' | 'removed' | undefined): void {
    this.withdrawal = reason
    // Other brokers expire the session of one that cannot append.
    if (reason === undefined || this.proposer.backlogBytes > 0) return
    void this.endSession()
  }

  private get tailCheckMs(): number {
    return this.tailCheckAt === undefined ? 0 : this.options.clock.now() - this.tailCheckAt
  }

  /** The bytes in flight that saturate the open segment; 0 if unknown. */
  get saturatingBytes(): number {
    return this.options.log.copyBytes
  }

  /** See {@link Persister.unstoredRowBytes}. */
  get unstoredRowBytes(): number {
    return this.persister.unstoredRowBytes
  }

  get tailCacheBytes(): number {
    return this.cache.bytes
  }

  get applied(): number {
    return this.machine.applied
  }

  get tail(): number {
    return this.applier.tail
  }

  /** Size of the live batches, and of all untrimmed log entries. */
  get logBytes(): { readonly live: number; readonly total: number } {
    return { live: this.machine.topics.bytes, total: this.maintenance.cleaner.logBytes }
  }

  get cleaning(): Readonly<CleaningStats> {
    return this.maintenance.cleaner.stats
  }

  /** Failures per maintenance task since startup. */
  get jobFailures(): ReadonlyMap<string, number> {
    return this.tasks.failures
  }

  /** Tiering status; undefined without `tierTo`. */
  get tieringState(): TieringState | undefined {
    return this.maintenance.tiering?.state
  }

  get liveSessions(): number {
    return this.machine.sessions.live.size
  }

  /** Number of corrupt or lost ranges found since startup. */
  get damagedRanges(): number {
    return this.corruptRanges.size
  }

  /**
   * Appends a command to the log, and resolves with its decision once it is applied.
   * @throws THROTTLED, STORAGE_FULL, SHUTTING_DOWN, MESSAGE_TOO_LARGE, UNSUPPORTED_VERSION (no effect); OUTCOME_UNKNOWN
   */
  propose(command: Command): Promise<ProposalResult> {
    const { readOnly } = this.options
    if (readOnly?.allows(command) === false) return Promise.reject(readOnly.writeError())
    // Without heartbeats, another broker becomes the maintenance leader. Other changes can wait in memory, up to a
    // limit.
    const needsStore = addsRecords(command) || command.type === 'stamp'
    if (this.persister.stalled && (needsStore || this.persister.isBehind))
      return Promise.reject(
        new LogloomError(
          'STORAGE_FULL',
          'cannot write to the state store: the data disk is full or failing',
        ),
      )
    const isBulk = command.type === 'application' ? command.isBulk : batchCommands.has(command.type)
    if (isBulk && this.persister.isBehind)
      return Promise.reject(
        new LogloomError(
          'THROTTLED',
          'the state store has fallen behind the log: the data disk is too slow',
          { retryAfterMs: storeRetryAfterMs },
        ),
      )
    this.logOperations.onProposal()
    try {
      const marked = this.machine.applications.markInline(command)
      const noSpace = this.space.gate.admit(marked)
      if (noSpace !== undefined) return Promise.reject(noSpace)
      return this.proposer.propose(this.levels.admit(marked))
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** The state of an application. Call {@link fresh} first for a linearizable read. */
  machineOf<M extends ApplicationMachine>(application: StateApplication<M>): M {
    return this.machine.applications.machineOf(application)
  }

  /** Runs an application's task until the broker closes. A read-only broker runs none. */
  startJob(task: Task): void {
    if (!this.isReadOnly) this.loops.push(this.tasks.add(task))
  }

  get isReadOnly(): boolean {
    return this.options.readOnly !== undefined
  }

  /** Applications use this clock and {@link random}, so that they can be simulated. */
  get clock(): Clock {
    return this.options.clock
  }

  get random(): Random {
    return this.options.random
  }

  /** The `unfinishedMax` for `acquireRecords`; undefined while an older broker counts delayed records as locked. */
  get unfinishedMax(): number | undefined {
    return lowestLevel(this.peers()) >= delaysLevel ? unfinishedRecordsMax : undefined
  }

  /** The other brokers' sessions. Excludes this node's unclosed session from a previous run. */
  private *peers(): Iterable<Session> {
    for (const session of this.machine.sessions.live.values())
      if (session.node !== this.options.nodeId) yield session
  }

  /** Ends the sessions of brokers that are known to have stopped, without waiting for their timeout. */
  async endSessions(hasStopped: (node: string) => boolean): Promise<void> {
    for (const { id, next, node } of this.peers())
      if (hasStopped(node)) await this.proposer.propose({ type: 'expire', session: id, next })
  }

  /** A read barrier: checks the log's tail and waits until it is applied. Concurrent callers share one check. */
  sync(): Promise<void> {
    // A check in flight may have started before a write that the caller has seen, so join the next one.
    this.queuedSync ??= (this.runningSync ?? Promise.resolve())
      .catch(() => {})
      .then(() => {
        this.queuedSync = undefined
        this.runningSync = this.syncOnce()
        return this.runningSync
      })
    return this.queuedSync
  }

  /** Like {@link sync}, for client requests. @throws LOG_UNAVAILABLE on timeout, if reconfiguring does not help */
  fresh(): Promise<void> {
    return this.tailTimeout.wait(this.sync())
  }

  /** The producer with this id, unless it has expired. */
  producer(id: number): Producer | undefined {
    return this.machine.producers.get(id)
  }

  /** The sequence state of each producer in the partitions that it has written to. */
  producerLanes(): ReturnType<Producers['allLanes']> {
    return this.machine.producers.allLanes()
  }

  topicByName(name: string): TopicState | undefined {
    return this.machine.topics.byName.get(name)
  }

  topicById(id: number): TopicState | undefined {
    const topic = this.machine.topics.byId.get(id)
    if (topic === undefined || isHidden(topic)) return undefined
    return isInternalTopicName(topic.name) || isInvisibleStream(topic) ? undefined : topic
  }

  /** `name` is that of its topic. The other lookups by name never return a stream. */
  streamByName(name: string): TopicState | undefined {
    const topic = this.streams.byName.get(name)
    return topic === undefined || isInvisibleStream(topic) ? undefined : topic
  }

  get streams(): Omit<StreamIndex, 'add' | 'remove'> {
    return this.machine.topics.streams
  }

  /** The other lookups never return an application's internal topic. */
  internalTopic(name: string): TopicState | undefined {
    return this.machine.topics.internal.get(name)
  }

  topics(): Iterable<TopicState> {
    return this.machine.topics.byName.values()
  }

  /** Resolves a start position to an offset, now or as of `past`. See {@link Reader.offsetAt}. */
  offsetAt(
    topicId: number,
    partition: number,
    at: OffsetSpec,
    past?: PastRange,
  ): number | Promise<number> {
    return this.reader.offsetAt(topicId, partition, at, past)
  }

  /** The index entries of a partition from an offset on. Valid until the next entry is applied. */
  entriesFrom(state: PartitionState, offset: number): Iterable<IndexEntry> {
    return this.machine.topics.entriesFrom(state, offset)
  }

  /** An intermediate offset for deleting records below `before`, if there are too many batches for one command. */
  stepBelow(topicId: number, partition: number, before: number): number | undefined {
    const { topics } = this.machine
    const state = topics.partition(topicId, partition)
    if (state === undefined || before > state.next) return undefined
    let seen = 0
    for (const { base } of topics.entriesFrom(state, state.start)) {
      if (base >= before) return undefined
      if (deleteBatchesMax.isExceededBy(++seen)) return base
    }
    return undefined
  }

  /**
   * The size of the batch at an offset, which a read returns whole. To save the index lookup, it is 0 for a topic with
   * the default size limit.
   */
  batchBytesAt(topicId: number, partition: number, offset: number): number {
    const { topics } = this.machine
    if (topics.byId.get(topicId)?.config['max.message.bytes'] === undefined) return 0
    const state = topics.partition(topicId, partition)
    if (state === undefined || offset >= state.next) return 0
    return topics.floor(state, offset)?.length ?? 0
  }

  /** See {@link Reader.past}. */
  past(topicId: number, partition: number, position: number): PastRange {
    return this.reader.past(topicId, partition, position)
  }

  /** See {@link pastResult}. @throws UNKNOWN_TOPIC if the topic was deleted during the read */
  asOf(topicId: number, partition: number, position: number, read: ReadResult): PastResult {
    const past = { topics: this.machine.topics, history: this.machine.transactions.history }
    return pastResult(past, this.reader.partition(topicId, partition), position, read)
  }

  /** See {@link Reader.lostBetween}. */
  lostBetween(topicId: number, partition: number, from: number, to: number): readonly GapItem[] {
    return this.reader.lostBetween(topicId, partition, from, to)
  }

  /** See {@link Reader.recordAtTime}. */
  recordAtTime(
    state: PartitionState,
    time: number | 'newest',
    uncommitted: boolean,
  ): Promise<TimedOffset | undefined> {
    return this.reader.recordAtTime(state, time, uncommitted)
  }

  /** Reads many partitions together. */
  get plannedReads(): PlannedReads {
    return this.reader.planned
  }

  /** See {@link Reader.read}. */
  read(
    topicId: number,
    partition: number,
    from: number,
    maxBytes: number,
    until?: number,
    options?: ReadOptions,
  ): ReadResult | Promise<ReadResult> {
    return this.reader.read(topicId, partition, from, maxBytes, until, options)
  }

  /** See {@link Reader.uncachedAt}. */
  uncachedAt(state: PartitionState, offset: number): IndexEntry | undefined {
    return this.reader.uncachedAt(state, offset)
  }

  /** Returns a predicate for whether an open transaction has a pending offset commit for the group and a partition. */
  pendingOffsets(group: string): (topicId: number, partition: number) => boolean {
    return this.machine.transactions.pendingOffsets(group)
  }

  /** The transactions of producers with a transactional id. */
  get transactions(): Pick<TransactionRegistry, 'get' | 'all' | 'open' | 'openAt' | 'openCount'> {
    return this.machine.transactions.registry
  }

  /** The producer with this transactional id, which must include its principal prefix. */
  producerNamed(transactionalId: string): Producer | undefined {
    return this.machine.producers.named(transactionalId)
  }

  /** Calls `listener` when the partition's bounds or its topic's partitions change. Call the result to unsubscribe. */
  onAppend(topicId: number, partition: number, listener: () => void): () => void {
    const state = this.reader.partition(topicId, partition)
    addTo(this.listeners, state, listener)
    return () => removeFrom(this.listeners, state, listener)
  }

  /** The consumer group with this name, if it exists. */
  group(name: string): Group | undefined {
    return this.machine.groups.registry.byName.get(name)
  }

  /** Captures the state for a snapshot. `security` includes API keys, ACLs and quotas. @throws LIMIT_EXCEEDED */
  async captureImage(security: boolean): Promise<SnapshotImage> {
    const { clock, defer } = this.options
    const options = { clock, defer, pauseApply: () => this.applier.pause() }
    return packImage(await runWithApplyPaused(copyState(this.machine, security), options))
  }

  /** Topics that are being restored and are not yet visible to clients. */
  hiddenTopics(): Iterable<TopicState> {
    return this.machine.topics.hidden.values()
  }

  /** Topics created by a restore, hidden or not, by their index in the archive. */
  restoredTopics(restore: string): ReadonlyMap<number, TopicState> {
    return this.machine.restores.topicsOf(restore)
  }

  /** See {@link memberViewOf}. */
  memberView(group: string, memberId: string, claims?: ReadonlySet<Claim>): MemberView | undefined {
    return memberViewOf(this.group(group), memberId, this.machine.topics, claims)
  }

  groups(): Iterable<Group> {
    return this.machine.groups.registry.byName.values()
  }

  /** Groups whose members use Kafka's classic group protocol. */
  classicGroups(): Iterable<Group> {
    return this.machine.groups.registry.classic
  }

  /** Changes whenever a group's coordinator may have changed. */
  get term(): number {
    return this.machine.sessions.term
  }

  /** The Kafka coordinator for a group or transactional id; undefined while no broker has a session. */
  coordinator(name: string): { readonly node: string; readonly isSelf: boolean } | undefined {
    const found = coordinatorOf(this.machine.sessions, name)?.session
    if (found === undefined) return undefined
    return { node: found.node, isSelf: found.id === this.proposer.sessionId }
  }

  /**
   * True on the maintenance leader, which has the oldest session, runs the cluster-wide tasks and reports their
   * metrics.
   */
  get isOldest(): boolean {
    return this.machine.sessions.isOldest(this.proposer.sessionId)
  }

  /**
   * Calls `listener` when the member's assignment changes or it leaves the group. The listener returns the number of
   * partitions that it checked. Returns a function that removes the listener.
   */
  onMember(group: string, memberId: string, listener: () => number): () => void {
    return this.memberWatch.on(group, memberId, listener)
  }

  /** The configs of the groups that have any, by name. */
  get groupConfigs(): ReadonlyMap<string, GroupConfig> {
    return this.machine.groupConfigs.byName
  }

  /** The share group with this name, if it exists. */
  shareGroup(name: string): ShareGroup | undefined {
    return this.machine.shares.registry.byName.get(name)
  }

  shareGroups(): Iterable<ShareGroup> {
    return this.machine.shares.registry.byName.values()
  }

  /** The share group's unfinished records in the partition: undelivered, locked, or awaiting redelivery. */
  shareLag(group: ShareGroup, topicId: number, partition: number): number {
    const share = group.partitions.get(topicPartitionKey(topicId, partition))
    if (share === undefined) return 0
    return share.records.size + this.lagRecords(topicId, partition, share.end)
  }

  /** Whether share groups acquire no records of the topic. */
  isSharePaused(topicId: number): boolean {
    return this.machine.shares.isPaused(topicId)
  }

  /** Calls `listener` when the share group may have new records available. Returns a function that unsubscribes. */
  onShareGroup(name: string, listener: () => void): () => void {
    return this.shareWatch.on(name, listener)
  }

  /** API keys, ACLs and quotas. */
  get security(): SecurityView {
    return this.machine.security.registry
  }

  /** The node that owns the session, if the session is live. */
  nodeOfSession(session: number | undefined): string | undefined {
    return session === undefined ? undefined : this.machine.sessions.live.get(session)?.node
  }

  /** Age of the oldest record at or after `offset`, ms; 0 if there is none. */
  lagMs(topicId: number, partition: number, offset: number): number {
    const state = this.reader.partition(topicId, partition)
    const { appendedAt } = lagFrom(this.machine.topics, state, offset)
    return appendedAt === undefined ? 0 : Math.max(0, this.now - appendedAt)
  }

  /** Number of records at or after `offset`. Unlike `lagMs`, it usually needs no index lookup. */
  lagRecords(topicId: number, partition: number, offset: number): number {
    return lagRecords(this.machine.topics, this.reader.partition(topicId, partition), offset)
  }

  /** Log time, or the wall clock if it is ahead, ms. Log time alone stops when there are no writes. */
  get now(): number {
    return this.clockGuard.now
  }

  /** See {@link ClockGuard.confirm}. */
  async confirmTime(time: number): ReturnType<ClockGuard['confirm']> {
    this.levels.require('confirmTime', longRunLevel)
    await this.fresh()
    const result = await this.clockGuard.confirm(time)
    await this.checkClock()
    this.enforceRetention()
    return result
  }

  describeLog(): LogDescription {
    return this.logOperations.describe(
      this.applier.tail,
      segment => this.maintenance.tiering?.isTiered(segment) === true,
    )
  }

  switchLog(spec: string, expectedIndex?: number): Promise<SwitchResult> {
    return this.ifWritable(() => this.logOperations.switchTo(spec, expectedIndex))
  }

  checkSwitch(spec: string): Promise<SwitchCheck> {
    return this.ifWritable(() => this.logOperations.checkSwitch(spec))
  }

  sealLog(): Promise<SwitchResult> {
    return this.ifWritable(() => this.logOperations.switchTo(undefined))
  }

  moveSegment(index: number, spec: string, options: MoveOptions = {}): Promise<MovedSegment> {
    return this.ifWritable(async () => {
      // The operator may shut the old backend down once the last segment has left it.
      const moved = await this.logOperations.moveSegment(index, spec, options)
      await this.uploader.follow()
      return moved
    })
  }

  /** Brings both checkpoints on the backend up to the tail. @throws INVALID_REQUEST if the brokers keep them */
  storeCheckpoint(): Promise<void> {
    return this.ifWritable(() => this.uploader.coverTail())
  }

  /** The checkpoints on the backend, for metrics; undefined if the brokers keep them. */
  get checkpointStats(): { readonly lagBytes: number; readonly uploadedBytes: number } | undefined {
    const { lagBytes } = this.uploader
    const { uploadedBytes } = this.options.log.checkpoints
    return lagBytes === undefined ? undefined : { lagBytes, uploadedBytes }
  }

  trimLog(before: number, force: boolean): Promise<number> {
    return this.ifWritable(() => this.trimmer.trim(before, force))
  }

  /** @throws LOG_LOST on a read-only broker whose records were trimmed, and so could not be verified */
  async verifyLog(): Promise<VerifyResult> {
    const { log, readOnly } = this.options
    const result = await verifyLog(log, this.machine, () => this.fresh())
    for (const { kind, from, detail } of result.damaged)
      if (kind === 'missing') this.reportCorruption(from, detail)
    if (readOnly === undefined) return result
    await this.persister.flush()
    await readOnly.checkNotTrimmed(log, await this.liveBatches.lowest(this.stopping.signal))
    return result
  }

  /** Schedules a retention and compaction check, for example after a topic's configuration has changed. */
  enforceRetention(): void {
    this.maintenance.scheduleCheck()
  }

  stateHash(): { readonly hash: string; readonly applied: number; readonly version: number } {
    return { hash: this.machine.digest(), applied: this.machine.applied, version: stateVersion }
  }

  /** Whether producers are rejected because the log's storage is at its watermark. */
  get isFull(): boolean {
    return this.space.gate.isFull
  }

  /** Whether this broker has found the log's bucket at its quota, which an idle one cannot tell. */
  get isBucketFull(): boolean {
    return this.space.isBucketFull
  }

  /** Whether clients should be sent here. Unlike `health`, it ignores a lack of space and stalled writes. */
  get isReady(): boolean {
    return this.findings().every(({ level, isServing }) => level !== 'unavailable' || isServing)
  }

  private findings(): readonly Finding[] {
    return [
      ...(this.failure === undefined ? [] : [unavailable(`stopped: ${this.failure.message}`)]),
      ...(this.closing === undefined ? [] : [unavailable('the broker is shutting down')]),
      ...storeFindings(this.persister),
      ...this.space.findings(),
      ...clockFindings(
        this.clockGuard,
        this.clock,
        !this.isReadOnly && this.levels.has(longRunLevel),
      ),
      ...(this.healer.problem === undefined ? [] : [unavailable(this.healer.problem)]),
      ...(this.options.readOnly?.findings() ??
        logFindings(this.options.log, this.settings.durableSpec)),
      ...this.maintenance.tierFindings(),
      ...transactionFindings(this.machine, this.now),
      ...corruptionFindings(this.corruptRanges),
      ...(this.options.findings?.() ?? []),
      ...stallFindings(this.applier, this.proposer),
      ...this.tasks.findings(),
      ...this.levels.findings(),
      ...chainLimitFindings(this.options.log),
      ...stateLimitFindings(this.machine),
    ]
  }

  health(): BrokerHealth {
    return {
      ...summarizeHealth(this.findings()),
      tail: this.applier.tail,
      applied: this.machine.applied,
      loglet: this.options.log.chain.segments.at(-1)?.spec ?? 'file',
    }
  }

  /**
   * Graceful shutdown: drains pending proposals, commits the state, and closes the store and the log. Draining ends
   * after `drainMs`, or when `hopeless` is aborted because the log can no longer be written. Idempotent.
   */
  close(
    options: { readonly drainMs?: number; readonly hopeless?: AbortSignal } = {},
  ): Promise<void> {
    this.closing ??= this.shutDown(options.drainMs ?? 10_000, options.hopeless)
    return this.closing
  }

  /** Whether the log's storage charges for each write. */
  private get isMetered(): boolean {
    return backendOf(lastSegment(this.options.log.chain).spec) === 's3'
  }

  /** Runs an operator's change. @throws READ_ONLY, or as mapped by {@link operatorError} */
  private ifWritable<T>(change: () => Promise<T>): Promise<T> {
    const { readOnly } = this.options
    if (readOnly !== undefined) return Promise.reject(readOnly.writeError())
    return change().catch(error => {
      throw operatorError(error)
    })
  }

  /** Cleans up after a failed `open`. The log and the store stay open. */
  private async abandon(cause: Error): Promise<void> {
    this.applier.stop(cause)
    this.unsubscribe()
    this.stopping.abort()
    this.healer.stop()
    await this.persister.close()
  }

  /** The first check precedes the clients' writes, which need the session's stamps to count. */
  private async startClockTask(): Promise<void> {
    if (this.isReadOnly) return
    await this.checkClock().catch(this.tasks.reporterOf('clock-check').failed)
    this.loops.push(this.tasks.every('clock-check', clockCheckMs, this.checkClock))
  }

  private startLoops(): void {
    this.opened = true
    const { machine, settings, proposer, applier, tasks } = this
    const { clock, log } = this.options
    const { signal } = this.stopping
    const isWritable = this.options.readOnly === undefined
    const scrub = async (): Promise<void> => {
      await this.checkpointer.scrub(log.trimPoint)
      if (isWritable) await this.uploader.scrub()
      if (settings.shared) await this.trimmer.announce()
    }
    this.loops.push(
      ...this.maintenance.start(signal),
      ...(isWritable ? [...this.uploader.start(tasks), this.space.run(tasks, signal)] : []),
      tasks.every('checkpoint-scrub', scrubIntervalMs, scrub, firstScrubMs),
    )
    if (this.options.needsStoreCheck === true) {
      const check = (): Promise<unknown> =>
        abortable(
          finishStoreCheck(log, machine.applied, (lsn, detail) =>
            this.reportCorruption(lsn, detail),
          ),
          signal,
        )
      this.loops.push(tasks.every('store-check', storeCheckRetryMs, check, 0))
    }
    if (!settings.shared) return
    const { stampEveryMs, sessionTimeoutMs } = settings
    const heartbeat = createHeartbeat({
      machine,
      clock,
      ownSession: () => proposer.sessionId,
      propose: command => this.propose(command),
      lastSample: () => this.hashes.last,
      stampEveryMs,
      sessionTimeoutMs,
      isGone: this.options.isGone ?? (() => false),
      isMetered: () => this.isMetered,
    })
    this.loops.push(
      followTail(log, applier, clock, this.options.logger, signal),
      tasks.every('session-watch', stampEveryMs, heartbeat),
      tasks.every('feature-level', finalizeCheckMs, async () => {
        for (const command of this.levels.finalizeCommands()) await proposer.propose(command)
        return this.levels.has(featureLevel) ? taskDone : undefined
      }),
    )
  }

  /** Compares another broker's state hash with the local one. Diverged brokers must not both continue (invariant 8). */
  private compareHash(sample: HashSample, session: number): void {
    const { live } = this.machine.sessions
    const own = this.proposer.sessionId
    const others = [...live.keys()].filter(id => id !== own)
    const { same, outvoted } = this.hashes.compare(sample, session, others)
    if (same) return
    const { node = '' } = live.get(session) ?? {}
    const position = sample.at * hashCheckEvery.value
    const error = new LogloomError(
      'STATE_DIVERGED',
      `the state at log position ${position} differs from node ${node}'s: one of them is wrong`,
      { node, position },
    )
    this.options.logger?.error({ code: error.code, node, position }, error.message)
    if (outvoted) this.fail(error)
  }

  /** A withdrawn broker opens a new session only once that is all that it lacks. */
  private async beforeReopen(): Promise<void> {
    const { clock, fence } = this.options
    const { signal } = this.stopping
    const isStuck = (): boolean =>
      this.withdrawal === 'removed' || this.persister.stalled || this.tailCheckMs > tailTimeoutMs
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

  /** Returns the log's tail. Reconfigures the log if its last segment is unavailable. */
  private async checkTail(): Promise<Lsn> {
    const { log } = this.options
    for (;;) {
      const index = log.chain.segments.at(-1)?.index ?? 0
      try {
        const tail = await log.checkTail(this.stopping.signal)
        this.onLogAvailable()
        return tail
      } catch (error) {
        // Another broker has taken over the log, so this one is fenced.
        if (error instanceof ForeignSealError || error instanceof NotOwnerError) this.fail(error)
        if (!isUnavailable(error) || this.stopping.signal.aborted) throw error
        await this.healer.heal(index, (error as Error).message)
      }
    }
  }

  /** Backs off and refreshes the chain, because another broker may have trimmed the unavailable segment. */
  private async backOffAndRefresh(error: Error): Promise<void> {
    const { clock, log } = this.options
    const { applied } = this.machine
    this.logUnavailable(log.chain.segments.findLast(s => s.start <= applied)?.index ?? 0, error)
    await clock.sleep(unavailableRetryMs, this.stopping.signal)
    // If the metastore is down too, the applier's next retry calls this again.
    await log.refresh().catch(() => {})
  }

  /** How much longer background expiry waits because the time is not verified. */
  get doubtMs(): number {
    return this.clockGuard.doubtMs
  }

  /** The broker's jump-protected wall clock, ms since the epoch. */
  get time(): number {
    return this.clockGuard.time
  }

  private onLogAvailable(): void {
    if (this.healer.problem === undefined) return
    this.healer.onSuccess()
    this.unavailableThrottle.reset()
  }

  private logUnavailable(index: number, error: Error): void {
    if (!this.unavailableThrottle.isDue) return
    const code = 'LOG_UNAVAILABLE'
    const { hint } = errorTable[code]
    this.options.logger?.error(
      { code, index, error: error.message, hint },
      'the log is unavailable; retrying',
    )
  }

  private async replay(): Promise<void> {
    const { machine, applier } = this
    const tail = await this.checkTail()
    if (machine.applied > tail)
      throw new LogloomError(
        'LOG_LOST',
        `the state has applied ${machine.applied} positions, but the log ends at ${tail}`,
        {},
        // Only a broker with `storage` has a fence, and its state is a cache.
        this.options.fence && { hint: 'if the bucket was restored, use an empty --data' },
      )
    this.levels.reportLevel()
    this.persister.start()
    applier.advance(tail)
    await applier.appliedUpTo(tail)
    this.replayed = { applied: machine.applied, hash: machine.digest() }
  }

  /**
   * Writes a checkpoint after a lost segment, before any new entry is appended. The segment's effects cannot be
   * replayed, so a state rebuilt from the log alone would assign different offsets to later records.
   */
  private async checkpointAfterLoss(): Promise<void> {
    const { log, logger } = this.options
    const lost = log.lostSegments().findLast(segment => segment.end !== undefined)
    const end = Math.max(lost?.end ?? 0, acceptedLossEndOf(log.chain))
    if (end === 0) return
    if ((await this.checkpointer.newest()) >= end) return
    const { bytes } = await this.checkpointer.write()
    logger?.info({ end, bytes }, 'wrote a checkpoint because earlier log positions are lost')
  }

  private async syncOnce(): Promise<void> {
    if (this.failure !== undefined) throw new LogloomError('SHUTTING_DOWN', this.failure.message)
    this.tailCheckAt = this.options.clock.now()
    let tail: Lsn
    try {
      tail = await this.checkTail()
    } finally {
      this.tailCheckAt = undefined
    }
    this.applier.advance(tail)
    await this.applier.appliedUpTo(tail)
  }

  private onCommitted(lsn: number, entry: EncodedEntry, ms: number, segmentIndex: number): void {
    this.onLogAvailable()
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
    this.options.log.observeTrim(this.machine.meter.trimPoint as Lsn)
    this.levels.reportLevel()
    if (this.settings.shared) this.hashes.sample(this.machine.applied, () => this.machine.digest())
    if (result.opened !== undefined) this.proposer.onOpened(result.opened)
    this.clockGuard.onApplied()
    for (const applied of result.applied) this.proposer.onApplied(applied)
    if (result.applied.length > 0) this.logOperations.onResponse()
    const session = this.proposer.sessionId
    const isClosing = this.closing !== undefined
    if (session !== undefined && !isClosing && !this.machine.sessions.live.has(session))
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

  /** Entries after a volatile segment may be acknowledged only once the stored state covers that segment. */
  private beforeSegment(end: number): Promise<void> | undefined {
    const { log } = this.options
    const volatile = log.volatileSegments().some(s => s.end === end)
    return volatile ? this.persister.flushWithRetry() : undefined
  }

  private reportCorruption(lsn: number, detail: string): void {
    if (this.corruptRanges.has(lsn) || this.corruptRanges.size >= corruptRangesMax) return
    this.corruptRanges.set(lsn, detail)
    this.options.logger?.error({ lsn, detail, code: 'LOG_LOST' }, 'part of the log cannot be read')
  }

  private fail(error: Error): void {
    if (this.failure !== undefined || this.closing !== undefined) return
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
    if (this.opened) this.options.onFatal(error)
  }

  /** Ends this broker's session, so that other brokers can take over its tasks without waiting for the timeout. */
  private async endSession(): Promise<void> {
    const { live } = this.machine.sessions
    const own = live.get(this.proposer.sessionId ?? -1)
    if (!this.settings.shared || own === undefined || live.size === 1) return
    const command = { type: 'expire', session: own.id, next: own.next } as const
    // If this fails, the session times out instead.
    await this.proposer
      .propose(command)
      .catch(logUnexpected(this.options.logger, 'end the session', unavailableCodes))
  }

  private async shutDown(drainMs: number, hopeless?: AbortSignal): Promise<void> {
    const { clock, log, store } = this.options
    this.stopping.abort()
    const deadline = new AbortController()
    const timeout = sleepUnless(clock, drainMs, deadline.signal, hopeless)
    const drained = this.proposer.drain().then(async () => {
      if (this.failure === undefined && this.options.readOnly === undefined)
        await this.uploader.storeBeforeShutdown()
      await this.endSession()
    })
    if (this.failure === undefined) await Promise.race([drained, timeout])
    deadline.abort()
    this.proposer.end(new LogloomError('SHUTTING_DOWN', 'the broker is shutting down'))
    this.healer.stop()
    this.uploader.stop()
    await Promise.all([...this.loops, this.checkpointer.close()])
    this.trimmer.stop()
    await this.logOperations.close()
    this.applier.stop(new LogloomError('SHUTTING_DOWN', 'the broker is shutting down'))
    this.unsubscribe()
    if (this.failure === undefined) await this.persister.close()
    await store.close()
    await log.close()
  }
}
