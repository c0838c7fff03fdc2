// What a topic with `store: 'input'` stores: the written value, and the defaults that the schema has added, because an
// ID or a time would differ in each validation.
//
//   input { price: 5 }     output { price: 500, id: 'a7' }     stored { price: 5, id: 'a7' }

import { isDate } from '../base/values.ts'
import { toJson } from './json-values.ts'
import { childAt, isPlainObject, type Path, replaceAt, valueAt } from './paths.ts'
import { readBack, type StoredForm, type Validated, withIssues } from './read-back.ts'

const dayMs = 86_400_000

/** @param input the written value as JSON */
export function storeInput(value: Validated, input: unknown): StoredForm {
  const { output } = value
  const added = findAddedKeys(input, output, [])
  const complete = replaceAt(input, added, path => toJson(valueAt(output, path)))
  const form = readBack(value, complete)
  // A default that the schema then transforms cannot be stored, so readers must fill it in.
  const omitted = withIssues(added, form.issues)
  if (omitted.length === 0) return form
  const json = replaceAt(complete, omitted, () => undefined)
  // A time in seconds would pass the check now, and change later.
  const named = new Set(form.issues.map(({ path }) => path.join()))
  const message = 'its default is the current time, which would change on each read; pass the value'
  const issues = omitted
    .filter(path => named.has(path.join()) && isNearNow(valueAt(output, path)))
    .map(path => ({ path, message }))
  return issues.length > 0 ? { ...form, issues } : readBack(value, json)
}

/** The keys that `output` has and `input` lacks, wherever both have a plain object. */
function findAddedKeys(input: unknown, output: unknown, path: Path): readonly Path[] {
  if (Array.isArray(input) && Array.isArray(output)) {
    return input.flatMap((item, i) => findAddedKeys(item, output[i], [...path, i]))
  }
  if (!isPlainObject(input) || !isPlainObject(output)) return []
  return Object.entries(output).flatMap(([key, child]) => {
    const given = childAt(input, key)
    if (given !== undefined) return findAddedKeys(given, child, [...path, key])
    return child === undefined ? [] : [[...path, key]]
  })
}

/** True for a Date, an ISO 8601 string, or Unix time in ms or seconds, that is within a day of now. */
function isNearNow(value: unknown): boolean {
  const isIsoDate = typeof value === 'string' && /^\d{4}-\d\d-\d\d/.test(value)
  if (!isIsoDate && typeof value !== 'number' && !isDate(value)) return false
  const time = isIsoDate ? Date.parse(value) : Number(value)
  return [time, time * 1000].some(ms => Math.abs(ms - Date.now()) <= dayMs)
}
