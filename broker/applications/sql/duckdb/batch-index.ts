// Finds the keys and values of a stored batch of either format, without an object for each record.
//
// This is only the fast path. It gives up on whatever is unusual or corrupt, and leaves that to the decoders in wire/.

import { batchHeaderBytes, readBatchHeader } from '../../../../wire/batches/batch.ts'
import { corrupt } from '../../../../wire/batches/batch-body.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import {
  declaredTimestamps,
  isKafkaBatch,
  recordsOf,
  type StoredHeader,
} from '../../../../wire/kafka/kafka-batch.ts'
import { VarintReader } from '../../../../wire/kafka/kafka-records.ts'
import { decompressBlocking } from '../../../core/batches/decode-blocking.ts'
import { verifyStored } from '../../../core/batches/stored-batch.ts'

/** The headers that name a schema start with two underscores. */
const underscore = 0x5f

export class BatchIndex {
  /** The decompressed records. */
  body: Buffer = Buffer.alloc(0)
  count = 0
  /** Four for each record: the start and end of its key, and of its value. Both are -1 for null. */
  ranges = new Int32Array(0)
  offsetDeltas = new Float64Array(0)
  timestamps = new Float64Array(0)
  /** Whether a record may name a schema in a header. */
  hasSchemaHeaders = false
  hasHeaders = false
  private at = 0

  /** @returns false if the batch needs the full decoder */
  build(batch: Uint8Array): boolean {
    try {
      const header = verifyStored(batch)
      const isKafka = isKafkaBatch(batch)
      const stored = isKafka ? recordsOf(batch) : batch.subarray(batchHeaderBytes)
      const { buffer, byteOffset, length } = decompressBlocking(header.codec, stored)
      if (header.count > length) return false
      this.reset(Buffer.from(buffer, byteOffset, length), header.count)
      if (isKafka) this.readKafka(header, declaredTimestamps(batch).base)
      else this.readNative(header, readBatchHeader(batch).sparse)
      const { offsetDeltas, count } = this
      for (let i = 1; i < count; i++)
        if ((offsetDeltas[i] as number) <= (offsetDeltas[i - 1] as number)) return false
      const isInSpan =
        (offsetDeltas[0] as number) >= 0 && (offsetDeltas[count - 1] as number) < header.span
      return isInSpan && this.at === length
    } catch (error) {
      if (error instanceof LogloomError) return false
      throw error
    }
  }

  /** The key or value at this index of `ranges`. */
  slice(range: number): Buffer | null {
    const from = this.ranges[range] as number
    return from < 0 ? null : this.body.subarray(from, this.ranges[range + 1])
  }

  private reset(body: Buffer, count: number): void {
    this.body = body
    this.count = count
    this.at = 0
    this.hasSchemaHeaders = this.hasHeaders = false
    if (count <= this.timestamps.length) return
    this.ranges = new Int32Array(8 * count)
    this.offsetDeltas = new Float64Array(2 * count)
    this.timestamps = new Float64Array(2 * count)
  }

  /** See wire/kafka/kafka-records.ts. */
  private readKafka({ kafka, maxTimestamp }: StoredHeader, baseTimestamp: number): void {
    const { body, ranges } = this
    const input = new VarintReader(body, corrupt)
    const isAppendTime = kafka?.appendTime === true
    for (let i = 0; i < this.count; i++) {
      const end = input.varint() + input.at++
      const created = Math.max(Number.MIN_SAFE_INTEGER, baseTimestamp + input.varint())
      this.timestamps[i] = isAppendTime ? maxTimestamp : created
      this.offsetDeltas[i] = input.varint()
      for (let range = 4 * i; range < 4 * i + 4; range += 2) {
        const length = input.varint()
        ranges[range] = length < 0 ? -1 : input.at
        ranges[range + 1] = length < 0 ? -1 : (input.at += length)
      }
      for (let part = 2 * input.varint(); part > 0; part--) {
        const length = input.varint()
        if (part % 2 === 0 && length < 0) corrupt('a header has a null name')
        if (part % 2 === 0) this.noteHeader(input.at)
        if (length > 0) input.at += length
      }
      if (input.at !== end) corrupt('a record has another length')
    }
    this.at = input.at
  }

  /** See wire/batches/batch-body.ts. */
  private readNative({ baseTimestamp }: StoredHeader, sparse: boolean): void {
    const { body } = this
    if (this.arrayLength() !== this.count) corrupt('the body has another count')
    for (let i = 0; i < this.count; i++) {
      if (body[this.at++] !== (sparse ? 0x95 : 0x94)) corrupt('not a record')
      this.readRange(4 * i)
      this.readRange(4 * i + 2)
      if (body[this.at] === 0xc0) this.at++
      else
        for (let parts = this.arrayLength(); parts > 0; parts -= 2) {
          const token = body[this.at] as number
          const nameLength = token >> 5 === 5 ? this.uint(0) - 0xa0 : this.sized(0xd9)
          this.noteHeader(this.at)
          this.at += nameLength
          const valueLength = this.sized(0xc4)
          this.at += valueLength
        }
      this.timestamps[i] = baseTimestamp + this.smallUint()
      this.offsetDeltas[i] = sparse ? this.smallUint() : i
    }
  }

  private noteHeader(nameAt: number): void {
    this.hasHeaders = true
    this.hasSchemaHeaders ||=
      this.body[nameAt] === underscore && this.body[nameAt + 1] === underscore
  }

  private readRange(range: number): void {
    const isNull = this.body[this.at] === 0xc0
    const length = isNull ? 1 : this.sized(0xc4)
    this.ranges[range] = isNull ? -1 : this.at
    this.at += length
    this.ranges[range + 1] = isNull ? -1 : this.at
  }

  private arrayLength(): number {
    return (this.body[this.at] as number) >> 4 === 9 ? this.uint(0) - 0x90 : this.sized(0xdb)
  }

  private smallUint(): number {
    return (this.body[this.at] as number) < 0x80 ? this.uint(0) : this.sized(0xcc)
  }

  /** A msgpack token from `first` to `first + 2`, which is followed by a number of 1, 2 or 4 bytes. */
  private sized(first: number): number {
    const order = (this.body[this.at++] as number) - first
    return order >= 0 && order <= 2 ? this.uint(order) : corrupt('an unusual token')
  }

  /** Reads a big-endian unsigned integer of `2 ** order` bytes. */
  private uint(order: number): number {
    let value = 0
    for (const end = this.at + (1 << order); this.at < end; this.at++)
      value = value * 256 + (this.body[this.at] ?? corrupt('the body ends early'))
    return value
  }
}
