// Reads the chunks of a scan from the parent, and the records in their batches as they are stored. All of it blocks.

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { noHeaders } from '../../../../wire/batches/batch-body.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { decodeBlocking } from '../../../core/batches/decode-blocking.ts'
import type {
  Relation,
  ScanChunk,
  ScanFilter,
  ScannedBatch,
  ScannedRow,
  ScanPart,
  ScanRequest,
} from '../session/messages.ts'
import { BatchIndex } from './batch-index.ts'
import { call } from './parent.ts'

/** A record, or a row. */
export interface ScannedRecord extends Omit<ScannedRow, 'key' | 'value'> {
  /** With a schema, its JSON, or its text if it is a string. A table's keys are never decoded. */
  key: Uint8Array | null
  /** With a schema, its JSON as the newest version reads it. What does not match its schema stays as it is stored. */
  value: Uint8Array | null
  /** Whether `value` was decoded. */
  isDecoded?: true
  /** The JSON according to the record's own schema, if `value` differs from it. */
  written?: Uint8Array
  readonly headers: BatchRecord['headers']
  /** Undefined for a row. */
  readonly partition?: number
  readonly offset?: number
  /** Unix ms. */
  readonly timestamp?: number
}

/** Compressed batches can expand a thousandfold, so a chunk of the parent may become many. */
const chunkBytes = 1 << 20
const recordOverheadBytes = 64
const index = new BatchIndex()

/** A sample does not count as a read of the transaction. */
export function* chunksOf(
  relation: Relation,
  filter: ScanFilter,
  isSample: boolean,
): Generator<ScanChunk, void> {
  for (
    let scan: ScanRequest | number | undefined = { relation: relation.name, filter, isSample };
    scan !== undefined;
  ) {
    const part: ScanPart = call('readScan', { scan })
    yield* part.chunks
    scan = part.next
  }
}

/** Yields the records in parts, which may be empty. @throws BATCH_CORRUPT, unless it is a sample */
export function storedRecordsOf(
  relation: Relation,
  chunk: ScanChunk,
  isSample: boolean,
): Iterable<ScannedRecord[]> {
  return chunk.batches
    ? recordsIn(relation, chunk.batches, isSample)
    : [chunk.rows.map(row => ({ ...row, headers: noHeaders }))]
}

function* recordsIn(
  relation: Relation,
  batches: readonly ScannedBatch[],
  isSample: boolean,
): Generator<ScannedRecord[], void> {
  let records: ScannedRecord[] = []
  let bytes = 0
  for (const scanned of batches) {
    const { offset: base, partition } = scanned
    for (const record of (isSample && sampleOf(scanned)) ||
      decodeBatch(relation, scanned, isSample)) {
      const { headers, key, timestamp, value } = record
      const offset = base + record.offsetDelta
      records.push({ partition, offset, timestamp, key, value, headers })
      bytes += (key?.length ?? 0) + (value?.length ?? 0) + recordOverheadBytes
      for (const header of headers) bytes += header[1].length + recordOverheadBytes
      if (bytes < chunkBytes) continue
      yield records
      records = []
      bytes = 0
    }
  }
  yield records
}

/** Saves decoding a whole batch for a few of its records. They get no headers. */
function sampleOf({ batch, from, offset, to }: ScannedBatch): BatchRecord[] | undefined {
  if (!index.build(batch) || index.hasSchemaHeaders) return undefined
  const records: BatchRecord[] = []
  for (let i = 0; i < index.count; i++) {
    const offsetDelta = index.offsetDeltas[i] as number
    if (offset + offsetDelta < from || offset + offsetDelta >= to) continue
    const [key, value] = [index.slice(4 * i), index.slice(4 * i + 2)]
    records.push({
      offsetDelta,
      timestamp: index.timestamps[i] as number,
      key,
      value,
      headers: noHeaders,
    })
  }
  return records
}

function* decodeBatch(
  { name: topic }: Relation,
  { batch, from, offset, partition, to }: ScannedBatch,
  isSample: boolean,
): Generator<BatchRecord, void> {
  try {
    yield* decodeBlocking(batch, from - offset, to - offset)
  } catch (error) {
    // If the statement needs this batch, its scan reports it.
    if (isSample) return
    throw new LogloomError(
      'BATCH_CORRUPT',
      `the batch at offset ${offset} of ${topic}[${partition}] is corrupt: ${(error as Error).message}`,
      { topic, partition, offset },
      { hint: 'exclude it with a condition on _partition and _offset' },
    )
  }
}
