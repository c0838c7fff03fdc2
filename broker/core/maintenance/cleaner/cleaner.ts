// The log cleaner (architecture.md 5.2 "Cleaning"). It periodically trims the dead prefix of the log, relocates live
// batches that block trimming, and compacts topics. It runs only on the maintenance leader, the broker with the oldest
// session. Two concurrent cleaners would still be safe, because apply validates each relocation.

import { sleepUnless } from '../../../../wire/async/abortable.ts'
import { forEachConcurrentDrained } from '../../../../wire/async/map-concurrent.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { LiveBatches } from '../../engine/read/live-batches.ts'
import type { HistoryWindow } from '../../engine/undo/history-window.ts'
import type { TaskReporter } from '../../host/background-tasks.ts'
import type { PartitionState, TopicState } from '../../state/topics/topics.ts'
import { AbortedBatches } from './aborted-batches.ts'
import { Compaction, type CompactionOptions } from './compaction.ts'
import { type ErasureOptions, eraseOldSegments } from './erasure.ts'
import { Relocation } from './relocation.ts'
import { ExpiredReplays, type ExpiredReplaysOptions } from './replay-erasure.ts'
import { WeeklyCleanup, type WeeklyCleanupOptions } from './weekly-cleanup.ts'

export interface CleanerOptions
  extends Omit<CompactionOptions, 'onPass'>,
    ErasureOptions,
    ExpiredReplaysOptions,
    WeeklyCleanupOptions {
  readonly window: HistoryWindow
  readonly liveBatches: LiveBatches
  /** Resolves once this broker has applied the log up to its tail. */
  readonly sync: () => Promise<void>
  /** Maximum interval between checks for data to trim or relocate. */
  readonly intervalMs: number
  readonly compactionIntervalMs: number
  /** Minimum dead bytes before the log is trimmed. Also the amount by which the log may exceed its target size. */
  readonly reclaimBytesMin: number
  readonly targetPercent: number
  /** Trims the log up to the first live batch. @returns the size of the changes in the trim's checkpoint */
  readonly trimDeadPrefix: () => Promise<number>
  readonly reporter: TaskReporter
}

/** Totals since the process started. */
export interface CleaningStats {
  relocatedBatches: number
  relocatedBytes: number
  compactionRuns: number
  compactionRemovedRecords: number
}

const checkIntervalMsMax = 1000
const cleanerRetryMs = 30_000
/** Retriable errors are reported only after this many in a row. */
const retriableErrorsMax = 30
/** A trim writes a checkpoint, so it must free at least this multiple of the changes in the last one. */
const checkpointsPerTrim = 4
/** A trim is always worthwhile once it frees this fraction of the log. */
const trimFractionMax = 1 / 4
/** Small partitions are compacted concurrently, because they mostly wait for their commands to be applied. */
const small = { bytes: 256 << 10, records: 4096, concurrency: 32 }

export class Cleaner {
  readonly stats: CleaningStats = {
    relocatedBatches: 0,
    relocatedBytes: 0,
    compactionRuns: 0,
    compactionRemovedRecords: 0,
  }
  private readonly options: CleanerOptions
  private readonly relocation: Relocation
  private readonly compaction: Compaction
  private readonly aborted: AbortedBatches
  private readonly replays: ExpiredReplays
  private readonly weekly: WeeklyCleanup
  private wake = new AbortController()
  private checkpointBytes = 0
  private compactedAt: number
  private isFirstCheck = true
  /** A trim that timed out may still have freed the disks, and would then no longer seem worthwhile. */
  private mustRetryTrim = false
  /** Consecutive checks that ended with a retriable error. */
  private retriableErrors = 0

  constructor(options: CleanerOptions) {
    this.options = options
    this.relocation = new Relocation({
      ...options,
      slackBytes: options.reclaimBytesMin,
      trimDeadPrefix: () => this.trimDeadPrefix(),
      onRelocated: (batches, bytes) => {
        this.stats.relocatedBatches += batches
        this.stats.relocatedBytes += bytes
      },
    })
    this.compaction = new Compaction({
      ...options,
      onPass: removed => {
        this.stats.compactionRuns++
        this.stats.compactionRemovedRecords += removed
      },
    })
    this.aborted = new AbortedBatches(options)
    this.replays = new ExpiredReplays(options)
    this.weekly = new WeeklyCleanup(options, this.relocation)
    this.compactedAt = options.clock.now()
  }

