// Keeps two checkpoints on the log's storage backend, so that the log outlives all data directories (architecture.md
// 5.2). It decides where and when they are stored; loglets/virtual-log/checkpoint-store.ts does the storing.
//
// The maintenance leader uploads as the log grows, and any broker does for a trim. The checkpoints follow the open
// segment. If that has no backend for them, they are dropped once enough brokers have a later one.

import { acceptedLossEndOf, lastSegment } from '../../../../loglets/chain.ts'
import { keptCheckpoints, trimLimitOf } from '../../../../loglets/checkpoint-record.ts'
import { LogletLostError } from '../../../../loglets/contract.ts'
import { backendOf, leafSpecOf } from '../../../../loglets/durability.ts'
import { abortable, withTimeout } from '../../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../../wire/async/serial-queue.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { type BackgroundTasks, type Idle, idleIf } from '../../host/background-tasks.ts'
import { defaultCheckpointSizes, uploadBytesMin } from '../../state/checkpoints/incremental.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { BrokerOptions, BrokerSettings } from '../broker-options.ts'
import { operatorError } from '../log-operations.ts'
import type { Checkpointer } from './checkpointer.ts'
import { type Progress, progressOf, replayCost, replayCostMin } from './replay-cost.ts'
import { checkpointAgeMs, isUploadDue, uploadCheckpoint } from './upload.ts'

export interface CheckpointUploaderOptions
  extends Pick<
    BrokerOptions,
    'log' | 'clock' | 'checkpoints' | 'checkpointSizes' | 'replayStart' | 'logger'
  > {
  readonly settings: Pick<
    BrokerSettings,
    'storage' | 'tierTo' | 'reclaimBytesMin' | 'retentionCheckIntervalMs'
  >
  readonly machine: StateMachine
  readonly checkpointer: Checkpointer
  readonly sessionId: () => number | undefined
  readonly sync: () => Promise<void>
}

const checkIntervalMsMax = 1000
const shutdownMsMax = 3000
/** For both checkpoints, including uploads that lose a race against another broker. */
const uploadsMax = 6
const logStart = { applied: 0, logBytes: 0 }

export class CheckpointUploader {
  private readonly options: CheckpointUploaderOptions
  private readonly stopping = new AbortController()
  private readonly uploads = new SerialQueue()
  private readonly collections = new SerialQueue()
  /** The last upload failed. The task retries it, and reports the error. */
  private isRetrying = false
  private isTrimPointKnown = false
  /** Uploads since the last collection. The maintenance leader may not have heard that they replaced a checkpoint. */
  private uncollectedUploads = 0
  /** The sessions' term when the chain was last read for the reservations of failed brokers. */
  private collectedTerm = -1
  /** The chain's version at the last scrub. */
  private scrubbedVersion = -1

  constructor(options: CheckpointUploaderOptions) {
    this.options = options
  }

  /** Where checkpoints belong now; undefined if the brokers keep them. */
  get spec(): string | undefined {
    const { log, settings } = this.options
    const open = lastSegment(log.chain).spec
    const isSmall = (spec: string): boolean => log.registry.properties(spec).lowCapacity === true
    const spec = isSmall(open) ? settings.storage || settings.tierTo : open
    return spec !== '' && backendOf(spec) && !isSmall(spec) ? leafSpecOf(spec) : undefined
  }

  /** Size of the log that a broker with an empty directory would replay; undefined if the brokers keep checkpoints. */
  get lagBytes(): number | undefined {
    if (this.spec === undefined) return undefined
    return Math.max(0, this.options.machine.meter.total - this.newest.logBytes)
  }

  /** Starts the tasks. The promises resolve once `tasks` is stopped, and never reject. */
  start(tasks: BackgroundTasks): Promise<void>[] {
    const retryMs = this.options.settings.retentionCheckIntervalMs
    const checkMs = Math.min(checkIntervalMsMax, retryMs)
    this.enableChainNotes()
    const idleWithoutBackend = (): Idle | undefined =>
      idleIf((this.spec ?? this.options.log.chain.notes) === undefined && !this.isMisplaced)
    return [
      tasks.every(
        'checkpoint-upload',
        checkMs,
        () => this.check().then(idleWithoutBackend),
        0,
        retryMs,
      ),
      tasks.every(
        'checkpoint-cleanup',
        checkMs,
        () => this.cleanUp().then(idleWithoutBackend),
        0,
        retryMs,
      ),
    ]
  }

