// Has the parent decode keys or values with the broker's schema registry. It blocks.

import {
  type DecodeOutput,
  type EncodedRecord,
  type RecordField,
  type SchemaId,
  schemaIdOf,
} from '../../../../wire/schemas.ts'
import type { DecodeResult, Relation } from '../session/messages.ts'
import { call } from './parent.ts'

/** The records MUST name a schema for the field. @returns no texts if the broker has no registry */
export function decodeField(
  relation: Relation,
  records: readonly EncodedRecord[],
  field: RecordField,
  output: DecodeOutput,
  readers: readonly SchemaId[] = [],
): DecodeResult {
  if (records.length === 0) return { texts: [] }
  const headers = new Map<number, Uint8Array>()
  const parts = records.map((record, i) => {
    const id = schemaIdOf(record, field) as Uint8Array
    if (id !== record[field]) headers.set(i, id)
    return record[field] as Uint8Array
  })
  let end = 0
  const ends = parts.map(part => (end += part.length))
  const data = Buffer.concat(parts)
  const request = { relation: relation.name, field, output, data, ends, headers }
  return call('decode', readers.length > 1 ? { ...request, readers } : request) ?? { texts: [] }
}
