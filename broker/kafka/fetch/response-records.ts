// Builds the records of one fetch response from planned reads. Batches from Kafka producers are returned unchanged,
// except for their base offset and leader epoch. Native batches are converted.
//
// Guarantees: only the first batch of the response may exceed a limit (KIP-74). Small batches are copied once, into a
// few contiguous buffers; large ones from the log are not copied.

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { verifyBatch } from '../../../wire/batches/batch.ts'
import { getI32 } from '../../../wire/bytes/u64.ts'
import { viewOf } from '../../../wire/bytes/view.ts'
import { at, isKafkaBatch, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { hasAppendTime, markAppendTime } from '../../core/batches/append-time.ts'
import { fillerBatch, kafkaSpanMax } from '../../core/batches/convert.ts'
import { transcode } from '../../core/batches/transcode.ts'
import type { PlannedRead } from '../../core/engine/read/planned-read.ts'
import type { WantedRead } from '../../core/engine/read/read-plan.ts'
import { batchItem } from '../../core/engine/read/read-result.ts'
import type { ReadContext } from '../../service/context.ts'
import { setBaseOffset } from './base-offset.ts'
import type { Progress } from './fetch-reader.ts'

/** The records of one partition. */
export interface PartitionRecords extends Progress {
  readonly chunks: readonly Uint8Array[]
  readonly bytes: number
  readonly records: number
  /** Why the first batch cannot be sent. */
  readonly error: unknown
}

const firstBufferBytes = 1024
const bufferBytesMax = 256 << 10
/** From this size, a separate chunk costs less than a copy. */
const zeroCopyBytesMin = 8192
const batchesPerStep = 256
const stepBytesMax = 64 << 10
/** From this size, consumers near the tail share a batch's conversion. A smaller one costs no more than the lookup. */
const sharedBytesMin = 2048

export class ResponseRecords {
  /** The size of all partitions' records. */
  bytes = 0
  private readonly context: ReadContext
  private readonly maxBytes: number
  private readonly pause: typeof yieldIfNeeded
  /** The current partition's chunks, followed by `buffer[start, used)`. */
  private chunks: Uint8Array[] = []
  private buffer: Uint8Array = Buffer.allocUnsafe(firstBufferBytes)
  private view = viewOf(this.buffer)
  private start = 0
  private used = 0

  constructor(context: ReadContext, maxBytes: number, pause = yieldIfNeeded) {
    this.pause = pause
    this.context = context
    this.maxBytes = maxBytes
  }

  /** Adds what fits of a read whose records are from {@link gather}. Undefined if that is not possible. */
  addGathered(
    { from, maxBytes, state }: WantedRead,
    read: PlannedRead,
    gathered: readonly Uint8Array[] | undefined,
  ): PartitionRecords | undefined {
    if (gathered === undefined) return undefined
    const topic = this.context.broker.topicById(state.topicId)
    const isLive = from >= state.start && topic !== undefined
    if (!isLive || hasAppendTime(topic) || read.endOf(read.size - 1) < read.next) return undefined
    const { bytes, chunks, count, records } = prefixWithin(
      read,
      gathered,
      Math.min(maxBytes, this.maxBytes - this.bytes),
    )
    if (count === 0) return undefined
    this.bytes += bytes
    const next = count === read.size ? read.next : read.endOf(count - 1)
    return {
      chunks,
      bytes,
      records: records - read.countOf(0) + recordsFrom(read, 0, from),
      count,
      storedBytes: read.bytesBefore(count),
      next,
      isWaiting: false,
      error: undefined,
    }
  }

  /** Adds the batches of a partition, up to the first one that is not loaded yet or does not fit. */
  async add({ from, maxBytes, state }: WantedRead, read: PlannedRead): Promise<PartitionRecords> {
    const { broker, converter } = this.context
    const before = this.bytes
    const limit = Math.min(this.maxBytes, before + maxBytes)
    let next = from
    // The offsets from `next` up to here have no records.
    let gapEnd = from
    let count = 0
    let records = 0
    let stepBytes = 0
    let isWaiting = false
    let error: unknown
    const isAppendTime = hasAppendTime(broker.topicById(state.topicId))
    try {
      for (; count < read.size; count++) {
        if (count % batchesPerStep === 0 || stepBytes >= stepBytesMax) {
          stepBytes = 0
          const wait = this.pause()
          if (wait !== undefined) await wait
        }
        const batch = broker.plannedReads.bytesOf(read, count)
        isWaiting = batch === undefined
        if (batch === undefined) break
        if (batch !== 'gap') {
          const base = read.baseOf(count)
          let isAdded =
            isAppendTime && !isKafkaBatch(batch)
              ? undefined
              : this.writeStored(batch, base, limit, read.isCached(count))
          stepBytes += batch.length
          if (isAdded === undefined) {
            const item = batchItem(read.entryOf(count), batch)
            const converted = await converter.asKafka(state.topicId, state.partition, item)
            isAdded = this.write(
              isAppendTime ? markAppendTime(converted) : converted,
              0,
              base,
              limit,
              true,
            )
            stepBytes = stepBytesMax
          }
          if (!isAdded) break
          records += recordsFrom(read, count, from)
          next = read.endOf(count)
        }
        gapEnd = read.endOf(count)
      }
    } catch (cause) {
      // The next fetch starts at this batch, and then gets the error.
      if (count === 0) error = cause
    }
    if (count === read.size) gapEnd = read.next
    const topic = broker.topicById(state.topicId)
    // Filler batches advance the consumer's position past a trailing gap.
    while (next < gapEnd) {
      const span = Math.min(kafkaSpanMax, gapEnd - next)
      if (!this.write(fillerBatch(span, topic?.createdAt ?? 0), 0, next, limit, false)) break
      next += span
    }
    this.endChunk()
    const { chunks } = this
    this.chunks = []
    // After a trim, a gap may stand for deleted records. The next fetch reports the error instead.
    if (topic === undefined || from < state.start) {
      this.bytes = before
      const none = { bytes: 0, records: 0, count: 0, storedBytes: 0 }
      return { chunks: [], ...none, next: from, isWaiting: false, error }
    }
    const [bytes, storedBytes] = [this.bytes - before, read.bytesBefore(count)]
    return { chunks, bytes, records, count, storedBytes, next, isWaiting, error }
  }

  /** Like {@link write} for a stored batch. Undefined if it needs the converter. @throws BATCH_CORRUPT */
  private writeStored(
    batch: Uint8Array,
    offset: number,
    limit: number,
    isCached: boolean,
  ): boolean | undefined {
    if (isKafkaBatch(batch)) return this.write(batch, wrapperBytes, offset, limit, !isCached)
    if (isCached && batch.length >= sharedBytesMin) return undefined
    // A batch from the log was verified when it was loaded.
    if (isCached) verifyBatch(batch)
    const transcoded = transcode(batch)
    return transcoded && this.write(transcoded, 0, offset, limit, false)
  }

  /** Appends `source` without its first `skip` bytes, if it fits. With `isStable`, it may be referenced. */
  private write(
    source: Uint8Array,
    skip: number,
    offset: number,
    limit: number,
    isStable: boolean,
  ): boolean {
    const length = source.length - skip
    if (this.bytes > 0 && this.bytes + length > limit) return false
    this.bytes += length
    const copied = isStable && length >= zeroCopyBytesMin ? at.magic : length
    if (this.used + copied > this.buffer.length) this.nextBuffer(copied)
    const { used, view } = this
    this.buffer.set(copied === source.length ? source : source.subarray(skip, skip + copied), used)
    setBaseOffset(view, used, offset)
    this.used += copied
    if (copied < length) {
      this.endChunk()
      this.chunks.push(source.subarray(skip + copied))
    }
    return true
  }

  private nextBuffer(bytesMin: number): void {
    this.endChunk()
    const bytes =
      bytesMin >= zeroCopyBytesMin ? 0 : Math.min(4 * this.buffer.length, bufferBytesMax)
    this.buffer = Buffer.allocUnsafe(Math.max(bytesMin, bytes))
    this.view = viewOf(this.buffer)
    this.start = 0
    this.used = 0
  }

  private endChunk(): void {
    if (this.used > this.start) this.chunks.push(this.buffer.subarray(this.start, this.used))
    this.start = this.used
  }
}

/** The records of a batch that the consumer does not skip. With holes in the batch, it is an upper bound. */
function recordsFrom(read: PlannedRead, index: number, from: number): number {
  return Math.min(read.countOf(index), read.endOf(index) - from)
}

/** The first batches that fit. A read is planned by its stored size, which conversion may exceed. */
function prefixWithin(
  read: PlannedRead,
  gathered: readonly Uint8Array[],
  bytesMax: number,
): Pick<PartitionRecords, 'bytes' | 'chunks' | 'count' | 'records'> {
  const total = gathered.reduce((sum, { length }) => sum + length, 0)
  if (total <= bytesMax)
    return { bytes: total, chunks: gathered, count: read.size, records: read.records }
  const prefix = { bytes: 0, chunks: [] as Uint8Array[], count: 0, records: 0 }
  for (const chunk of gathered) {
    let used = 0
    while (used < chunk.length) {
      const end = used + at.leaderEpoch + getI32(chunk, used + at.length)
      if (prefix.bytes + end > bytesMax) break
      used = end
      prefix.records += read.countOf(prefix.count++)
    }
    prefix.bytes += used
    if (used > 0) prefix.chunks.push(chunk.subarray(0, used))
    if (used < chunk.length) break
  }
  return prefix
}
