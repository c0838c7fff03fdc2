// JSON values whose numbers keep their digits through `JSON.stringify`.

import { measureJson } from '../../../../../wire/text/json-text.ts'

export type JsonObject = Readonly<Record<string, unknown>>

const exactJson = JSON as JSON & {
  rawJSON(text: string): unknown
  isRawJSON(value: unknown): value is { readonly rawJSON: string }
}

export const schemaDepthMax = 400

/** A number that JavaScript would print differently becomes raw JSON. @throws if the text is invalid or too deep */
export function parseExactJson(text: string): unknown {
  const { depth } = measureJson(text)
  if (depth > schemaDepthMax)
    throw new Error(
      `the JSON is nested ${depth} deep, and the limit is ${schemaDepthMax} (schemaDepthMax)`,
    )
  try {
    return JSON.parse(text, (_, value: unknown, { source = '' }: { source?: string } = {}) =>
      typeof value === 'number' && String(value) !== source ? exactJson.rawJSON(source) : value,
    )
  } catch (cause) {
    throw new Error(`the text is not JSON: ${(cause as Error).message}`, { cause })
  }
}

/** The source text of a number. Undefined for other values. */
export function digitsOf(value: unknown): string | undefined {
  if (typeof value === 'number') return String(value)
  return exactJson.isRawJSON(value) ? value.rawJSON : undefined
}

export const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  !exactJson.isRawJSON(value)

export const isStrings = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every(each => typeof each === 'string')

/** Sorts the members of all objects by name. */
export function sortMembers(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sortMembers)
  if (!isObject(value)) return value
  const names = Object.keys(value).sort()
  return Object.fromEntries(names.map(name => [name, sortMembers(value[name])]))
}

/** The start of a value's JSON, for a message. */
export function excerpt(value: unknown): string {
  const text = value === undefined ? 'missing' : JSON.stringify(value)
  return text.length > 60 ? `${text.slice(0, 60)}…` : text
}
