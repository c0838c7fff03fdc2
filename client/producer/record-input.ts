// Converts the caller's record to batch input by serializing the value and validating every field.
//
// The batch builder trusts its input, so invalid types and timestamps must be caught here, before any byte is written.

import { earlyTimestampHint, noTimestamp } from '../../wire/batches/early-timestamp.ts'
import { invalidRequest, type LogloomError } from '../../wire/errors.ts'
import type { HeadersInput, RecordInput } from '../../wire/index.ts'
import { bytesOf } from '../base/plain-bytes.ts'
import type { OutgoingRecord } from '../base/records.ts'
import { type PlainValue, serializePlain, type Topic, topicName } from '../base/topic.ts'
import { classTag, typeName } from '../base/values.ts'
import type { PublishEntry } from './atomic-batches.ts'
import { checkRecord } from './record-fields.ts'

/** @throws INVALID_REQUEST naming the field, or whatever the topic's codec throws */
export function recordInput<T>(
  topic: string | Topic<unknown, T>,
  record: OutgoingRecord<T>,
  partition?: number,
): RecordInput {
  checkRecord(record, partition)
  const { headers, timestamp } = record
  const key = keyBytes(record.key ?? null)
  const value = valueBytes(topic, record.value ?? null)
  if (headers === undefined && timestamp === undefined) return { key, value }
  return {
    key,
    value,
    ...(headers === undefined ? {} : { headers: checkedHeaders(headers) }),
    ...(timestamp === undefined || timestamp === noTimestamp
      ? {}
      : { timestamp: checkedTimestamp(timestamp) }),
  }
}

/** A record for an atomic write, which is encoded only when it is sent. @throws like {@link recordInput} */
export function publishEntry<T>(
  topic: string | Topic<unknown, T>,
  record: OutgoingRecord<T>,
  partition?: number,
): PublishEntry {
  const name = topicName(topic)
  return { topic: name, partition, record: copyInput(recordInput(topic, record, partition)) }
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

function valueBytes<T>(
  topic: string | Topic<unknown, T>,
  value: T | null,
): string | Uint8Array | null {
  if (typeof topic === 'string') return serializePlain(value as PlainValue | null)
  if (value === null) return null
  const written: unknown = topic.serialize(value)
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
