// Finds the JSON that a schema validates to a given output. Readers validate what they read, so that is what to store.
//
// The output itself is preferred, since it has the defaults filled in and no stripped keys. Fields that do not survive
// a second validation are taken from the input:
//
//   input { price: 5, junk: 1 }     output { price: 500, id: 'a7' }     stored { price: 5, id: 'a7' }
//
// The schema is opaque, so each candidate is verified by validating it.

import { classTag } from '../base/values.ts'
import { isNearNow } from './current-time.ts'
import { findDifferences } from './differences.ts'
import { stringifyJson, toJson } from './json-values.ts'
import { childAt, formatPath, isPlainObject, type Path, replaceAt, valueAt } from './paths.ts'
import type { SchemaIssue, Validation } from './standard-schema.ts'
import { findUnreadKeys } from './unread-keys.ts'

/** A value before and after validation. */
export interface Validated {
  readonly input: unknown
  readonly output: unknown
  /** Reports an exception as an issue. */
  readonly validate: (value: unknown) => Validation
}

export interface StoredForm {
  readonly json: unknown
  readonly text: string
  /** Empty if the text reads back as the output. */
  readonly issues: readonly SchemaIssue[]
}

/** A union or a pipe reports its later issues only once the earlier ones are fixed. */
const repairsMax = 4
/** For the keys that the schema reads. Each costs up to two validations. */
const strippedKeysMax = 64
/** A value that a schema is unlikely to accept or to treat like a missing one. */
const probeValue = [[{ probe: true }]]

/** Returns a form without issues if there is one, and otherwise the one with the most specific issues. */
export function findStoredForm(value: Validated): StoredForm {
  const { input, output } = value
  let best: StoredForm | undefined
  const starts = [
    () => toJson(output, input),
    // For a transform that throws when it gets its own output, so that no issue names a field.
    () => inputWithDefaults(value, []),
    () => toJson(input),
  ]
  for (const start of starts) {
    let form = verify(value, start())
    for (let repairs = 0; form.issues.length > 0; repairs++) {
      if (best === undefined || isMoreSpecific(form, best)) best = form
      if (repairs === repairsMax) break
      const paths = form.issues.map(({ path }) => path)
      const { json } = form
      const repaired = replaceAt(json, paths, path => chooseAlternative(value, json, path))
      if (stringifyJson(repaired) === form.text) break
      form = verify(value, repaired)
    }
    if (form.issues.length > 0) continue
    const issues = findUnstoredTimes(value, form)
    return issues.length > 0 ? { ...form, issues } : withoutStrippedKeys(value, form)
  }
  return best as StoredForm
}

/**
 * The keys that `a` has and `b` lacks, wherever both have a plain object, or with `isDeep` wherever `a` has one. The
 * paths are grouped by their pattern, which ignores array indexes.
 */
export function findExtraKeys(
  a: unknown,
  b: unknown,
  isDeep = false,
): ReadonlyMap<string, readonly Path[]> {
  const found = new Map<string, Path[]>()
  const visit = (left: unknown, right: unknown, path: Path): void => {
    if (Array.isArray(left) && (isDeep || Array.isArray(right))) {
      for (const [i, item] of left.entries()) visit(item, childAt(right, i), [...path, i])
    }
    if (!isPlainObject(left) || !(isDeep || isPlainObject(right))) return
    for (const key of Object.keys(left)) {
      const [child, other] = [left[key], childAt(right, key)]
      if (child === undefined) continue
      if (other === undefined) {
        const pattern = [...path.filter(each => typeof each === 'string'), key].join('.')
        const paths = found.get(pattern) ?? []
        found.set(pattern, paths)
        paths.push([...path, key])
      }
      if (typeof child === 'object') visit(child, other, [...path, key])
    }
  }
  visit(a, b, [])
  return found
}

/** Compares what a reader would get for `json` with the output. */
function verify({ output, validate }: Validated, json: unknown): StoredForm {
  const text = stringifyJson(json)
  const read = validate(JSON.parse(text))
  if (read.issues) {
    const issues = read.issues.map(issue => {
      const { path } = issue
      const written = valueAt(output, path)
      const isLost = written !== undefined && valueAt(json, path) === undefined
      return isLost
        ? { path, message: `${describe(written)} cannot be represented in JSON` }
        : issue
    })
    return { json, text, issues }
  }
  const { value } = read
  const issues = findDifferences(output, value).map(path => {
    const [written, found] = [describe(valueAt(output, path)), describe(valueAt(value, path))]
    const message = `${written} would read back as ${found === written ? 'a different one' : found}`
    return { path, message }
  })
  return { json, text, issues }
}

