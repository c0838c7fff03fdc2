// Compares the properties of two object schemas, and the items of two array schemas.
//
// What a schema does not list is governed by its content model: open (anything), closed (nothing), or partially open
// (a schema). So adding a property to an open model is incompatible, since old data may have it with any type.

import { at, type Reason, reason, type Steps } from './comparison.ts'
import { excerpt, isObject, isStrings, type JsonObject } from './exact-json.ts'
import { pointerTo, regExpOf } from './json-keywords.ts'
import type { Shape } from './json-shapes.ts'

const membersOf = ({ keywords }: Shape, name: string): Map<string, unknown> =>
  new Map(Object.entries((keywords[name] ?? {}) as JsonObject))

/** Adds the reasons of each pair to `reasons`. */
function* collect(
  reasons: Reason[],
  path: string,
  reader: Shape,
  writer: Shape,
): Steps<Shape, void> {
  reasons.push(...(yield* at(path, reader, writer)))
}

export function* compareObjects(reader: Shape, writer: Shape): Steps<Shape> {
  const [to, from] = [objectModel(reader), objectModel(writer)]
  const isOpenFor = (name: string): boolean =>
    !from.properties.has(name) && from.shapeOf(name).kind === 'any'
  const reasons = compareRequired(reader, writer, isOpenFor)
  for (const name of new Set([...from.properties.keys(), ...to.properties.keys()])) {
    const path = `/properties${pointerTo(name)}`
    const [target, source] = [to.shapeOf(name), from.shapeOf(name)]
    if (isOpenFor(name) && target.kind !== 'any')
      reasons.push({
        path,
        text:
          "the reader adds a property that the writer's open content model allows with any value: " +
          'set "additionalProperties": false from the first version on',
      })
    else if (!to.properties.has(name) && target.kind === 'never' && source.kind !== 'never')
      reasons.push({
        path,
        text: "the writer's property is missing from the reader's closed content model: keep it",
      })
    else yield* collect(reasons, path, target, source)
  }
  for (const pattern of new Set([...from.patterns.keys(), ...to.patterns.keys()]))
    yield* collect(
      reasons,
      `/patternProperties${pointerTo(pattern)}`,
      to.patterns.get(pattern) ?? to.rest,
      from.patterns.get(pattern) ?? from.rest,
    )
  yield* collect(reasons, `/${to.restKeyword}`, to.rest, from.rest)
  yield* collect(reasons, '/propertyNames', ...children('propertyNames', reader, writer))
  return [...reasons, ...(yield* compareDependencies(reader, writer))]
}

function objectModel(shape: Shape) {
  const { keywords, child } = shape
  const properties = membersOf(shape, 'properties')
  const patterns = new Map(
    Array.from(membersOf(shape, 'patternProperties'), ([pattern, each]) => [pattern, child(each)]),
  )
  const matchers = Array.from(
    patterns,
    ([pattern, each]) => [regExpOf(pattern) as RegExp, each] as const,
  )
  const restKeyword = firstOf(keywords, 'additionalProperties', 'unevaluatedProperties')
  const rest = child(keywords[restKeyword])
  const shapeOf = (name: string): Shape =>
    properties.has(name)
      ? child(properties.get(name))
      : (matchers.find(([pattern]) => pattern.test(name))?.[1] ?? rest)
  return { properties, patterns, rest, restKeyword, shapeOf }
}

/** A property with a default may become required, unless it is new in an open content model. */
function compareRequired(
  reader: Shape,
  writer: Shape,
  isOpenFor: (name: string) => boolean,
): Reason[] {
  const requiredBy = ({ keywords }: Shape): Set<string> =>
    new Set(keywords['required'] as string[] | undefined)
  const properties = membersOf(reader, 'properties')
  const hasDefault = (schema: unknown): boolean =>
    (isObject(schema) && schema['default'] !== undefined) ||
    reader.child(schema).keywords['default'] !== undefined
  return [...requiredBy(reader).difference(requiredBy(writer))]
    .filter(name => isOpenFor(name) || !hasDefault(properties.get(name)))
    .flatMap(name =>
      reason(
        `the reader requires ${excerpt(name)}, which the writer may omit: make it optional, or give it a default`,
        '/required',
      ),
    )
}

function* compareDependencies(reader: Shape, writer: Shape): Steps<Shape> {
  const reasons: Reason[] = []
  const names = ['dependencies', 'dependentRequired', 'dependentSchemas']
  const written = names.map(keyword => membersOf(writer, keyword))
  for (const keyword of names)
    for (const [name, value] of membersOf(reader, keyword)) {
      const path = `/${keyword}${pointerTo(name)}`
      const before = written.map(each => each.get(name)).filter(each => each !== undefined)
      if (!isStrings(value)) {
        yield* collect(
          reasons,
          path,
          reader.child(value),
          writer.child(before.find(each => !isStrings(each))),
        )
        continue
      }
      const added = [...new Set(value).difference(new Set(before.find(isStrings)))]
      if (added.length > 0)
        reasons.push({
          path,
          text: `the reader also requires ${excerpt(added)}: remove the dependency`,
        })
    }
  return reasons
}

export function* compareArrays(reader: Shape, writer: Shape): Steps<Shape> {
  const reasons: Reason[] = []
  const [to, from] = [arrayModel(reader), arrayModel(writer)]
  for (let i = 0; i < Math.max(to.tuple.length, from.tuple.length); i++)
    yield* collect(
      reasons,
      `/${to.tupleKeyword}/${i}`,
      to.tuple[i] ?? to.rest,
      from.tuple[i] ?? from.rest,
    )
  yield* collect(reasons, `/${to.restKeyword}`, to.rest, from.rest)
  if (reader.keywords['contains'] === undefined) return reasons
  if (writer.keywords['contains'] === undefined)
    reasons.push({ path: '/contains', text: 'the reader adds the constraint: remove it' })
  else yield* collect(reasons, '/contains', ...children('contains', reader, writer))
  return reasons
}

function arrayModel({ keywords, child }: Shape) {
  const tupleKeyword = Array.isArray(keywords['items']) ? 'items' : 'prefixItems'
  const tuple = ((keywords[tupleKeyword] ?? []) as unknown[]).map(child)
  const names = tupleKeyword === 'items' ? ['additionalItems'] : ['items', 'additionalItems']
  const restKeyword = firstOf(keywords, ...names, 'unevaluatedItems')
  return { tuple, tupleKeyword, rest: child(keywords[restKeyword]), restKeyword }
}

/** The first of the keywords that the schema has, or else the first. */
const firstOf = (keywords: JsonObject, ...names: string[]): string =>
  names.find(name => keywords[name] !== undefined) ?? (names[0] as string)

export const children = (keyword: string, reader: Shape, writer: Shape): [Shape, Shape] => [
  reader.child(reader.keywords[keyword]),
  writer.child(writer.keywords[keyword]),
]
