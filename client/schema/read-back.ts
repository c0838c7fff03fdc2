// Checks that a reader would get the writer's validated value from the JSON that is about to be stored. A schema is
// opaque, so the only way to know is to validate that JSON.

import { LogloomError } from '../../wire/index.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { stringifyStrict } from '../base/stringify.ts'
import { classTag } from '../base/values.ts'
import { findDifferences } from './differences.ts'
import { stringifyJson } from './json-values.ts'
import { isPlainObject, type Path, replaceAt, valueAt } from './paths.ts'
import type { SchemaIssue, Validation } from './standard-schema.ts'

export interface Validated {
  /** The result of the writer's validation. */
  readonly output: unknown
  /** The reader's validation. It reports an exception as an issue. */
  readonly validate: (value: unknown) => Validation
}

export interface StoredForm {
  readonly text: string
  /** Empty if the text reads back as the output. */
  readonly issues: readonly SchemaIssue[]
}

/** A value that a schema is unlikely to accept unless it accepts anything. */
const probeValue = [[{ probe: true }]]

/** Compares what a reader would get for `json` with the output. A field without a type follows JSON's rules. */
export function readBack(value: Validated, json: unknown): StoredForm {
  const { output, validate } = value
  const text = stringifyJson(json)
  const read = validate(parseJson(text))
  if (read.issues) {
    const issues = read.issues.map(issue => {
      const { path } = issue
      const written = valueAt(output, path)
      const isLost = written !== undefined && valueAt(json, path) === undefined
      return isLost
        ? { path, message: `${describe(written)} cannot be represented in JSON` }
        : issue
    })
    return { text, issues }
  }
  const differing = findDifferences(output, read.value)
  const changed = differing.filter(
    path => !isJsonForm(valueAt(read.value, path), valueAt(output, path)),
  )
  // An instance keeps its fields as a plain object, but a Date becomes a string, which matters if it had a type.
  const converted = differing.filter(path => !isPlainObject(valueAt(read.value, path)))
  const failed = changed.length > 0 ? changed : findCheckedFields(value, json, converted)
  const issues = failed.map(path => {
    const [written, found] = [describe(valueAt(output, path)), describe(valueAt(read.value, path))]
    const message = `${written} would read back as ${found === written ? 'a different one' : found}`
    return { path, message }
  })
  return { text, issues }
}

/** Those of `paths` at which the schema does not accept arbitrary values. It takes one validation. */
function findCheckedFields(
  { validate }: Validated,
  json: unknown,
  paths: readonly Path[],
): readonly Path[] {
  if (paths.length === 0) return paths
  const { issues } = validate(parseJson(stringifyJson(replaceAt(json, paths, () => probeValue))))
  return issues ? withIssues(paths, issues) : []
}

/** Those of `paths` that have an issue, or whose parents or children have one. */
export function withIssues(
  paths: readonly Path[],
  issues: readonly SchemaIssue[],
): readonly Path[] {
  const prefixes = (path: Path): string[] =>
    Array.from({ length: path.length + 1 }, (_, end) => JSON.stringify(path.slice(0, end)))
  const exact = new Set(issues.map(({ path }) => JSON.stringify(path)))
  const parents = new Set(issues.flatMap(({ path }) => prefixes(path)))
  return paths.filter(
    path => parents.has(JSON.stringify(path)) || prefixes(path).some(each => exact.has(each)),
  )
}

/** True if `read` is what a topic without a schema returns for `written`. */
function isJsonForm(read: unknown, written: unknown): boolean {
  try {
    return findDifferences(parseJson(stringifyStrict([written])), [read]).length === 0
  } catch (error) {
    // JSON would lose a part of the value. The caller reports that.
    if (error instanceof LogloomError) return false
    throw error
  }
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