/** Names a value's type. It leaves out the contents, because errors are logged. */
function describe(value: unknown): string {
  const isSpecialNumber =
    typeof value === 'number' && (!Number.isFinite(value) || Object.is(value, -0))
  if (value === null || value === undefined || isSpecialNumber) {
    return Object.is(value, -0) ? '-0' : String(value)
  }
  const name = value.constructor?.name || classTag(value)
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`
}

function isMoreSpecific({ issues }: StoredForm, other: StoredForm): boolean {
  const count = (list: readonly SchemaIssue[]): number =>
    list.some(({ path }) => path.length === 0) ? Number.POSITIVE_INFINITY : list.length
  return count(issues) < count(other.issues)
}

/** The input at `path`, or the output if `json` already has the input there, as it may inside a union. */
function chooseAlternative(value: Validated, json: unknown, path: Path): unknown {
  const input = inputWithDefaults(value, path)
  if (findDifferences(input, valueAt(json, path)).length > 0) return input
  return toJson(valueAt(value.output, path), input)
}

/** The input at `path`, plus the keys that the schema has added, whose values may differ in each validation. */
function inputWithDefaults({ input, output }: Validated, path: Path): unknown {
  const json = toJson(valueAt(input, path))
  const validated = valueAt(output, path)
  const added = [...findExtraKeys(validated, json).values()].flat()
  return replaceAt(json, added, at => toJson(valueAt(validated, at)))
}

/** Finds defaults from a slow clock that could not be stored. They pass a verification, but change in later reads. */
function findUnstoredTimes(value: Validated, { json }: StoredForm): readonly SchemaIssue[] {
  const missing = [...findExtraKeys(value.output, json).values()].flat()
  const times = missing.filter(path => isNearNow(valueAt(value.output, path)))
  if (times.length === 0) return []
  // The schema checks the key of a default, but not that of a value which it derives from other fields.
  const { issues } = verify(
    value,
    replaceAt(json, times, () => probeValue),
  )
  const checked = new Set(issues.map(({ path }) => formatPath(path)))
  const message = 'its default is the current time, which would change on each read; pass the value'
  return times.filter(path => checked.has(formatPath(path))).map(path => ({ path, message }))
}

/** Removes the keys that the schema ignores. They can be secrets that the application expects it to strip. */
function withoutStrippedKeys(value: Validated, verified: StoredForm): StoredForm {
  if (findExtraKeys(verified.json, value.output, true).size === 0) return verified
  let form = withoutUnreadKeys(value, verified)
  // A union or a preprocessor can read a key that is stripped in the end.
  const groups = [...findExtraKeys(form.json, value.output, true).values()]
  for (const all of groups.slice(0, strippedKeysMax)) {
    // Their parent may be gone by now.
    const paths = all.filter(path => valueAt(form.json, path) !== undefined)
    if (paths.length === 0) continue
    const verifyWith = (replacement: unknown): StoredForm =>
      verify(
        value,
        replaceAt(form.json, paths, () => replacement),
      )
    // Removal alone would also succeed for a key that happens to equal its default, such as the current time.
    if (verifyWith(probeValue).issues.length > 0) continue
    const smaller = verifyWith(undefined)
    if (smaller.issues.length === 0) form = smaller
  }
  return form
}

/** Takes two validations, however many keys there are. */
function withoutUnreadKeys(value: Validated, form: StoredForm): StoredForm {
  const unread = findUnreadKeys(JSON.parse(form.text), json => {
    const read = value.validate(json)
    // This reads what the schema has passed through.
    if (!read.issues) findDifferences(value.output, read.value)
  }).filter(path => valueAt(value.output, path) === undefined)
  if (unread.length === 0) return form
  const smaller = verify(
    value,
    replaceAt(form.json, unread, () => undefined),
  )
  return smaller.issues.length === 0 ? smaller : form
}
