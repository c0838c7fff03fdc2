// Moves sealed log segments to tiered storage (`tierTo`), oldest first and one at a time, and seals the open segment
// when it is due. Offsets and positions do not change, and readers find each segment through the chain.
//
// It runs on the maintenance leader, once that broker has held the role for a few checks. If two brokers moved the same
// segment, the chain would accept one copy and the other would be deleted. A failing target is retried with backoff,
// while the log keeps growing on primary storage.

import type { Segment } from '../../../../loglets/chain.ts'
import type { Throttle } from '../../../../loglets/file/disk-pacer.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { leafKindOf } from '../../../../loglets/spec.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless } from '../../../../wire/async/abortable.ts'
import { backoffMs } from '../../../../wire/async/backoff.ts'
import type { TrimGuard } from '../../engine/undo/trim-guard.ts'
import type { TaskReporter } from '../../host/background-tasks.ts'
import type { BrokerLogger } from '../../host/logger.ts'
import type { SparseSegments } from '../cleaner/sparse-segments.ts'
import { segmentAgeMs } from '../segment-age.ts'
import {
  dueSegments,
  isSealDue,
  type OpenSegment,
  type TierLimits,
  type TierView,
} from './tier-plan.ts'

export interface TieringOptions extends TierLimits {
  readonly log: VirtualLog
  readonly clock: Clock
  /** Size of the untrimmed entries in a segment, and in the whole log. */
  readonly bytesOf: (segment: Segment) => number
  readonly logBytes: () => number
  /** Loglet spec of the tiered storage. */
  readonly tierTo: string
  /** The broker's jump-protected wall clock, ms since the epoch. */
  readonly time: () => number
  /** True on the broker with the oldest session, which runs the cluster-wide tasks. */
  readonly isLeader: () => boolean
  /** Whether producers are rejected for lack of space. */
  readonly isFull: () => boolean
  /** Whether any topic has records at or after the position. */
  readonly holdsRecords: (from: number) => Promise<boolean>
  /** Returns a position below which no batch is live. */
  readonly firstLive: (signal: AbortSignal) => Promise<number>
  readonly sparse: Pick<SparseSegments, 'find' | 'isSparse' | 'empty'>
  /** Resolves once checkpoints cover the position, so that no broker needs to replay the log before it. */
  readonly ensureCheckpoint: (position: number) => Promise<void>
  /** Whether a mirror still needs the log below the position. */
  readonly isHeld?: (position: number) => boolean
  /** Whether the history window still needs a segment, even if it has no live batches. */
  readonly isInWindow?: (segment: Segment) => boolean
  readonly guard?: Pick<TrimGuard, 'epoch' | 'reserve'>
  /** @throws if any broker could not read segments with this spec */
  readonly checkSpec: (spec: string) => Promise<void>
  readonly throttle: Throttle
  /** Failed moves are reported in {@link TieringState}. */
  readonly reporters: Readonly<Record<'seal' | 'cleanup', TaskReporter>>
  readonly logger: BrokerLogger | undefined
}

/** Tiering status, for metrics and health. */
export interface TieringState {
  /** Totals since the process started. */
  readonly movedBytes: number
  readonly movedSegments: number
  readonly failures: number
  /** Segments that are due but not yet moved. */
  readonly waiting: {
    readonly segments: number
    readonly bytes: number
    /** How long the oldest has been due, ms. */
    readonly ms: number
    /** Whether the backlog is larger than an hour ago. */
    readonly isGrowing: boolean
  }
  /** Set while the target is failing: the last error, the start of the failures, and the next retry time. */
  readonly trouble?: { readonly error: Error; readonly since: number; readonly retryAt: number }
}

const checkIntervalMs = 1000
/** Interval between searches for sparse segments in tiered storage. */
const cleanIntervalMs = 10_000
/** Tiered segments with less live data than this are emptied, which bounds space amplification to 4×. */
const tieredLiveFraction = 1 / 4
/** The threshold before a segment is tiered. It is higher, because relocation from primary storage costs less. */
const primaryLiveFraction = 1 / 2
/** Interval between samples of the backlog size. */
const sampleIntervalMs = 3_600_000
/** Consecutive checks for which this broker must have been the maintenance leader. */
const leaderChecksMin = 3
const backoff = { baseMs: 10_000, maxMs: 3_600_000 }

export class Tiering {
  private readonly options: TieringOptions
  private movedBytes = 0
  private movedSegments = 0
  private failures = 0
  private trouble: TieringState['trouble']
  /** Consecutive failures, overall and per segment, so that one corrupt segment does not block the others. */
  private consecutiveFailures = 0
  private readonly failuresBySegment = new Map<string, number>()
  /** When each segment was first found to be due. */
  private dueSince = new Map<string, number>()
  private due: readonly Segment[] = []
  private sample = { at: Number.NEGATIVE_INFINITY, bytes: Number.POSITIVE_INFINITY }
  private isGrowing = false
  private isTargetVerified = false
  private cleanAt = 0
  private readonly kind: string

