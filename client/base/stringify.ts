// Serializes values as JSON, rejecting those that JSON.stringify would silently drop or change.
//
// The usual JSON rules still apply: undefined properties are omitted, undefined in an array becomes null, and `toJSON`
// is honored, as for dates.

import { invalidRequest } from '../../wire/errors.ts'
import { LogloomError } from '../../wire/index.ts'
import { classTag, isDate } from './values.ts'

/** @throws INVALID_REQUEST with the path of the offending value and a hint */
export function stringifyStrict(value: unknown): string {
  let text: string | undefined
  try {
    text = JSON.stringify(value) as string | undefined
    if (!isPlain(value)) assertLossless(value, '')
  } catch (cause) {
    if (cause instanceof LogloomError) throw cause
    throw serializationError(value, cause)
  }
  if (text === undefined) throw lost('', `a value of type ${typeof value}`)
  return text
}

/** A fast check that a value consists only of JSON types. It has been serialized, so it has no cycles. */
function isPlain(value: unknown): boolean {
  if (typeof value !== 'object')
    return typeof value === 'number' ? Number.isFinite(value) : isPrimitive(value)
  if (value === null) return true
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) if (!isPlain(value[i])) return false
    return true
  }
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Date.prototype) return !Number.isNaN((value as Date).getTime())
  if (prototype !== Object.prototype && prototype !== null) return false
  // A `toJSON` property is a function, so it fails this check.
  for (const name in value) if (!isPlain((value as Record<string, unknown>)[name])) return false
  return true
}

const isPrimitive = (value: unknown): boolean =>
  typeof value === 'string' || typeof value === 'boolean' || value === undefined

/** Throws if serialization loses any part of the value. */
function assertLossless(value: unknown, path: string): void {
  if (typeof value === 'function' || typeof value === 'symbol')
    throw lost(path, `a ${typeof value}`)
  if (typeof value === 'number' && !Number.isFinite(value))
    throw lost(path, String(value), 'send null or a string')
  if (typeof value !== 'object' || value === null) return
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) assertLossless(value[i], `${path}[${i}]`)
    return
  }
  const prototype: unknown = Object.getPrototypeOf(value)
  const fields = value as Readonly<Record<string, unknown>>
  if (typeof fields['toJSON'] === 'function') {
    checkToJson(value as { toJSON(key: string): unknown }, path)
    return
  }
  if (prototype !== Object.prototype && prototype !== null) checkInstance(value, path)
  for (const name of Object.keys(fields)) assertLossless(fields[name], `${path}.${name}`)
}

function checkToJson(value: { toJSON(key: string): unknown }, path: string): void {
  if (isDate(value)) {
    if (Number.isNaN(value.getTime())) throw lost(path, 'an invalid Date', 'send null or a string')
    return
  }
  const converted = value.toJSON('')
  if (converted !== value) assertLossless(converted, path)
}

/** Rejects class instances whose contents are invisible to JSON. */
function checkInstance(value: object, path: string): void {
  const kind = kindOf(value)
  if (ArrayBuffer.isView(value))
    throw lost(
      path,
      `a ${kind}`,
      'send bytes as the value itself, or as a base64 string inside JSON',
    )
  if (value instanceof Error)
    throw lost(path, `an ${kind}`, 'send its message and code as plain fields')
  // JSON unwraps objects like `new Number(1)`.
  if (['Number', 'String', 'Boolean'].includes(classTag(value))) return
  if (Object.keys(value).length > 0) return
  // A plain object from another realm.
  if (kind === 'Object') return
  throw lost(path, `a ${kind}`, remedies[kind] ?? 'give its class a toJSON, or send a plain object')
}

const remedies: Readonly<Record<string, string>> = {
  Map: 'send Object.fromEntries(map) or [...map]',
  Set: 'send [...set]',
  Blob: 'send await blob.arrayBuffer()',
  File: 'send await file.arrayBuffer()',
  Promise: 'await it first',
  RegExp: 'send its source',
  ArrayBuffer: 'send bytes as the value itself, or as a base64 string inside JSON',
  SharedArrayBuffer: 'send bytes as the value itself, or as a base64 string inside JSON',
  Headers: 'send Object.fromEntries(headers)',
  FormData: 'send Object.fromEntries(form)',
  URLSearchParams: 'send String(params)',
}

function kindOf(value: object): string {
  const { constructor } = value as { readonly constructor?: unknown }
  return typeof constructor === 'function' && constructor.name !== ''
    ? constructor.name
    : classTag(value)
}

/** Explains why JSON.stringify threw: a BigInt, a cycle, or an exception in a `toJSON` or getter. */
function serializationError(value: unknown, cause: unknown): LogloomError {
  const reason = cause instanceof Error ? (cause.message.split('\n')[0] ?? '') : String(cause)
  const isBigInt = typeof value === 'bigint' || /bigint/i.test(reason)
  const hint = isBigInt
    ? 'JSON has no BigInt: send String(value), or JsonNumber.from(value) to store a number'
    : 'send an object that JSON can express, or give the topic a codec: topic(name, { serialize, deserialize })'
  const error = `value: cannot be serialized as JSON: ${reason}`
  return invalidRequest(error, { field: 'value', cause, hint })
}

function lost(path: string, what: string, remedy?: string): LogloomError {
  const field = `value${path}`
  return invalidRequest(`${field}: ${what} cannot be represented in JSON and would be lost`, {
    field,
    hint: remedy ?? 'leave it out, or send a plain value instead',
  })
}
