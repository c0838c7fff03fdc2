// Payloads with a JSON Schema. Serializers validate them, so the schema is only read for the types of its properties.

import { isUtf8 } from 'node:buffer'
import { minifyJson } from '../../../wire/text/json-text.ts'
import type { SchemaSource } from '../registry-client.ts'
import type { CompiledSchema, JsonWriter } from './json-writer.ts'

interface Schema {
  readonly type?: string | readonly string[]
  readonly format?: string
  readonly oneOf?: readonly Schema[]
  readonly anyOf?: readonly Schema[]
  readonly properties?: Readonly<Record<string, Schema | null>>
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
      const { properties = {} } = JSON.parse(files.at(-1)?.text ?? '{}') as Schema
      return Object.entries(properties).map(([name, schema]) => [name, sqlTypeOf(schema ?? {})])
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

/** Null unless the schema allows exactly one type besides null. */
function sqlTypeOf({ type, format, oneOf, anyOf }: Schema): string | null {
  const branches: readonly Schema[] = oneOf ?? anyOf ?? [type ?? []].flat().map(type => ({ type }))
  const [only, other] = branches.filter(branch => branch.type !== 'null')
  if (only === undefined || other !== undefined) return null
  const name = String(only.type)
  return sqlTypes.get(`${name} ${only.format ?? format}`) ?? sqlTypes.get(name) ?? null
}
