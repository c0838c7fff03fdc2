// Reads the records that a Kafka consumer has acquired in one partition, as Kafka batches.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { at, isKafkaBatch, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { hasAppendTime, markAppendTime } from '../../core/batches/append-time.ts'
import { type RangeSource, readRange } from '../../core/engine/read/read-range.ts'
import type { ReadItem } from '../../core/engine/read/read-result.ts'
import type { OffsetRun } from '../../core/state/share/commands.ts'
import type { ReadContext, ShareContext } from '../../service/context.ts'
import type { PartitionRuns } from '../../service/share/share-delivery.ts'

type BatchItem = ReadItem & { readonly kind: 'batch' }

export interface AcquiredRange {
  readonly firstOffset: number
  lastOffset: number
  readonly deliveryCount: number
}

export interface AcquiredRecords {
  /** The batches that contain the ranges. Each is sent once, and may lack its other records. */
  readonly chunks: readonly Uint8Array[]
  readonly ranges: readonly AcquiredRange[]
  /** The acquired offsets that are in no batch: deleted, compacted, aborted or lost. */
  readonly gaps: readonly OffsetRun[]
}

/** @throws the errors of the log, BATCH_CORRUPT, UNKNOWN_TOPIC */
export async function readAcquired(
  context: ReadContext & ShareContext,
  runs: PartitionRuns,
  uncommitted: boolean,
): Promise<AcquiredRecords> {
  const source = context.slicer.sourceFor(runs)
  const chunks: Uint8Array[] = []
  const ranges: AcquiredRange[] = []
  const gaps: OffsetRun[] = []
  /** The end of the last batch in `chunks`. */
  let covered = 0
  for (const [topicId, partition, first, count, deliveryCount] of runs) {
    const end = first + count
    let next = first
    const deliver = (): void => {
      const to = Math.min(covered, end)
      if (to <= next) return
      const last = ranges.at(-1)
      if (next > first && last?.lastOffset === next - 1) last.lastOffset = to - 1
      else ranges.push({ firstOffset: next, lastOffset: to - 1, deliveryCount })
      next = to
    }
    const skipTo = (offset: number): void => {
      if (offset > next) gaps.push([topicId, partition, next, offset - next])
      next = Math.max(next, offset)
    }
    deliver()
    for (const item of await readBatches(source, topicId, partition, next, end, uncommitted)) {
      const wait = yieldIfNeeded()
      if (wait !== undefined) await wait
      const isNative = !isKafkaBatch(item.batch)
      let batch = isNative
        ? await context.converter.asKafka(topicId, partition, item)
        : item.batch.subarray(wrapperBytes)
      if (isNative && hasAppendTime(context.broker.topicById(topicId)))
        batch = markAppendTime(batch)
      chunks.push(headerAt(batch, item.offset), batch.subarray(at.magic))
      covered = item.offset + item.span
      skipTo(item.offset)
      deliver()
    }
    skipTo(end)
  }
  return { chunks, ranges, gaps }
}

/** The batches with records that overlap the offsets `[from, to)`. */
async function readBatches(
  source: RangeSource,
  topicId: number,
  partition: number,
  from: number,
  to: number,
  uncommitted: boolean,
): Promise<readonly BatchItem[]> {
  const batches: BatchItem[] = []
  // The acquisition has already limited the size.
  const range = { topicId, partition, from, to, bytesMax: Infinity, uncommitted }
  for await (const { items } of readRange(source, range)) {
    for (const item of items) if (item.kind === 'batch' && item.count > 0) batches.push(item)
  }
  return batches
}

/** A copy of the fields that the checksum does not cover, with the base offset and the only leader epoch. */
function headerAt(batch: Uint8Array, offset: number): Uint8Array {
  const header = Buffer.from(batch.subarray(0, at.magic))
  header.writeBigInt64BE(BigInt(offset), at.baseOffset)
  header.writeInt32BE(0, at.leaderEpoch)
  return header
}
