// Rewrites sealed S3 segments that consist of small blocks into full blocks, and seals the open segment when it is due.
//
//   |b|b|b|b|b|b|b|b|b|b|b|b|b|b|b|b|b|b| open      a light load writes one block per flush
//   |-----merged-----|b|b|b|b|b|b|b|b|b|b| open      positions do not change
//
// A merge is a `modify` to the same spec, so it is verified, survives a crash at any step, and loses cleanly against a
// concurrent move, trim or merge. The chain marks the result, so no segment is merged twice. It runs on the maintenance
// leader.

import { lastSegment, type Segment, segmentByIndex } from '../../../../loglets/chain.ts'
import type { Throttle } from '../../../../loglets/file/disk-pacer.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless } from '../../../../wire/async/abortable.ts'
import { backoffMs } from '../../../../wire/async/backoff.ts'
import type { TaskReporter } from '../../host/background-tasks.ts'
import type { BrokerLogger } from '../../host/logger.ts'
import { segmentAgeMs } from '../segment-age.ts'
import { type BlockUsage, isFragmented, isSealDue } from './merge-plan.ts'

export interface BlockMergerOptions {
  readonly log: VirtualLog
  readonly clock: Clock
  readonly intervalMs: number
  /** The broker's jump-protected wall clock, ms since the epoch. */
  readonly time: () => number
  /** The first position that is not applied yet. */
  readonly applied: () => number
  /** Size of the untrimmed entries in a segment. */
  readonly bytesOf: (segment: Segment) => number
  readonly isLeader: () => boolean
  /** Whether tiering copied the segment, in which case its blocks are full. */
  readonly isTiered: (segment: Segment) => boolean
  /** Whether the segment has records that retention will keep for a while. They are at least `ageMs` old. */
  readonly isRetained: (segment: Segment, ageMs: number, signal: AbortSignal) => Promise<boolean>
  readonly throttle: Throttle
  readonly reporter: TaskReporter
  readonly logger: BrokerLogger | undefined
}

interface SegmentState {
  /** The last block count, and the range of positions that it applies to. */
  count?: { readonly from: number; readonly to: number; readonly blocks: number }
  failures: number
  retryAt: number
}

/** Each attempt may read the whole segment again, and each read is billed. */
const retryDelayMaxMs = 86_400_000

export class BlockMerger {
  private readonly options: BlockMergerOptions
  /** By loglet id. */
  private states = new Map<string, SegmentState>()

  constructor(options: BlockMergerOptions) {
    this.options = options
  }

  /** Runs until the signal is aborted. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, intervalMs } = this.options
    for (let hasChanged = false; !signal.aborted; hasChanged = await this.step(signal))
      if (!hasChanged) await sleepUnless(clock, intervalMs, signal)
  }

  /** Seals or merges at most one segment, newest first. Never rejects. @returns whether the chain has changed */
  async step(signal: AbortSignal): Promise<boolean> {
    const { clock, intervalMs, isLeader, log, reporter } = this.options
    const isActive = isLeader() && log.ownershipProblem === undefined
    const candidates = isActive ? log.chain.segments.filter(s => this.isCandidate(s)) : []
    this.states = new Map(
      candidates.map(({ id }) => [id, this.states.get(id) ?? { failures: 0, retryAt: 0 }]),
    )
    for (const segment of candidates.reverse()) {
      const state = this.states.get(segment.id) as SegmentState
      if (signal.aborted) return false
      if (clock.now() < state.retryAt) continue
      try {
        const isOpen = segment.end === undefined
        const hasChanged = await (isOpen
          ? this.seal(segment, state, signal)
          : this.merge(segment, state, signal))
        state.failures = 0
        if (hasChanged) return true
      } catch (error) {
        const backoff = { baseMs: intervalMs, maxMs: retryDelayMaxMs }
        state.retryAt = clock.now() + backoffMs(backoff, state.failures++)
        reporter.failed(error as Error)
        // If the store is down, the other segments would fail too.
        return false
      }
    }
    if ([...this.states.values()].every(({ failures }) => failures === 0)) reporter.succeeded()
    return false
  }

  private isCandidate(segment: Segment): boolean {
    const { isMerged, isTrimmed, spec } = segment
    if (isMerged === true || isTrimmed === true || this.options.isTiered(segment)) return false
    return this.options.log.registry.properties(spec).metered === true
  }

  private async seal(open: Segment, state: SegmentState, signal: AbortSignal): Promise<boolean> {
    const { isRetained, log } = this.options
    const { segments } = log.chain
    const age = {
      ageMs: this.ageOf(open),
      logAgeMs: this.ageOf(segments[0]),
      segments: segments.length,
    }
    const usage = await this.usageIf(open, state, usage => isSealDue(usage, age))
    if (usage === undefined || !(await isRetained(open, 0, signal))) return false
    if (lastSegment(log.chain).id !== open.id) return false
    return (await log.reconfigure(open.index, open.spec, 'merging')).installed
  }

  private async merge(
    segment: Segment,
    state: SegmentState,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { isRetained, log, logger, throttle } = this.options
    const { id, index, spec } = segment
    const usage = await this.usageIf(segment, state, isFragmented)
    // A segment is sealed when the next one is opened.
    const ageMs = this.ageOf(segmentByIndex(log.chain, index + 1))
    if (usage === undefined || !(await isRetained(segment, ageMs, signal))) return false
    // If the segment was moved in the meantime, a copy to its old spec would undo that.
    if (segmentByIndex(log.chain, index)?.id !== id) return false
    const { installed } = await log.modify(index, spec, {
      signal,
      isMerged: true,
      pace: bytes => throttle.acquire(bytes, signal),
    })
    if (installed)
      logger?.info({ segment: index, ...usage }, 'small blocks of a log segment merged')
    return installed
  }

  /** The segment's usage, if `isDue` accepts it. Tests the number of positions first, which needs no request. */
  private async usageIf(
    segment: Segment,
    state: SegmentState,
    isDue: (usage: BlockUsage) => boolean,
  ): Promise<BlockUsage | undefined> {
    const { applied, bytesOf, log } = this.options
    const from = Math.max(segment.start, log.trimPoint)
    const to = segment.end ?? applied()
    const bytes = bytesOf(segment)
    // The size of entries is known only once they are applied.
    if (to > applied() || !isDue({ blocks: to - from, bytes })) return undefined
    if (state.count?.from !== from || state.count.to !== to)
      state.count = { from, to, blocks: await log.countBlocks(segment) }
    const usage = { blocks: state.count.blocks, bytes }
    return isDue(usage) ? usage : undefined
  }

  private ageOf(segment: Segment | undefined): number {
    const now = this.options.time()
    return segmentAgeMs(segment?.createdAt ?? now, now, this.options.clock)
  }
}