  constructor(options: TieringOptions) {
    this.options = options
    this.kind = leafKindOf(options.tierTo)
  }

  get state(): TieringState {
    const { movedBytes, movedSegments, failures, trouble } = this
    const [oldest = this.options.clock.now()] = [...this.dueSince.values()].sort((a, b) => a - b)
    const waiting = {
      segments: this.due.length,
      bytes: this.dueBytes,
      ms: this.options.clock.now() - oldest,
      isGrowing: this.isGrowing,
    }
    return {
      movedBytes,
      movedSegments,
      failures,
      waiting,
      ...(trouble === undefined ? {} : { trouble }),
    }
  }

  /** Whether the segment is in tiered storage while the open segment is not. */
  hasMoved(segment: Segment | undefined): boolean {
    const open = this.options.log.chain.segments.at(-1)
    return (
      segment !== undefined &&
      this.isOnTarget(segment) &&
      open !== undefined &&
      !this.isOnTarget(open)
    )
  }

  /** Whether the segment is sealed and in tiered storage. If it were moved elsewhere, tiering would move it back. */
  isTiered(segment: Segment): boolean {
    return segment.end !== undefined && this.isOnTarget(segment)
  }

  /** Whether the segment uses the same kind of storage as `tierTo`. */
  private isOnTarget({ spec }: Segment): boolean {
    return leafKindOf(spec) === this.kind
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, isLeader } = this.options
    let leaderChecks = 0
    let hasMoved = false
    while (!signal.aborted) {
      // After a move, check again immediately: under load, the next segment is already due.
      if (!hasMoved) await sleepUnless(clock, checkIntervalMs, signal)
      hasMoved = false
      leaderChecks = isLeader() ? leaderChecks + 1 : 0
      if (leaderChecks === 0) this.reset()
      if (leaderChecks < leaderChecksMin || signal.aborted) continue
      const { seal } = this.options.reporters
      await this.seal().then(seal.succeeded, seal.failed)
      await this.refreshDue(signal)
      this.limitBackoff()
      if (clock.now() < (this.trouble?.retryAt ?? 0) || signal.aborted) continue
      await this.clean(signal)
      const [next] = [...this.due].sort((a, b) => this.failuresOf(a) - this.failuresOf(b))
      const before = this.movedSegments
      if (next !== undefined || !this.isTargetVerified) await this.move(next, signal)
      hasMoved = this.movedSegments > before
    }
  }

  /** Producers may be waiting for the target while the log is full. */
  private limitBackoff(): void {
    const { clock, isFull } = this.options
    if (this.trouble === undefined || !isFull()) return
    const retryAt = Math.min(this.trouble.retryAt, clock.now() + backoff.baseMs)
    this.trouble = { ...this.trouble, retryAt }
  }

  /** Clears the status while another broker is the maintenance leader. */
  private reset(): void {
    this.due = []
    this.dueSince = new Map()
    this.trouble = undefined
    this.isTargetVerified = false
    for (const reporter of Object.values(this.options.reporters)) reporter.succeeded()
  }

  private async refreshDue(signal: AbortSignal): Promise<void> {
    const { clock, firstLive, log } = this.options
    // Segments before this position are left for the cleaner to trim.
    const first = await firstLive(signal).catch(() => 0)
    const lost = new Set(log.lostSegments())
    const volatile = new Set(log.volatileSegments())
    this.due = dueSegments(this.view(), this.options).filter(
      segment => (segment.end ?? 0) > first && !lost.has(segment) && !volatile.has(segment),
    )
    const now = clock.now()
    this.dueSince = new Map(this.due.map(({ id }) => [id, this.dueSince.get(id) ?? now]))
    for (const id of this.failuresBySegment.keys())
      if (!this.dueSince.has(id)) this.failuresBySegment.delete(id)
    if (now - this.sample.at < sampleIntervalMs) return
    this.isGrowing = this.dueBytes > this.sample.bytes
    this.sample = { at: now, bytes: this.dueBytes }
  }

  /** Seals the open segment if it is due and holds records. */
  private async seal(): Promise<void> {
    const { holdsRecords, log } = this.options
    const open = log.chain.segments.at(-1)
    if (open === undefined || this.isOnTarget(open) || log.volatileSegments().includes(open)) return
    if (!isSealDue(this.openSegment(open), this.options)) return
    if (await holdsRecords(open.start)) await log.reconfigure(open.index, open.spec, 'tiering')
  }

  /** Frees one sparse segment in tiered storage. Never rejects; the next search finds the segment again. */
  private async clean(signal: AbortSignal): Promise<void> {
    const { clock, log, reporters, sparse, isInWindow } = this.options
    if (clock.now() < this.cleanAt) return
    try {
      const moved = log.chain.segments.filter(
        segment =>
          segment.end !== undefined && segment.isTrimmed !== true && this.isOnTarget(segment),
      )
      const found = await sparse.find(moved, tieredLiveFraction, signal, isInWindow)
      const mayBeMore = found !== undefined && (await this.free(found, signal))
      reporters.cleanup.succeeded()
      if (mayBeMore) return
    } catch (error) {
      reporters.cleanup.failed(error as Error)
    }
    this.cleanAt = clock.now() + cleanIntervalMs
  }

  /** Relocates the segment's live batches to the tail and deletes the segment. @returns whether it succeeded */
  private async free(segment: Segment, signal: AbortSignal): Promise<boolean> {
    const { log, logger, ensureCheckpoint, isHeld, isInWindow, sparse, tierTo, guard } =
      this.options
    const epoch = guard?.epoch ?? 0
    const bytes = this.options.bytesOf(segment)
    const { end } = segment
    if (end === undefined || isHeld?.(end) || !(await sparse.empty(segment, signal))) return false
    if (isInWindow?.(segment)) return false
    await ensureCheckpoint(end)
    if ((await guard?.reserve([segment.start, end], epoch)) === false) return false
    // A mirror or the window may have been started meanwhile.
    if (isHeld?.(end) || isInWindow?.(segment)) return false
    const { installed } = await log.modify(segment.index, tierTo, { signal, isTrimmed: true })
    if (installed) logger?.info({ segment: segment.index, bytes }, 'unused log segment deleted')
    return installed
  }

  /** Frees the segment instead of tiering it, if it is sparse. @returns whether it was freed */
  private async freeIfSparse(segment: Segment, signal: AbortSignal): Promise<boolean> {
    const { sparse } = this.options
    try {
      return (
        (await sparse.isSparse(segment, primaryLiveFraction, signal)) &&
        (await this.free(segment, signal))
      )
    } catch (error) {
      // Too few nodes may be up to replicate the checkpoint. Tier the segment as it is.
      this.options.reporters.cleanup.failed(error as Error)
      return false
    }
  }

  /** Verifies that the target works, and copies the segment to it if one is given. Never rejects. */
  private async move(segment: Segment | undefined, signal: AbortSignal): Promise<void> {
    const { checkSpec, log, logger, throttle, tierTo } = this.options
    try {
      await checkSpec(tierTo)
      this.isTargetVerified = true
      if (segment !== undefined && !(await this.freeIfSparse(segment, signal))) {
        const bytes = this.options.bytesOf(segment)
        const { installed } = await log.modify(segment.index, tierTo, {
          signal,
          pace: bytes => throttle.acquire(bytes, signal),
        })
        if (installed) {
          this.movedBytes += bytes
          this.movedSegments++
          logger?.info(
            { segment: segment.index, bytes, to: tierTo },
            'log segment moved to tiered storage',
          )
        }
      }
      if (segment !== undefined) this.failuresBySegment.delete(segment.id)
      this.consecutiveFailures = 0
      this.trouble = undefined
    } catch (error) {
      if (!signal.aborted) this.fail(segment, error as Error)
    }
  }

  private fail(segment: Segment | undefined, error: Error): void {
    const { clock, logger, tierTo } = this.options
    this.failures++
    this.consecutiveFailures++
    this.isTargetVerified = false
    if (segment !== undefined) this.failuresBySegment.set(segment.id, this.failuresOf(segment) + 1)
    const attempts = Math.max(
      this.consecutiveFailures,
      segment === undefined ? 0 : this.failuresOf(segment),
    )
    const waitMs = backoffMs(backoff, attempts - 1)
    const now = clock.now()
    this.trouble = { error, since: this.trouble?.since ?? now, retryAt: now + waitMs }
    this.limitBackoff()
    logger?.warn(
      {
        segment: segment?.index,
        to: tierTo,
        error: error.message,
        retryMs: Math.round(this.trouble.retryAt - now),
      },
      'could not move a log segment to tiered storage, will retry',
    )
  }

  private get dueBytes(): number {
    return this.due.reduce((sum, segment) => sum + this.options.bytesOf(segment), 0)
  }

  private failuresOf({ id }: Segment): number {
    return this.failuresBySegment.get(id) ?? 0
  }

  private openSegment(open: Segment): OpenSegment {
    const { bytesOf, clock, log, logBytes, time } = this.options
    const { segments } = log.chain
    const now = time()
    return {
      bytes: bytesOf(open),
      ageMs: segmentAgeMs(open.createdAt ?? now, now, clock),
      segments: segments.length,
      logBytes: logBytes(),
      logAgeMs: segmentAgeMs(segments[0]?.createdAt ?? now, now, clock),
    }
  }

  private view(): TierView {
    const { bytesOf, log, time } = this.options
    return {
      segments: log.chain.segments,
      bytesOf,
      isOnTarget: segment => this.isOnTarget(segment),
      now: time(),
    }
  }
}