  /** Resolves once both checkpoints are at or after `position`, or, without a backend for them, are dropped. */
  cover(position: number): Promise<void> {
    return this.exclusive(async () => {
      for (let uploads = 0; ; uploads++) {
        const { spec } = this
        if (spec === undefined) return this.withdraw()
        if (this.covers(spec, position)) return
        if (uploads === uploadsMax)
          throw new LogloomError('THROTTLED', 'other brokers keep replacing the checkpoints')
        await this.upload(spec)
      }
    })
  }

  /** Like {@link cover}, for the tail. @throws INVALID_REQUEST if the brokers keep the checkpoints */
  async coverTail(): Promise<void> {
    const { log, machine, sync } = this.options
    await sync()
    if (this.spec === undefined)
      throw new LogloomError(
        'INVALID_REQUEST',
        `a log on ${lastSegment(log.chain).spec} has no backend for checkpoints`,
      )
    await this.cover(machine.applied)
  }

  /**
   * How far the cleaner should trim if the log is dead below `position`. That is less if more checkpoints would cost
   * too much for what they free: the trim then waits for the next regular ones.
   */
  economicalTrim(position: number): number {
    const { clock, log, machine, settings } = this.options
    if (this.spec === undefined) return position
    const limit = Math.min(position, trimLimitOf(log.checkpoints.kept))
    const freed = machine.meter.estimateBelow(position) - machine.meter.estimateBelow(limit)
    const isWorthwhile =
      !this.isRetrying &&
      checkpointAgeMs(clock, log.checkpoints.kept) >= settings.retentionCheckIntervalMs &&
      freed >= keptCheckpoints * this.uploadBytesMin
    return isWorthwhile ? position : limit
  }

  /** Moves the checkpoints to where they belong, and deletes the previous ones. */
  async follow(): Promise<void> {
    if (this.isMisplaced) await this.cover(this.replayStart)
    await this.collect()
  }

  /** Stores a last checkpoint, if that is quick and shortens the next start. Never rejects. */
  async storeBeforeShutdown(): Promise<void> {
    const { clock, logger, machine } = this.options
    const { spec } = this
    const cost = replayCost(this.newest, progressOf(machine))
    const isWorthwhile = cost >= Math.max(replayCostMin, this.uploadBytesMin)
    if (spec === undefined || !this.isLeader || !isWorthwhile || this.isRetrying) return
    const skip = (error: string): void =>
      logger?.warn({ error }, 'no checkpoint was stored at shutdown: the next start replays more')
    const stored = this.exclusive(() => this.upload(spec, false))
    await withTimeout(clock, shutdownMsMax, stored, () => skip('timeout')).catch((error: Error) =>
      skip(error.message),
    )
  }

  /** Reads the checkpoints, unless the log is idle. The task replaces an unreadable one. */
  async scrub(): Promise<void> {
    const { log } = this.options
    const { version } = log.chain
    if (!this.isLeader || version === this.scrubbedVersion) return
    const [failure] = await log.checkpoints.verify(this.stopping.signal)
    if (failure !== undefined) throw failure.error
    this.scrubbedVersion = version
  }

  /** Aborts the upload in progress. Another process deletes what it leaves behind. */
  stop(): void {
    this.stopping.abort(new LogloomError('SHUTTING_DOWN', 'the broker is shutting down'))
  }

  private get isLeader(): boolean {
    const { log, machine, sessionId } = this.options
    return machine.sessions.isOldest(sessionId()) && log.ownershipProblem === undefined
  }

  private get newest(): Progress {
    return this.options.log.checkpoints.kept.at(-1) ?? logStart
  }

  private get uploadBytesMin(): number {
    const { log, checkpointSizes = defaultCheckpointSizes } = this.options
    return uploadBytesMin(log.checkpoints.kept.at(-1)?.bytes ?? 0, checkpointSizes)
  }

  private get isMisplaced(): boolean {
    const { spec } = this
    return this.options.log.checkpoints.kept.some(record => record.spec !== spec)
  }

  /** The state below this position cannot be rebuilt from the log. */
  private get replayStart(): number {
    const { log, replayStart = 0 } = this.options
    const trimmed = log.chain.segments.findLast(({ isTrimmed }) => isTrimmed)
    const lost = log.lostSegments().at(-1)
    const ends = [trimmed, lost].map(segment => segment?.end ?? 0)
    return Math.max(log.trimPoint, replayStart, acceptedLossEndOf(log.chain), ...ends)
  }

