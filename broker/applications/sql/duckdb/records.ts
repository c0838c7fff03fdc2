// Reads the records of a scan from the parent, and decodes their batches and schemas. All of it blocks.

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { noHeaders } from '../../../../wire/batches/batch-body.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import {
  type DecodeOutput,
  type RecordField,
  recordFields,
  schemaIdOf,
} from '../../../../wire/schemas.ts'
import { decodeBlocking } from '../../../batches/decode-blocking.ts'
import type {
  Relation,
  ScanChunk,
  ScanFilter,
  ScannedBatch,
  ScannedRow,
} from '../session/messages.ts'
import { BatchIndex } from './batch-index.ts'
import { call } from './parent.ts'

/** A record, or a row. */
export interface ScannedRecord extends Omit<ScannedRow, 'key' | 'value'> {
  /** With a schema, its JSON, or its text if it is a string. A table's keys are never decoded. */
  key: Uint8Array | null
  /** With a schema, its JSON. What does not match its schema stays as it is stored. */
  value: Uint8Array | null
  /** Whether `value` was decoded. */
  isDecoded?: true
  readonly headers: BatchRecord['headers']
  /** Undefined for a row. */
  readonly partition?: number
  readonly offset?: number
  /** Unix ms. */
  readonly timestamp?: number
}

export interface RecordOptions {
  readonly isSample?: boolean
  /** The fields to decode with their schemas. Default: both. */
  readonly fields?: readonly RecordField[]
  /** Omits the records with other keys, before their values are decoded. */
  readonly keys?: ReadonlySet<string> | undefined
}

/** Compressed batches can expand a thousandfold, so a chunk of the parent may become many. */
const chunkBytes = 1 << 20
const recordOverheadBytes = 64
const index = new BatchIndex()

/** Yields the records in chunks that are not empty. @throws BATCH_CORRUPT */
export function* recordsOf(
  relation: Relation,
  filter: ScanFilter,
  options: RecordOptions = {},
): Generator<ScannedRecord[], void> {
  const scan = call('openScan', {
    relation: relation.name,
    filter,
    isSample: options.isSample ?? false,
  })
  for (let chunk = call('readScan', { scan }); chunk; chunk = call('readScan', { scan }))
    yield* recordsOfChunk(relation, chunk, options)
}

/** Like {@link recordsOf}, for one chunk of the parent. */
export function* recordsOfChunk(
  relation: Relation,
  chunk: ScanChunk,
  { isSample = false, fields = recordFields, keys }: RecordOptions,
): Generator<ScannedRecord[], void> {
  const parts = chunk.batches
    ? recordsIn(relation, chunk.batches, isSample)
    : [chunk.rows.map(row => ({ ...row, headers: noHeaders }))]
  for (let records of parts) {
    if (fields.includes('key') && !relation.isTable) decodeSchemas(relation, records, 'key')
    if (keys !== undefined)
      records = records.filter(({ key }) => key !== null && keys.has(Buffer.from(key).toString()))
    if (fields.includes('value')) decodeSchemas(relation, records, 'value')
    if (records.length > 0) yield records
  }
}

/** Replaces the keys or values that name a schema, if the broker has a registry. */
function decodeSchemas(
  relation: Relation,
  records: readonly ScannedRecord[],
  field: RecordField,
): void {
  const encoded = records.filter(record => schemaIdOf(record, field) !== undefined)
  decodeField(relation, encoded, field, 'json').forEach((json, i) => {
    if (json === null) return
    const record = encoded[i] as ScannedRecord
    const isText = field === 'key' && json[0] === '"'
    record[field] = Buffer.from(isText ? (JSON.parse(json) as string) : json)
    if (field === 'value') record.isDecoded = true
  })
}

/** The records MUST name a schema for the field. @returns nothing if the broker has no registry */
export function decodeField(
  relation: Relation,
  records: readonly ScannedRecord[],
  field: RecordField,
  output: DecodeOutput,
): readonly (string | null)[] {
  if (records.length === 0) return []
  const headers = new Map<number, Uint8Array>()
  const parts = records.map((record, i) => {
    const id = schemaIdOf(record, field) as Uint8Array
    if (id !== record[field]) headers.set(i, id)
    return record[field] as Uint8Array
  })
  let end = 0
  const ends = parts.map(part => (end += part.length))
  const data = Buffer.concat(parts)
  return call('decode', { relation: relation.name, field, output, data, ends, headers }) ?? []
}

function* recordsIn(
  relation: Relation,
  batches: readonly ScannedBatch[],
  isSample: boolean,
): Generator<ScannedRecord[], void> {
  let records: ScannedRecord[] = []
  let bytes = 0
  for (const scanned of batches) {
    const { from, offset: base, partition, to } = scanned
    for (const record of (isSample && sampleOf(scanned)) ||
      decodeBatch(relation, scanned, isSample)) {
      const { headers, key, timestamp, value } = record
      const offset = base + record.offsetDelta
      if (offset < from || offset >= to) continue
      records.push({ partition, offset, timestamp, key, value, headers })
      bytes += (key?.length ?? 0) + (value?.length ?? 0) + recordOverheadBytes
      for (const header of headers) bytes += header[1].length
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

function decodeBatch(
  { name: topic }: Relation,
  { batch, offset, partition }: ScannedBatch,
  isSample: boolean,
): readonly BatchRecord[] {
  try {
    return decodeBlocking(batch)
  } catch (error) {
    // If the statement needs this batch, its scan reports it.
    if (isSample) return []
    throw new LogloomError(
      'BATCH_CORRUPT',
      `the batch at offset ${offset} of ${topic}[${partition}] is corrupt: ${(error as Error).message}`,
      { topic, partition, offset },
      { hint: 'exclude it with a condition on _partition and _offset' },
    )
  }
}
