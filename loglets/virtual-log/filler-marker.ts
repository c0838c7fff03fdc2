// How the copy of a segment stores fillers: each is an entry that equals the copy's marker (`Segment.fillerMarker`).
//
//   marker   | 0 | 15 random bytes |
//
// As with a MIME boundary, the other entries are stored unchanged, so their sizes, heads and slices are the same in
// each copy. The marker is drawn after the segment was sealed. An entry that equals it anyway would read back as a
// filler, so that copy fails its verification and is never installed.

import { type Loglet, type Position, position, type Slice, type SliceResult } from '../contract.ts'
import type { Random } from '../ports/ports.ts'

/** In hex. No head starts with a zero byte, so an entry that is cut after its head never equals a marker. */
export function newFillerMarker(random: Random): string {
  return `00${random.hex(15)}`
}

/** `readSlices` of a copy. It takes further reads only if a slice may be of a filler. @throws {RangeError} */
export async function readMarkedSlices(
  loglet: Loglet,
  marker: Buffer,
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<readonly SliceResult[]> {
  try {
    const results = await loglet.readSlices(slices, signal)
    if (!slices.some((slice, i) => matchesMarker(marker, slice, results[i]))) return results
  } catch (error) {
    // The slice may be longer than a marker. If it is outside an entry instead, the last read throws again.
    if (!(error instanceof RangeError)) throw error
  }
  const gaps = await findGaps(loglet, marker, slices, signal)
  const found = await loglet.readSlices(
    slices.filter(slice => !gaps.has(slice.position)),
    signal,
  )
  let next = 0
  return slices.map(slice => gaps.get(slice.position) ?? (found[next++] as SliceResult))
}

function matchesMarker(marker: Buffer, { start, length }: Slice, result?: SliceResult): boolean {
  if (start + length > marker.length || !(result instanceof Uint8Array)) return false
  return marker.subarray(start, start + length).equals(result)
}

/** The positions of the slices that hold no entry. Reads only those entries in full that start like the marker. */
async function findGaps(
  loglet: Loglet,
  marker: Buffer,
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<ReadonlyMap<Position, SliceResult>> {
  const positions = [...new Set(slices.map(slice => slice.position))]
  const firstBytes = await loglet.readSlices(
    positions.map(at => ({ position: at, start: 0, length: 1 })),
    signal,
  )
  const gaps = new Map<Position, SliceResult>()
  for (const [i, at] of positions.entries()) {
    const first = firstBytes[i] as SliceResult
    if (!(first instanceof Uint8Array)) gaps.set(at, first)
    else if (first[0] === marker[0]) {
      const [item] = await loglet.readNext(at, position(at + 1), 1, signal)
      if (item?.kind === 'gap') gaps.set(at, { gap: item.gap })
      else if (item !== undefined && marker.equals(item.bytes)) gaps.set(at, { gap: 'filler' })
    }
  }
  return gaps
}
