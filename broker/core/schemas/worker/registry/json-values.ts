// Compares the keywords of two JSON Schemas that have no subschemas: bounds, patterns and enums. Numbers are exact.

import { type Reason, reason } from './comparison.ts'
import { digitsOf, excerpt, isObject, type JsonObject } from './exact-json.ts'

/** The value is `digits` × 10^`exponent`. */
type Decimal = readonly [digits: bigint, exponent: number]

/** Beyond this difference of exponents, only the signs matter. */
const scaleMax = 2000

const bounds: Readonly<Record<string, readonly string[]>> = {
  string: ['minLength', 'maxLength'],
  number: ['minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum'],
  array: ['minItems', 'maxItems', 'minContains', 'maxContains'],
  object: ['minProperties', 'maxProperties'],
}

export function compareValues(kind: string, reader: JsonObject, writer: JsonObject): Reason[] {
  const tightened = (bounds[kind] ?? []).filter(name => isTighter(name, reader[name], writer[name]))
  if (
    kind === 'string' &&
    reader['pattern'] !== undefined &&
    reader['pattern'] !== writer['pattern']
  )
    tightened.push('pattern')
  if (kind === 'array' && reader['uniqueItems'] === true && writer['uniqueItems'] !== true)
    tightened.push('uniqueItems')
  if (kind === 'number' && !divides(reader['multipleOf'], writer['multipleOf']))
    tightened.push('multipleOf')
  if (kind === 'number' && reader['type'] === 'integer' && writer['type'] !== 'integer')
    tightened.push('type')
  if (kind === 'enum') return compareEnums(reader['enum'] as unknown[], writer['enum'] as unknown[])
  return tightened.map(name => ({
    path: `/${name}`,
    text:
      writer[name] === undefined
        ? `the reader adds the constraint ${excerpt(reader[name])}: remove it`
        : `the reader's ${excerpt(reader[name])} rejects values ` +
          `that the writer's ${excerpt(writer[name])} allows: keep the writer's`,
  }))
}

function compareEnums(reader: readonly unknown[], writer: readonly unknown[]): Reason[] {
  const known = new Set(reader.map(valueKey))
  const missing = writer.filter(value => !known.has(valueKey(value)))
  return missing.length === 0
    ? []
    : reason(`the reader lacks the writer's values ${excerpt(missing)}: keep them`, '/enum')
}

/** Equal for values that JSON Schema considers equal, such as 1 and 1.0. */
function valueKey(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(valueKey).join()}]`
  if (isObject(value)) return `{${Object.entries(value).map(valueKey).sort().join()}}`
  return decimalOf(value)?.join('e') ?? JSON.stringify(value)
}

function isTighter(name: string, reader: unknown, writer: unknown): boolean {
  const [to, from] = [decimalOf(reader), decimalOf(writer)]
  // Draft 4 has flags for exclusive bounds.
  if (to === undefined) return reader === true && writer !== true
  if (from === undefined) return true
  const [a, b] = align(to, from)
  return /min/i.test(name) ? a > b : a < b
}

function divides(reader: unknown, writer: unknown): boolean {
  const [to, from] = [decimalOf(reader), decimalOf(writer)]
  if (to === undefined || from === undefined) return to === undefined
  const [divisor, dividend] = align(to, from)
  return dividend % divisor === 0n
}

function decimalOf(value: unknown): Decimal | undefined {
  const [, whole, fraction = '', exponent = '0'] =
    /^(-?\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(digitsOf(value) ?? '') ?? []
  if (whole === undefined) return undefined
  const digits = whole + fraction
  let end = digits.length
  while (digits[end - 1] === '0') end--
  if (!/[1-9]/.test(digits)) return [0n, 0]
  return [BigInt(digits.slice(0, end)), Number(exponent) - fraction.length + digits.length - end]
}

function align([a, aExponent]: Decimal, [b, bExponent]: Decimal): [bigint, bigint] {
  const scale = (by: number): bigint => 10n ** BigInt(by > 0 ? Math.min(by, scaleMax) : 0)
  return [a * scale(aExponent - bExponent), b * scale(bExponent - aExponent)]
}
