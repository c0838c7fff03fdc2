// Distinguishes offsets skipped after a power cut from those skipped after another loss (corruption, a `memory`
// loglet).
//
// Both are empty index entries that span `lostOffsets`, or fewer offsets in a short jump. They differ as follows:
//
//   applied with timelines       `start` is `expectedLossMark` or `otherLossMark`
//   with marksUnexpectedLosses   other losses have `start` = `otherLossMark`
//   without that flag            the chain records a power cut as a segment's lost end, until it is trimmed
//   archived or restored         other losses are two ranges, [1][lostOffsets - 1], which all releases can read;
//                                a short jump has its mark in place of a length
//
// An entry from release 0.2.0 whose cause can no longer be determined counts as a power cut.

import { type Chain, isPromotionGap, lostEndOf, segmentAt } from '../../../../loglets/chain.ts'
import type { Lsn } from '../../../../loglets/contract.ts'
import { type IndexEntry, lostOffsets } from './topics.ts'

/** No batch can start at this byte of a log entry. */
export const otherLossMark = 2 ** 32 - 1
/** Marks the jump of a power cut, a promotion or a restored copy, from the first timeline on. */
export const expectedLossMark = 2 ** 32 - 2

/** The `start` of the index entry for a jump. */
export function jumpEntryMark(isExpected: boolean, hasTimelines: boolean): number {
  if (!isExpected) return otherLossMark
  return hasTimelines ? expectedLossMark : 0
}

export function isJumpMark(value: number): boolean {
  return value === otherLossMark || value === expectedLossMark
}

/** Whether the entry is a jump that an operator has made shorter than the default. */
export function isShortJump({ length, span, start }: IndexEntry): boolean {
  return length === 0 && span < lostOffsets && isJumpMark(start)
}

/** Whether the entry represents offsets that were skipped after a power cut, or after a promotion. */
export function isPowerCut({ length, span, start, lsn }: IndexEntry, chain: Chain): boolean {
  if (length === 0 && start === expectedLossMark) return true
  if (length > 0 || span !== lostOffsets || start === otherLossMark) return false
  // The entry was restored from a snapshot, so its position says nothing about the cause.
  if (start > 0) return true
  const segment = segmentAt(chain, lsn as Lsn)
  if (segment === undefined || segment.isTrimmed === true || lsn < (segment.trimmedTo ?? 0))
    return true
  return isPromotionGap(chain, lsn) || lsn >= (lostEndOf(segment)?.from ?? Number.POSITIVE_INFINITY)
}

/** Whether the entry is the second part of a loss that an archive has split. */
export function continuesLoss({ length, span, start }: IndexEntry): boolean {
  return length === 0 && span === lostOffsets - 1 && !isJumpMark(start)
}

/** The ranges that represent the lost offsets `[offset, next)` in an archive. */
export function archivedLoss(
  offset: number,
  next: number,
  wasPowerCut: boolean,
): readonly (readonly [offset: number, next: number])[] {
  // Keep the full span, even if the partition starts inside it.
  if (wasPowerCut) return [[next - lostOffsets, next]]
  if (next - offset !== lostOffsets) return [[offset, next]]
  return [
    [offset, offset + 1],
    [offset + 1, next],
  ]
}

/**
 * The offsets of a partition's batches that became unreadable after apply. `offsets` is the total of its `lost`
 * gaps without a cause, except for short jumps. The other jumps account for a multiple of `lostOffsets`.
 */
export function countUnreadable(offsets: number): number {
  return offsets % lostOffsets
}
