// The uncompressed records of a Kafka batch. All varints are zigzag-encoded.
//
//   record  varint length · i8 0 · varint timestamp delta · varint offset delta · bytes key · bytes value ·
//           varint header count · { bytes name, bytes value } …
//   bytes   varint length (−1 for null), then the data

import { scanChunkBytes, yieldIfNeeded } from '../async/time-slice.ts'
import type { BatchRecord } from '../batches/batch.ts'
import { checkElementCount, corrupt, headerName, noHeaders } from '../batches/batch-body.ts'
import { decodedHeadersMax, noBytes, type RecordWalk } from '../batches/body-scan.ts'
import type { StoredHeader } from './kafka-batch.ts'

/** Also receives the record's byte range `[start, end)` in the uncompressed body. */
type KafkaVisitor = (record: BatchRecord, amount: number, start: number, end: number) => boolean

/** A {@link RecordWalk} whose visitors also learn where each record is. */
export interface KafkaRecordWalk extends Omit<RecordWalk, 'visit' | 'visitWithoutHeaders'> {
  readonly visit: KafkaVisitor
  readonly visitWithoutHeaders?: KafkaVisitor
}

/**
 * Visits the records in order; keys, values and headers are views of `body`. `baseTimestamp` is the batch's own field,
 * which may be negative.
 * @returns false if a visitor has stopped it
 * @throws BATCH_CORRUPT
 */
export function walkRecords(
  body: Uint8Array,
  header: StoredHeader,
  baseTimestamp: number,
  walk: KafkaRecordWalk,
): Promise<boolean> {
  return runSteps(walkSteps(body, header, baseTimestamp, walk))
}

/** Unlike `runSliced`, it runs the first step at once, which is all that a small batch needs. */
async function runSteps(steps: Generator<void, boolean>): Promise<boolean> {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
  }
}

/** {@link walkRecords} in short steps. */
export function* walkSteps(
  body: Uint8Array,
  header: StoredHeader,
  baseTimestamp: number,
  walk: KafkaRecordWalk,
): Generator<void, boolean> {
  const { from, recordBytesMax, headersMax = decodedHeadersMax } = walk
  const reader = new RecordReader(body, header, baseTimestamp)
  let elements = 0
  for (let i = 0; i < header.count; i++) {
    if (elements >= elementsPerStep) {
      elements = 0
      yield
    }
    const start = body.length - reader.remaining
    const { record, bytes, headerCount } = reader.next(i, from, headersMax)
    elements += 1 + record.headers.length + bytes / scanChunkBytes
    if (record.offsetDelta < from) continue
    const end = body.length - reader.remaining
    const fits = bytes <= recordBytesMax
    const visited = fits ? record : { ...record, key: null, value: null, headers: noHeaders }
    if (headerCount > headersMax) {
      if (walk.visitWithoutHeaders === undefined) checkElementCount(1 + headerCount)
      if (!walk.visitWithoutHeaders?.(visited, headerCount, start, end)) return false
    } else if (!walk.visit(visited, bytes, start, end)) return false
  }
  reader.end()
  return true
}

const elementsPerStep = 256

/** Like {@link walkRecords}, but decodes all records in one synchronous step. @throws BATCH_CORRUPT */
export function decodeRecords(
  body: Uint8Array,
  header: StoredHeader,
  baseTimestamp: number,
): readonly BatchRecord[] {
  const reader = new RecordReader(body, header, baseTimestamp)
  const records: BatchRecord[] = []
  let elements = header.count
  for (let i = 0; i < header.count; i++) {
    const { record, headerCount } = reader.next(i, 0, decodedHeadersMax)
    elements = checkElementCount(elements + headerCount)
    records.push(record)
  }
  reader.end()
  return records
}

/** Reads zigzag varints at the position `at`, and calls `fail` if one is malformed. */
export class VarintReader {
  at = 0
  readonly bytes: Uint8Array
  private readonly fail: (reason: string) => never

  constructor(bytes: Uint8Array, fail: (reason: string) => never) {
    // Buffer.subarray is slower than Uint8Array.subarray.
    const isPlain = bytes.constructor === Uint8Array
    this.bytes = isPlain ? bytes : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
    this.fail = fail
  }