  /** Total size of the log's untrimmed entries. */
  get logBytes(): number {
    return this.relocation.bytesFrom(this.options.log.trimPoint)
  }

  /** Relocates the live batches in `[from, to)` to the tail. */
  relocateRange(from: number, to: number, signal: AbortSignal): Promise<void> {
    return this.relocation.relocateRange(from, to, signal)
  }

  /** Triggers a full check, for example after a topic's configuration has changed. */
  scheduleCheck(): void {
    this.compactedAt = Number.NEGATIVE_INFINITY
    this.wake.abort()
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, intervalMs, isLeader, reporter } = this.options
    while (!signal.aborted) {
      const pauseMs = this.isFirstCheck ? intervalMs : Math.min(intervalMs, checkIntervalMsMax)
      await sleepUnless(clock, pauseMs, signal, this.wake.signal)
      // A request during the check triggers another one.
      this.wake = new AbortController()
      try {
        if (!signal.aborted && isLeader()) await this.check(signal)
        this.retriableErrors = 0
        reporter.succeeded()
      } catch (error) {
        const isRetriable = error instanceof LogloomError && error.retriable
        if (signal.aborted) continue
        if (isRetriable && ++this.retriableErrors % retriableErrorsMax !== 0) continue
        reporter.failed(error as Error)
        // Back off, because an immediate retry is unlikely to succeed.
        await sleepUnless(clock, Math.min(intervalMs, cleanerRetryMs), signal)
      }
    }
  }

  private async check(signal: AbortSignal): Promise<void> {
    const { clock, compactionIntervalMs } = this.options
    await this.reclaim(signal)
    if (this.relocation.isDue) await this.relocation.run(signal)
    if (clock.now() - this.compactedAt >= compactionIntervalMs) {
      this.compactedAt = clock.now()
      await this.aborted.run(signal)
      await this.replays.run(signal)
      await this.compact(signal)
    }
    await eraseOldSegments(this.options, this.relocation, signal)
    await this.weekly.runIfDue(signal)
  }

  private async compact(signal: AbortSignal): Promise<void> {
    type Target = readonly [TopicState, PartitionState]
    let corruption: LogloomError | undefined
    const run = async ([topic, partition]: Target): Promise<void> => {
      if (!this.options.isLeader()) return
      await this.compaction.run(topic, partition, signal).catch((error: unknown) => {
        // A corrupt partition must not block the others.
        if (!(error instanceof LogloomError && error.code === 'LOG_LOST')) throw error
        corruption ??= error
      })
    }
    const due = await this.compaction.due(signal)
    const isSmall = ([, { bytes, records }]: Target): boolean =>
      bytes <= small.bytes && records <= small.records
    const large = due.filter(target => !isSmall(target))
    await forEachConcurrentDrained(due.filter(isSmall), small.concurrency, run)
    for (const target of large) await run(target)
    if (corruption !== undefined) throw corruption
  }

  /** Trims up to the first live batch, if that frees enough space or, on the first check, any sealed segment. */
  private async reclaim(signal: AbortSignal): Promise<void> {
    const { log, machine, liveBatches, reclaimBytesMin, window } = this.options
    const lowest = window.limit(await liveBatches.lowest(signal))
    const dead = machine.meter.below(lowest) - machine.meter.below(log.trimPoint)
    const [first] = log.chain.segments
    const freesSegment = this.isFirstCheck && first?.end !== undefined && first.end <= lowest
    this.isFirstCheck = false
    const threshold = Math.max(
      reclaimBytesMin,
      Math.min(this.checkpointBytes * checkpointsPerTrim, this.logBytes * trimFractionMax),
    )
    const { headroom } = this.options
    if (
      freesSegment ||
      this.mustRetryTrim ||
      (dead >= Math.min(threshold, headroom?.trimBytes ?? Infinity) && dead > 0)
    ) {
      await this.trimDeadPrefix()
      await headroom?.awaitDeletion(signal)
    }
  }

  private async trimDeadPrefix(): Promise<void> {
    this.mustRetryTrim ||= this.options.headroom?.isLow === true
    this.checkpointBytes = await this.options.trimDeadPrefix()
    this.mustRetryTrim = false
  }
}
