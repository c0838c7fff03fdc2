// A window's state must read back from JSON as it is. Otherwise, results would depend on whether the state came from
// the cache or from the table. That is stricter than base/stringify.ts, which lets a Date become a string.

import { invalidRequest } from '../../wire/errors.ts'
import { JsonNumber } from '../../wire/text/json-number.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { classTag } from '../base/values.ts'

/** It also ends the search in a cycle. */
export const stateDepthMax = 100

/**
 * @param isDeep false checks only the value itself, in constant time
 * @throws INVALID_REQUEST naming the part that JSON would change
 */
export function checkState(key: string, state: unknown, isDeep: boolean): void {
  const problem = findProblem(state, isDeep ? 0 : undefined)
  if (problem === undefined) return
  throw invalidRequest(`the window of ${JSON.stringify(key)} cannot be stored: state${problem}`, {
    field: 'reduce',
    hint: 'reduce must return finite numbers, strings, booleans, null, arrays and plain objects, and not a promise',
  })
}

/** A checked copy, which later changes of `state` do not affect. @throws like {@link checkState} */
export function copyState(key: string, state: unknown): unknown {
  checkState(key, state, true)
  return typeof state === 'object' ? parseJson(JSON.stringify(state)) : state
}

/** @returns the path of the first problem, and its description */
function findProblem(value: unknown, depth: number | undefined): string | undefined {
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : ` is ${value}`
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return undefined
  if (typeof value !== 'object')
    return value === undefined ? ' is undefined' : ` is a ${typeof value}`
  const isArray = Array.isArray(value)
  if (!isArray && !isPlainObject(value))
    return value instanceof JsonNumber
      ? undefined
      : ` is an instance of ${value.constructor?.name || classTag(value)}`
  if (depth === undefined) return undefined
  if (depth === stateDepthMax) return ` has a cycle or over ${stateDepthMax} levels (stateDepthMax)`
  for (const name of isArray ? value.keys() : Object.keys(value)) {
    const field = (value as Record<string, unknown>)[name]
    // A missing property reads as undefined again, but an array item would become null.
    const problem = field === undefined && !isArray ? undefined : findProblem(field, depth + 1)
    if (problem !== undefined) return `${isArray ? `[${name}]` : `.${name}`}${problem}`
  }
  return undefined
}

/** Also true for the objects of another realm. */
function isPlainObject(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}
