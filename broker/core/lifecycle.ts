// Starts and stops an engine: replay, the session, the background loops, and the graceful shutdown.

import { CachePool } from '../../loglets/cache/cache-pool.ts'
import { acceptedLossEndOf, lastSegment } from '../../loglets/chain.ts'
import { abortable, sleepUnless } from '../../wire/async/abortable.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { BrokerOptions } from './engine/broker-options.ts'
import { finishStoreCheck } from './engine/check-store.ts'
import { firstScrubMs, scrubIntervalMs } from './engine/checkpoints/checkpointer.ts'
import { loadState, restoreEmptyStore } from './engine/checkpoints/load-state.ts'
import { createHeartbeat } from './engine/heartbeats.ts'
import { finalizeCheckMs } from './engine/level-gate.ts'
import { proposeOne } from './engine/proposal.ts'
import { followTail } from './engine/tail-follower.ts'
import { clockCheckMs, skewMsMax } from './engine/time/clock-guard.ts'
import { loadClockState } from './engine/time/clock-task.ts'
import { waitForLogTime } from './engine/time/stale-log-time.ts'
import { windowCheckMs } from './engine/undo/history-window.ts'
import { Engine } from './engine.ts'
import { logUnexpected, unavailableCodes } from './host/background-proposals.ts'
import { type Task, taskDone } from './host/background-tasks.ts'
import { TrackedStore } from './state/checkpoints/tracked-store.ts'
import { featureLevel } from './state/feature-level.ts'
import { UndoAdmin } from './undo-admin.ts'

const storeCheckRetryMs = 10_000
const historyRetryMsMax = 60_000

export class Lifecycle {
  readonly engine: Engine
  readonly undo: UndoAdmin
  /** The state right after replay, before this process wrote anything. A rebuilt state must equal it. */
  replayed = { applied: 0, hash: '' }
  /** Background loops, which run until the engine stops. */
  private readonly loops: Promise<void>[] = []
  private closing: Promise<void> | undefined

  private constructor(engine: Engine) {
    this.engine = engine
    this.undo = new UndoAdmin(engine)
  }

  /** Loads the state, replays the rest of the log, and opens a session. @throws if the state cannot catch up */
  static async open(given: BrokerOptions): Promise<Lifecycle> {
    const { caches = new CachePool() } = given
    const options = { ...given, caches, store: new TrackedStore(given.store, given.defer) }
    await restoreEmptyStore(options)
    for (let start = Math.max(options.log.trimPoint, options.replayStart ?? 0); ; ) {
      const engine = new Engine(options, await loadState(options, start))
      const lifecycle = new Lifecycle(engine)
      try {
        options.fence?.signal.throwIfAborted()
        options.diverged?.throwIfAborted()
        await engine.space.state?.load()
        await lifecycle.replay()
        await lifecycle.checkpointAfterLoss()
        await options.clockSource?.refreshClocks()
        if (!options.readOnly) engine.clockGuard.start(loadClockState(options))
        await lifecycle.openFirstSession()
        await lifecycle.checkMirror()
      } catch (error) {
        const cause = engine.failure ?? error
        await lifecycle.abandon(cause as Error)
        // Another node trimmed the log during the replay.
        const isBehind = cause instanceof LogloomError && cause.code === 'STATE_BEHIND'
        if (!isBehind) throw cause
        start = Number(cause.details.start)
        continue
      }
      engine.logOperations.onChainChanged()
      lifecycle.startLoops()
      await lifecycle.startClockTask()
      options.checkpoints?.offer(
        async (past, acceptsStore = false) => {
          // The trimming broker waits for this node, so that this node does not fall behind the trim point.
          await engine.applier.appliedUpTo(past)
          return engine.checkpointer.cover(past, acceptsStore)
        },
        () => engine.machine.applied,
        () => engine.machine.meter.total,
      )
      const time = engine.clockGuard.clientTime
      const mayBeStale = lifecycle.isMetered || time - engine.machine.logTime > skewMsMax
      if (engine.settings.shared && mayBeStale && !options.readOnly) {
        await waitForLogTime({
          machine: engine.machine,
          clock: options.clock,
          now: time,
          session: engine.proposer.sessionId,
          sessionTimeoutMs: engine.settings.sessionTimeoutMs,
          hasFailed: () => engine.failure !== undefined,
        })
        // The sessions that have expired no longer count toward the majority.
        await lifecycle.checkClock()
      }
      return lifecycle
    }
  }

  /** Runs an application's task until the broker closes. A read-only broker runs none. */
  startTask(task: Task): void {
    if (!this.engine.options.readOnly) this.loops.push(this.engine.tasks.add(task))
  }

