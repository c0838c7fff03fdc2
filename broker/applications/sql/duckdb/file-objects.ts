// Decides which objects and arrays of a JSON file become structs and lists in `CREATE TABLE … AS` and in Parquet.

import { depthMax } from './types/checks.ts'
import type { Field } from './types/lineage.ts'
import { type Shape, typeOf } from './types/shape.ts'

/** A map stays JSON, unless its column has arrays too: their indexes would start at 0. */
export function becomesNestedType(field: Field): boolean {
  const origins = field.origins()
  if (origins.some(({ inference }) => inference.relation.file === undefined)) return false
  const shapes = origins.flatMap(({ shape }) => [...withDescendants(shape, depthMax)])
  return shapes.some(({ kinds }) => kinds.has('array')) || !shapes.some(isSparse)
}

/** Whether it is an array of objects that is in a file or gets stored. As structs, they would gain null members. */
export function unnestsAsJson(field: Field | undefined, isStored: boolean): boolean {
  const origins = field === undefined || field.declared ? [] : field.origins()
  const isArray = origins.every(
    ({ inference, shape }) => (isStored || inference.relation.file) && shape.kinds.has('array'),
  )
  return isArray && typeOf(...origins.map(({ shape }) => shape.items)) === 'object'
}

/** Whether the sample has an object, at any depth, that lacks a member of the others. */
export function hasAbsentMembers(field: Field): boolean {
  const shapes = field.origins().flatMap(({ shape }) => [...withDescendants(shape, depthMax)])
  return shapes.some(({ members, objectCount }) =>
    [...members.values()].some(
      ({ isPresent, valueCount }) => isPresent && valueCount < objectCount,
    ),
  )
}

/** Whether its objects have at most half of its members on average, so that their names are data. */
function isSparse({ members, objectCount }: Shape): boolean {
  const present = [...members.values()].filter(({ isPresent }) => isPresent)
  const valueCount = present.reduce((sum, member) => sum + member.valueCount, 0)
  return present.length > 0 && 2 * valueCount <= objectCount * present.length
}

function* withDescendants(shape: Shape, depth: number): Generator<Shape> {
  yield shape
  if (depth === 0) return
  if (shape.kinds.has('array')) yield* withDescendants(shape.items, depth - 1)
  for (const member of shape.members.values()) yield* withDescendants(member, depth - 1)
}
