// Like gather.ts for the SDK's small batches, which are converted an extent at a time. A batch's new size is not known
// in advance, so each read gets a region that is large enough, and its batches are appended there.

import { viewOf } from '../../../wire/bytes/view.ts'
import { transcodeAll, transcodedBytesMax } from '../../core/batches/transcode.ts'
import {
  column,
  contentBytes,
  type Extent,
  type PlannedBatches,
} from '../../core/engine/read/planned-batches.ts'
import type { PlannedRead } from '../../core/engine/read/planned-read.ts'
import type { Steps } from '../../core/state/steps.ts'
import { setBaseOffset } from './base-offset.ts'

const stepBytesMax = 64 << 10

/** `[start, end)` of the buffer holds the first `count` batches of the read. */
interface Region {
  readonly read: PlannedRead
  readonly start: number
  readonly endMax: number
  end: number
  count: number
}

/** Adds to `records` the reads whose batches can all be transcoded, and are in the log in offset order. */
export function* gatherNative(
  batches: PlannedBatches,
  reads: readonly PlannedRead[],
  records: Map<PlannedRead, readonly Uint8Array[]>,
): Steps {
  const output = new NativeOutput(batches, reads)
  let stepBytes = 0
  for (const extent of batches.extents) {
    if (!extent.isSmall || extent.isUnwrapped) continue
    output.add(extent)
    stepBytes += extent.length
    if (stepBytes < stepBytesMax) continue
    stepBytes = 0
    yield
  }
  for (const { count, end, read, start } of output.regions)
    if (count === read.size) records.set(read, [output.bytes.subarray(start, end)])
}

class NativeOutput {
  readonly bytes: Uint8Array
  readonly regions: Region[] = []
  private readonly view: DataView
  private readonly batches: PlannedBatches
  /** By row, the index of a batch's region; -1 if it has none. */
  private readonly regionIndexes: Int32Array
  private readonly extentAt: number

  constructor(batches: PlannedBatches, reads: readonly PlannedRead[]) {
    this.batches = batches
    this.regionIndexes = batches.newTable(Int32Array, batches.size).fill(-1)
    let start = 0
    for (const read of reads) {
      for (let i = 0; i < read.size; i++) this.regionIndexes[read.rowOf(i)] = this.regions.length
      const endMax = start + transcodedBytesMax(read.bytes, read.records)
      this.regions.push({ read, start, endMax, end: start, count: 0 })
      start = endMax
    }
    this.extentAt = start
    const extentBytes = batches.extents.reduce(
      (max, extent) => (extent.isSmall ? Math.max(max, contentBytes(extent)) : max),
      0,
    )
    this.bytes = batches.newTable(Uint8Array, start + transcodedBytesMax(extentBytes))
    this.view = viewOf(this.bytes)
  }

  add({ content, from, recovered, to }: Extent): void {
    if (!(content instanceof Uint8Array) || recovered !== undefined) return
    const { batches, bytes, extentAt, regionIndexes, regions, view } = this
    const rows: number[] = []
    for (let n = from; n < to; n++) {
      const row = batches.inExtentOrder[n] as number
      if (regionIndexes[row] !== -1) rows.push(row)
    }
    if (rows.length === 0) return
    const { output, lengths } = transcodeAll(
      content,
      rows.map(row => batches.offsets[row] as number),
    )
    bytes.set(output, extentAt)
    let source = extentAt
    rows.forEach((row, i) => {
      const region = regions[regionIndexes[row] as number] as Region
      const length = lengths[i] as number
      const { count, end, endMax, read } = region
      if (length > 0 && end + length <= endMax && read.rowOf(count) === row) {
        bytes.copyWithin(end, source, source + length)
        setBaseOffset(view, end, batches.field(row, column.base))
        region.end += length
        region.count++
      }
      source += length
    })
  }
}
