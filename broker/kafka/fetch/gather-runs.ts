// Like gather.ts for Kafka's small batches in run extents. They are already in order, so each extent is turned into
// records within its own buffer. A second buffer would cost more in garbage collections than the read does.
//
//   content     framing │ wrapper batch │ framing │ wrapper batch │ …      ►      batch batch …

import { viewOf } from '../../../wire/bytes/view.ts'
import { isKafkaBatch, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { column, type Extent, type PlannedBatches } from '../../core/engine/read/planned-batches.ts'
import type { PlannedRead } from '../../core/engine/read/planned-read.ts'
import type { Steps } from '../../core/state/steps.ts'
import { setBaseOffset } from './base-offset.ts'

/** The records of a loaded read. Undefined, without a change, unless all its batches are in such extents. */
export function* gatherRuns(read: PlannedRead): Steps<readonly Uint8Array[] | undefined> {
  const { batches } = read
  const parts: { readonly extent: Extent; readonly row: number }[] = []
  for (let i = 0; i < read.size; ) {
    const [extent, row] = [read.sourceOf(i) as Extent, read.rowOf(i)]
    if (!(extent.isUnwrapped || canUnwrap(batches, extent))) return undefined
    parts.push({ extent, row })
    // The rest of a read may start within an extent.
    i += extent.to - batches.inExtentOrder.indexOf(row, extent.from)
  }
  const chunks: Uint8Array[] = []
  for (const { extent, row } of parts) {
    if (!extent.isUnwrapped) unwrap(batches, extent)
    chunks.push((extent.content as Uint8Array).subarray(batches.offsets[row]))
    yield
  }
  return chunks
}

/** Whether it is a run extent with intact Kafka batches in ascending order. */
function canUnwrap({ inExtentOrder: rows, offsets }: PlannedBatches, extent: Extent): boolean {
  const { content, from, recovered, sortedEnd, to } = extent
  if (sortedEnd === undefined || !(content instanceof Uint8Array) || recovered) return false
  for (let n = from, last = -1; n < to; n++) {
    const at = offsets[rows[n] as number] as number
    if (at <= last || !isKafkaBatch(content, at)) return false
    last = at
  }
  return true
}

function unwrap(batches: PlannedBatches, extent: Extent): void {
  const { from, to } = extent
  const { inExtentOrder: rows, offsets } = batches
  const content = extent.content as Uint8Array
  const [bases, lengths] = [batches.columnOf(column.base), batches.columnOf(column.length)]
  const view = viewOf(content)
  let used = 0
  for (let n = from; n < to; n++) {
    const row = rows[n] as number
    const [at, length] = [offsets[row] as number, (lengths[row] as number) | 0]
    content.copyWithin(used, at + wrapperBytes, at + length)
    setBaseOffset(view, used, bases[row] as number)
    offsets[row] = used
    used += length - wrapperBytes
  }
  extent.content = content.subarray(0, used)
  extent.isUnwrapped = true
}