  /** A broker that refuses clients must not be a coordinator or the maintenance leader, so it ends its session. */
  setWithdrawal(reason: 'stalled' | 'removed' | undefined): void {
    this.engine.withdrawal = reason
    // Other brokers expire the session of one that cannot append.
    if (reason === undefined || this.engine.proposer.backlogBytes > 0) return
    void this.endSession()
  }

  /** Ends the sessions of brokers that are known to have stopped, without waiting for their timeout. */
  async endSessions(hasStopped: (node: string, session: number) => boolean): Promise<void> {
    const { engine } = this
    for (const { id, next, node } of engine.peers())
      if (hasStopped(node, id))
        await proposeOne(engine.proposer, { type: 'expire', session: id, next })
  }

  /**
   * Graceful shutdown: drains pending proposals, commits the state, and closes the store and the log. Draining ends
   * after `drainMs`, or when `hopeless` is aborted because the log can no longer be written. Idempotent.
   */
  close(
    options: { readonly drainMs?: number; readonly hopeless?: AbortSignal } = {},
  ): Promise<void> {
    this.engine.isClosing = true
    this.closing ??= this.shutDown(options.drainMs ?? 10_000, options.hopeless)
    return this.closing
  }

  /** Whether the log's storage charges for each write. */
  private get isMetered(): boolean {
    const { chain, registry } = this.engine.options.log
    return registry.properties(lastSegment(chain).spec).metered === true
  }

  /** Cleans up after a failed `open`. The log and the store stay open. */
  private async abandon(cause: Error): Promise<void> {
    const { engine } = this
    engine.applier.stop(cause)
    engine.unsubscribe()
    engine.stopping.abort()
    engine.barrier.healer.stop()
    await engine.mirroring.stop()
    await engine.persister.close()
  }

  /** No client is served before the log is recovered. */
  private async openFirstSession(): Promise<void> {
    const { options, proposer, timelines } = this.engine
    if (!options.readOnly) await timelines.inspect()
    await proposer.open()
    timelines.finishStart()
  }

  /** @throws NODE_FENCED if the mirror was promoted while this broker was down */
  private async checkMirror(): Promise<void> {
    const { engine } = this
    const { mirror, mirrorNotices, promotion } = engine.options.log.chain
    // The old primary's brokers are fenced, and would otherwise stay coordinators until their sessions time out.
    if (promotion !== undefined && !engine.options.readOnly) {
      await this.endSessions((_, session) => session < promotion.position)
    }
    if (mirror === undefined && mirrorNotices === undefined) return
    await engine.mirroring.awaitContact()
    if (engine.failure !== undefined) throw engine.failure
  }

  /** The first check precedes the clients' writes, which need the session's stamps to count. */
  private async startClockTask(): Promise<void> {
    const { engine } = this
    if (engine.options.readOnly) return
    await this.checkClock()
    this.loops.push(engine.tasks.every('clock-check', clockCheckMs, engine.checkClock))
  }

  private checkClock(): Promise<void> {
    const { engine } = this
    return engine.checkClock().catch(engine.tasks.reporterOf('clock-check').failed)
  }

  private startLoops(): void {
    const { engine } = this
    engine.isOpen = true
    const { machine, settings, proposer, applier, tasks } = engine
    const { clock, log } = engine.options
    const { signal } = engine.stopping
    const isWritable = engine.options.readOnly === undefined
    const scrub = async (): Promise<void> => {
      await engine.checkpointer.scrub(log.trimPoint)
      if (isWritable) await engine.uploader.scrub()
      if (settings.shared) await engine.trimmer.announce()
    }
    const keepHistory = async (): Promise<void> => {
      await this.undo.closeIfAbandoned()
      if (isWritable) await engine.window.check()
    }
    this.loops.push(
      tasks.every('history', windowCheckMs, keepHistory, 0, historyRetryMsMax),
      ...engine.maintenance.start(signal),
      ...(isWritable ? [...engine.uploader.start(tasks), engine.space.run(tasks, signal)] : []),
      tasks.every('checkpoint-scrub', scrubIntervalMs, scrub, firstScrubMs),
    )
    if (engine.options.needsStoreCheck === true) {
      const report = engine.reportCorruption.bind(engine)
      const check = (): Promise<unknown> =>
        abortable(finishStoreCheck(log, machine.applied, report), signal)
      this.loops.push(tasks.every('store-check', storeCheckRetryMs, check, 0))
    }
    if (!settings.shared) return
    const { stampEveryMs, sessionTimeoutMs } = settings
    const heartbeat = createHeartbeat({
      machine,
      clock,
      ownSession: () => proposer.sessionId,
      propose: command => proposeOne(engine, command),
      lastSample: () => engine.hashes.last,
      stampEveryMs,
      sessionTimeoutMs,
      isGone: engine.options.isGone ?? (() => false),
      isMetered: () => this.isMetered,
    })
    this.loops.push(
      followTail(log, applier, clock, engine.options.logger, signal),
      tasks.every('session-watch', stampEveryMs, heartbeat),
      tasks.every('leader-check', stampEveryMs, () => abortable(this.resignIfUnfit(), signal)),
      tasks.every('feature-level', finalizeCheckMs, async () => {
        for (const command of engine.levels.finalizeCommands()) await proposeOne(proposer, command)
        return engine.levels.has(featureLevel) ? taskDone : undefined
      }),
    )
  }

