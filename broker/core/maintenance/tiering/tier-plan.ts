// Pure functions that decide which segments are due for tiering, and when to seal the open segment.
//
//   |--moved--|--moved--|--due--|--due--|--kept--|--kept--|--open ...
//                                       |----- afterBytes, or newer than afterMs -----|

import type { Segment } from '../../../../loglets/chain.ts'
import type { LogAge } from '../merging/merge-plan.ts'
import { segmentFractionMin } from '../segment-growth.ts'

export interface TierLimits {
  /** Segments sealed longer ago than this are due; -1 means no age limit. */
  readonly afterMs: number
  /** Approximate size limit of primary storage; -1 means no limit. */
  readonly afterBytes: number
}

export interface TierView {
  readonly segments: readonly Segment[]
  /** Size of a segment's untrimmed entries. */
  readonly bytesOf: (segment: Segment) => number
  /** Whether the segment is already in tiered storage. */
  readonly isOnTarget: (segment: Segment) => boolean
  /** Wall clock, ms since the epoch. */
  readonly now: number
}

/** Sealed segments that are due for tiering, oldest first. */
export function dueSegments(
  view: TierView,
  { afterMs, afterBytes }: TierLimits,
): readonly Segment[] {
  const { bytesOf, isOnTarget, now, segments } = view
  const kept = segments.filter(segment => !isOnTarget(segment))
  let bytes = kept.reduce((sum, segment) => sum + bytesOf(segment), 0)
  const due: Segment[] = []
  // The segments before it are older, whatever a wrong clock has recorded for them.
  const lastOld = segments.findLast(
    s => s.end !== undefined && now - sealedAt(s, segments) > afterMs,
  )
  for (const segment of kept) {
    if (segment.end === undefined) break
    const isOld = afterMs >= 0 && segment.index <= (lastOld?.index ?? -1)
    const isOverSize = afterBytes >= 0 && bytes > afterBytes
    if (!isOld && !isOverSize) continue
    due.push(segment)
    bytes -= bytesOf(segment)
  }
  return due
}

/** Bounds on the segment size. A segment is copied as a whole, and a failed copy starts over. */
const segmentBytesMin = 16 << 20
const segmentBytesMax = 1 << 30
/** Primary storage holds at least this many segments. */
const primarySegments = 8
/** A segment stays open for this fraction of `afterMs`. */
const openFraction = 1 / 4

/** The size and age of the open segment and of the whole log. */
export interface OpenSegment extends LogAge {
  readonly bytes: number
  readonly logBytes: number
}

/** Whether the open segment is large or old enough to be sealed. */
export function isSealDue(
  { bytes, ageMs, segments, logBytes, logAgeMs }: OpenSegment,
  { afterMs, afterBytes }: TierLimits,
): boolean {
  const fraction = segmentFractionMin(segments)
  const preferredBytes = afterBytes < 0 ? segmentBytesMax : afterBytes / primarySegments
  const segmentBytes = Math.max(segmentBytesMin, Math.min(segmentBytesMax, preferredBytes))
  if (bytes >= Math.max(segmentBytes, logBytes * fraction)) return true
  return afterMs >= 0 && ageMs >= Math.max(afterMs * openFraction, logAgeMs * fraction)
}

/** A segment is sealed when the next one is opened. */
function sealedAt({ index }: Segment, segments: readonly Segment[]): number {
  return segments[index + 1 - (segments[0]?.index ?? 0)]?.createdAt ?? 0
}
