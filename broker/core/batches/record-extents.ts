// Where each record of an uncompressed batch is, so that it can later be read without the rest of the batch.

import { type BatchRecord, batchHeaderBytes } from '../../../wire/batches/batch.ts'
import { BodyReader, corrupt, readBody } from '../../../wire/batches/batch-body.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { readU64 } from '../../../wire/bytes/u64.ts'
import {
  at,
  declaredTimestamps,
  isKafkaBatch,
  readKafkaHeader,
  wrapperBytes,
} from '../../../wire/kafka/kafka-batch.ts'
import { decodeRecords, VarintReader } from '../../../wire/kafka/kafka-records.ts'
import { storedHeaderBytes } from './stored-batch.ts'

/** The bytes of a record within its stored batch. */
export interface RecordExtent {
  readonly start: number
  readonly length: number
  /** Covers the batch's first `storedHeaderBytes` too, so it fails once compaction has rewritten the batch. */
  readonly crc: number
}

/** See protocol.md 4.1. */
const nativeAt = { flags: 9, baseTimestamp: 32 }
const sparseFlag = 1
const arrayOfOne = Uint8Array.of(0x91)

/** Returns a function that gives the extent of each record in turn. Call it only for records that have been decoded. */
export function iterateExtents(batch: Uint8Array): () => RecordExtent {
  const headerCrc = crc32(batch.subarray(0, storedHeaderBytes))
  const cursor = isKafkaBatch(batch) ? kafkaCursor(batch) : nativeCursor(batch)
  const { buffer, byteOffset } = batch
  return () => {
    const start = cursor.position()
    cursor.skip()
    const length = cursor.position() - start
    return {
      start,
      length,
      crc: crc32(new Uint8Array(buffer, byteOffset + start, length), headerCrc),
    }
  }
}

/** Decodes one record, whose fields may be views of `bytes`. Undefined if the CRC does not match. */
export function decodeExtent(
  header: Uint8Array,
  bytes: Uint8Array,
  crc: number,
): Omit<BatchRecord, 'offsetDelta'> | undefined {
  if (crc32(bytes, crc32(header)) !== crc) return undefined
  if (isKafkaBatch(header)) {
    const empty = Buffer.from(header)
    empty.writeInt32BE(storedHeaderBytes - wrapperBytes - at.leaderEpoch, wrapperBytes + at.length)
    return decodeRecords(
      bytes,
      { ...readKafkaHeader(empty), count: 1 },
      declaredTimestamps(header).base,
    )[0]
  }
  return readBody(Buffer.concat([arrayOfOne, bytes]), {
    count: 1,
    span: Number.MAX_SAFE_INTEGER,
    sparse: ((header[nativeAt.flags] as number) & sparseFlag) !== 0,
    baseTimestamp: readU64(header, nativeAt.baseTimestamp),
  })[0]
}

interface RecordCursor {
  readonly position: () => number
  readonly skip: () => void
}

function kafkaCursor(batch: Uint8Array): RecordCursor {
  const reader = new VarintReader(batch, corrupt)
  reader.at = storedHeaderBytes
  return {
    position: () => reader.at,
    skip: () => {
      const length = reader.varint()
      reader.at += length
    },
  }
}

function nativeCursor(batch: Uint8Array): RecordCursor {
  const reader = new BodyReader(batch.subarray(batchHeaderBytes))
  reader.arrayLength('records')
  return {
    position: () => batch.length - reader.remaining,
    skip: () => {
      const isSparse = reader.arrayLength('a record') > 4
      reader.bytesOrNil('a key')
      reader.bytesOrNil('a value')
      for (
        let items = reader.takeNil() ? 0 : reader.arrayLength('headers');
        items > 0;
        items -= 2
      ) {
        reader.text('a header name')
        reader.bytesOrNil('a header value')
      }
      reader.uint('a timestamp delta')
      if (isSparse) reader.uint('an offset delta')
    },
  }
}
