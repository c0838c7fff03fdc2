// Reads the records of a scan, and decodes their keys and values with their schemas. All of it blocks.

import { type RecordField, recordFields, schemaIdOf } from '../../../../wire/schemas.ts'
import type { Relation, ScanChunk, ScanFilter } from '../session/messages.ts'
import { decodeField } from './decode-field.ts'
import { resolveValues } from './schema-versions.ts'
import { chunksOf, type ScannedRecord, storedRecordsOf } from './stored-records.ts'

export type { ScannedRecord }

export interface RecordOptions {
  readonly isSample?: boolean
  /** The fields to decode with their schemas. Default: both. */
  readonly fields?: readonly RecordField[]
  /** Omits the records with other keys, before their values are decoded. */
  readonly keys?: ReadonlySet<string> | undefined
}

/** Yields the records in chunks that are not empty. @throws BATCH_CORRUPT */
export function* recordsOf(
  relation: Relation,
  filter: ScanFilter,
  options: RecordOptions = {},
): Generator<ScannedRecord[], void> {
  for (const chunk of chunksOf(relation, filter, options.isSample ?? false))
    yield* recordsOfChunk(relation, chunk, options)
}

/** Like {@link recordsOf}, for one chunk of the parent. */
export function* recordsOfChunk(
  relation: Relation,
  chunk: ScanChunk,
  { isSample = false, fields = recordFields, keys }: RecordOptions,
): Generator<ScannedRecord[], void> {
  for (let records of storedRecordsOf(relation, chunk, isSample)) {
    if (fields.includes('key') && !relation.isTable) decodeKeys(relation, records)
    if (keys !== undefined)
      records = records.filter(({ key }) => key !== null && keys.has(Buffer.from(key).toString()))
    if (fields.includes('value')) decodeValues(relation, records, isSample)
    if (records.length > 0) yield records
  }
}

/** Replaces the keys that name a schema of the registry. */
function decodeKeys(relation: Relation, records: readonly ScannedRecord[]): void {
  const encoded = records.filter(record => schemaIdOf(record, 'key') !== undefined)
  const { texts } = decodeField(relation, encoded, 'key', 'json')
  for (const [i, record] of encoded.entries()) {
    const json = texts[i]
    if (typeof json === 'string')
      record.key = Buffer.from(json[0] === '"' ? (JSON.parse(json) as string) : json)
  }
}

function decodeValues(
  relation: Relation,
  records: readonly ScannedRecord[],
  isSample: boolean,
): void {
  const encoded = records.filter(record => schemaIdOf(record, 'value') !== undefined)
  const { texts, resolutions } = resolveValues(relation, encoded, isSample)
  for (const [i, record] of encoded.entries()) {
    const json = texts[i]
    const resolved = resolutions?.[i]?.text
    if (typeof json !== 'string') continue
    record.value = Buffer.from(resolved ?? json)
    record.isDecoded = true
    if (resolved !== undefined) record.written = Buffer.from(json)
  }
}
