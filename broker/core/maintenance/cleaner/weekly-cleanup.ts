// Removes deleted records from a log that grows too slowly for the cleaner's size limits. Once a segment is a week old,
// the dead prefix is trimmed, and a small log is rewritten. Unlike erasure.ts, it promises no deadline: it leaves a
// large log alone, and waits for the history window and the mirror.
//
// The ages come from the chain and the deletions from the state, so neither a restart nor a new leader postpones it.

import { safeDefaultsLevel } from '../../state/feature-level.ts'
import { segmentAgeMs } from '../segment-age.ts'
import { type ErasureOptions, emptyThrough } from './erasure.ts'
import type { MoverOptions } from './mover.ts'
import type { Relocation } from './relocation.ts'

export interface WeeklyCleanupOptions
  extends Pick<MoverOptions, 'clock' | 'headroom' | 'log' | 'machine' | 'now'>,
    Pick<ErasureOptions, 'window'> {
  /** Deletes the records whose retention has ended. */
  readonly enforceRetention: (signal: AbortSignal) => Promise<void>
  /** Trims as far as the live batches, the window and the mirror allow, whatever the checkpoint costs. */
  readonly trimAtAnyCost: () => Promise<unknown>
}

const weekMs = 7 * 86_400_000
/** Each run may write a checkpoint. */
const intervalMs = 6 * 3_600_000
/** Log time may lag by a few heartbeats. */
const marginMs = 60_000
/** The largest log that is rewritten. */
const rewrittenBytesMax = 1 << 30

export class WeeklyCleanup {
  private readonly options: WeeklyCleanupOptions
  private readonly relocation: Relocation
  private nextRunAt = Number.NEGATIVE_INFINITY

  constructor(options: WeeklyCleanupOptions, relocation: Relocation) {
    this.options = options
    this.relocation = relocation
  }

  async runIfDue(signal: AbortSignal): Promise<void> {
    const { clock, enforceRetention, log, machine, now, trimAtAnyCost, window } = this.options
    const startedAt = clock.now()
    if (machine.level < safeDefaultsLevel || startedAt < this.nextRunAt) return
    // The window keeps a rewritten segment for its length. With a long one, more rewrites would only add copies.
    const windowMs = window.windowMs('log')
    const ageMs = Math.max(weekMs - windowMs, windowMs)
    const aged = log.chain.segments.filter(
      ({ createdAt = 0 }) => segmentAgeMs(createdAt, now(), clock) >= ageMs,
    )
    if (aged.length === 0) return
    // An expired record would otherwise be copied, and stay for another week.
    await enforceRetention(signal)
    const last = aged.findLast(({ start }) => start <= machine.meter.deletedAt)
    let nextRunAt = startedAt + intervalMs
    if (last !== undefined) {
      if (this.mayRewrite) {
        const end = await emptyThrough(log, last, this.relocation, signal)
        if (end === undefined) return
        await window.ensurePoint(end)
        // The trim is possible once that point has become older than the window.
        if (windowMs > 0) nextRunAt = Math.min(nextRunAt, clock.now() + windowMs + marginMs)
      }
      await trimAtAnyCost()
    }
    this.nextRunAt = nextRunAt
  }

  /** Relocation needs a durable log. On a nearly full disk, the cleaner relocates in steps of its own. */
  private get mayRewrite(): boolean {
    const { headroom, log } = this.options
    const isSmall = this.relocation.bytesFrom(log.trimPoint) < rewrittenBytesMax
    return isSmall && log.volatileSegments().length === 0 && headroom?.isLow !== true
  }
}
