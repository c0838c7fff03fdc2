// The JSON of records, with the types that their registry schemas declare.

import { isUtf8 } from 'node:buffer'
import { utf8 } from '../../../../wire/batches/batch-body.ts'
import {
  type FieldType,
  type FieldTypes,
  parseSchemaId,
  schemaIdOf,
} from '../../../../wire/schemas.ts'
import { entriesOf } from '../../../../wire/text/json-text.ts'
import type { Relation } from '../session/messages.ts'
import { decodeField } from './decode-field.ts'
import type { ScannedRecord } from './records.ts'
import { readersOf, resolveValues } from './schema-versions.ts'

/** A record's value, and the types that its schema gives it. */
export interface SampledValue {
  readonly json: string
  readonly types?: FieldTypes | undefined
}

/** The values MUST be as they are stored. Null values, and others that are not text, are left out. */
export function valuesOf(relation: Relation, sample: readonly ScannedRecord[]): SampledValue[] {
  const encoded = sample.filter(record => schemaIdOf(record, 'value') !== undefined)
  const { texts, resolutions } = resolveValues(relation, encoded, true)
  const decoded = texts.map((json, i) => resolutions?.[i]?.text ?? json)
  // One record stands for all with its schema and fields. A Protobuf schema may have several message types.
  const shapes = decoded.map((json, i) => {
    const record = encoded[i] as ScannedRecord
    const id = schemaIdOf(record, 'value') as Uint8Array
    const names = fieldsOf(json ?? '').map(([name]) => name)
    return `${parseSchemaId(id)} ${resolutions?.[i]?.error === undefined} ${names.join()}`
  })
  const examples = new Map(shapes.map((shape, i) => [shape, i]))
  const records = Array.from(examples.values(), i => encoded[i] as ScannedRecord)
  const readers = records.length > 0 ? readersOf(relation) : []
  const described = decodeField(relation, records, 'value', 'types', readers)
  const types = new Map(
    [...examples].map(([shape, example], i) => {
      const written = JSON.parse(described.texts[i] ?? '[]') as FieldTypes
      const reader = described.resolutions?.[i]?.text
      const isResolved = reader !== undefined && resolutions?.[example]?.error === undefined
      return [
        shape,
        isResolved ? resolveMembers(written, JSON.parse(reader) as FieldTypes) : written,
      ]
    }),
  )
  const indexes = new Map(encoded.map((record, i) => [record, i]))
  return sample.flatMap(record => {
    const i = indexes.get(record) ?? -1
    const json = decoded[i] ?? undefined
    if (json !== undefined) return { json, types: types.get(shapes[i] as string) }
    return record.value !== null && isUtf8(record.value) ? { json: utf8.decode(record.value) } : []
  })
}

/** The types of a resolved record: the reader's, and the writer's for the fields that the reader does not have. */
function resolveMembers(writer: FieldTypes, reader: FieldTypes): FieldTypes {
  const types = new Map<string, FieldType>(writer.map(([name, ...type]) => [name, type]))
  for (const [name, ...type] of reader) types.set(name, resolveType(types.get(name), type))
  return Array.from(types, ([name, type]) => [name, ...type])
}

function resolveType(writer: FieldType | undefined, reader: FieldType): FieldType {
  const [[type = null, from] = [], [, to]] = [writer, reader]
  // These keep the writer's scale or precision.
  if (/^(DECIMAL|TIMESTAMP)/.test(type ?? '') && to === undefined) return [type]
  if (from === undefined || to === undefined) return reader
  if ('members' in from && 'members' in to)
    return ['JSON', { members: resolveMembers(from.members, to.members) }]
  if ('items' in from && 'items' in to)
    return ['JSON', { items: resolveType(from.items, to.items) }]
  if ('values' in from && 'values' in to)
    return ['JSON', { values: resolveType(from.values, to.values) }]
  return reader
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
