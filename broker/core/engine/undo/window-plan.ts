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

/** The same for the default window, whose points mainly serve to let deleted data go. */
export interface DefaultGrowth extends Growth {
  /** The log that only the newest point keeps, and that another one would free. */
  readonly deadBytes: number
  /** False if `deadBytes` has only entries such as heartbeats and commits. */
  readonly hasDeletions: boolean
  /** False if a trim, a loss or corruption has ended the history of the newest point. */
  readonly isUsable: boolean
  /** The budget of the window. */
  readonly bytesMax: number
  /** The dead bytes at which the cleaner trims. */
  readonly reclaimBytesMin: number
}

/** An idle log needs no new point to free this little. */
export const idleBytesMax = 16 << 10
/** The default window drops its history in steps of this fraction of its budget. */
const stepFraction = 1 / 8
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

/** The empty state at the start of the log. It needs no parts, so it is a restore point for free. */
export function originOf({ chain }: LogExtent): DatedPoint {
  const time = chain.segments[0]?.createdAt ?? 0
  const measures = { floorBytes: 0, endBytes: 0, floorCreatedAt: time }
  const content = { id: 'origin', stored: [0, 0], parts: 0, bytes: 0 } as const
  return { ...content, position: 0, floor: 0, unused: [], measures, time, addedAt: 0 }
}

/** Whether the point or a moment after it may refer to the positions in `[from, to)`. */
export function usesRange(
  { floor, unused }: Pick<RestorePoint, 'floor' | 'unused'>,
  from: number,
  to: number,
): boolean {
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

/**
 * The default window writes a point only to bound the replay, or to free deleted data. The budget drops the oldest
 * points, so the dead bytes between two of them must be a small part of it.
 */
export function isDefaultPointDue(growth: DefaultGrowth): boolean {
  const { bytes, deadBytes, ms, pointBytes, windowMs, bytesMax, reclaimBytesMin } = growth
  const distanceMin = pointBytes / overheadMax
  if (bytes >= Math.max(replayBytesMax, distanceMin)) return true
  if (!growth.isUsable) return distanceMin <= Math.max(bytesMax, bytes) || ms >= windowMs
  if (deadBytes >= Math.max(stepFraction * bytesMax, distanceMin)) return true
  const gainMin = growth.hasDeletions ? 2 * pointBytes + idleBytesMax : Infinity
  if (deadBytes < Math.min(gainMin, reclaimBytesMin)) return false
  return isPointDue({ ...growth, bytes: deadBytes })
}
