// Derives requests from an operation's sample, by changing one field at a time: a list gets many or repeated elements,
// and a string gets long, deeply nested or costly.

import { costlyValues, isStatement, type NamedValues } from './costly-values.ts'
import type { Fields, Operation, Protocol, Request } from './protocol.ts'

/** The replacements for the value of one field. */
export type Shape = (value: unknown, field: string, protocol: Protocol) => NamedValues

/** JSON and msgpack encoders recurse, so they encode this string, and {@link expandNesting} then replaces it. */
export const nestingMarker = '<nested>'
const depth = 6000
/** The longest string of Kafka's older versions. It also exceeds the limit for HTTP headers. */
const shortStringBytes = 32_000

const isMap = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !isBytes(value)
const isList = (value: unknown): value is readonly unknown[] =>
  Array.isArray(value) && value.length > 0
const isBytes = (value: unknown): value is Uint8Array => value instanceof Uint8Array
const nest = (open: string, inner: string, close: string): string =>
  `${open.repeat(depth)}${inner}${close.repeat(depth)}`

export const tooDeep: Shape = (value, field) => {
  if (isStatement(value)) {
    const subqueries = `${'select * from ('.repeat(400)}select 1${')'.repeat(400)}`
    return { parentheses: `select ${nest('(', '1', ')')}`, subqueries }
  }
  if (/pattern|regex/i.test(field)) return { groups: `${'('.repeat(4000)}a${')'.repeat(4000)}` }
  if (isBytes(value)) return { 'nested JSON': Buffer.from(nest('[', '', ']')) }
  if (typeof value !== 'string') return {}
  if (value.startsWith('/')) return { path: '/a'.repeat(500), 'longer path': '/a'.repeat(depth) }
  return { 'nested arrays': nestingMarker, 'nested JSON': nest('[', '', ']') }
}

export const tooMany: Shape = (value, field, protocol) => {
  const isSettings = isMap(value) && /^(config|headers)$/.test(field)
  if (!isSettings && !isList(value)) return {}
  const element = isList(value) ? shrink(value[0]) : '1'
  const entries = [longestList(element, protocol), ...protocol.listLengths].map(length => {
    const list = Array.from({ length }, (_, i) =>
      isSettings ? [`h${i}`, element] : vary(element, i),
    )
    return [`× ${length}`, isSettings ? Object.fromEntries(list as string[][]) : list]
  })
  return Object.fromEntries(entries)
}

export const repeatedNames: Shape = (value, _, protocol) => {
  if (!isList(value)) return {}
  const element = shrink(value[0])
  const length = longestList(element, protocol)
  return { [`× ${length}`]: Array(length).fill(element) }
}

export const tooLarge: Shape = (value, _, { requestBytes: [bytes = 0] }) => {
  if (isBytes(value)) return { [`of ${bytes} bytes`]: Buffer.alloc(bytes, 'x') }
  if (typeof value === 'number') return { 'of 2^31 - 1': 2 ** 31 - 1 }
  if (typeof value !== 'string') return {}
  const sizes = [shortStringBytes, bytes]
  return Object.fromEntries(sizes.map(size => [`of ${size} bytes`, value.padEnd(size, 'x')]))
}

export const tooCostly: Shape = (value, field) => costlyValues(field, value)

/** The operation's sample. @throws if it cannot be encoded */
export function sampleRequest(operation: Operation): Request {
  const bytes = operation.encode(operation.sample)
  if (bytes === undefined) throw new Error(`cannot encode the sample of ${operation.name}`)
  return { name: operation.name, operation, bytes }
}

/** Encodes each request on demand, because together they have gigabytes. */
export function* shapedRequests(
  protocol: Protocol,
  operation: Operation,
  shape: Shape,
): Generator<Request> {
  const { sample, optional = {}, elementsMax = protocol.elementsMax } = operation
  const limits = { ...protocol, elementsMax }
  for (const [field, value] of Object.entries({ ...optional, ...sample })) {
    // A request that waits as long as it asked to is not overloaded.
    if (/wait|timeout|minBytes/i.test(field)) continue
    for (const [name, changed] of variants(value, field, (...at) => shape(...at, limits))) {
      const bytes = operation.encode({ ...sample, [field]: changed })
      if (bytes !== undefined) yield { name: `${operation.name} ${name}`, operation, bytes }
    }
  }
}

/** Replaces the encoded marker with nested arrays. */
export function expandNesting(bytes: Uint8Array, format: 'json' | 'msgpack'): Buffer {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const at = buffer.indexOf(nestingMarker)
  if (at < 0) return buffer
  const isJson = format === 'json'
  const nested = isJson
    ? Buffer.from(nest('[', '', ']'))
    : Buffer.alloc(depth, 0x91).fill(0x90, depth - 1)
  const end = at + nestingMarker.length + (isJson ? 1 : 0)
  return Buffer.concat([buffer.subarray(0, at - 1), nested, buffer.subarray(end)])
}

/** Copies of `value` in which it, or one value inside it, is replaced. In a list, that is the first element. */
function* variants(
  value: unknown,
  path: string,
  replace: (value: unknown, field: string) => NamedValues,
): Generator<readonly [name: string, value: unknown]> {
  const field = path.slice(path.lastIndexOf('.') + 1)
  for (const [name, changed] of Object.entries(replace(value, field)))
    yield [`${path} ${name}`, changed]
  if (isList(value)) {
    for (const [name, changed] of variants(value[0], `${path}[0]`, replace)) yield [name, [changed]]
  } else if (isMap(value)) {
    for (const [key, inner] of Object.entries(value)) {
      for (const [name, changed] of variants(inner, `${path}.${key}`, replace))
        yield [name, { ...value, [key]: changed }]
    }
  }
}

/** A small form of a list element, so that many fit in a request. */
function shrink(value: unknown): unknown {
  if (Array.isArray(value)) return value.slice(0, 1).map(shrink)
  if (isBytes(value)) return smallForms.get(value) ?? value.subarray(0, 16)
  if (typeof value === 'string') return value.slice(0, 40)
  if (!isMap(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, shrink(inner)]))
}

const smallForms = new WeakMap<Uint8Array, Uint8Array>()

/** Registers the small form of a value that would be invalid if it were truncated, such as a batch. */
export function withSmallForm(value: Uint8Array, small: Uint8Array): Uint8Array {
  smallForms.set(value, small)
  return value
}

/** The `index`th of many distinct elements: its first string or number differs. */
function vary(value: unknown, index: number): unknown {
  if (index === 0) return value
  if (typeof value === 'number') return index
  if (typeof value === 'string') return `${value}-${index}`
  if (Array.isArray(value)) return [vary(value[0], index), ...value.slice(1)]
  if (!isMap(value)) return value
  const keys = Object.keys(value).filter(key => /string|number/.test(typeof value[key]))
  const key = keys.find(each => !/type$|topicId/i.test(each))
  return key === undefined ? value : { ...value, [key]: vary(value[key], index) }
}

/** How many copies of an element fit in a request. The limits count nested elements too. */
function longestList(element: unknown, { elementsMax, countsFields = false }: Protocol): number {
  const countInside = (value: unknown): number => {
    const inner = Array.isArray(value) || isMap(value) ? Object.values(value) : []
    const own = countsFields || Array.isArray(value) ? inner.length : 0
    return inner.reduce((sum: number, each) => sum + countInside(each), own)
  }
  return Math.floor(elementsMax / (1 + countInside(element)))
}
