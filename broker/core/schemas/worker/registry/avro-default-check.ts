// Checks the defaults of an Avro schema's fields as Apache Avro's Java library does. A union's default may be of any
// of its branches.

import type { AvroNode, Field, Named } from './avro-syntax.ts'
import { stepCounter } from './comparison.ts'
import { digitsOf, excerpt, isObject, schemaDepthMax } from './exact-json.ts'

/** @throws if a default is not of its field's type */
export function checkDefaults(types: readonly Named[]): void {
  const countStep = stepCounter('checking the defaults')
  const fits = (node: AvroNode, value: unknown, depth = 0): boolean => {
    countStep()
    // A default that omits a recursive field would never end.
    if (depth > schemaDepthMax) return false
    if (node.kind === 'union') return node.branches.some(branch => fits(branch, value, depth))
    if (node.kind === 'primitive') return fitsPrimitive(node.type, value)
    if (node.kind === 'collection') {
      const elements = node.type === 'map' ? isObject(value) && Object.values(value) : value
      return Array.isArray(elements) && elements.every(each => fits(node.element, each, depth + 1))
    }
    const { fields } = node.target()
    if (fields === undefined) return typeof value === 'string'

    return (
      isObject(value) &&
      fields.every(field =>
        Object.hasOwn(value, field.name)
          ? fits(field.type, value[field.name], depth + 1)
          : fitsDefault(field, depth + 1),
      )
    )
  }
  const fitsDefault = ({ type, default: value }: Field, depth: number): boolean =>
    isFloatText(type, value) || fits(type, value, depth)
  for (const { fullName, fields = [] } of types)
    for (const field of fields)
      if (field.default !== undefined && !fitsDefault(field, 0))
        throw new Error(
          `${fullName}.${field.name}: the default ${excerpt(field.default)} ` +
            `is not of the field's type, ${describe(field.type)}`,
        )
}

function fitsPrimitive(type: string, value: unknown): boolean {
  if (type === 'null') return value === null
  if (type === 'boolean') return typeof value === 'boolean'
  if (type === 'string' || type === 'bytes') return typeof value === 'string'
  const digits = digitsOf(value) ?? ''
  if (type === 'float' || type === 'double') return digits !== ''
  return (
    /^-?\d{1,19}$/.test(digits) &&
    BigInt.asIntN(type === 'int' ? 32 : 64, BigInt(digits)) === BigInt(digits)
  )
}

/** JSON has no NaN or infinity, so such a field's default may be a string. */
const isFloatText = (node: AvroNode, value: unknown): boolean =>
  node.kind === 'primitive' &&
  (node.type === 'float' || node.type === 'double') &&
  typeof value === 'string' &&
  /^[-+]?(NaN|Infinity|(\d+(\.\d*)?|\.\d+)([eE][-+]?\d+)?)$/.test(value)

function describe(node: AvroNode): string {
  if (node.kind === 'union') return node.branches.map(describe).join(' or ')
  return node.kind === 'named' ? node.target().fullName : node.type
}