  varint(): number {
    // Most varints have one or two bytes, for which integer arithmetic suffices.
    const first = this.bytes[this.at] ?? 128
    const second = first < 128 ? 0 : (this.bytes[this.at + 1] ?? 128)
    if (second >= 128) return this.longVarint()
    this.at += first < 128 ? 1 : 2
    const value = (first & 0x7f) | (second << 7)
    return (value >>> 1) ^ -(value & 1)
  }

  private longVarint(): number {
    let value = 0
    for (let scale = 1; scale < 2 ** 70; scale *= 128) {
      const byte = this.bytes[this.at++] ?? this.fail('a record ends inside a varint')
      value += (byte & 0x7f) * scale
      if (byte < 128) return value % 2 === 0 ? value / 2 : -(value + 1) / 2
    }
    return this.fail('a varint is longer than ten bytes')
  }
}

class RecordReader {
  private readonly header: StoredHeader
  private readonly baseTimestamp: number
  private readonly input: VarintReader
  private readonly buffer: ArrayBufferLike
  private readonly byteOffset: number
  private lastDelta = -1

  constructor(bytes: Uint8Array, header: StoredHeader, baseTimestamp: number) {
    this.baseTimestamp = baseTimestamp
    this.input = new VarintReader(bytes, corrupt)
    this.header = header
    this.buffer = bytes.buffer
    this.byteOffset = bytes.byteOffset
  }

  get remaining(): number {
    return this.input.bytes.length - this.input.at
  }

  /**
   * Skips the headers if the offset delta is below `from`, or if there are more than `headersMax`. `bytes` is the size
   * of the key, the value and the decoded headers.
   */
  next(
    index: number,
    from: number,
    headersMax: number,
  ): { readonly record: BatchRecord; readonly bytes: number; readonly headerCount: number } {
    const { input } = this
    const length = input.varint()
    const end = input.at + length
    if (length < 0 || end > input.bytes.length) corrupt(`invalid record length ${length}`)
    input.at++
    const { kafka, maxTimestamp, span } = this.header
    const created = Math.max(Number.MIN_SAFE_INTEGER, this.baseTimestamp + input.varint())
    const timestamp = kafka?.appendTime === true ? maxTimestamp : created
    const offsetDelta = input.varint()
    const key = this.field()
    const value = this.field()
    let bytes = (key?.length ?? 0) + (value?.length ?? 0)
    let headers = noHeaders
    const headerCount = Math.max(0, input.varint())
    if (headerCount > 0 && 2 * headerCount > end - input.at)
      corrupt(`${headerCount} headers extend past their record`)
    if (headerCount > 0 && (offsetDelta < from || headerCount > headersMax)) input.at = end
    else if (headerCount > 0) {
      const pairs: [string, Uint8Array][] = []
      for (let i = 0; i < headerCount; i++) {
        const name = this.field()
        if (name === null) corrupt('a header has a null name')
        const headerValue = this.field() ?? noBytes
        bytes += name.length + headerValue.length
        pairs.push([headerName(name), headerValue])
      }
      headers = pairs
    }
    if (input.at !== end) corrupt(`a record ends at byte ${input.at}, not at ${end}`)
    const last = this.lastDelta
    if (offsetDelta <= last || offsetDelta >= span)
      corrupt(`record ${index}: offset delta ${offsetDelta} after ${last}, the span is ${span}`)
    this.lastDelta = offsetDelta
    return { record: { offsetDelta, timestamp, key, value, headers }, bytes, headerCount }
  }

  end(): void {
    if (this.remaining > 0) corrupt(`${this.remaining} bytes after the last record`)
  }

  private field(): Uint8Array | null {
    const { input } = this
    const length = input.varint()
    if (length <= 0) return length < 0 ? null : noBytes
    const start = input.at
    input.at += length
    if (input.at > input.bytes.length) corrupt(`a field of ${length} bytes extends past the end`)
    // Twice as fast as `subarray`, which has to look up the array's species.
    return new Uint8Array(this.buffer, this.byteOffset + start, length)
  }
}
