// Sets of positions as sorted lists of disjoint ranges. Pure and immutable.

import { partitionPoint } from '../wire/binary-search.ts'

/** `[from, to)`, never empty. */
export type Range = readonly [from: number, to: number]
/** Sorted; no two ranges overlap or touch. */
export type Ranges = readonly Range[]

/** The positions of `[from, to)`; empty unless `from < to`. */
export function span(from: number, to: number): Ranges {
  return from < to ? [[from, to]] : []
}

/** The positions in one or more of the sets. */
export function union(sets: readonly Ranges[]): Ranges {
  const merged: [number, number][] = []
  for (const [from, to] of sets.flat().sort(([a], [b]) => a - b)) {
    const last = merged.at(-1)
    if (last !== undefined && from <= last[1]) last[1] = Math.max(last[1], to)
    else merged.push([from, to])
  }
  return merged
}

export function subtract(ranges: Ranges, removed: Ranges): Ranges {
  const rest: Range[] = []
  let next = 0
  for (const [from, to] of ranges) {
    let at = from
    for (; next < removed.length; next++) {
      const [cutFrom, cutTo] = removed[next] as Range
      if (cutFrom >= to) break
      if (cutFrom > at) rest.push([at, cutFrom])
      at = Math.max(at, cutTo)
      if (cutTo > to) break
    }
    if (at < to) rest.push([at, to])
  }
  return rest
}

export function intersect(a: Ranges, b: Ranges): Ranges {
  return subtract(a, subtract(a, b))
}

export function covers(ranges: Ranges, subset: Ranges): boolean {
  return subtract(subset, ranges).length === 0
}

export function includes(ranges: Ranges, at: number): boolean {
  return ranges.some(([from, to]) => from <= at && at < to)
}

/** The end of the range that includes the position; the position itself if none does. */
export function endOfRange(ranges: Ranges, at: number): number {
  const [from, to] = ranges[partitionPoint(ranges, ([, end]) => end <= at)] ?? [at, at]
  return from <= at ? to : at
}

export function countPositions(ranges: Ranges): number {
  return ranges.reduce((count, [from, to]) => count + to - from, 0)
}

/** Validates a value from a message or a file. */
export function isRanges(value: unknown): value is Ranges {
  if (!Array.isArray(value)) return false
  if (!value.every(range => Array.isArray(range) && range.length === 2)) return false
  const bounds = (value as number[][]).flat()
  return bounds.every((at, i) => Number.isSafeInteger(at) && at > (bounds[i - 1] ?? -1))
}