  /**
   * A broker with a hung or full disk can still append, but cannot write a checkpoint or the chain. So it leaves the
   * cluster-wide tasks to another one. A new session is the youngest, which ends its time as the maintenance leader.
   */
  private async resignIfUnfit(): Promise<void> {
    const { engine } = this
    const { hasUnusableDisk, logger, nodeId } = engine.options
    const isUnfit =
      hasUnusableDisk?.(nodeId) === true &&
      [...engine.peers()].some(({ node }) => !hasUnusableDisk(node))
    engine.mirroring.setUnfit(isUnfit)
    if (!isUnfit || !engine.isLeader) return
    logger?.info({}, 'another broker becomes the maintenance leader: the disk is hung or full')
    await engine.proposer.renewSession()
  }

  private async replay(): Promise<void> {
    const { engine } = this
    const { machine, applier } = engine
    // The log may have no quorum without the nodes that were fenced.
    engine.mirroring.checkFence()
    const tail = await engine.barrier.checkTail()
    if (machine.applied > tail)
      throw new LogloomError(
        'LOG_LOST',
        `the state has applied ${machine.applied} positions, but the log ends at ${tail}`,
        {},
        // Only a broker with `storage` has a fence, and its state is a cache.
        engine.options.fence && { hint: 'if the bucket was restored, use an empty --data' },
      )
    engine.levels.reportLevel()
    engine.persister.start()
    engine.mirroring.start()
    applier.advance(tail)
    await applier.appliedUpTo(tail)
    this.replayed = { applied: machine.applied, hash: machine.digest() }
  }

  /**
   * Writes a checkpoint after a lost segment, before any new entry is appended. The segment's effects cannot be
   * replayed, so a state rebuilt from the log alone would assign different offsets to later records.
   */
  private async checkpointAfterLoss(): Promise<void> {
    const { engine } = this
    const { log, logger } = engine.options
    const lost = log.lostSegments().findLast(segment => segment.end !== undefined)
    const end = Math.max(lost?.end ?? 0, acceptedLossEndOf(log.chain))
    if (end === 0) return
    if ((await engine.checkpointer.newest()) >= end) return
    const { bytes } = await engine.checkpointer.write()
    logger?.info({ end, bytes }, 'wrote a checkpoint because earlier log positions are lost')
  }

  /** Ends this broker's session, so that other brokers can take over its tasks without waiting for the timeout. */
  private async endSession(): Promise<void> {
    const { engine } = this
    const { live } = engine.machine.sessions
    const own = live.get(engine.proposer.sessionId ?? -1)
    if (!engine.settings.shared || own === undefined || live.size === 1) return
    const command = { type: 'expire', session: own.id, next: own.next } as const
    // If this fails, the session times out instead.
    await proposeOne(engine.proposer, command).catch(
      logUnexpected(engine.options.logger, 'end the session', unavailableCodes),
    )
  }

  private async shutDown(drainMs: number, hopeless?: AbortSignal): Promise<void> {
    const { engine } = this
    const { clock, log, store } = engine.options
    engine.stopping.abort()
    const deadline = new AbortController()
    const timeout = sleepUnless(clock, drainMs, deadline.signal, hopeless)
    const drained = engine.proposer.drain().then(async () => {
      if (engine.failure === undefined && engine.options.readOnly === undefined)
        await engine.uploader.storeBeforeShutdown()
      await this.endSession()
      if (log.chain.mirror !== undefined) await engine.mirroring.catchUp()
    })
    if (engine.failure === undefined) await Promise.race([drained, timeout])
    deadline.abort()
    engine.proposer.end(new LogloomError('SHUTTING_DOWN', 'the broker is shutting down'))
    engine.barrier.healer.stop()
    engine.uploader.stop()
    await this.undo.close()
    await Promise.all([...this.loops, engine.mirroring.stop(), engine.checkpointer.close()])
    engine.trimmer.stop()
    await engine.logOperations.close()
    engine.applier.stop(new LogloomError('SHUTTING_DOWN', 'the broker is shutting down'))
    engine.unsubscribe()
    if (engine.failure === undefined) await engine.persister.close()
    await store.close()
    await log.close()
  }
}
