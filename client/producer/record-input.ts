// Converts the caller's record to batch input by serializing the value and validating every field.
//
// The batch builder trusts its input, so invalid types and timestamps must be caught here, before any byte is written.

import { earlyTimestampHint, noTimestamp } from '../../wire/batches/early-timestamp.ts'
import { invalidRequest, type LogloomError } from '../../wire/errors.ts'
import type { HeadersInput, RecordInput } from '../../wire/index.ts'
import { awaitedLater, isPromise, type MaybePromise, mapValue } from '../base/maybe-promise.ts'
import { bytesOf } from '../base/plain-bytes.ts'
import type { OutgoingRecord } from '../base/records.ts'
import { type PlainValue, serializePlain, type Topic, topicName } from '../base/topic.ts'
import { classTag, typeName } from '../base/values.ts'
import type { PublishEntry } from './atomic-batches.ts'
import { checkRecord } from './record-fields.ts'

/**
 * Returns a promise only if the topic's codec does. The record is then a copy.
 * @throws INVALID_REQUEST naming the field, or whatever the topic's codec throws
 */
export function recordInput<T>(
  topic: string | Topic<unknown, T>,
  record: OutgoingRecord<T>,
  partition?: number,
): MaybePromise<RecordInput> {
  checkRecord(record, partition)
  const key = keyBytes(record.key ?? null)
  const extras = checkedExtras(record)
  const value = valueBytes(topic, record.value ?? null)
  if (value instanceof Promise) return withValue(copyInput({ key, value: null, ...extras }), value)
  return extras === undefined ? { key, value } : { key, value, ...extras }
}

function withValue(fields: RecordInput, pending: Promise<Serialized>): Promise<RecordInput> {
  return awaitedLater(pending.then(value => ({ ...fields, value })))
}

function checkedExtras({
  headers,
  timestamp,
}: OutgoingRecord<unknown>): Pick<RecordInput, 'headers' | 'timestamp'> | undefined {
  if (headers === undefined && timestamp === undefined) return undefined
  return {
    ...(headers === undefined ? {} : { headers: checkedHeaders(headers) }),
    ...(timestamp === undefined || timestamp === noTimestamp
      ? {}
      : { timestamp: checkedTimestamp(timestamp) }),
  }
}

/** A record for an atomic write, which is encoded only when it is sent. @throws like {@link recordInput} */
export function publishEntry<T>(
  topic: string | Topic<unknown, T>,
  given: OutgoingRecord<T>,
  partition?: number,
): MaybePromise<PublishEntry> {
  const name = topicName(topic)
  const input = recordInput(topic, given, partition)
  return awaitedLater(
    mapValue(input, each => ({ topic: name, partition, record: copyInput(each) })),
  )
}

/** Copies a record that must wait, because the caller may modify its bytes. Batches make their own copy. */
export function copyInput({ key, value, headers, timestamp }: RecordInput): RecordInput {
  const copy: { -readonly [K in keyof RecordInput]: RecordInput[K] } = {
    key: copyBytes(key ?? null),
    value: copyBytes(value ?? null),
  }
  if (timestamp !== undefined) copy.timestamp = timestamp
  if (headers === undefined) return copy
  const pairs = Array.isArray(headers) ? headers : Object.entries(headers)
  copy.headers = (pairs as readonly (readonly [string, string | Uint8Array])[]).map(
    ([name, bytes]) => [name, copyBytes(bytes)] as const,
  )
  return copy
}

function copyBytes<V>(part: V): V {
  return (part instanceof Uint8Array ? new Uint8Array(part) : part) as V
}

function keyBytes(key: unknown): string | Uint8Array | null {
  if (typeof key === 'string' || key === null) return key
  const bytes = bytesOf(key)
  if (bytes !== undefined) return bytes
  const isPlain = typeof key === 'number' || typeof key === 'bigint' || typeof key === 'boolean'
  const remedy = isPlain
    ? `send it as a string: key: '${String(key)}'`
    : 'send a string that identifies it'
  throw invalid('key', 'a string, bytes or null', key, remedy)
}

type Serialized = string | Uint8Array | null

function valueBytes<T>(
  topic: string | Topic<unknown, T>,
  value: T | null,
): MaybePromise<Serialized> {
  if (typeof topic === 'string') return serializePlain(value as PlainValue | null)
  if (value === null) return null
  const written: unknown = topic.serialize(value)
  return isPromise(written) ? awaitSerialized(topic, written) : checkedValue(topic, written)
}

/** Copies the bytes, because the codec may reuse its buffer while the record waits for earlier ones. */
async function awaitSerialized(
  topic: Topic<unknown, never>,
  written: unknown,
): Promise<Serialized> {
  return copyBytes(checkedValue(topic, await written))
}

function checkedValue(topic: Topic<unknown, never>, written: unknown): Serialized {
  const bytes = typeof written === 'string' ? written : bytesOf(written)
  if (bytes !== undefined) return bytes
  throw invalid(`serialized value of ${topic.name}`, 'a string or bytes', written)
}

function checkedHeaders(headers: HeadersInput | null): HeadersInput {
  if (headers === null) return []
  const pairs: readonly unknown[] = Array.isArray(headers) ? headers : Object.entries(headers)
  const isMap = pairs.length === 0 && classTag(headers) !== 'Object'
  if (typeof headers !== 'object' || (isMap && !Array.isArray(headers)))
    throw invalid('headers', 'an object or an array of [name, value] pairs', headers, headersHint)
  let hasOtherBytes = false
  for (const pair of pairs) {
    if (!Array.isArray(pair) || pair.length !== 2)
      throw invalid('headers', 'an array of [name, value] pairs', pair, headersHint)
    const [name, value] = pair as readonly unknown[]
    if (typeof name !== 'string') throw invalid('header name', 'a string', name)
    if (typeof value === 'string' || value instanceof Uint8Array) continue
    if (bytesOf(value) === undefined)
      throw invalid(`header ${name}`, 'a string or bytes', value, 'send String(value)')
    hasOtherBytes = true
  }
  if (!hasOtherBytes) return headers
  return (pairs as readonly (readonly [string, string | Uint8Array])[]).map(
    ([name, value]) => [name, bytesOf(value) ?? value] as const,
  )
}

const headersHint = "write headers: { name: 'text' }, or for a Map or Headers: [...headers]"

function checkedTimestamp(timestamp: number): number {
  if (Number.isSafeInteger(timestamp) && timestamp >= 0) return timestamp
  if (Number.isSafeInteger(timestamp))
    throw invalidRequest(`timestamp ${timestamp} is before 1970`, {
      field: 'timestamp',
      hint: earlyTimestampHint,
    })
  throw invalid(
    'timestamp',
    'an integer Unix time in ms',
    timestamp,
    'for a Date, use date.getTime()',
  )
}

function invalid(field: string, expected: string, actual: unknown, hint?: string): LogloomError {
  const got = typeof actual === 'number' ? String(actual) : typeName(actual)
  return invalidRequest(`${field}: expected ${expected}, got ${got}`, { field, hint })
}
