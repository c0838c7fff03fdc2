// Pure functions that decide what the history window keeps, and when it needs another restore point.
//
//             floor of A      A        B        C      tail
//   |--trimmed--|-------------|--------|--------|-------|
//                                 |------- window ------|
//
// The window needs the newest point that is older than itself, here A, and the log from that point's floor on.

import type { RestorePoint } from '../../state/undo/commands.ts'
import type { DatedPoint } from '../../state/undo/restore-points.ts'

/** What remains of a log. */
export interface LogExtent {
  readonly trimPoint: number
  readonly chain: { readonly segments: readonly SegmentRange[] }
}

interface SegmentRange {
  readonly start: number
  readonly end?: number
  readonly isTrimmed?: true
  readonly createdAt?: number
}

/** What has happened since the newest restore point. */
export interface Growth {
  readonly bytes: number
  readonly ms: number
  /** The size of that point, as an estimate of the next. */
  readonly pointBytes: number
  readonly windowMs: number
}

/** Without much traffic, the window overshoots by up to this fraction. */
const intervalFraction = 1 / 24
/** A restore replays about this much, unless the state is large. */
const replayBytesMax = 256 << 20
/** Points that only bound the replay take at most this fraction of the log. */
const overheadMax = 1 / 10

/** The points, oldest first, that make each moment from `start` on restorable. */
export function neededPoints(points: readonly DatedPoint[], start: number): readonly DatedPoint[] {
  return points.slice(
    Math.max(
      0,
      points.findLastIndex(({ time }) => time <= start),
    ),
  )
}

/** Whether the point or a moment after it may refer to the positions in `[from, to)`. */
export function usesRange({ floor, unused }: RestorePoint, from: number, to: number): boolean {
  return to > floor && !unused.some(range => range[0] <= Math.max(from, floor) && to <= range[1])
}

/** Whether the log still has all that the point needs. */
export function isIntact(point: RestorePoint, { trimPoint, chain }: LogExtent): boolean {
  return (
    point.floor >= trimPoint &&
    !chain.segments.some(
      ({ start, end = start, isTrimmed }) =>
        isTrimmed && end > start && usesRange(point, start, end),
    )
  )
}

/** The first moment from which on everything can be restored. `hasLoss` is true if a replay cannot start at 0. */
export function findOldest(
  points: readonly DatedPoint[],
  extent: LogExtent,
  hasLoss: boolean,
): Pick<DatedPoint, 'position' | 'time'> | undefined {
  const { trimPoint, chain } = extent
  const point = points.find(each => isIntact(each, extent))
  if (trimPoint > 0 || hasLoss || chain.segments.some(each => each.isTrimmed))
    return point && { position: point.position, time: point.time }
  // A mirror's first segment is younger than its entries.
  const time = Math.min(chain.segments[0]?.createdAt ?? Infinity, point?.time ?? Infinity)
  return { position: 0, time: time === Infinity ? 0 : time }
}

/**
 * Rare points make the window overshoot, and frequent ones fill it. The sum of both is lowest if the bytes between two
 * points are the geometric mean of a point's size and the window's, which the last condition tests.
 */
export function isPointDue({ bytes, ms, pointBytes, windowMs }: Growth): boolean {
  if (bytes >= Math.max(replayBytesMax, pointBytes / overheadMax)) return true
  if (ms >= windowMs) return true
  return ms >= windowMs * intervalFraction && bytes * (ms / windowMs) >= pointBytes
}
