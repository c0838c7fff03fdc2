// Assertions that fail a seed.

import { inspect, isDeepStrictEqual } from 'node:util'
import { InvariantError } from '../log-model.ts'

const format = (value: unknown): string =>
  inspect(value, { depth: 5, breakLength: Infinity, compact: true })

export function check(holds: boolean, problem: string): asserts holds {
  if (!holds) throw new InvariantError(problem)
}

export function checkEqual(name: string, actual: unknown, expected: unknown): void {
  if (isDeepStrictEqual(actual, expected)) return
  throw new InvariantError(`${name} is ${format(actual)}, expected ${format(expected)}`)
}

/** Like {@link checkEqual}, but ignores the fields that `expected` lacks, at any depth. */
export function checkFields(name: string, actual: unknown, expected: unknown): void {
  checkEqual(name, project(actual, expected), expected)
}

function project(value: unknown, shape: unknown): unknown {
  if (!(value instanceof Object && shape instanceof Object)) return value
  if (Array.isArray(value)) return value.map((item, i) => project(item, Reflect.get(shape, i)))
  return Object.fromEntries(
    Object.entries(shape).map(([key, field]) => [key, project(Reflect.get(value, key), field)]),
  )
}
