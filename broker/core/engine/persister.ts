// Writes state machine changes to the state store, off the apply path, in one atomic commit at a time. The log covers
// uncommitted changes, so a crash only lengthens the replay. A commit copies a page for each partition that it touches,
// so commits are as rare as a short replay allows. Between them, the persister runs the index migration.
//
// If the store falls behind, uncommitted changes pile up in memory. The broker then throttles its writers, and finally
// pauses apply, since other brokers may still be writing.
//
// If the disk is full, the commit is retried. Any other failure leaves the disk contents unknown and is fatal, like a
// failed log sync. The next start resumes from the last synced commit.

import { sleepUntilTick } from '../../../loglets/ports/ticks.ts'
import { sleepUnless } from '../../../wire/async/abortable.ts'
import { retry } from '../../../wire/async/backoff.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { isIndexMigrated, migrateIndex } from '../state/old-formats/index-migration.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { StateStore, StoreOp } from '../state/store/store.ts'
import { type PausedScanOptions, runInSlices, runWithApplyPaused } from './paused-scan.ts'

/** How much of the log has been applied, by the measures that determine the time to replay it. */
export interface ReplayLength {
  readonly batches: number
  readonly entries: number
  readonly bytes: number
  /** The memory taken by changes to the rows of applications. */
  readonly rowBytes: number
}

/** A commit starts when one of these is reached, which bounds the recovery after a crash. */
const commitLength: ReplayLength = {
  batches: 200_000,
  entries: 50_000,
  bytes: 128 << 20,
  rowBytes: 32 << 20,
}
/**
 * Changed rows are committed earlier if that copies the pages of few partitions. One commit per interval would delay
 * requests by a few hundred ms at a thousand row changes per second.
 */
const earlyCommit = { rowBytesMin: 2 << 20, batchesMax: 2000, gapMs: 1000 } as const
/** Uncommitted changes, in commits, below which an interval counts as idle. */
const idleBacklog = 0.01
/** Uncommitted changes, in commits, from which writes are throttled and apply is paused. */
const throttleBacklog = 2
const pauseBacklog = 4
const indexBytesPerBatch = 16
/** Minimum time between commits. */
const commitGapMs = 10
/** The longest interval after a failure, and while the log cannot be replayed. */
const shortIntervalMs = 1000
/** A commit with more operations is passed to the store in a separate event loop iteration. */
const opsPerSlice = 1000

export interface PersisterOptions extends PausedScanOptions {
  readonly machine: StateMachine
  readonly store: StateStore
  /** Makes all acked log entries durable. The stored state must never be ahead of the log that survives a power cut. */
  readonly syncLog?: () => Promise<void>
  /** Whether a restart would lose part of the log, and with it the uncommitted changes. */
  readonly isLogVolatile?: () => boolean
  /** Time between commits under light load. */
  readonly intervalMs: number
  /** Overrides the default, for tests. */
  readonly commitLength?: ReplayLength
  readonly onMigrated?: () => void
  /** Called after each interval with almost no changes. */
  readonly onIdle?: () => void
  /** Called when the disk is full. The commit is retried. */
  readonly onError: (error: Error) => void
  /** Called when the store has failed permanently. */
  readonly onFatal: (error: Error) => void
}

/** One commit. */
interface Changes {
  readonly ops: readonly StoreOp[]
  /** Awaited before each attempt. */
  readonly before?: (() => Promise<void>) | undefined
  done(): void
}

export class Persister {
  private readonly options: PersisterOptions
  private readonly stopping = new AbortController()
  private wake = new AbortController()
  private running: Promise<void> | undefined
  private loop: Promise<void> = Promise.resolve()
  private paused = false
  /** Serializes `whilePaused`. */
  private readonly pausedWork = new SerialQueue()
  private uncommitted: Changes | undefined
  private failed = false
  private fatalError: Error | undefined
  private persistedLsn: number
  private persistedLength: ReplayLength
  private intervalStart: number
  private isMigrated: boolean
  private migrationCommits = 0
  private resumeApply: (() => void) | undefined

  constructor(options: PersisterOptions) {
    this.options = options
    this.persistedLsn = options.machine.applied
    this.persistedLength = this.appliedLength()
    this.intervalStart = options.clock.now()
    this.isMigrated = isIndexMigrated(options.store)
  }

  /** True while commits fail, for example on a full disk. Callers must then stop producing new changes. */
  get stalled(): boolean {
    return this.failed
  }

  /** The state below this log position is in the store. */
  get persisted(): number {
    return this.persistedLsn
  }

