// Reads a sealed segment from start to end, in order, with several reads in flight.
//
//   |---yielded---|--part--|--part--|--part--|------------|
//                  read 1    read 2   read 3    later
//
// A part has about `partBytes`, estimated from the entries seen so far. If its entries are larger than expected, the
// rest is read when the part is consumed. Memory use is thus about `parallelReads` parts, whatever the entry sizes.

import { type Lsn, lsn } from '../contract.ts'
import type { LsnItem, SegmentReader } from './segment.ts'

const partBytes = 1 << 20
const parallelReads = 4
/** Positions in the first part, which provides the first estimate of the entry size. */
const firstPositions = 64
/** Most positions in a part, however small the entries: all of them are processed without yielding. */
const partPositions = 512

interface Part {
  readonly to: number
  readonly items: Promise<readonly LsnItem[]>
}

/** The items of `[start, segment.end)` in order: together they cover each position once. */
export async function* readAhead(
  source: SegmentReader,
  signal: AbortSignal,
  start: Lsn = source.segment.start,
): AsyncGenerator<readonly LsnItem[]> {
  const end = source.segment.end as Lsn
  const parts: Part[] = []
  let next: number = start
  let positions = 0
  let bytes = 0
  const read = (from: number, to: number): Promise<readonly LsnItem[]> => {
    const items = source.readNext(lsn(from), lsn(to), partBytes, signal)
    // Later parts are never awaited if an earlier one fails.
    items.catch(() => {})
    return items
  }
  const begin = (): void => {
    const isFirst = positions === 0
    while (next < end && parts.length < (isFirst ? 1 : parallelReads)) {
      const fitting = isFirst ? firstPositions : Math.floor((partBytes * positions) / (bytes + 1))
      const to = Math.min(end, next + Math.max(1, Math.min(fitting, partPositions)))
      parts.push({ to, items: read(next, to) })
      next = to
    }
  }
  for (let at: number = start; at < end; ) {
    begin()
    const { to, items } = parts.shift() as Part
    for (let found = await items; ; found = await read(at, to)) {
      const clipped = upTo(lsn(to), found)
      for (const item of clipped) if (item.kind === 'entry') bytes += item.bytes.length
      const last = clipped.at(-1) as LsnItem
      const reached = last.kind === 'entry' ? last.lsn + 1 : last.to
      positions += reached - at
      at = reached
      yield clipped
      if (at >= to) break
    }
  }
}

/** Clips a gap that extends beyond the requested range. */
function upTo(end: Lsn, items: readonly LsnItem[]): readonly LsnItem[] {
  const last = items.at(-1)
  if (last?.kind !== 'gap' || last.to <= end) return items
  return [...items.slice(0, -1), { ...last, to: end }]
}
