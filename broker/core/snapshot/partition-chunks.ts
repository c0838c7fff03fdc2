// Groups one partition's batches into chunks of about `chunkTargetBytes`, so that each chunk fits in one request.

import { readStoredHeader } from '../batches/stored-batch.ts'
import type { RestoredBatch } from '../state/restore/commands.ts'
import { archivedLoss, jumpEntryMark } from '../state/topics/lost-ranges.ts'
import type { Totals } from './check-archive.ts'
import { itemHeader, itemHeaderBytes } from './items.ts'

export class PartitionChunks {
  private readonly prefix: Uint8Array
  private readonly totals: Totals
  private readonly targetBytes: number
  private buffers: Uint8Array[] = []
  private bytes = 0
  private readonly full: Uint8Array[][] = []
  private next: number | undefined
  private timestamp: number

  /**
   * Updates `totals` as items are added. The topic's `createdAt` is the timestamp of leading lost ranges. A batch above
   * `targetBytes` gets a chunk of its own.
   */
  constructor(
    index: number,
    partition: number,
    createdAt: number,
    totals: Totals,
    targetBytes = 1 << 20,
  ) {
    this.targetBytes = targetBytes
    this.timestamp = createdAt
    this.prefix = new Uint8Array(8)
    const view = new DataView(this.prefix.buffer)
    view.setUint32(0, index)
    view.setUint32(4, partition)
    this.totals = totals
  }

  addBatch(offset: number, timestamp: number, batch: Uint8Array): void {
    const { count, span } = readStoredHeader(batch)
    this.totals.batches++
    this.totals.records += count
    // Append times must not decrease in an archive, even if log time is corrected while it is written.
    const earliest = this.next === undefined ? 0 : this.timestamp
    this.add(offset, offset + span, Math.max(timestamp, earliest), batch)
  }

  /** Adds offsets whose content is lost. */
  addLost(offset: number, next: number, isPowerCut: boolean): void {
    this.totals.lostOffsets += next - offset
    for (const [from, to] of archivedLoss(offset, next, isPowerCut))
      this.add(from, to, this.timestamp, new Uint8Array())
  }

  addShortJump(offset: number, next: number, isPowerCut: boolean): void {
    this.totals.lostOffsets += next - offset
    const jumpMark = jumpEntryMark(isPowerCut, true)
    this.add(offset, next, this.timestamp, new Uint8Array(), { jumpMark })
  }

  /** Ends the partition at `end`. Remaining offsets are marked as removed, since lost ones were added explicitly. */
  endAt(end: number): void {
    const { next } = this
    if (next === undefined || next < end)
      this.add(next ?? end - 1, end, this.timestamp, new Uint8Array(), { removed: true })
  }

  /** Returns the full chunks, or all chunks, each as a list of payload buffers. */
  take(all: boolean): Uint8Array[][] {
    if (all) this.closeChunk()
    return this.full.splice(0)
  }

  private add(
    offset: number,
    next: number,
    timestamp: number,
    batch: Uint8Array,
    marks: Pick<RestoredBatch, 'removed' | 'jumpMark'> = {},
  ): void {
    const bytes = itemHeaderBytes + batch.length
    if (this.bytes + bytes > this.targetBytes) this.closeChunk()
    this.buffers.push(itemHeader({ offset, next, timestamp, batch, ...marks }), batch)
    this.bytes += bytes
    this.next = next
    this.timestamp = timestamp
    this.totals.batchBytes += batch.length
  }

  private closeChunk(): void {
    if (this.buffers.length > 0) this.full.push([this.prefix, ...this.buffers])
    this.buffers = []
    this.bytes = 0
  }
}
