// Converts a value's JSON from the writer's schema to the reader's. Avro and Protobuf supply the rules.
//
// Unlike a consumer, a converter keeps the members that the reader does not have, so that queries still find a removed
// field, and a renamed one under its old name.

import { elementsOf, entriesOf, membersOf } from '../../../../wire/text/json-text.ts'

/** @throws if the reader's schema cannot represent the value */
export type Converter = (json: string) => string

/** A field of the reader's schema. */
export interface FieldConversion {
  readonly name: string
  /** The writer's field. */
  readonly source?: string | undefined
  readonly convert?: Converter | undefined
  /** The JSON for a value without `source`. Undefined leaves the field out. */
  readonly fallback?: (() => string) | undefined
}

export const unchanged: Converter = json => json

export function incompatible(reason: string): () => never {
  return () => {
    throw new Error(reason)
  }
}

export function recordConverter(fields: readonly FieldConversion[]): Converter {
  const changed = fields.filter(
    ({ name, source, convert, fallback }) => name !== source || convert !== unchanged || fallback,
  )
  if (changed.length === 0) return unchanged
  // The decoders write no whitespace, and names as `JSON.stringify` does, so the text of names can be compared.
  const keyOf = (name: string): string => `${JSON.stringify(name)}:`
  const steps = changed.map(field => ({
    ...field,
    key: keyOf(field.name),
    sourceKey: field.source === undefined ? '' : keyOf(field.source),
  }))
  return json => {
    const written = new Map<string, string>()
    for (const { nameFrom, nameTo, to } of membersOf(json))
      written.set(json.slice(nameFrom, nameTo + 1), json.slice(nameTo + 1, to))
    const values = steps.map(step => convertField(step, written.get(step.sourceKey)))
    const members: Map<string, string | undefined> = written
    for (const [i, { key }] of steps.entries()) members.set(key, values[i])
    let text = ''
    for (const [key, value] of members)
      if (value !== undefined) text += `${text && ','}${key}${value}`
    return `{${text}}`
  }
}

function convertField(
  { name, convert = unchanged, fallback }: FieldConversion,
  json: string | undefined,
): string | undefined {
  try {
    return json === undefined ? fallback?.() : convert(json)
  } catch (error) {
    throw new Error(`${name}: ${(error as Error).message}`, { cause: error })
  }
}

export function arrayConverter(item: Converter): Converter {
  return item === unchanged ? item : json => `[${Array.from(elementsOf(json), item).join()}]`
}

export function mapConverter(value: Converter): Converter {
  if (value === unchanged) return value
  return json => objectJson(Array.from(entriesOf(json), ([key, text]) => [key, value(text)]))
}

export const objectJson = (members: Iterable<readonly [name: string, json: string]>): string =>
  `{${Array.from(members, ([name, json]) => `${JSON.stringify(name)}:${json}`).join()}}`

export const stringToBytes: Converter = json =>
  `"${Buffer.from(JSON.parse(json) as string).toString('base64')}"`

export const bytesToString: Converter = json =>
  JSON.stringify(strictUtf8.decode(Buffer.from(json.slice(1, -1), 'base64')))

const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Builds the converter for each pair of types once. `build` may call the result for recursive types. */
export function memoize<T>(
  build: (writer: T, reader: T) => Converter,
): (writer: T, reader: T) => Converter {
  const built = new Map<T, Map<T, Converter>>()
  return (writer, reader) => {
    const known = built.get(writer) ?? new Map<T, Converter>()
    built.set(writer, known)
    if (!known.has(reader)) {
      known.set(reader, json => converter(json))
      const converter: Converter = build(writer, reader)
      known.set(reader, converter)
    }
    return known.get(reader) as Converter
  }
}
