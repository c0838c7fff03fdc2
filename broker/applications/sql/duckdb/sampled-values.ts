// The JSON of records, with the types that their registry schemas declare.

import { isUtf8 } from 'node:buffer'
import { utf8 } from '../../../../wire/batches/batch-body.ts'
import { type FieldTypes, schemaIdOf } from '../../../../wire/schemas.ts'
import { entriesOf } from '../../../../wire/text/json-text.ts'
import type { Relation } from '../session/messages.ts'
import { decodeField, type ScannedRecord } from './records.ts'

/** A record's value, and the types that its schema gives it. */
export interface SampledValue {
  readonly json: string
  readonly types?: FieldTypes | undefined
}

/** The values MUST be as they are stored. Null values, and others that are not text, are left out. */
export function valuesOf(relation: Relation, sample: readonly ScannedRecord[]): SampledValue[] {
  const encoded = sample.filter(record => schemaIdOf(record, 'value') !== undefined)
  const decoded = decodeField(relation, encoded, 'value', 'json')
  // One record stands for all with its schema and fields. A Protobuf schema may have several message types.
  const shapes = decoded.map((json, i) => {
    const record = encoded[i] as ScannedRecord
    const id = schemaIdOf(record, 'value') as Uint8Array
    const names = fieldsOf(json ?? '').map(([name]) => name)
    return `${(id === record.value ? id.subarray(0, 5) : id).join()} ${names.join()}`
  })
  const examples = new Map(shapes.map((shape, i) => [shape, encoded[i] as ScannedRecord]))
  const described = decodeField(relation, [...examples.values()], 'value', 'types')
  const types = new Map(
    [...examples.keys()].map((shape, i) => [shape, JSON.parse(described[i] ?? '[]') as FieldTypes]),
  )
  const indexes = new Map(encoded.map((record, i) => [record, i]))
  return sample.flatMap(record => {
    const i = indexes.get(record) ?? -1
    const json = decoded[i] ?? undefined
    if (json !== undefined) return { json, types: types.get(shapes[i] as string) }
    return record.value !== null && isUtf8(record.value) ? { json: utf8.decode(record.value) } : []
  })
}

/** The members of an object, with the source text of their values, since `JSON.parse` rounds numbers. */
export function fieldsOf(json: string): (readonly [name: string, source: string])[] {
  const text = json.trim()
  try {
    JSON.parse(text)
  } catch {
    return []
  }
  return text[0] === '{' ? [...entriesOf(text)] : []
}
