// Converts the default values in an Avro schema to the JSON forms of decoded values.

import type { Type } from './avro.ts'
import { AvroReader } from './avro-reader.ts'
import { objectJson } from './converters.ts'
import { doubleJson, floatJson, JsonWriter } from './json-writer.ts'

const defaultDepthMax = 100

/** Undefined if `value` is not of the type. A union's is of the first branch that it matches. */
export function defaultJson(type: Type, value: unknown, depth = 0): string | undefined {
  if (depth > defaultDepthMax) return undefined
  const inner = (of: Type, each: unknown): string | undefined => defaultJson(of, each, depth + 1)
  for (const branch of type.branches ?? []) {
    const json = inner(branch, value)
    if (json !== undefined)
      return type.members && value !== null ? objectJson([[branch.name, json]]) : json
  }
  if (typeof value !== 'object' || value === null) return scalarJson(type, value)
  const { items, values, members = [], definition } = type
  if (Array.isArray(value)) {
    const list = items && value.map(each => inner(items, each))
    return list?.every(json => json !== undefined) ? `[${list.join()}]` : undefined
  }
  if (type.kind !== 'record' && values === undefined) return undefined
  const given = new Map(Object.entries(value))
  const entries = values
    ? Array.from(given, ([key, each]) => [key, inner(values, each)])
    : members.map(([name, of], i) => [
        name,
        inner(of, given.has(name) ? given.get(name) : definition?.fields?.[i]?.default),
      ])
  return entries.every(([, json]) => json !== undefined)
    ? objectJson(entries as [string, string][])
    : undefined
}

function scalarJson(type: Type, value: unknown): string | undefined {
  const { kind, definition } = type
  const text = String(value)
  if (kind === 'null') return value === null ? text : undefined
  if (kind === 'boolean') return typeof value === 'boolean' ? text : undefined
  // Very long integers are parsed as strings.
  if (kind === 'int' || kind === 'long') {
    const isValid =
      /^-?\d+$/.test(text) && BigInt.asIntN(kind === 'int' ? 32 : 64, BigInt(text)) === BigInt(text)
    return isValid ? underlyingToJson(type, BigInt(text)) : undefined
  }
  if (kind === 'float' || kind === 'double') {
    if (typeof value !== 'number' && !/^(NaN|-?Infinity|-?\d+)$/.test(text)) return undefined
    return kind === 'float' ? floatJson(Math.fround(Number(value))) : doubleJson(Number(value))
  }
  if (typeof value !== 'string') return undefined
  if (kind === 'string' || (kind === 'enum' && definition?.symbols?.includes(value)))
    return JSON.stringify(value)
  const isBytes = kind === 'bytes' || (kind === 'fixed' && value.length === definition?.size)
  return isBytes ? underlyingToJson(type, Buffer.from(value, 'latin1')) : undefined
}

/** Applies the logical type, if any, to an integer or to bytes. */
export function underlyingToJson(type: Type, value: bigint | Buffer): string {
  const out = new JsonWriter()
  type.decode(new AvroReader(typeof value === 'bigint' ? encodeLong(value) : value, false), out, 0)
  return out.toString()
}

function encodeLong(value: bigint): Buffer {
  const bytes: number[] = []
  let zigzag = (value << 1n) ^ (value >> 63n)
  for (; zigzag >= 128n; zigzag >>= 7n) bytes.push(Number(zigzag & 127n) | 128)
  return Buffer.of(...bytes, Number(zigzag))
}
