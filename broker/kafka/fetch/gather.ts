// Copies the small batches of a replay into the buffer of its response. It sweeps the loaded extents in log order, and
// puts each batch at its place among those of its partition:
//
//   extents   a₀ b₀ c₀ a₁ │ c₁ b₁ a₂ │ …          response   a₀ a₁ a₂ … b₀ b₁ … c₀ c₁ …
//
// Copying between two buffers takes a view for each batch, and that garbage costs more than the copy. So each extent is
// first copied to the end of the response's buffer, and its batches move within that buffer.

import { viewOf } from '../../../wire/bytes/view.ts'
import { isKafkaBatch, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { isUncompressedNative } from '../../core/batches/transcode.ts'
import {
  column,
  contentBytes,
  type Extent,
  type PlannedBatches,
} from '../../core/engine/read/planned-batches.ts'
import type { PlannedRead } from '../../core/engine/read/planned-read.ts'
import type { Steps } from '../../core/state/steps.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import { setBaseOffset } from './base-offset.ts'
import { gatherNative } from './gather-native.ts'
import { gatherRuns } from './gather-runs.ts'

/** The records of each read, in chunks of whole batches. */
export type Gathered = Map<PlannedRead, readonly Uint8Array[]>

const rowsPerStep = 512

/**
 * @returns the records as Kafka clients get them, for the reads whose batches are all small, loaded and in one
 * format, and not near an aborted transaction
 */
export function* gather(reads: readonly PlannedRead[]): Steps<Gathered> {
  const records: Gathered = new Map()
  const byPlan = new Map<PlannedBatches, PlannedRead[]>()
  for (const read of reads) {
    if (read.size === 0 || !read.isPlain || read.isLoading) continue
    const fromRuns = yield* gatherRuns(read)
    if (fromRuns !== undefined) records.set(read, fromRuns)
    else if (byPlan.get(read.batches)?.push(read) === undefined) byPlan.set(read.batches, [read])
  }
  for (const [batches, ofPlan] of byPlan) {
    const kafka = ofPlan.filter(read => firstBatchIs(read, isKafkaBatch))
    if (kafka.length > 0) yield* gatherPlan(batches, kafka, records)
    const native = ofPlan.filter(read => firstBatchIs(read, isUncompressedNative))
    if (native.length > 0) yield* gatherNative(batches, native, records)
  }
  return records
}

function* gatherPlan(
  batches: PlannedBatches,
  reads: readonly PlannedRead[],
  records: Gathered,
): Steps {
  const targets = batches.newTable(Int32Array, batches.size).fill(-1)
  const total = assignTargets(reads, targets)
  if (reads.length > rowsPerStep) yield
  const output = new Output(batches, targets, total)
  while (output.copySome()) yield
  let start = 0
  let done = 0
  for (const read of reads) {
    const end = start + read.bytes - read.size * wrapperBytes
    if (!output.failed.has(read.state)) records.set(read, [output.bytes.subarray(start, end)])
    start = end
    if (++done % rowsPerStep === 0) yield
  }
}

/** @returns the size of all reads' records */
function assignTargets(reads: readonly PlannedRead[], targets: Int32Array): number {
  let total = 0
  for (const read of reads) {
    for (let i = 0; i < read.size; i++) {
      targets[read.rowOf(i)] = total
      total += read.lengthOf(i) - wrapperBytes
    }
  }
  return total
}

class Output {
  readonly bytes: Uint8Array
  /** The partitions with a batch that could not be copied. */
  readonly failed = new Set<PartitionState>()
  private readonly view: DataView
  private readonly batches: PlannedBatches
  /** By row, where a batch goes; -1 if nowhere. */
  private readonly targets: Int32Array
  private readonly extentAt: number
  private readonly extents: readonly Extent[]
  private copied = 0

  constructor(batches: PlannedBatches, targets: Int32Array, recordBytes: number) {
    this.batches = batches
    this.targets = targets
    this.extentAt = recordBytes
    this.extents = batches.extents.filter(({ isSmall, isUnwrapped }) => isSmall && !isUnwrapped)
    const extentBytes = this.extents.reduce((max, extent) => Math.max(max, contentBytes(extent)), 0)
    this.bytes = batches.newTable(Uint8Array, recordBytes + extentBytes)
    this.view = viewOf(this.bytes)
  }

  /** @returns whether extents are left */
  copySome(): boolean {
    const { extents } = this
    for (let rows = 0; rows < rowsPerStep && this.copied < extents.length; ) {
      const extent = extents[this.copied++] as Extent
      this.copyExtent(extent)
      rows += extent.to - extent.from
    }
    return this.copied < extents.length
  }

  private copyExtent({ content, from, recovered, to }: Extent): void {
    const { batches, bytes, extentAt, targets, view } = this
    const isIntact = content instanceof Uint8Array && recovered === undefined
    if (isIntact) bytes.set(content, extentAt)
    for (let n = from; n < to; n++) {
      const row = batches.inExtentOrder[n] as number
      const target = targets[row] as number
      if (target < 0) continue
      const source = extentAt + (batches.offsets[row] as number)
      if (isIntact && isKafkaBatch(bytes, source)) {
        bytes.copyWithin(target, source + wrapperBytes, source + batches.field(row, column.length))
        setBaseOffset(view, target, batches.field(row, column.base))
      } else this.failed.add(batches.partitionOf(row))
    }
  }
}

function firstBatchIs(
  read: PlannedRead,
  test: (bytes: Uint8Array, at: number) => boolean,
): boolean {
  const { content } = read.sourceOf(0) as Extent
  return (
    content instanceof Uint8Array && test(content, read.batches.offsets[read.rowOf(0)] as number)
  )
}
