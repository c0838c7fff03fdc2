// Typed topics, and the conversion of values to and from bytes.
//
// An untyped topic stores strings and bytes as is and everything else as JSON. A codec is either a pair of functions or
// a Standard Schema validator (zod, valibot, arktype), for which see schema/schema-codec.ts.

import { invalidRequest } from '../../wire/errors.ts'
import { checkTopicName, LogloomError } from '../../wire/index.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { applySchemaToStored, serializeWithSchema } from '../schema/schema-codec.ts'
import type { StandardSchema } from '../schema/standard-schema.ts'
import { checkWriteBack, type WriteBack } from '../schema/write-back.ts'
import { checkOptions, type KnownOptions } from './check-options.ts'
import { type CodecBytes, withCodecBytes } from './codec-bytes.ts'
import { jsonDeserializers, jsonNull } from './json-null.ts'
import { bytesOf } from './plain-bytes.ts'
import { stringifyStrict } from './stringify.ts'
import { typeName } from './values.ts'

/**
 * Converts between values and bytes, at once or through a promise. In a record, `null` is a tombstone, and neither
 * function is called for it.
 */
export interface TopicCodec<T> {
  readonly serialize: (value: T) => Uint8Array | string | PromiseLike<Uint8Array | string>
  /** `bytes` may be a view into a larger buffer, so copy it if you retain it. In Node, it is a `Buffer`. */
  readonly deserialize: (bytes: CodecBytes) => T | PromiseLike<T>
}

/**
 * A topic name together with the codec for its values. Reads return `T`, and writes take `Input`. Create one with
 * {@link topic}.
 */
export interface Topic<T, Input = T> extends Pick<TopicCodec<Input>, 'serialize'> {
  readonly name: string
  readonly deserialize: (bytes: Uint8Array) => T | PromiseLike<T>
}

/** A typed topic that stores JSON. Its codec is synchronous. */
export interface JsonTopic<T, Input = T> extends Topic<T, Input> {
  readonly serialize: (value: Input) => string
  readonly deserialize: (bytes: Uint8Array) => T
}

/** The options of a topic with a schema whose output type is `T`. Its writers and readers need the same ones. */
export interface SchemaOptions<T> {
  /**
   * What to store if the schema rejects or changes its own output, as one that hashes or converts a field does.
   * - A schema for the output: the output is stored, and readers validate it with this schema.
   * - `input`: the written value is stored, including what the schema hashes or removes, and readers transform it.
   *
   * Default: the output is stored, and a write fails if a second validation would reject or change it.
   */
  readonly store?: StandardSchema<T> | 'input'
}

const schemaOptions: KnownOptions<SchemaOptions<unknown>> = {
  call: 'topic',
  names: { store: true },
}

/** A topic name, or a typed topic of which only the name is used. */
export type TopicOrName = string | Topic<unknown, never>

/** `T`, whose field `K` may be a typed topic instead of a name. */
export type WithTypedTopic<T, K extends keyof T> = {
  readonly [P in keyof T]: P extends K ? T[P] | Topic<unknown, never> : T[P]
}

/** A value for an untyped topic. Strings and bytes (any buffer or view) are stored as is, anything else as JSON. */
export type PlainValue = string | Uint8Array | object | number | boolean

/**
 * Defines a typed topic with a schema. Reads return the schema's output type. Writes take that too, and also the input
 * type unless it is `unknown`, which would turn type checking off.
 * @throws INVALID_TOPIC_NAME
 */
export function topic<T, Input>(
  name: string,
  schema: StandardSchema<T, Input>,
  options?: SchemaOptions<NoInfer<T>>,
): JsonTopic<T, T | (unknown extends Input ? never : Input)>
/** Defines a typed topic that stores JSON, and validates it if there is a schema. @throws INVALID_TOPIC_NAME */
export function topic<T = unknown>(
  name: string,
  schema?: StandardSchema<T>,
  options?: SchemaOptions<NoInfer<T>>,
): JsonTopic<T>
/**
 * Defines a typed topic, which the SDK accepts in place of a name. It does not create the topic on the broker.
 * @param codec a Standard Schema validator or `{ serialize, deserialize }`, which may be asynchronous
 * @throws INVALID_TOPIC_NAME
 */
