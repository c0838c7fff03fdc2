// Helpers for `readSlices`. A call may have tens of thousands of small slices, so each layer works on them in storage
// order, where the slices of one segment, file, block or entry are a contiguous run.

import { forEachConcurrentDrained } from '../wire/async/map-concurrent.ts'
import { partitionPoint } from '../wire/binary-search.ts'
import type { Slice, SliceResult } from './contract.ts'

export const positionOfSlice = (slice: Slice): number => slice.position

/**
 * Calls `read` with the slices sorted by position and start, and returns its results in the original order. Input that
 * is sorted already is passed through.
 */
export async function readSorted<T extends { readonly start: number }>(
  slices: readonly T[],
  positionOf: (slice: T) => number,
  read: (sorted: readonly T[]) => Promise<readonly SliceResult[]>,
): Promise<readonly SliceResult[]> {
  const compare = (i: number, j: number): number => {
    const a = slices[i] as T
    const b = slices[j] as T
    return positionOf(a) - positionOf(b) || a.start - b.start
  }
  let sorted = 1
  while (sorted < slices.length && compare(sorted - 1, sorted) <= 0) sorted++
  if (sorted >= slices.length) return read(slices)
  const order = slices.map((_, i) => i).sort(compare)
  const found = await read(order.map(i => slices[i] as T))
  const results = emptyResults(slices.length)
  for (let n = 0; n < order.length; n++) results[order[n] as number] = found[n] as SliceResult
  return results
}

/** The end of the run of sorted slices that starts at index `from` and stays below position `to`. Never empty. */
export function runEnd<T>(
  slices: readonly T[],
  from: number,
  to: number,
  positionOf: (slice: T) => number,
): number {
  const end = partitionPoint(slices, slice => positionOf(slice) < to)
  return Math.max(from + 1, end)
}

/** An array to fill in any order. Writing far past the end of a shorter one would make it a slow dictionary. */
export function emptyResults(count: number): SliceResult[] {
  const results: SliceResult[] = []
  results.length = count
  return results
}

/** Joins the results of consecutive runs. `flat` is many times slower. */
export function joinResults(runs: readonly (readonly SliceResult[])[]): readonly SliceResult[] {
  if (runs.length === 1) return runs[0] as readonly SliceResult[]
  const results: SliceResult[] = []
  for (const run of runs) for (const result of run) results.push(result)
  return results
}

/** Reads consecutive runs, at most `concurrency` at a time, and joins their results. */
export async function readInParts<T>(
  runs: readonly T[],
  concurrency: number,
  read: (run: T) => Promise<readonly SliceResult[]>,
): Promise<readonly SliceResult[]> {
  const results: (readonly SliceResult[])[] = []
  await forEachConcurrentDrained(runs, concurrency, async (run, i) => {
    results[i] = await read(run)
  })
  return joinResults(results)
}

/** Copies the slices into one new buffer, which is much cheaper than one each. `copy` fills and returns `target`. */
export function copySlices(
  slices: readonly Slice[],
  copy: (slice: Slice, target: Uint8Array) => SliceResult,
): SliceResult[] {
  const buffer = new ArrayBuffer(slices.reduce((sum, { length }) => sum + length, 0))
  let offset = 0
  return slices.map(slice => {
    const target = new Uint8Array(buffer, offset, slice.length)
    offset += slice.length
    return copy(slice, target)
  })
}

/** @throws {RangeError} unless the slice lies within an entry of `entryBytes` */
export function checkSlice({ position, start, length }: Slice, entryBytes: number): void {
  if (!(start >= 0 && length >= 0 && start + length <= entryBytes))
    throw new RangeError(
      `bytes ${start} to ${start + length} are outside entry ${position}, which has ${entryBytes} bytes`,
    )
}