  /** Whether the store has fallen so far behind that writes must be throttled. */
  get isBehind(): boolean {
    return this.backlog() >= throttleBacklog
  }

  /** The estimated memory of the changes to applications' rows that are not stored yet. */
  get unstoredRowBytes(): number {
    return this.options.machine.applications.writtenBytes - this.persistedLength.rowBytes
  }

  /** An estimate of the size of the changes that are not stored yet. */
  get unstoredBytes(): number {
    const batches = this.options.machine.topics.indexChanges - this.persistedLength.batches
    return this.unstoredRowBytes + batches * indexBytesPerBatch
  }

  start(): void {
    this.loop = this.tick()
  }

  /** Must be called after applying. Triggers an early commit if many changes are pending. */
  scheduleCommit(): void {
    if (this.isCommitDue() && !this.wake.signal.aborted) this.wake.abort()
    if (this.backlog() >= pauseBacklog) this.resumeApply ??= this.options.pauseApply()
  }

  /** Resolves when everything applied before the call is durable in the store. */
  async flush(): Promise<void> {
    const target = this.options.machine.applied
    while (this.persistedLsn < target) {
      // Wait for the work that paused the store.
      if (this.paused) await this.pausedWork.settled()
      else await this.commit()
    }
  }

  /** Commits even if nothing was applied, or waits for the commit in progress. */
  commitNow(): Promise<void> {
    return this.pausedWork.run(async () => {
      if (!this.stopping.signal.aborted) await this.commit()
    })
  }

  /** Like {@link flush}, but retries while the disk is full. */
  flushWithRetry(): Promise<void> {
    const { clock, onError } = this.options
    const intervalMs = Math.min(this.options.intervalMs, shortIntervalMs)
    return retry(() => this.flush(), {
      backoff: { baseMs: intervalMs, maxMs: intervalMs },
      shouldRetry: error => {
        if (this.fatalError === undefined) onError(error as Error)
        return this.fatalError === undefined
      },
      sleep: ms => clock.sleep(ms, this.stopping.signal),
    })
  }

  /**
   * Runs `work` with the store held at one position. Apply continues. Calls are serialized.
   */
  whilePaused<T>(work: (applied: number) => Promise<T>): Promise<T> {
    return this.pausedWork.run(async () => {
      await this.flush()
      // A migration commit that failed may be partly stored.
      while (this.running !== undefined || this.uncommitted !== undefined) await this.commit()
      this.paused = true
      try {
        return await work(this.persistedLsn)
      } finally {
        this.paused = false
      }
    })
  }

  /** Attempts a final commit. If it fails, the next start replays the changes from the log. */
  async close(): Promise<void> {
    this.stopping.abort()
    await this.loop
    try {
      if (this.running !== undefined) await this.running
      await this.flush()
    } catch (error) {
      if (this.fatalError === undefined) this.options.onError(error as Error)
    }
  }

  private async tick(): Promise<void> {
    const { clock, machine, onError } = this.options
    const { signal } = this.stopping
    for (;;) {
      await this.untilDue()
      if (signal.aborted) return
      if (this.paused) continue
      const isOverdue = clock.now() >= this.intervalStart + this.intervalMs()
      if (isOverdue) this.intervalStart = clock.now()
      if (isOverdue && this.backlog() < idleBacklog) this.options.onIdle?.()
      const isDue = machine.applied > this.persistedLsn && (isOverdue || this.isCommitDue())
      try {
        if (isDue || this.uncommitted !== undefined) await this.commit()
        else if (!this.isMigrated && this.persistedLsn > 0)
          await this.commit(() => this.migrationStep())
      } catch (error) {
        if (this.fatalError !== undefined) return
        onError(error as Error)
      }
    }
  }

  private async untilDue(): Promise<void> {
    const { clock, intervalMs } = this.options
    const { signal } = this.stopping
    const shortMs = Math.min(intervalMs, shortIntervalMs)
    const mustWait = this.uncommitted !== undefined || this.paused
    await sleepUnless(clock, mustWait ? shortMs : Math.min(commitGapMs, shortMs), signal)
    if (mustWait) return
    this.wake = new AbortController()
    const signals = [signal, this.wake.signal]
    while (this.isMigrated && this.uncommitted === undefined && !this.isCommitDue()) {
      // The interval becomes short when the log is switched to a volatile loglet.
      const waitMs = this.intervalStart + this.intervalMs() - clock.now()
      if (waitMs <= 0 || signals.some(({ aborted }) => aborted)) return
      await (waitMs > shortMs ? sleepUntilTick : sleepUnless)(
        clock,
        Math.min(waitMs, shortMs),
        ...signals,
      )
    }
  }