export function topic<T = unknown>(
  name: string,
  codec?: TopicCodec<T> | StandardSchema<T>,
  options?: SchemaOptions<NoInfer<T>>,
): Topic<T>
export function topic<T>(
  name: string,
  codec?: TopicCodec<T> | StandardSchema<T>,
  options: SchemaOptions<T> = {},
): Topic<T> {
  checkTopicName(topicName(name))
  checkOptions(schemaOptions, options)
  if (codec !== undefined && '~standard' in codec) return topicWithSchema(name, codec, options)
  if (options.store !== undefined) {
    throw invalidRequest(`the option store of ${name} needs a schema as the second argument`, {
      field: 'store',
    })
  }
  if (codec === undefined) return jsonTopic(name)
  const { serialize, deserialize } = codec
  if (typeof serialize !== 'function' || typeof deserialize !== 'function')
    throw invalidRequest(`the codec of ${name} needs two functions: serialize and deserialize`)
  return { name, serialize, deserialize: withCodecBytes(deserialize) }
}

/** Like {@link topic} without a codec. It keeps the code for schemas out of a bundle. */
export function jsonTopic<T>(name: string): JsonTopic<T> {
  const deserialize = (bytes: Uint8Array): T => decodeJson(bytes) as T
  jsonDeserializers.add(deserialize)
  return { name, serialize: stringifyStrict, deserialize }
}

function topicWithSchema<T>(
  name: string,
  writer: StandardSchema<T>,
  { store }: SchemaOptions<T>,
): JsonTopic<T> {
  const storesInput = store === 'input'
  const reader = storesInput ? writer : (store ?? writer)
  if (reader['~standard'] === undefined) {
    const given = typeof store === 'string' ? JSON.stringify(store) : typeName(store)
    throw invalidRequest(`topic: store must be a schema for the output or "input", not ${given}`, {
      field: 'store',
      hint: 'to store the output, pass a schema without the transforms: schema.extend({ password: z.string() })',
    })
  }
  const schemas = { topic: name, writer, reader, storesInput }
  const deserialize = (bytes: Uint8Array): T => applySchemaToStored(name, reader, decodeJson(bytes))
  schemaDeserializers.add(deserialize)
  jsonDeserializers.add(deserialize)
  if (reader !== writer) writeBackChecks.set(deserialize, values => checkWriteBack(name, values))
  const serialize = (value: T): string =>
    serializeWithSchema(schemas, value === jsonNull ? null : value)
  return { name, serialize, deserialize }
}

/** The name of a topic given as a string or a typed topic. @throws INVALID_TOPIC_NAME if it is neither */
export function topicName(topic: string | { readonly name: string }): string {
  const name: unknown = typeof topic === 'string' ? topic : (topic as typeof topic | null)?.name
  if (typeof name === 'string') return name

  throw new LogloomError(
    'INVALID_TOPIC_NAME',
    `a topic must be a name or the result of topic(name), not ${typeName(topic)}`,
    { field: 'topic' },
    { hint: "pass the topic first: send('orders', { value }), read('orders')" },
  )
}

export function isTypedTopic(given: unknown): given is Topic<unknown, never> {
  return typeof (given as Partial<Topic<unknown>> | null | undefined)?.deserialize === 'function'
}

/** Replaces a typed topic with its name. Anything else is left for the caller or the broker to validate. */
export function unwrapTopic<T>(given: T | Topic<unknown, never>): T | string {
  return isTypedTopic(given) ? given.name : given
}

/** A copy of `fields` in which a typed topic at `key` is replaced with its name. */
export function unwrapTopicField<T, K extends keyof T>(fields: WithTypedTopic<T, K>, key: K): T {
  const given: unknown = (fields as T | undefined)?.[key]
  return (isTypedTopic(given) ? { ...fields, [key]: given.name } : fields) as T
}

/** Serializes a value for an untyped topic. `null` and `undefined` mark a tombstone. */
export function serializePlain(value: PlainValue | null | undefined): Uint8Array | string | null {
  if (typeof value === 'string' || value instanceof Uint8Array) return value
  if (value === null || value === undefined) return null
  return bytesOf(value) ?? stringifyStrict(value)
}

/** True if reads of the topic return the output of a schema, which may differ from the value that was written. */
export function hasSchema({ deserialize }: Topic<unknown, never>): boolean {
  return schemaDeserializers.has(deserialize)
}

/** By `deserialize`, for topics with an output schema. A bundle without `topic` then omits the check. */
export const writeBackChecks = new WeakMap<object, (values: WriteBack) => void>()
const schemaDeserializers = new WeakSet<object>()
const decoder = new TextDecoder('utf-8', { fatal: true })

function decodeJson(bytes: Uint8Array): unknown {
  return parseJson(decoder.decode(bytes), bytes)
}
