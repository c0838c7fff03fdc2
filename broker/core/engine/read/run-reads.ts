// Reads the batches of a partition from runs, where the log stores them together
// (docs/internals/design/sorted-files.md). The index still decides which batches exist. The loglet verifies their
// bytes, and the caller reads what it omits by its location.

import type { Lsn, Runs, SliceTable } from '../../../../loglets/contract.ts'
import { compactRuns, copyRuns, sliceField, sliceFields } from '../../../../loglets/runs.ts'
import type { LogRunReads } from '../../../../loglets/virtual-log/run-reads.ts'
import { partitionKey } from '../../state/entry/entry-pieces.ts'
import type { PartitionState } from '../../state/topics/topics.ts'
import type { Location } from './batch-reads.ts'
import { column, type Extent, type PlannedBatches } from './planned-batches.ts'

/** A call for a file ends with the extent that reaches this size. */
const callBytes = 1 << 20

/** Each batch, or undefined if no run has it. */
export async function readRunBatches(
  runs: LogRunReads,
  state: PartitionState,
  batches: readonly Location[],
): Promise<readonly (Uint8Array | undefined)[]> {
  const slices = new Float64Array(batches.length * sliceFields)
  batches.forEach(({ lsn, start, length }, i) =>
    setSlice(slices, i, keyOf(state, lsn), lsn, start, length),
  )
  const { bytes, offsets } = await runs.readRuns(slices)
  const { buffer, byteOffset } = bytes
  return batches.map(({ length }, i) => {
    const at = offsets[i] as number
    return at < 0 ? undefined : new Uint8Array(buffer, byteOffset + at, length)
  })
}

export function isInRun(runs: LogRunReads, { lsn }: Pick<Location, 'lsn'>): boolean {
  return runs.sortedEnd(lsn as Lsn) > lsn
}

/** The order of the partitions' runs in a file. */
export function byPartition(a: PartitionState, b: PartitionState): number {
  return a.topicId - b.topicId || a.partition - b.partition
}

/**
 * Groups the run extents of a plan by their call of {@link readRunExtents}: by file or block, in log order.
 * Within a call they are in the order of their runs, so that neighbors are read together.
 */
export function runCallsOf(
  batches: PlannedBatches,
  extents: readonly Extent[],
): readonly (readonly Extent[])[] {
  const calls: Extent[][] = []
  let call: Extent[] = []
  let bytes = 0
  const stateOf = ({ from }: Extent) => batches.partitionOf(batches.inExtentOrder[from] as number)
  const inOrder = extents.toSorted(
    (a, b) => (a.sortedEnd ?? 0) - (b.sortedEnd ?? 0) || byPartition(stateOf(a), stateOf(b)),
  )
  for (const extent of inOrder) {
    const { isByBlock, length, sortedEnd } = extent
    if (sortedEnd !== call[0]?.sortedEnd || (!isByBlock && bytes >= callBytes)) {
      call = []
      calls.push(call)
      bytes = 0
    }
    call.push(extent)
    bytes += length
  }
  return calls
}

/**
 * Reads run extents, and sets the {@link PlannedBatches.offsets} of their rows: -1 if no run has the batch.
 * @returns the content of each extent, which shares no byte with another
 */
export async function readRunExtents(
  runs: LogRunReads,
  batches: PlannedBatches,
  extents: readonly Extent[],
): Promise<readonly Uint8Array[]> {
  const { inExtentOrder: rows } = batches
  const count = extents.reduce((sum, { from, to }) => sum + to - from, 0)
  const slices = batches.newTable(Float64Array, count * sliceFields)
  const [lsns, starts] = [batches.columnOf(column.lsn), batches.columnOf(column.start)]
  const lengths = batches.columnOf(column.length)
  let i = 0
  for (const { from, to } of extents) {
    const state = batches.partitionOf(rows[from] as number)
    const key = state.origins === undefined ? keyOf(state, 0) : undefined
    for (let n = from; n < to; n++) {
      const row = rows[n] as number
      const lsn = lsns[row] as number
      setSlice(
        slices,
        i++,
        key ?? keyOf(state, lsn),
        lsn,
        starts[row] as number,
        lengths[row] as number,
      )
    }
  }
  // A large batch is sent without a copy, so it may outlive the plan.
  const areSmall = extents.every(({ isSmall }) => isSmall)
  const found = await runs.readRuns(slices, areSmall ? batches.lease.allocate : undefined)
  let [first, usedEnd] = [0, 0]
  return extents.map(({ from, to }) => {
    const own = slices.subarray(first * sliceFields, (first + to - from) * sliceFields)
    const cut = cutRuns(own, found.bytes, found.offsets.subarray(first, first + to - from))
    const isApart = cut.bytes.byteOffset >= usedEnd
    usedEnd = Math.max(usedEnd, cut.bytes.byteOffset + cut.bytes.length)
    const { bytes, offsets } = isApart ? compactRuns(own, cut) : copyRuns(own, cut)
    for (let n = from; n < to; n++) batches.offsets[rows[n] as number] = offsets[n - from] as number
    first += to - from
    return bytes
  })
}

/** The bytes from the first of these slices to the last. It changes `offsets`. */
function cutRuns(own: SliceTable, bytes: Uint8Array, offsets: Int32Array): Runs {
  let [start, end] = [bytes.length, 0]
  for (let i = 0; i < offsets.length; i++) {
    const at = offsets[i] as number
    if (at < 0) continue
    start = Math.min(start, at)
    end = Math.max(end, at + (own[i * sliceFields + sliceField.length] as number))
  }
  for (let i = 0; i < offsets.length; i++) offsets[i] = Math.max(-1, (offsets[i] as number) - start)
  return { bytes: bytes.subarray(start, end), offsets }
}

/** A restored partition's batches keep the key of the topic that they were written to. */
function keyOf({ origins, partition, topicId }: PartitionState, lsn: number): number {
  return partitionKey(origins?.find(([, below]) => lsn < below)?.[0] ?? topicId, partition)
}

function setSlice(
  slices: SliceTable,
  i: number,
  key: number,
  lsn: number,
  start: number,
  length: number,
): void {
  slices[i * sliceFields + sliceField.key] = key
  slices[i * sliceFields + sliceField.position] = lsn
  slices[i * sliceFields + sliceField.start] = start
  slices[i * sliceFields + sliceField.length] = length
}
