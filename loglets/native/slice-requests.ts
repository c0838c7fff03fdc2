// Turns the slices of one call into `log.slices` requests. Neighbors in an entry become one range, so the messages have
// an item per entry instead of one per batch. Each request and its response stay far below the limits of a frame.

import type { Slice, SliceResult } from '../contract.ts'

/** Covers the framing between the batches of an entry. */
const gapBytesMax = 128
/** A request ends with the slice that reaches this size. */
const requestBytes = 2 << 20
const requestRangesMax = 4096

/** A range of one entry, and the slices that it covers. */
export interface SliceRange extends Slice {
  length: number
  readonly slices: Slice[]
}

/** Plans the requests for slices that are sorted by position and start. @throws {RangeError} for a negative field */
export function planRequests(slices: readonly Slice[]): readonly (readonly SliceRange[])[] {
  const requests: SliceRange[][] = []
  let request: SliceRange[] | undefined
  let bytes = 0
  for (const slice of slices) {
    const { position, start, length } = slice
    if (start < 0 || length < 0)
      throw new RangeError(`invalid slice: start ${start}, length ${length}`)
    if (request === undefined || bytes >= requestBytes || request.length === requestRangesMax) {
      request = []
      requests.push(request)
      bytes = 0
    }
    const last = request[request.length - 1]
    if (last?.position === position && start <= last.start + last.length + gapBytesMax) {
      const growth = Math.max(0, start + length - (last.start + last.length))
      last.length += growth
      last.slices.push(slice)
      bytes += growth
    } else {
      request.push({ position, start, length, slices: [slice] })
      bytes += length
    }
  }
  return requests
}

/** The results of the slices, as views of the results of their ranges. */
export function splitRanges(
  ranges: readonly SliceRange[],
  found: readonly SliceResult[],
): readonly SliceResult[] {
  const results: SliceResult[] = []
  ranges.forEach((range, i) => {
    const result = found[i] as SliceResult
    for (const { start, length } of range.slices)
      results.push(
        result instanceof Uint8Array
          ? new Uint8Array(result.buffer, result.byteOffset + start - range.start, length)
          : result,
      )
  })
  return results
}