  private intervalMs(): number {
    const { intervalMs, isLogVolatile } = this.options
    return isLogVolatile?.() === true ? Math.min(intervalMs, shortIntervalMs) : intervalMs
  }

  private appliedLength(): ReplayLength {
    const { applications, entryCount, meter, topics } = this.options.machine
    const rowBytes = applications.writtenBytes
    return { batches: topics.indexChanges, entries: entryCount, bytes: meter.total, rowBytes }
  }

  /** The uncommitted changes in memory, in commits. The size of records does not count: they stay in the log. */
  private backlog(): number {
    const { commitLength: limit = commitLength, machine } = this.options
    const { batches, entries } = this.persistedLength
    return Math.max(
      (machine.topics.indexChanges - batches) / limit.batches,
      (machine.entryCount - entries) / limit.entries,
      this.unstoredRowBytes / limit.rowBytes,
    )
  }

  private isCommitDue(): boolean {
    const { clock, commitLength: limit = commitLength, machine } = this.options
    const { batches, bytes } = this.persistedLength
    // The migration of a new store waits for its first state.
    if (this.persistedLsn === 0 && !this.isMigrated) return true
    if (this.backlog() >= 1 || machine.meter.total - bytes >= limit.bytes) return true
    // A recovery skips many positions. They take no memory, but the recovered state is stored at once.
    if (machine.applied - this.persistedLsn >= limit.entries) return true
    return (
      this.unstoredRowBytes >= earlyCommit.rowBytesMin &&
      machine.topics.indexChanges - batches <= earlyCommit.batchesMax &&
      clock.now() - this.intervalStart >= earlyCommit.gapMs
    )
  }

  private commit(prepare = () => this.takeChanges()): Promise<void> {
    this.running ??= this.commitOnce(prepare).finally(() => {
      this.running = undefined
    })
    return this.running
  }

  private async takeChanges(): Promise<Changes> {
    const { clock, machine, syncLog } = this.options
    this.intervalStart = clock.now()
    // The first step runs at once, and apply is paused until the last.
    const length = this.appliedLength()
    const encoding = await runWithApplyPaused(machine.gatherChanges(), this.options)
    const changes = await runInSlices(encoding, this.options)
    return {
      ops: changes.ops,
      before: syncLog,
      done: () => {
        changes.done()
        this.persistedLsn = changes.applied
        this.persistedLength = length
        this.resumeApplyIfCaughtUp()
      },
    }
  }

  private async migrationStep(): Promise<Changes> {
    const ops = await runInSlices(migrateIndex(this.options.store), this.options)
    const done = (): void => {
      this.isMigrated = isIndexMigrated(this.options.store)
      // A new store takes one commit.
      if (++this.migrationCommits > 1 && this.isMigrated) this.options.onMigrated?.()
    }
    return { ops, done }
  }

  private resumeApplyIfCaughtUp(): void {
    const resume = this.resumeApply
    if (resume === undefined || this.backlog() >= pauseBacklog) return
    this.resumeApply = undefined
    resume()
  }

  private async commitOnce(prepare: () => Promise<Changes>): Promise<void> {
    if (this.fatalError !== undefined) throw this.fatalError
    // Changes that failed on a full disk are retried before newer ones.
    this.uncommitted ??= await prepare().catch((error: unknown) => {
      // The changes have left the state machine, so a later commit would skip them.
      throw this.fail(error as Error)
    })
    const changes = this.uncommitted
    // Yield first, so that entries that waited for the encoding can be applied.
    if (changes.ops.length > opsPerSlice) await new Promise<void>(next => this.options.defer(next))
    await changes.before?.()
    try {
      await this.options.store.commit(changes.ops)
    } catch (error) {
      this.failed = true
      throw isDiskFull(error) ? error : this.fail(error as Error)
    }
    this.uncommitted = undefined
    this.failed = false
    changes.done()
  }

  private fail(cause: Error): Error {
    const message = `the state store can no longer be written: ${cause.message}`
    this.failed = true
    this.fatalError = new Error(message, { cause })
    this.options.onFatal(this.fatalError)
    return this.fatalError
  }
}

export function isDiskFull(error: unknown): boolean {
  const { code } = error as { code?: unknown }
  return code === 'ENOSPC' || code === 'EDQUOT'
}
