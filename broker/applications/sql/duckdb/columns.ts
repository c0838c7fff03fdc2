// Infers the columns of a relation without a definition from its first and last records (docs/sql.md, "Columns").

import type { Relation } from '../session/messages.ts'
import { recordsOf, type ScannedRecord } from './records.ts'
import { fieldsOf, type SampledValue, valuesOf } from './sampled-values.ts'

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
/** DuckDB's limit. */
const decimalDigitsMax = 38
const zonedTimestamp = 'TIMESTAMP WITH TIME ZONE'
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
  return columnsOfSample(valuesOf(relation, sample))
}

/** The columns for these values, in the order of their first appearance. Only JSON objects count. */
export function columnsOfSample(values: Iterable<SampledValue>): InferredColumn[] {
  const fields = new Map<string, Set<string>>()
  const add = (field: string, type: string | null): void => {
    if (!fields.has(field) && fields.size < inferredColumnsMax) fields.set(field, new Set())
    if (type !== null) fields.get(field)?.add(type)
  }
  for (const { json, types = [] } of values) {
    for (const [field, type] of types) add(field, type === 'BIGINT' ? 'integer' : type)
    const declared = new Map(types.map(([name, type]) => [name, type]))
    for (const [name, value] of fieldsOf(json))
      add(name, typeOfValue(value, declared.get(name) ?? null))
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

/** What a value adds to the type that its schema declares. */
function typeOfValue(text: string, declared: string | null): string | null {
  if (text === 'null') return null
  if (declared === zonedTimestamp && /\.\d{7}/.test(text)) return 'TIMESTAMP_NS'
  if (declared === 'DECIMAL')
    return `DECIMAL(${decimalDigitsMax},${/\.(\d+)/.exec(text)?.[1]?.length ?? 0})`
  return declared === null || (declared === 'BIGINT' && text[0] !== '"') ? typeOfJson(text) : null
}

/** `integer` is one that a DOUBLE also holds exactly. */
function typeOfJson(text: string): string {
  if (text === 'true' || text === 'false') return 'BOOLEAN'
  if (text[0] === '{' || text[0] === '[') return 'JSON'
  if (text[0] === '"') return 'VARCHAR'
  if (/[.eE]/.test(text)) return Number.isFinite(Number(text)) ? 'DOUBLE' : 'VARCHAR'
  if (Number.isSafeInteger(Number(text))) return 'integer'
  if (text.length > decimalDigitsMax) return 'VARCHAR'
  return BigInt.asIntN(64, BigInt(text)) === BigInt(text) ? 'BIGINT' : 'HUGEINT'
}

/** A type that holds the values of all `types` exactly. */
function commonType(types: ReadonlySet<string>): string {
  const [first = 'VARCHAR', ...others] = types
  const areIn = (...names: string[]): boolean => [first, ...others].every(t => names.includes(t))
  if (areIn('integer', 'BIGINT')) return 'BIGINT'
  if (areIn('integer', 'BIGINT', 'HUGEINT')) return 'HUGEINT'
  if (areIn('integer', 'DOUBLE')) return 'DOUBLE'
  if (others.length > 0 && areIn(zonedTimestamp, 'TIMESTAMP_NS')) return 'TIMESTAMP_NS'
  if ([...types].some(type => type.startsWith('DECIMAL'))) return commonDecimal([...types])
  return others.length === 0 ? first : 'VARCHAR'
}

function commonDecimal(types: readonly string[]): string {
  if (!types.every(type => type.startsWith('DECIMAL') || type === 'integer')) return 'VARCHAR'
  let [whole, scale] = [0, 0]
  for (const type of types) {
    const [, digits = decimalDigitsMax, fraction = 0] = /(\d+),(\d+)/.exec(type) ?? []
    whole = Math.max(whole, Number(digits) - Number(fraction))
    scale = Math.max(scale, Number(fraction))
  }
  if (scale > decimalDigitsMax) return 'VARCHAR'
  return `DECIMAL(${Math.min(whole + scale, decimalDigitsMax) || 1},${scale})`
}
