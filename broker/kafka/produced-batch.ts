// Validates a produced Kafka batch as Kafka does, and wraps it for the log.

import { corrupt } from '../../wire/batches/batch-body.ts'
import { crc32c } from '../../wire/bytes/crc32c.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import { LogloomError } from '../../wire/errors.ts'
import {
  at,
  attribute,
  i64,
  kafkaCodecs,
  kafkaHeaderBytes,
  readKafkaHeader,
  type StoredHeader,
  wrapperBytes,
} from '../../wire/kafka/kafka-batch.ts'
import { VarintReader } from '../../wire/kafka/kafka-records.ts'
import { setMaxTimestamp, wrapInPlace } from '../batches/stored-batch.ts'
import { withoutStack } from '../load/without-stack.ts'
import type { WritePolicy } from '../service/write/write-policy.ts'
import { ApiError, kafkaError } from './errors.ts'

/** Smaller batches are copied, because a view would retain the socket's whole read buffer. */
const copyBelowBytes = 16 << 10

/**
 * The declared max timestamp of a compressed batch is verified if it is earlier than this (September 2001). Some
 * producers leave it at -1, and kafkajs compares timestamps as strings, so one with fewer digits may win.
 */
const trustedFromMs = 1e12

/** The remaining quota of record errors in the response, shared by all batches of a request. */
export interface RecordErrors {
  remaining: number
}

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

/**
 * `records` is a view of the request. The fields before it must already have been parsed, because their last bytes are
 * overwritten. Synchronous unless the records have to be decoded.
 * @throws INVALID_RECORD, BATCH_CORRUPT, ApiError, InvalidRecordsError
 */
export function validateProduced(
  records: Uint8Array | null,
  policy: WritePolicy,
  recordErrors: RecordErrors,
): ProducedBatch | Promise<ProducedBatch> {
  const { bytesMax, appendTime } = policy
  const isAppendTime = appendTime !== undefined
  if (records === null || records.length < kafkaHeaderBytes)
    invalid(`${records?.length ?? 0} bytes are too few for a batch`)
  const view = viewOf(records)
  const magic = view.getInt8(at.magic)
  if (magic !== 2)
    invalid(`magic ${magic}: only batches of version 2 are accepted (Kafka 0.11 and later)`)
  const length = view.getInt32(at.length) + 12
  if (length < records.length) invalid('more than one batch for a partition')
  const actual = records.length + wrapperBytes
  if (actual > bytesMax) {
    const { hint, message } = policy.tooLarge(actual)
    throw new ApiError(kafkaError.messageTooLarge, `${message}: ${hint}`)
  }
  if (length > records.length)
    invalid(`a batch of ${length} bytes is truncated to ${records.length}`)
  if (view.getUint32(at.crc) !== crc32c(records.subarray(at.attributes)))
    corrupt('CRC-32C mismatch')
  const attributes = view.getInt16(at.attributes)
  const codec = attributes & attribute.codec
  if (kafkaCodecs[codec] === undefined)
    throw new LogloomError('UNSUPPORTED_CODEC', `unknown codec ${codec}`)
  if ((attributes & attribute.control) !== 0) invalid('clients must not write control records')
  if ((attributes & attribute.logAppendTime) !== 0) invalid('clients must not set LogAppendTime')
  if (i64(view, at.baseOffset) !== 0) invalid('the base offset of a batch must be 0')
  if (view.getInt32(at.count) < 1) invalid('the batch has no records')
  if (view.getInt32(at.count) !== view.getInt32(at.lastOffsetDelta) + 1)
    invalid('the record count does not match the last offset delta')
  const delta = codec === 0 ? maxTimestampDelta(records, view.getInt32(at.count)) : undefined
  const hasProducer = i64(view, at.producerId) >= 0
  if (hasProducer && (view.getInt32(at.baseSequence) < 0 || view.getInt16(at.producerEpoch) < 0))
    invalid('the batch has a producer id but no sequence or epoch')
  if (isAppendTime) view.setInt16(at.attributes, attributes | attribute.logAppendTime)
  const declared = { base: i64(view, at.baseTimestamp), max: i64(view, at.maxTimestamp) }
  let batch = wrapForLog(records)
  // Timestamp lookups rely on this field, which some producers leave at -1.
  const max = appendTime ?? (delta === undefined ? declared.max : declared.base + delta)
  if (isAppendTime || max !== declared.max) batch = setMaxTimestamp(batch, max)
  const header = readKafkaHeader(batch)
  const isSuspect =
    delta === undefined && !isAppendTime && (max < trustedFromMs || max < declared.base)
  if (!isSuspect && !policy.mustDecode(batch, header)) return { batch, header }
  return checkRecords({ batch, header }, policy, recordErrors)
}

/** Validates each record and corrects the batch's max timestamp. @throws InvalidRecordsError, BATCH_CORRUPT */
async function checkRecords(
  unchecked: ProducedBatch,
  policy: WritePolicy,
  recordErrors: RecordErrors,
): Promise<ProducedBatch> {
  const errors: RecordError[] = []
  let code: number = kafkaError.invalidRecord
  let invalidCount = 0
  const max = await policy.checkRecords(
    unchecked.batch,
    unchecked.header,
    (batchIndex, field, message) => {
      if (field === 'timestamp') code = kafkaError.invalidTimestamp
      if (invalidCount++ === 0 || recordErrors.remaining-- > 0) errors.push({ batchIndex, message })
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

/**
 * Wraps a large batch in place. The 8 bytes before it are always safe to overwrite: its length takes at least three,
 * its partition index four, and tags or another length at least one more.
 */
function wrapForLog(records: Uint8Array): Uint8Array {
  if (records.length >= copyBelowBytes) {
    const { buffer, byteOffset, length } = records
    const memory = Buffer.from(buffer, byteOffset - wrapperBytes, length + wrapperBytes)
    return wrapInPlace(memory, wrapperBytes, length)
  }
  const memory = Buffer.allocUnsafe(records.length + wrapperBytes)
  memory.set(records, wrapperBytes)
  return wrapInPlace(memory, wrapperBytes, records.length)
}

function invalid(reason: string): never {
  // Skip the stack trace, because one request may have many invalid batches.
  throw withoutStack(() => new LogloomError('INVALID_RECORD', reason))
}
