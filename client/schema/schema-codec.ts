// The codec of a topic with a Standard Schema. Values are stored as JSON, and validated on both write and read.
//
// A value reads back equal to the result of its validation, or `serialize` throws and names the field. This assumes
// that readers use the same schema.

import { copyExactJson, equalsExactJson } from './json-values.ts'
import { type StandardSchema, schemaError, tryValidate, validate } from './standard-schema.ts'
import { findExtraKeys, findStoredForm, type StoredForm, type Validated } from './stored-form.ts'

/** For each schema, the shapes of stored values that have read back equal after the clock had advanced. */
const clockCheckedShapes = new WeakMap<object, Set<string>>()
/** The shape of a stored value that has the same keys as the output. */
const outputShape = '/'
/** Bounds the memory and the waits if the keys are data. Further shapes are verified without a wait. */
const shapesMax = 64
/** Ends the wait if a test has frozen the clock. */
const clockReadsMax = 200_000

/** @throws INVALID_REQUEST with `field` and `issues` in its details */
export function applySchema<T>(topic: string, schema: StandardSchema<T>, value: unknown): T {
  const result = validate(topic, schema, value)
  if (result.issues === undefined) return result.value as T
  throw schemaError(
    `a value does not match the schema of ${topic}`,
    result.issues,
    'correct the value or the schema; values are validated on both write and read',
  )
}

/** Validates a value and returns the JSON to store. @throws INVALID_REQUEST with `field` and `issues` in its details */
export function serializeWithSchema(
  topic: string,
  schema: StandardSchema<unknown>,
  value: unknown,
): string {
  // Copy first, because a transform may modify its argument.
  const copy = copyExactJson(value)
  const output = applySchema(topic, schema, value)
  // A reader will validate the same input, so a schema that has changed nothing needs no second validation.
  if (copy !== undefined && equalsExactJson(copy, output)) return JSON.stringify(output)
  const validated = {
    input: copy ?? value,
    output,
    validate: (candidate: unknown) => tryValidate(topic, schema, candidate),
  }
  if (clockCheckedShapes.get(schema)?.has(outputShape) && isOutputIdempotent(validated))
    return JSON.stringify(output)
  const { text, issues } = findClockIndependentForm(schema, validated)
  if (issues.length === 0) return text
  throw schemaError(
    `a value for ${topic} would not read back equal after it is stored as JSON`,
    issues,
    'make the schema accept the JSON form of the field, as z.coerce.date() does, and generate IDs and times ' +
      'in defaults, not in transforms; or pass { serialize, deserialize } instead of a schema',
  )
}

/** A fast check for the usual result of defaults and stripped keys: JSON that a second validation leaves unchanged. */
function isOutputIdempotent({ output, validate }: Validated): boolean {
  const copy = copyExactJson(output)
  const read = copy === undefined ? undefined : validate(copy)
  return read !== undefined && read.issues === undefined && equalsExactJson(output, read.value)
}

/**
 * A field that the schema sets to the current time on every read passes a verification in the same millisecond. So the
 * first value of each shape is verified again in the next one.
 */
function findClockIndependentForm(schema: object, value: Validated): StoredForm {
  const form = findStoredForm(value)
  if (form.issues.length > 0) return form
  const shapes = clockCheckedShapes.get(schema) ?? new Set<string>()
  clockCheckedShapes.set(schema, shapes)
  if (shapes.size >= shapesMax || shapes.has(describeShape(form, value))) return form
  waitForNextMillisecond()
  const later = findStoredForm(value)
  if (later.issues.length === 0) shapes.add(describeShape(later, value))
  return later
}

/** The keys in which the stored value and the output differ. */
function describeShape({ json }: StoredForm, { output }: Validated): string {
  const [missing, extra] = [findExtraKeys(output, json), findExtraKeys(json, output)]
  return `${[...missing.keys()].join()}/${[...extra.keys()].join()}`
}

/** Blocks, because serialization is synchronous. It reads `Date`, as schemas do, instead of the client's clock. */
function waitForNextMillisecond(): void {
  const startMs = Date.now()
  for (let reads = 0; reads < clockReadsMax; reads++) if (Date.now() !== startMs) return
}
