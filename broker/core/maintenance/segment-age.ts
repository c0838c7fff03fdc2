import type { Clock } from '../../../loglets/ports/ports.ts'
import { skewMsMax } from '../engine/time/clock-guard.ts'

/**
 * The time since a segment was created, which the chain records by the system clock. One from a clock that was far
 * ahead counts as that old, so that tiering, merging and erasure do not wait for that time.
 */
export function segmentAgeMs(createdAt: number, now: number, clock: Pick<Clock, 'wall'>): number {
  const isFuture = createdAt > Math.max(now, clock.wall()) + skewMsMax
  return isFuture ? createdAt - now : now - createdAt
}
