// The keywords of JSON Schema, from draft 4 to 2020-12, and the values that they allow. Other keywords are annotations.

import { digitsOf, isObject, isStrings } from './exact-json.ts'

interface Keyword {
  readonly expected: string
  readonly isValid: (value: unknown) => boolean
  /** The subschemas in a valid value, by their JSON Pointers relative to it. */
  readonly children?: (value: unknown) => (readonly [pointer: string, schema: unknown])[]
}

export const isSchema = (value: unknown): boolean => typeof value === 'boolean' || isObject(value)

export const pointerTo = (name: string): string =>
  `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`

/** Undefined if the pattern is invalid. Schemas for Java often start a pattern with flags. */
export function regExpOf(pattern: string): RegExp | undefined {
  const [prefix = '', flags = ''] = /^\(\?([ims]+)\)/.exec(pattern) ?? []
  // V8's linear engine, which takes over from one that backtracks too much, lacks the Unicode mode.
  for (const mode of /\\[pu]\{|\P{ASCII}/iu.test(pattern) ? ['u', ''] : [''])
    try {
      return new RegExp(pattern.slice(prefix.length), flags + mode)
    } catch {
      // Unicode mode rejects needless escapes, which the other mode allows.
    }
  return undefined
}

const typeNames = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object']
const numberOf = (value: unknown): number => Number(digitsOf(value))
const isNumber = (value: unknown): boolean => digitsOf(value) !== undefined
const isSchemas = (value: unknown): boolean => Array.isArray(value) && value.every(isSchema)
const isPattern = (value: unknown): boolean =>
  typeof value === 'string' && regExpOf(value) !== undefined
const hasValues = (isValid: (value: unknown) => boolean) => (value: unknown) =>
  isObject(value) && Object.values(value).every(isValid)
const itself: Keyword['children'] = value => [['', value]]
const members: Keyword['children'] = value =>
  Object.entries(value as object)
    .filter(([, each]) => isSchema(each))
    .map(([name, each]) => [pointerTo(name), each])

const groups: Readonly<Record<string, Keyword>> = {
  'not if then else contains propertyNames additionalProperties additionalItems unevaluatedProperties unevaluatedItems':
    { expected: 'a schema', isValid: isSchema, children: itself },
  'allOf anyOf oneOf prefixItems': {
    expected: 'an array of schemas',
    isValid: isSchemas,
    children: members,
  },
  items: {
    expected: 'a schema or an array of schemas',
    isValid: value => isSchema(value) || isSchemas(value),
    children: value => (Array.isArray(value) ? members(value) : itself(value)),
  },
  'properties dependentSchemas': {
    expected: 'an object of schemas',
    isValid: hasValues(isSchema),
    children: members,
  },
  'definitions $defs': { expected: 'an object', isValid: isObject, children: members },
  patternProperties: {
    expected: 'an object of schemas, named by regular expressions',
    isValid: value => hasValues(isSchema)(value) && Object.keys(value as object).every(isPattern),
    children: members,
  },
  dependencies: {
    expected: 'an object of schemas or arrays of names',
    isValid: hasValues(value => isSchema(value) || isStrings(value)),
    children: members,
  },
  dependentRequired: { expected: 'an object of arrays of names', isValid: hasValues(isStrings) },
  required: { expected: 'an array of names', isValid: isStrings },
  type: {
    expected: `one or several of ${typeNames.join(', ')}`,
    isValid: value => [value].flat().every(each => typeNames.includes(each as string)),
  },
  enum: { expected: 'an array', isValid: Array.isArray },
  pattern: { expected: 'a regular expression', isValid: isPattern },
  'minimum maximum': { expected: 'a number', isValid: isNumber },
  // They are flags in draft 4.
  'exclusiveMinimum exclusiveMaximum': {
    expected: 'a number',
    isValid: value => isNumber(value) || typeof value === 'boolean',
  },
  multipleOf: { expected: 'a number above 0', isValid: value => numberOf(value) > 0 },
  'minLength maxLength minItems maxItems minProperties maxProperties minContains maxContains': {
    expected: 'an integer of at least 0',
    isValid: value => Number.isInteger(numberOf(value)) && numberOf(value) >= 0,
  },
  'uniqueItems readOnly writeOnly': {
    expected: 'true or false',
    isValid: value => typeof value === 'boolean',
  },
  '$schema $id $ref $anchor $dynamicRef $dynamicAnchor $recursiveRef title description format': {
    expected: 'a string',
    isValid: value => typeof value === 'string',
  },
}

export const keywords: ReadonlyMap<string, Keyword> = new Map(
  Object.entries(groups).flatMap(([names, keyword]) =>
    names.split(' ').map(name => [name, keyword] as const),
  ),
)