  private covers(spec: string, position: number): boolean {
    const { checkpoints } = this.options.log
    const isUsable = checkpoints.kept.every(
      record => record.spec === spec && !checkpoints.isUnreadable(record),
    )
    return isUsable && trimLimitOf(checkpoints.kept) >= position
  }

  private get isDue(): boolean {
    const { log, machine } = this.options
    return isUploadDue(this.options, log.checkpoints.kept, progressOf(machine))
  }

  /** Makes no request unless something is due. */
  private async check(): Promise<void> {
    const { log } = this.options
    const { spec, isLeader } = this
    const { checkpoints } = log
    if (spec === undefined || log.ownershipProblem !== undefined) this.isRetrying = false
    if (log.ownershipProblem !== undefined) return
    if (spec === undefined) return isLeader && this.isMisplaced ? this.cover(0) : undefined
    if (isLeader && !this.isTrimPointKnown && checkpoints.kept.length < keptCheckpoints) {
      // Another broker may have trimmed the log under the majority rule.
      await log.refreshTrimPoint()
      this.isTrimPointKnown = true
    }
    const needsRepair = checkpoints.kept.some(record => checkpoints.isUnreadable(record))
    if ((isLeader || needsRepair) && !this.covers(spec, this.replayStart))
      await this.cover(this.replayStart)
    const isDue = (): boolean => this.isRetrying || (isLeader && this.isDue)
    if (isDue()) await this.exclusive(async () => (isDue() ? this.upload(spec) : undefined))
  }

  private enableChainNotes(): void {
    const { log, machine, sessionId, sync } = this.options
    log.enableChainNotes({
      self: sessionId,
      isRunning: owner => owner !== sessionId() && machine.sessions.live.has(owner),
      sync,
    })
  }

  /** Stores nothing if it loses a race. */
  private async upload(spec: string, isSyncNeeded = true): Promise<void> {
    const { log, logger, sync } = this.options
    this.enableChainNotes()
    try {
      if (isSyncNeeded) await sync()
      const stored = await uploadCheckpoint(this.options, spec, checkpoint =>
        log.checkpoints.store(checkpoint, this.stopping.signal),
      )
      this.isRetrying = false
      if (stored !== undefined) logger?.info({ applied: stored, spec }, 'checkpoint stored')
    } catch (error) {
      this.isRetrying = true
      throw error
    } finally {
      this.uncollectedUploads++
    }
  }

  /** Drops the checkpoints from their backend, once enough brokers have a later one. @throws THROTTLED */
  private async withdraw(): Promise<void> {
    const { log, logger, checkpointer, checkpoints, sync } = this.options
    while (log.checkpoints.kept.length > 0) {
      const { applied } = this.newest
      await sync()
      await checkpointer.write()
      await checkpoints?.spread(applied)
      if (this.spec !== undefined) return
      if (await log.checkpoints.drop(applied))
        logger?.info({}, 'the brokers keep the checkpoints from now on')
    }
  }

  private async cleanUp(): Promise<void> {
    const { log, machine, sessionId } = this.options
    const { notes } = log.chain
    const { term } = machine.sessions
    // A reservation is not announced to the other brokers.
    if (this.isLeader && term !== this.collectedTerm && (notes ?? this.spec) !== undefined) {
      await log.refresh()
      this.collectedTerm = term
    }
    const isOwner = notes?.some(({ owner }) => owner !== undefined && owner === sessionId())
    const uploads = this.uncollectedUploads
    if (this.isLeader || isOwner === true || uploads > 0) await this.collect()
    this.uncollectedUploads -= uploads
  }

  private collect(): Promise<void> {
    return this.settle(this.collections.run(() => this.options.log.collectGarbage()))
  }

  private exclusive<T>(work: () => Promise<T>): Promise<T> {
    return this.settle(
      this.uploads.run(() => {
        this.stopping.signal.throwIfAborted()
        return work()
      }),
    )
  }

  /** Ends the wait at shutdown, and maps storage errors for operators. */
  private settle<T>(work: Promise<T>): Promise<T> {
    return abortable(work, this.stopping.signal).catch((error: unknown) => {
      if (!(error instanceof LogletLostError)) throw operatorError(error)
      throw new LogloomError('LOG_UNAVAILABLE', error.message, {}, { cause: error })
    })
  }
}
