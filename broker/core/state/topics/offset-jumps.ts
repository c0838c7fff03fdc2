// Offset arithmetic that skips jumps: the offsets that a partition left out after a loss, which never had records.
//
//   offsets   0 1 2 [3 ········ 1003) 1003 1004       5 records; the last 3 start at offset 2
//
// No call scans the index. A partition's row lists its short jumps, and a long one is found by probing the index,
// because releases up to 0.15.0 made only long jumps and did not list them.

import type { BatchIndex } from '../index/batch-index.ts'
import { continuesLoss } from './lost-ranges.ts'
import { endOf, type Jump, lostOffsets, type PartitionState } from './topics.ts'

/** Each long jump contains a probe, even the second part of one that an archive has split. */
const probeDistance = lostOffsets / 2

/** The number of offsets in `[from, to)` that are in a jump. */
export function countSkipped(jumps: readonly Jump[], from: number, to: number): number {
  let skipped = 0
  for (const [start, end] of jumps)
    skipped += Math.max(0, Math.min(end, to) - Math.max(start, from))
  return skipped
}

/** The nearest offset that is `count` records after `offset`, or before it if negative. It is not clamped. */
export function shiftOffset(jumps: readonly Jump[], offset: number, count: number): number {
  let shifted = offset + count
  for (const [start, end] of count < 0 ? jumps.toReversed() : jumps) {
    if (count < 0 && start < offset && shifted < end) shifted -= Math.min(end, offset) - start
    if (count > 0 && end > offset && shifted > start) shifted += end - Math.max(start, offset)
  }
  return shifted
}

/** Sorts the jumps, and joins those that touch. */
export function mergeJumps(jumps: readonly Jump[]): readonly Jump[] {
  const merged: Jump[] = []
  for (const [start, end] of jumps.toSorted(([a], [b]) => a - b)) {
    const [lastStart, lastEnd] = merged.at(-1) ?? [-1, -1]
    if (start > lastEnd) merged.push([start, end])
    else merged[merged.length - 1] = [lastStart, Math.max(lastEnd, end)]
  }
  return merged
}

export function mayHaveLongJumps({ next }: PartitionState): boolean {
  return next >= probeDistance
}

export function findLongJumps(index: BatchIndex, partition: PartitionState): readonly Jump[] {
  const jumps: Jump[] = []
  for (let at = partition.start; at < partition.next; ) {
    const [entry] = index.entriesFrom(partition, at)
    if (entry === undefined) break
    if (entry.length === 0 && entry.span >= probeDistance) {
      const isSplit = continuesLoss(entry) && index.at(partition, entry.base - 1)?.length === 0
      jumps.push([entry.base - Number(isSplit), endOf(entry)])
    }
    at = endOf(entry) + probeDistance - 1
  }
  return jumps
}
