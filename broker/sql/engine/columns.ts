// Infers the columns of a relation without a definition from its first and last records (docs/sql.md, "Columns").

import { isUtf8 } from 'node:buffer'
import { utf8 } from '../../../wire/batches/batch-body.ts'
import { membersOf } from '../../../wire/text/json-text.ts'
import type { Relation } from '../messages.ts'
import { decodeSchemas, recordsOf, type ScannedRecord } from './records.ts'

export interface InferredColumn {
  readonly name: string
  /** The member of the JSON value. */
  readonly field: string
  readonly type: string
}

/** For each end of the relation. */
const sampleRecordsMax = 500
const sampleBytesMax = 2 << 20
const partitionRecordsMin = 25
const inferredColumnsMax = 500
const metadataNames = [
  '_key',
  '_value',
  '_headers',
  '_partition',
  '_offset',
  '_timestamp',
  '_revision',
]

/** Samples a relation. */
export function inferColumns(relation: Relation): InferredColumn[] {
  const count = Math.max(partitionRecordsMin, Math.ceil(sampleRecordsMax / relation.partitions))
  const sample = [{ first: count }, { last: count }].flatMap(filter => {
    const records: ScannedRecord[] = []
    let bytes = 0
    for (const chunk of recordsOf(relation, filter, { isSample: true, fields: [] }))
      for (const record of chunk) {
        bytes += record.value?.length ?? 0
        if (records.push(record) >= sampleRecordsMax || bytes > sampleBytesMax) return records
      }
    return records
  })
  decodeSchemas(relation, sample, ['value'])
  return columnsOfJson(
    sample.flatMap(({ value }) => (value !== null && isUtf8(value) ? [utf8.decode(value)] : [])),
  )
}

/** The columns for these values, in the order of their first appearance. Only JSON objects count. */
export function columnsOfJson(values: Iterable<string>): InferredColumn[] {
  const fields = new Map<string, Set<string>>()
  for (const text of values)
    for (const { name, value } of fieldsOf(text.trim())) {
      if (!fields.has(name) && fields.size < inferredColumnsMax) fields.set(name, new Set())
      if (value !== 'null') fields.get(name)?.add(typeOfJson(value))
    }
  const used = new Set(metadataNames)
  const reserved = new Set([...fields.keys()].map(field => field.toLowerCase()))
  return [...fields].map(([field, types]) => {
    const base = field.replaceAll('\0', '_')
    let name = base
    const isTaken = (lower: string): boolean =>
      lower === '' || used.has(lower) || (name !== field && reserved.has(lower))
    for (let i = 1; isTaken(name.toLowerCase()); i++) name = `${base}_${i}`
    used.add(name.toLowerCase())
    return { name, field, type: commonType(types) }
  })
}

/** The members of an object, with the source text of their values, since `JSON.parse` rounds numbers. */
function fieldsOf(text: string): { readonly name: string; readonly value: string }[] {
  try {
    JSON.parse(text)
  } catch {
    return []
  }
  return [...(text[0] === '{' ? membersOf(text) : [])].map(({ nameFrom, nameTo, to }) => ({
    name: JSON.parse(text.slice(nameFrom, nameTo)) as string,
    value: text.slice(text.indexOf(':', nameTo) + 1, to).trim(),
  }))
}

/** `integer` is one that a DOUBLE also holds exactly. */
function typeOfJson(text: string): string {
  if (text === 'true' || text === 'false') return 'BOOLEAN'
  if (text[0] === '{' || text[0] === '[') return 'JSON'
  if (text[0] === '"') return 'VARCHAR'
  if (/[.eE]/.test(text)) return Number.isFinite(Number(text)) ? 'DOUBLE' : 'VARCHAR'
  if (Number.isSafeInteger(Number(text))) return 'integer'
  if (text.length > 38) return 'VARCHAR'
  return BigInt.asIntN(64, BigInt(text)) === BigInt(text) ? 'BIGINT' : 'HUGEINT'
}

/** A type that holds the values of all `types` exactly. */
function commonType(types: ReadonlySet<string>): string {
  const [first = 'VARCHAR', ...others] = types
  const areIn = (...names: string[]): boolean => [first, ...others].every(t => names.includes(t))
  if (areIn('integer', 'BIGINT')) return 'BIGINT'
  if (areIn('integer', 'BIGINT', 'HUGEINT')) return 'HUGEINT'
  if (areIn('integer', 'DOUBLE')) return 'DOUBLE'
  return others.length === 0 ? first : 'VARCHAR'
}
