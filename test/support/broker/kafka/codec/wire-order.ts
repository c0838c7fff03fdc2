// Compares other clients' codecs with our schemas by wire order, since their field names differ.

import { KafkaWriter } from '../../../../../wire/kafka/codec/writer.ts'
import type { AnyType } from './schemas.ts'

/** The values of a struct in wire order, without tagged fields and fields that the version lacks. */
export class Ordered {
  readonly values: readonly unknown[]
  constructor(values: readonly unknown[]) {
    this.values = values
  }
}

/** Converts a single value to a client's representation. */
export type Convert = (value: unknown) => unknown

export type Struct = Readonly<Record<string, unknown>>

/** The fields of `message` in the order in which our writer reads them. */
export function wireOrder(type: AnyType, version: number, message: unknown): Ordered {
  const accessed = new WeakMap<object, Map<string, unknown>>()
  const watched = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(watched)
    if (!isStruct(value)) return value
    const fields = new Map<string, unknown>()
    const proxy = new Proxy(value, {
      get: (target, name: string) => {
        if (!fields.has(name)) fields.set(name, watched(target[name]))
        return fields.get(name)
      },
    })
    accessed.set(proxy, fields)
    return proxy
  }
  const ordered = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(ordered)
    const fields = isStruct(value) ? accessed.get(value) : undefined
    return fields === undefined ? value : new Ordered([...fields.values()].map(ordered))
  }
  const root = watched(message)
  // Only the flexible form has tagged fields.
  type.write(new KafkaWriter(version, false), root)
  return ordered(root) as Ordered
}

/**
 * For an encoder that reads fields in wire order: each struct yields its values in sequence, whatever name is accessed.
 */
export function positional(value: unknown, convert: Convert): unknown {
  if (Array.isArray(value)) return value.map(each => positional(each, convert))
  if (!(value instanceof Ordered)) return convert(value)
  const given = new Map<PropertyKey, unknown>()
  return new Proxy(
    {},
    {
      has: () => true,
      get: (_, name) => {
        if (!given.has(name)) given.set(name, positional(value.values[given.size], convert))
        return given.get(name)
      },
    },
  )
}

/** The values of a message in order, without zeros and empty strings, which decoders fill in for missing fields. */
export function significantValues(message: unknown): readonly unknown[] {
  return leaves(message).filter(
    value => Boolean(value) && value !== -1 && !(Buffer.isBuffer(value) && value.length === 0),
  )
}

function leaves(value: unknown): readonly unknown[] {
  if (value instanceof Ordered) return value.values.flatMap(leaves)
  if (Array.isArray(value)) return value.flatMap(leaves)
  return isStruct(value) ? Object.values(value).flatMap(leaves) : [value]
}

/**
 * Overrides the fields with these names. Unaffected objects keep their identity, because a tagged field that is
 * identical to its fallback is not written.
 */
export function withFields(value: unknown, fixed: Struct): unknown {
  if (Array.isArray(value)) {
    const items = value.map(item => withFields(item, fixed))
    return items.some((item, i) => item !== value[i]) ? items : value
  }
  if (!isStruct(value)) return value
  const changed = Object.entries(value)
    .map(([name, field]) => [name, name in fixed ? fixed[name] : withFields(field, fixed)] as const)
    .filter(([name, field]) => field !== value[name])
  return changed.length === 0 ? value : { ...value, ...Object.fromEntries(changed) }
}

/** Overrides that keep clients from throwing on error codes or decoding records. */
export const harmlessFields: Struct = { errorCode: 0, message: null, records: Buffer.alloc(0) }

/** The number of values allocated for a message, which also determines the parsing time. */
export function valuesIn(value: unknown): number {
  const inner = Array.isArray(value) ? value : isStruct(value) ? Object.values(value) : []
  return inner.reduce((sum: number, each) => sum + valuesIn(each), 1)
}

export function isStruct(value: unknown): value is Struct {
  return typeof value === 'object' && value !== null && !ArrayBuffer.isView(value)
}
