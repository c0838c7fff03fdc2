// Validates a produced Kafka batch as Kafka does, and wraps it for the log.

import { corrupt } from '../../wire/batches/batch-body.ts'
import { crc32c } from '../../wire/bytes/crc32c.ts'
import { getI32, getU32, readI64 } from '../../wire/bytes/u64.ts'
import { LogloomError } from '../../wire/errors.ts'
import {
  at,
  attribute,
  kafkaCodecs,
  kafkaHeaderBytes,
  readKafkaHeader,
  type StoredHeader,
  wrapperBytes,
} from '../../wire/kafka/kafka-batch.ts'
import { VarintReader } from '../../wire/kafka/kafka-records.ts'
import { setMaxTimestamp, wrapInPlace } from '../core/batches/stored-batch.ts'
import { withoutStack } from '../core/host/without-stack.ts'
import { copyBelowBytes as entryCopyBelowBytes } from '../core/state/entry/entry-writer.ts'
import type { WritePolicy } from '../service/write/write-policy.ts'
import { ApiError, kafkaError } from './errors.ts'

/** Smaller batches are copied, because a view would retain the socket's whole read buffer. */
const copyBelowBytes = 16 << 10

/**
 * The declared max timestamp of a compressed batch is verified if it is earlier than this (September 2001). Some
 * producers leave it at -1, and kafkajs compares timestamps as strings, so one with fewer digits may win.
 */
const trustedFromMs = 1e12

/** Maximum number of record errors in one response, in addition to the first of each batch. */
const recordErrorsMax = 100_000

/** The low byte of the attributes, which has all flags that are defined. */
const flagsAt = at.attributes + 1

/** An invalid record, by its index in the batch. */
export interface RecordError {
  readonly batchIndex: number
  readonly message: string
}

/** Rejects a batch because of some of its records (KIP-467). Clients can resend the valid ones. */
export class InvalidRecordsError extends ApiError {
  readonly recordErrors: readonly RecordError[]

  constructor(code: number, message: string, recordErrors: readonly RecordError[]) {
    super(code, message)
    this.recordErrors = recordErrors
  }
}

export interface ProducedBatch {
  readonly batch: Uint8Array
  readonly header: StoredHeader
}

type RequestTopics = readonly {
  readonly partitions: readonly { readonly records: Uint8Array | null }[]
}[]

/** Validates the batches of one request. */
export class BatchValidator {
  /** How many more record errors the response may have. */
  private recordErrorsLeft = recordErrorsMax
  /** Holds the batches that the entry writer copies again, so it is not retained longer than the request. */
  private readonly copies: Uint8Array
  private copiedBytes = 0

  constructor(topics: RequestTopics) {
    let bytes = 0
    for (const { partitions } of topics) {
      for (const { records } of partitions) {
        const length = wrapperBytes + (records?.length ?? 0)
        if (length < entryCopyBelowBytes) bytes += length
      }
    }
    const { buffer, byteOffset } = Buffer.allocUnsafe(bytes)
    this.copies = new Uint8Array(buffer, byteOffset, bytes)
  }

  /**
   * Call once for a batch. `records` is a view of the request. The fields before it must already have been parsed,
   * because their last bytes are overwritten. Synchronous unless the records have to be decoded.
   * @throws INVALID_RECORD, BATCH_CORRUPT, ApiError, InvalidRecordsError
   */
  validate(
    records: Uint8Array | null,
    policy: WritePolicy,
  ): ProducedBatch | Promise<ProducedBatch> {
    if (records === null || records.length < kafkaHeaderBytes)
      invalid(`${records?.length ?? 0} bytes are too few for a batch`)
    const isCompressed = (checkHeader(records, policy) & attribute.codec) !== 0
    const delta = isCompressed ? undefined : maxTimestampDelta(records, getI32(records, at.count))
    const hasProducer = readI64(records, at.producerId) >= 0
    const epoch = getI32(records, at.producerEpoch) >> 16
    if (hasProducer && (getI32(records, at.baseSequence) < 0 || epoch < 0))
      invalid('the batch has a producer id but no sequence or epoch')
    const { appendTime } = policy
    const isAppendTime = appendTime !== undefined
    if (isAppendTime) records[flagsAt] = (records[flagsAt] as number) | attribute.logAppendTime
    const base = readI64(records, at.baseTimestamp)
    const declaredMax = readI64(records, at.maxTimestamp)
    let batch = this.wrapForLog(records)
    // Timestamp lookups rely on this field, which some producers leave at -1.
    const max = appendTime ?? (delta === undefined ? declaredMax : base + delta)
    if (isAppendTime || max !== declaredMax) batch = setMaxTimestamp(batch, max)
    const header = readKafkaHeader(batch)
    const isSuspect = isCompressed && !isAppendTime && (max < trustedFromMs || max < base)
    if (!isSuspect && !policy.mustDecode(batch, header)) return { batch, header }
    return this.checkRecords({ batch, header }, policy)
  }

