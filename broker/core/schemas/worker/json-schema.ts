// Payloads with a JSON Schema. Serializers validate them, so the schema is only read for the types of its properties.

import { isUtf8 } from 'node:buffer'
import { minifyJson } from '../../../../wire/text/json-text.ts'
import type { SchemaSource } from '../registry-client.ts'
import { fieldTypesOf, type TypeDescription } from './field-types.ts'
import type { CompiledSchema, JsonWriter } from './json-writer.ts'

interface Schema {
  readonly type?: string | readonly string[]
  readonly format?: string
  readonly oneOf?: readonly Schema[]
  readonly anyOf?: readonly Schema[]
  readonly $ref?: string
  readonly properties?: Readonly<Record<string, Schema | null>>
  readonly additionalProperties?: unknown
  readonly items?: unknown
  readonly prefixItems?: unknown
}

const sqlTypes = new Map([
  ['boolean', 'BOOLEAN'],
  ['integer', 'BIGINT'],
  ['number', 'DOUBLE'],
  ['string', 'VARCHAR'],
  ['string date', 'DATE'],
  ['string date-time', 'TIMESTAMP WITH TIME ZONE'],
  ['object', 'JSON'],
  ['array', 'JSON'],
])

export function compileJsonSchema({ files }: SchemaSource): CompiledSchema {
  return {
    decode,
    fieldTypes: () => {
      const root = JSON.parse(files.at(-1)?.text ?? '{}') as Schema
      return fieldTypesOf(root, schema =>
        schema === root ? { sqlType: 'JSON', members: membersOf(root) } : describe(schema, root),
      )
    },
  }
}

/** Keeps the source text of numbers. */
function decode(payload: Buffer, out: JsonWriter): void {
  if (!isUtf8(payload)) throw new Error('the data is not UTF-8')
  const text = payload.toString()
  JSON.parse(text)
  out.write(minifyJson(text))
}

/** The type is null unless the schema allows exactly one type besides null. */
function describe(schema: Schema, root: Schema): TypeDescription<Schema> {
  const { type, oneOf, anyOf } = schema
  const branches: readonly Schema[] =
    oneOf ?? anyOf ?? (type === undefined ? [{}] : [type].flat().map(type => ({ type })))
  const [only, other] = branches.filter(branch => branch.type !== 'null')
  if (only === undefined || other !== undefined) return { sqlType: null }
  const merged = { ...schema, type: '', ...only }
  const target = merged.$ref === undefined ? merged : resolve(merged.$ref, root)
  const { items, prefixItems, additionalProperties } = target
  if (target.type === 'array')
    return { sqlType: 'JSON', items: prefixItems === undefined ? asSchema(items) : undefined }
  if (target.type === 'object')
    return { sqlType: 'JSON', members: membersOf(target), values: asSchema(additionalProperties) }
  // A scalar behind a reference is typed by its values.
  const name = String(merged.type)
  return { sqlType: sqlTypes.get(`${name} ${merged.format}`) ?? sqlTypes.get(name) ?? null }
}

const membersOf = ({ properties }: Schema): TypeDescription<Schema>['members'] =>
  properties && Object.entries(properties).map(([name, schema]) => [name, asSchema(schema) ?? {}])

/** Follows a JSON Pointer into the same document. Any other reference allows all values. */
function resolve(reference: string, root: Schema): Schema {
  const [document, ...path] = reference.split('/')
  let target: unknown = document === '#' ? root : undefined
  for (const name of path)
    target = (target as Record<string, unknown> | null | undefined)?.[
      name.replaceAll('~1', '/').replaceAll('~0', '~')
    ]
  return asSchema(target) ?? {}
}

const asSchema = (value: unknown): Schema | undefined =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? value : undefined
