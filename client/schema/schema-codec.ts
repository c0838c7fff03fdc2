// The codec of a topic with a Standard Schema. The schema's output is stored as JSON, unless the topic asks for the
// input. Readers validate each record, and nothing in a record changes how.
//
// A value reads back equal to the result of its validation, or `serialize` throws and names the field. This assumes
// that readers define the topic in the same way.

import { isPrintedDouble, JsonNumber } from '../../wire/text/json-number.ts'
import { copyExactJson, equalsExactJson, toJson } from './json-values.ts'
import { childAt, isPlainObject, replaceAt, valueAt } from './paths.ts'
import { readBack, type StoredForm, type Validated } from './read-back.ts'
import {
  type SchemaIssue,
  type StandardSchema,
  schemaError,
  tryValidate,
  validate,
} from './standard-schema.ts'
import { storeInput } from './stored-input.ts'

export interface TopicSchemas {
  readonly topic: string
  readonly writer: StandardSchema<unknown>
  /** The writer's schema, unless the topic has another one for its output. */
  readonly reader: StandardSchema<unknown>
  readonly storesInput: boolean
}

/** For each reader's schema, the sets of changed fields that have read back equal after the clock had advanced. */
const clockCheckedShapes = new WeakMap<object, Set<string>>()
/** Bounds the memory and the waits if the keys are data. Further shapes are verified without a wait. */
const shapesMax = 64
/** The output may have cycles. */
const shapeDepthMax = 6
/** Ends the wait if a test has frozen the clock. */
const clockReadsMax = 200_000

/** @throws INVALID_REQUEST with `field` and `issues` in its details */
export function applySchema<T>(topic: string, schema: StandardSchema<T>, value: unknown): T {
  const result = validate(topic, schema, value)
  if (result.issues === undefined) return result.value as T
  throw mismatch(topic, result.issues)
}

/**
 * Like {@link applySchema}, for a value that was read. Some languages print a double with 17 digits, as in
 * 0.10000000000000001. Where the schema rejects such a {@link JsonNumber}, it gets that double instead.
 */
export function applySchemaToStored<T>(
  topic: string,
  schema: StandardSchema<T>,
  value: unknown,
): T {
  const result = validate(topic, schema, value)
  if (result.issues === undefined) return result.value as T
  const isDouble = (found: unknown): boolean =>
    found instanceof JsonNumber && isPrintedDouble(found.rawJSON)
  const doubles = result.issues
    .map(({ path }) => path)
    .filter(path => isDouble(valueAt(value, path)))
  if (doubles.length === 0) throw mismatch(topic, result.issues)
  return applySchema(
    topic,
    schema,
    replaceAt(value, doubles, path => Number(valueAt(value, path))),
  )
}

function mismatch(topic: string, issues: readonly SchemaIssue[]): Error {
  return schemaError(
    `a value does not match the schema of ${topic}`,
    issues,
    'correct the value or the schema; values are validated on both write and read',
  )
}

/** Validates a value and returns the JSON to store. @throws INVALID_REQUEST with `field` and `issues` in its details */
export function serializeWithSchema(schemas: TopicSchemas, value: unknown): string {
  const { topic, writer, reader, storesInput } = schemas
  // Copy first, because a transform may modify its argument.
  const copy = copyExactJson(value)
  const input = copy ?? (storesInput ? toJson(value) : value)
  const output = applySchema(topic, writer, value)
  // A reader will validate the same input, so a schema that has changed nothing needs no second validation.
  if (reader === writer && copy !== undefined && equalsExactJson(copy, output)) {
    return JSON.stringify(output)
  }
  // A field that the schema sets to the current time on each read would be equal within the same millisecond.
  const shapes = clockCheckedShapes.get(reader) ?? new Set<string>()
  const shape = shapes.size < shapesMax && [storesInput, ...listChangedKeys(input, output)].join()
  const isNewShape = shape !== false && !shapes.has(shape)
  if (isNewShape) waitForNextMillisecond()

  const validated = { output, validate: (json: unknown) => tryValidate(topic, reader, json) }
  const { text, issues } = (storesInput ? storeInput : storeOutput)(validated, input)
  if (issues.length > 0) {
    const [stored, hint] = explainFailure(schemas)
    throw schemaError(`a value for ${topic} would not read back equal ${stored}`, issues, hint)
  }
  if (isNewShape) clockCheckedShapes.set(reader, shapes.add(shape))
  return text
}

function storeOutput(value: Validated, input: unknown): StoredForm {
  const { output } = value
  // A fast path for the usual result of defaults and stripped keys: JSON that a second validation leaves unchanged.
  const copy = copyExactJson(output)
  const read = copy === undefined ? undefined : value.validate(copy)
  const isEqual = read !== undefined && !read.issues && equalsExactJson(output, read.value)
  if (isEqual) return { text: JSON.stringify(output), issues: [] }
  const json = toJson(output)
  const stored = readBack(value, json)
  // A schema that parses a number or a boolean from a string can read its output as a string. Unlike the input, that
  // string cannot hold a secret that the schema has removed.
  const parsed = stored.issues
    .map(({ path }) => path)
    .filter(
      path =>
        typeof valueAt(input, path) === 'string' &&
        /number|boolean/.test(typeof valueAt(output, path)),
    )
  if (parsed.length === 0) return stored
  const asStrings = readBack(
    value,
    replaceAt(json, parsed, path => String(valueAt(output, path))),
  )
  return asStrings.issues.length < stored.issues.length ? asStrings : stored
}

function explainFailure({ writer, reader, storesInput }: TopicSchemas): [string, hint: string] {
  const jsonForm = 'accept the JSON form of each field, as z.coerce.date() does'
  if (reader !== writer) {
    return [
      'through the schema in the option store',
      `that schema must keep each value, and ${jsonForm}`,
    ]
  }
  const output =
    'topic(name, schema, { store: outputSchema }) stores the output, which readers validate with outputSchema'
  if (storesInput) {
    return [
      "with the option store: 'input'",
      `the schema must be deterministic, and ${jsonForm}; ${output}`,
    ]
  }
  return [
    "from the schema's output; set the topic's option store to an output schema or 'input'",
    `${output}; { store: 'input' } stores the written value, including what the schema hashes or removes. ` +
      `A schema must ${jsonForm}`,
  ]
}

/** The keys of the values that the schema has set. It runs for most writes, so it builds no paths. */
function listChangedKeys(
  input: unknown,
  output: unknown,
  keys = new Set<string>(),
  depth = 0,
): ReadonlySet<string> {
  if (input === output || depth > shapeDepthMax) return keys
  if (Array.isArray(output)) {
    for (let i = 0; i < output.length; i++)
      listChangedKeys(childAt(input, i), output[i], keys, depth + 1)
  } else if (isPlainObject(output)) {
    for (const key in output) {
      const given = childAt(input, key)
      if (given === output[key]) continue
      listChangedKeys(given, output[key], keys.add(key), depth + 1)
    }
  }
  return keys
}

/** Blocks, because serialization is synchronous. It reads `Date`, as schemas do, instead of the client's clock. */
function waitForNextMillisecond(): void {
  const startMs = Date.now()
  for (let reads = 0; reads < clockReadsMax; reads++) if (Date.now() !== startMs) return
}
