// Decodes and validates a batch for a table. The service calls this before it proposes the batch, and apply again
// before it changes anything, so the result depends only on the batch's bytes and on constants.

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { utf8 } from '../../../../wire/batches/batch-body.ts'
import { batchHeaderBytes } from '../../../../wire/batches/batch-builder.ts'
import { type ErrorCode, LogloomError } from '../../../../wire/errors.ts'
import type { StoredHeader } from '../../../../wire/kafka/kafka-batch.ts'
import { expiresHeader, leaseHeader, tableLimits } from '../../../../wire/tables.ts'
import { checkWholeBatch } from '../../../core/batches/batch-part.ts'
import {
  decodeStoredSync,
  readStoredHeader,
  storedHeaderBytes,
} from '../../../core/batches/stored-batch.ts'
import { type Rejection, rejected } from '../../../core/state/decisions.ts'
import { leaseIdPattern } from '../../leases/state/lease-machine.ts'

/** A put, or a delete if `value` is null. The key and the value are views of the batch. */
export interface TableRecord {
  readonly offsetDelta: number
  readonly key: Uint8Array
  readonly value: Uint8Array | null
  /** Unix milliseconds. */
  readonly expiresAt?: number
  readonly lease?: string
}

/** The records of an uncompressed batch in either stored format, or the reason to reject all of them. Never throws. */
export function openTableBatch(batch: Uint8Array): readonly TableRecord[] | Rejection {
  try {
    return decodeTableBatch(batch)
  } catch (error) {
    if (error instanceof LogloomError)
      return rejected(error.code as ErrorCode, error.message, error.details)
    return rejected('BATCH_CORRUPT', `the batch cannot be decoded: ${String(error)}`, {})
  }
}

/** Like {@link openTableBatch}. @throws INVALID_RECORD, MESSAGE_TOO_LARGE, BATCH_CORRUPT, UNSUPPORTED_CODEC */
export function decodeTableBatch(batch: Uint8Array): readonly TableRecord[] {
  const header = readStoredHeader(batch)
  checkTableBatchHeader(header)
  const actual = batch.length - (header.kafka ? storedHeaderBytes : batchHeaderBytes)
  if (actual > bodyBytesMax(header)) tooLarge('the batch', actual, 'bytes', 'tableBatchBytesMax')
  const records = decodeStoredSync(batch)
  checkWholeBatch(
    header,
    records.reduce((sum, { headers }) => sum + headers.length, 0),
  )
  return records.map(toTableRecord)
}

/** The checks that need no decompression. @throws INVALID_RECORD, MESSAGE_TOO_LARGE */
export function checkTableBatchHeader({ count, kafka }: StoredHeader): void {
  if (kafka?.transactional) throw new LogloomError('INVALID_RECORD', noKafkaTransactions)
  if (count > tableLimits.tableBatchRecordsMax)
    tooLarge('the batch', count, 'records', 'tableBatchRecordsMax')
}

export const noKafkaTransactions =
  'a table cannot be written in a Kafka transaction: use a producer without transactional.id'

/** Compaction adds an offset to each record that it keeps, and a restore must accept the result. */
function bodyBytesMax({ count, span }: StoredHeader): number {
  return tableLimits.tableBatchBytesMax * (span === count ? 1 : 2)
}

const decimal = /^\d{1,15}$/

function toTableRecord(record: BatchRecord, index: number): TableRecord {
  const { headers, key, offsetDelta, value } = record
  if (key === null || key.length === 0) invalid(index, 'a row of a table needs a non-empty key')
  if (key.length > tableLimits.rowKeyBytesMax)
    tooLarge(`the key of record ${index}`, key.length, 'bytes', 'rowKeyBytesMax', index)
  if (value !== null && value.length > tableLimits.rowValueBytesMax)
    tooLarge(`the value of record ${index}`, value.length, 'bytes', 'rowValueBytesMax', index)
  if (headers.length === 0) return { offsetDelta, key, value }
  const reserved = (name: string, pattern: RegExp, expected: string): string | undefined => {
    const [first, second] = headers.filter(header => header[0] === name)
    if (first === undefined) return undefined
    if (second !== undefined) invalid(index, `the header ${name} is repeated`)
    const text = utf8.decode(first[1])
    return pattern.test(text) ? text : invalid(index, `the header ${name} must be ${expected}`)
  }
  const expires = reserved(expiresHeader, decimal, 'Unix milliseconds, in up to 15 decimal digits')
  const lease = reserved(leaseHeader, leaseIdPattern, 'the id of a lease')
  return {
    offsetDelta,
    key,
    value,
    ...(expires === undefined ? {} : { expiresAt: Number(expires) }),
    ...(lease === undefined ? {} : { lease }),
  }
}

function invalid(record: number, reason: string): never {
  throw new LogloomError('INVALID_RECORD', `record ${record}: ${reason}`, { record })
}

function tooLarge(
  subject: string,
  actual: number,
  unit: string,
  name: keyof typeof tableLimits,
  record?: number,
): never {
  const limit = tableLimits[name]
  const message = `${subject} has ${actual} ${unit}, the limit for a table is ${limit} (${name})`
  throw new LogloomError('MESSAGE_TOO_LARGE', message, {
    limit,
    actual,
    ...(record !== undefined && { record }),
  })
}
