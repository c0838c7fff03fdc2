// Converts values to trees of JSON types, and those to text.

import { JsonNumber } from '../../wire/text/json-number.ts'
import { classTag } from '../base/values.ts'
import { type Fields, isPlainObject } from './paths.ts'

/** Deeper values may have cycles, and are left to the slower code that detects those. */
const copyDepthMax = 64

/** A deep copy, or undefined unless `JSON.parse(JSON.stringify(value))` is sure to equal the value exactly. */
export function copyExactJson(value: unknown, depth = 0): unknown {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value
  if (typeof value === 'number') {
    return Number.isFinite(value) && !Object.is(value, -0) ? value : undefined
  }
  if (typeof value !== 'object' || depth > copyDepthMax) return undefined
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Array.prototype) {
    const items: unknown[] = []
    for (const item of value as readonly unknown[]) {
      const copy = copyExactJson(item, depth + 1)
      if (copy === undefined) return undefined
      items.push(copy)
    }
    return items
  }
  if (prototype !== Object.prototype) return undefined
  const fields: Record<string, unknown> = { ...value }
  for (const key in fields) {
    const copy = copyExactJson(fields[key], depth + 1)
    if (copy === undefined) return undefined
    if (typeof copy === 'object') fields[key] = copy
  }
  return fields
}

/** A fast check that `value` equals a result of {@link copyExactJson}. */
export function equalsExactJson(json: unknown, value: unknown): boolean {
  if (typeof json !== 'object' || json === null) return Object.is(json, value)
  if (typeof value !== 'object' || value === null) return false
  if (Object.getPrototypeOf(json) !== Object.getPrototypeOf(value)) return false
  if (Array.isArray(json)) {
    const items = value as readonly unknown[]
    return json.length === items.length && json.every((item, i) => equalsExactJson(item, items[i]))
  }
  let count = 0
  for (const key in json) {
    if (!equalsExactJson((json as Fields)[key], (value as Fields)[key])) return false
    count++
  }
  return Object.keys(value).length === count
}

/**
 * Converts a value as `JSON.stringify` would, and a bigint to a string. A part that has no JSON form, such as NaN or a
 * Map, is undefined. So is a cyclic reference.
 */
export function toJson(value: unknown, ancestors: unknown[] = []): unknown {
  if (isRawJson(value)) return value
  const converted = hasToJson(value) ? value.toJSON('') : value
  if (typeof converted === 'bigint') return String(converted)
  if (typeof converted === 'string' || typeof converted === 'boolean') return converted
  if (converted === null || converted === undefined || Number.isFinite(converted)) return converted
  if (typeof converted !== 'object' || ancestors.includes(value)) return undefined
  if (/^(Number|String|Boolean)$/.test(classTag(converted))) return toJson(converted.valueOf())
  if (!hasVisibleContents(converted)) return undefined
  ancestors.push(value)
  const convert = (child: unknown): unknown => toJson(child, ancestors)
  const json = Array.isArray(converted)
    ? Array.from(converted, convert)
    : Object.fromEntries(Object.entries(converted).map(([key, child]) => [key, convert(child)]))
  ancestors.pop()
  return json
}

/** Like `JSON.stringify` for a result of {@link toJson}, but keeps the sign of -0, which `JSON.parse` restores. */
export function stringifyJson(json: unknown): string {
  if (!hasNegativeZero(json)) return JSON.stringify(json) ?? 'null'
  if (typeof json === 'number') return '-0'
  if (Array.isArray(json)) return `[${json.map(stringifyJson).join(',')}]`
  const members = Object.entries(json as Fields)
    .filter(([, child]) => child !== undefined)
    .map(([key, child]) => `${JSON.stringify(key)}:${stringifyJson(child)}`)
  return `{${members.join(',')}}`
}

function hasNegativeZero(json: unknown): boolean {
  if (typeof json !== 'object' || json === null) return Object.is(json, -0)
  return Object.values(json).some(hasNegativeZero)
}

/** Whether `JSON.stringify` writes the value's own text. */
function isRawJson(value: unknown): boolean {
  const { isRawJSON } = JSON as { readonly isRawJSON?: (value: unknown) => boolean }
  return value instanceof JsonNumber || isRawJSON?.(value) === true
}

function hasToJson(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof (value as { readonly toJSON?: unknown } | null | undefined)?.toJSON === 'function'
}

function hasVisibleContents(value: object): boolean {
  if (Array.isArray(value) || isPlainObject(value)) return true
  return !ArrayBuffer.isView(value) && Object.keys(value).length > 0
}
