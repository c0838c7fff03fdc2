// Whether one JSON Schema accepts the data of another, with the verdicts of Confluent's registry.
//
// The rules compare structure, so they reject some rewrites that accept the same data. Confluent's ignore changes of
// `if`, `contains`, `propertyNames` and `patternProperties`; these reject them unless the reader accepts more.

import type { SchemaSource } from '../../registry-client.ts'
import { at, compareGraphs, type Reason, reason, reasonsMax, type Steps } from './comparison.ts'
import { children, compareArrays, compareObjects } from './json-containers.ts'
import { loadJsonSchema } from './json-documents.ts'
import { type Part, type Shape, shapeOf } from './json-shapes.ts'
import { compareValues } from './json-values.ts'

export function jsonIncompatibilities(reader: SchemaSource, writer: SchemaSource): string[] {
  return compareGraphs(
    '#',
    [shapeOf(loadJsonSchema(reader)), shapeOf(loadJsonSchema(writer))],
    compare,
  )
}

function* compare(reader: Shape, writer: Shape): Steps<Shape> {
  if (reader.kind === 'any' || writer.kind === 'never') return []
  if (reader.parts && writer.parts) return yield* compareCombinations(reader, writer)
  if (reader.parts ?? writer.parts) return yield* compareWithParts(reader, writer)
  if (reader.kind !== writer.kind) {
    // Kafka Connect has written decimals as both strings and numbers.
    const isBytes = [reader, writer].every(({ keywords }) => keywords['connect.type'] === 'bytes')
    return isBytes ? [] : mismatch(reader, writer)
  }
  const reasons = compareValues(reader.kind, reader.keywords, writer.keywords)
  if (reader.kind === 'object') return [...reasons, ...(yield* compareObjects(reader, writer))]
  if (reader.kind === 'array') return [...reasons, ...(yield* compareArrays(reader, writer))]
  if (reader.kind === 'not' && (yield children('not', writer, reader)).length > 0)
    return reason('the reader excludes more than the writer: keep the writer\'s "not"', '/not')
  if (reader.kind === 'if') return yield* compareConditions(reader, writer)
  if (
    reader.kind === 'dynamic' &&
    ['$dynamicRef', '$recursiveRef'].some(name => reader.keywords[name] !== writer.keywords[name])
  )
    return reason('the dynamic reference differs, and its effect is unknown: keep it')
  return reasons
}

function* compareConditions(reader: Shape, writer: Shape): Steps<Shape> {
  const changes = [
    ...(yield children('if', reader, writer)),
    ...(yield children('if', writer, reader)),
  ]
  if (changes.length > 0)
    return reason('the condition differs, and its effect is unknown: keep it', '/if')
  return [
    ...(yield* at('/then', ...children('then', reader, writer))),
    ...(yield* at('/else', ...children('else', reader, writer))),
  ]
}

/** One side is a combination. One alternative of the reader's suffices, and so does one conjunct of the writer's. */
function* compareWithParts(reader: Shape, writer: Shape): Steps<Shape> {
  const parts = (reader.parts ?? writer.parts)?.() ?? []
  const isAnyEnough = reader.parts ? reader.kind !== 'allOf' : writer.kind === 'allOf'
  if (!isAnyEnough && parts.length !== 1) return mismatch(reader, writer)
  let closest: readonly Reason[] | undefined
  for (const { path, shape } of parts) {
    const [to, from] = reader.parts ? [shape, writer] : [reader, shape]
    const reasons = yield* at(path, to, from)
    if (reasons.length === 0) return reasons
    if (to.kind === from.kind) closest ??= reasons
  }
  return closest ?? mismatch(reader, writer)
}

/** Each of the writer's alternatives, and each of the reader's conjuncts, needs its own match on the other side. */
function* compareCombinations(reader: Shape, writer: Shape): Steps<Shape> {
  const [read, written] = [reader.parts?.() ?? [], writer.parts?.() ?? []]
  const isComparable =
    reader.kind === writer.kind ||
    reader.kind === 'anyOf' ||
    (written.length === 1 && reader.kind === 'oneOf') ||
    (read.length === 1 && (written.length === 1 || writer.kind === 'allOf'))
  if (!isComparable)
    return reason(
      `the writer's ${writer.kind} is ${reader.kind} in the reader: keep it, or use anyOf`,
    )
  const isByReader =
    reader.kind === 'allOf' || (writer.kind === 'allOf' && written.length > read.length)
  const [needed, offered] = isByReader ? [read, written] : [written, read]
  const compareParts = (part: Part, other: Part): Steps<Shape> =>
    isByReader ? at(part.path, part.shape, other.shape) : at(other.path, other.shape, part.shape)
  const owners = new Map<Part, number>()
  let next = 0
  // Finds an augmenting path. It starts after the previous match, since parts usually keep their order.
  function* assign(i: number, visited: Set<Part>): Steps<Shape, boolean> {
    const start = next
    for (let step = 0; step < offered.length; step++) {
      const other = offered[(start + step) % offered.length] as Part
      if (visited.has(other) || (yield* compareParts(needed[i] as Part, other)).length > 0) continue
      const owner = owners.get(other)
      visited.add(other)
      if (owner !== undefined && !(yield* assign(owner, visited))) continue
      owners.set(other, i)
      next = start + step + 1
      return true
    }
    return false
  }
  const unmatched: Part[] = []
  for (const [i, part] of needed.entries()) if (!(yield* assign(i, new Set()))) unmatched.push(part)
  const reasons: Reason[] = []
  for (const part of unmatched.slice(0, reasonsMax)) {
    const closest = offered.find(
      other => !owners.has(other) && other.shape.kind === part.shape.kind,
    )
    const text = isByReader
      ? `the reader adds the constraint ${describe(part.shape)}: remove it`
      : `the reader has no alternative for the writer's ${describe(part.shape)}: keep it`
    const details = closest ? yield* compareParts(part, closest) : []
    reasons.push(...(details.length > 0 ? details : reason(text, part.path)))
  }
  return reasons
}

function mismatch(reader: Shape, writer: Shape): Reason[] {
  if (reader.kind === 'never')
    return reason('the reader allows no value, but the writer does: keep allowing it')
  return reason(
    `the writer allows ${describe(writer)}, but the reader only ${describe(reader)}: ` +
      "keep the writer's type, or allow both with anyOf",
  )
}

function describe({ kind, keywords, parts }: Shape, isNested = false): string {
  if (kind === 'any') return 'any value'
  if (kind === 'number' && keywords['type'] === 'integer') return 'integer'
  if (parts === undefined || isNested) return kind
  const names = new Set(parts().map(({ shape }) => describe(shape, true)))
  return [...names].join(kind === 'allOf' ? ' with ' : ' or ')
}
