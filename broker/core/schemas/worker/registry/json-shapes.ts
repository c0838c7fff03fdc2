// Splits a JSON Schema into parts that each constrain one thing, as Confluent's registry does before it compares them.
//
// `{ "type": "string", "enum": […] }` is all of a string and an enum, and `{ "type": ["string", "null"] }` is any of
// two types. Without `type`, the keywords imply one.

import { isObject, type JsonObject } from './exact-json.ts'
import type { JsonDocuments, JsonSchema } from './json-documents.ts'

export interface Shape {
  /** A type (`number` includes integers), `any`, `never`, `dynamic`, or a keyword such as `enum` or `oneOf`. */
  readonly kind: string
  readonly keywords: JsonObject
  /** The shape of a subschema in `keywords`. A missing one allows everything. */
  readonly child: (schema: unknown) => Shape
  /** The operands of `allOf`, `anyOf` and `oneOf`, with their paths. */
  readonly parts?: () => readonly Part[]
}

export interface Part {
  readonly path: string
  readonly shape: Shape
}

const impliedTypes = Object.entries({
  array:
    'items prefixItems additionalItems unevaluatedItems minItems maxItems uniqueItems contains',
  object:
    'properties required minProperties maxProperties dependencies dependentRequired dependentSchemas ' +
    'patternProperties additionalProperties unevaluatedProperties propertyNames',
  number: 'minimum maximum exclusiveMinimum exclusiveMaximum multipleOf',
  string: 'minLength maxLength pattern format',
}).map(([type, names]) => [type, names.split(' ')] as const)

const anything: Shape = { kind: 'any', keywords: {}, child: () => anything }
const nothing: Shape = { ...anything, kind: 'never' }

/** Equal schemas of a document have the same shape, and subschemas are split on demand. */
export function shapeOf({ root, targets }: JsonDocuments): Shape {
  const shapes = new Map<JsonObject, Shape>()
  const child = (value: unknown): Shape => {
    let schema = value as JsonSchema | undefined
    while (isObject(schema) && !shapes.has(schema)) {
      const target = targets.get(schema)
      const parts = target?.hasSiblings === false ? [] : split(schema, child)
      if (target !== undefined && parts.length === 0) schema = target.schema
      else shapes.set(schema, join(schema, parts, target?.schema, child))
    }
    return isObject(schema) ? (shapes.get(schema) as Shape) : schema === false ? nothing : anything
  }
  return child(root)
}

function join(
  keywords: JsonObject,
  shapes: readonly Shape[],
  target: JsonSchema | undefined,
  child: Shape['child'],
): Shape {
  if (target === undefined && shapes.length <= 1)
    return shapes[0] ?? { kind: 'any', keywords, child }
  const parts = (): Part[] =>
    [...shapes, ...(target === undefined ? [] : [child(target)])].map(shape => ({
      path: '',
      shape,
    }))
  return { kind: 'allOf', keywords, child, parts }
}

function split(keywords: JsonObject, child: Shape['child']): Shape[] {
  const has = (name: string): boolean => keywords[name] !== undefined
  const shape = (kind: string, more?: JsonObject): Shape => ({
    kind,
    keywords: { ...keywords, ...more },
    child,
  })
  const typed = (type: unknown): Shape =>
    shape(type === 'integer' ? 'number' : String(type), { type })
  const shapes: Shape[] = []
  if (has('enum')) shapes.push(shape('enum'))
  if (has('const')) shapes.push(shape('enum', { enum: [keywords['const']] }))
  for (const kind of ['allOf', 'anyOf', 'oneOf'].filter(has)) {
    const parts = (): Part[] => {
      const distinct = new Map(
        (keywords[kind] as unknown[]).map((each, i) => [JSON.stringify(each), [each, i] as const]),
      )
      return Array.from(distinct.values(), ([each, i]) => ({
        path: `/${kind}/${i}`,
        shape: child(each),
      }))
    }
    shapes.push({ ...shape(kind), parts: once(parts) })
  }
  if (has('not')) shapes.push(shape('not'))
  if (has('if') && (has('then') || has('else'))) shapes.push(shape('if'))
  if (has('$dynamicRef') || has('$recursiveRef')) shapes.push(shape('dynamic'))
  const { type } = keywords
  if (Array.isArray(type)) {
    const parts = Array.from(new Set(type), each => ({ path: '', shape: typed(each) }))
    shapes.push({ ...shape('anyOf'), parts: () => parts })
  } else if (type !== undefined) shapes.push(typed(type))
  else for (const [implied, names] of impliedTypes) if (names.some(has)) shapes.push(shape(implied))
  return shapes
}

function once<T>(compute: () => T): () => T {
  let value: T | undefined
  return () => (value ??= compute())
}