  /**
   * Wraps a large batch in place. The 8 bytes before it are always safe to overwrite: its length takes at least three,
   * its partition index four, and tags or another length at least one more.
   */
  private wrapForLog(records: Uint8Array): Uint8Array {
    const { length } = records
    if (length >= copyBelowBytes) {
      const { buffer, byteOffset } = records
      const memory = Buffer.from(buffer, byteOffset - wrapperBytes, length + wrapperBytes)
      return wrapInPlace(memory, wrapperBytes, length)
    }
    const isShared = wrapperBytes + length < entryCopyBelowBytes
    const memory = isShared ? this.copies : Buffer.allocUnsafe(wrapperBytes + length)
    const start = wrapperBytes + (isShared ? this.copiedBytes : 0)
    if (isShared) this.copiedBytes = start + length
    memory.set(records, start)
    return wrapInPlace(memory, start, length)
  }

  /** Validates each record and corrects the batch's max timestamp. @throws InvalidRecordsError, BATCH_CORRUPT */
  private async checkRecords(
    unchecked: ProducedBatch,
    policy: WritePolicy,
  ): Promise<ProducedBatch> {
    const errors: RecordError[] = []
    let code: number = kafkaError.invalidRecord
    let invalidCount = 0
    const max = await policy.checkRecords(
      unchecked.batch,
      unchecked.header,
      (batchIndex, field, message) => {
        if (field === 'timestamp') code = kafkaError.invalidTimestamp
        if (invalidCount++ === 0 || this.recordErrorsLeft-- > 0)
          errors.push({ batchIndex, message })
      },
    )
    const [first] = errors
    if (first !== undefined) {
      const more = invalidCount > 1 ? ` (${invalidCount} records are invalid)` : ''
      throw new InvalidRecordsError(
        code,
        `record ${first.batchIndex}: ${first.message}${more}`,
        errors,
      )
    }
    if (max === unchecked.header.maxTimestamp) return unchecked
    const batch = setMaxTimestamp(unchecked.batch, max)
    const header = readKafkaHeader(batch)
    policy.checkMaxTimestamp(header, max)
    return { batch, header }
  }
}

/** Checks the size, the CRC and the header fields that do not depend on the records. @returns the attributes */
function checkHeader(records: Uint8Array, policy: WritePolicy): number {
  const magic = getI32(records, at.magic) >> 24
  if (magic !== 2)
    invalid(`magic ${magic}: only batches of version 2 are accepted (Kafka 0.11 and later)`)
  const length = getI32(records, at.length) + 12
  if (length < records.length) invalid('more than one batch for a partition')
  if (records.length > policy.kafkaBytesMax) {
    const actual = records.length + (records.length > policy.bytesMax ? 0 : wrapperBytes)
    const { hint, message } = policy.tooLarge(actual)
    throw new ApiError(kafkaError.messageTooLarge, `${message}: ${hint}`)
  }
  if (length > records.length)
    invalid(`a batch of ${length} bytes is truncated to ${records.length}`)
  if (getU32(records, at.crc) !== crc32c(records.subarray(at.attributes)))
    corrupt('CRC-32C mismatch')
  const attributes = records[flagsAt] as number
  const codec = attributes & attribute.codec
  if (kafkaCodecs[codec] === undefined)
    throw new LogloomError('UNSUPPORTED_CODEC', `unknown codec ${codec}`)
  if ((attributes & attribute.control) !== 0) invalid('clients must not write control records')
  if ((attributes & attribute.logAppendTime) !== 0) invalid('clients must not set LogAppendTime')
  if (readI64(records, at.baseOffset) !== 0) invalid('the base offset of a batch must be 0')
  const count = getI32(records, at.count)
  if (count < 1) invalid('the batch has no records')
  if (count !== getI32(records, at.lastOffsetDelta) + 1)
    invalid('the record count does not match the last offset delta')
  return attributes
}

/** Attributes, timestamp, offset, key, value and headers take at least one byte each. */
const recordBytesMin = 6

/**
 * The largest timestamp delta of an uncompressed batch.
 * @throws INVALID_RECORD unless `count` records fill it exactly, since some consumers would refetch it forever
 */
function maxTimestampDelta(batch: Uint8Array, count: number): number {
  const input = new VarintReader(batch, lengthMismatch)
  input.at = kafkaHeaderBytes
  let max = Number.NEGATIVE_INFINITY
  for (let i = 0; i < count; i++) {
    const length = input.varint()
    if (length < recordBytesMin) lengthMismatch()
    const end = input.at + length
    // Skip the attributes.
    input.at++
    max = Math.max(max, input.varint())
    input.at = end
  }
  return input.at === batch.length ? max : lengthMismatch()
}

function lengthMismatch(): never {
  return invalid('the record lengths do not match the batch length')
}

function invalid(reason: string): never {
  // Skip the stack trace, because one request may have many invalid batches.
  throw withoutStack(() => new LogloomError('INVALID_RECORD', reason))
}
