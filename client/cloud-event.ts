// Maps CloudEvents 1.0 to records, following the Kafka protocol binding. Binary mode is read and written; structured
// mode is only read. Other applications may have written the events, so everything read is validated.
//
//   mode         headers                                                  value
//   binary       ce_specversion, ce_id, ce_source, …, content-type        the data
//   structured   content-type: application/cloudevents+json               the whole event as JSON

import { invalidRequest } from '../wire/errors.ts'
import { LogloomError } from '../wire/index.ts'
import { isoTimeExample, parseIsoTime } from '../wire/text/iso-time.ts'
import { parseJson } from '../wire/text/parse-json.ts'
import { withoutUndefined } from '../wire/without-undefined.ts'
import { checkOptions, type KnownOptions } from './base/check-options.ts'
import { jsonNull } from './base/json-null.ts'
import { bytesOf } from './base/plain-bytes.ts'
import { randomId } from './base/random-id.ts'
import type { OutgoingRecord } from './base/records.ts'
import { stringifyStrict } from './base/stringify.ts'
import { isDate } from './base/values.ts'
import { decodeUtf8 } from './reader/decoder.ts'

type AttributeValue = string | number | boolean

export interface CloudEventOptions {
  /** Must be unique within the source. Default: a random UUID. */
  readonly id?: string | undefined
  /** Default: now. */
  readonly time?: Date | undefined
  readonly subject?: string | undefined
  /** URI of the data's schema. */
  readonly dataschema?: string | undefined
  /** Default: `text/plain` for a string, `application/octet-stream` for bytes, otherwise `application/json`. */
  readonly datacontenttype?: string | undefined
  /** Extension attributes. Names consist of lowercase letters and digits. */
  readonly extensions?: Readonly<Record<string, AttributeValue>> | undefined
  /** The record key. Events with the same key stay in order. */
  readonly key?: string | Uint8Array | undefined
}

export const cloudEventOptions: KnownOptions<CloudEventOptions> = {
  call: 'ce',
  names: {
    id: true,
    time: true,
    subject: true,
    dataschema: true,
    datacontenttype: true,
    extensions: true,
    key: true,
  },
  aliases: { contenttype: 'datacontenttype', schema: 'dataschema' },
}

/** A decoded event. Attributes that the specification does not define are in `extensions`, as strings. */
export interface CloudEvent {
  readonly specversion: string
  readonly id: string
  readonly source: string
  readonly type: string
  readonly time?: Date
  readonly subject?: string
  readonly dataschema?: string
  readonly datacontenttype?: string
  readonly extensions: Readonly<Record<string, string>>
  /**
   * The payload: parsed for JSON content types and a string for `text/*`. For other types, or without a
   * `datacontenttype`, it is the record's value as read. Undefined if the event has no data.
   */
  readonly data: unknown
}

interface ReadableRecord {
  readonly value: unknown
  readonly headers: readonly (readonly [string, Uint8Array])[]
}

const structuredType = /^application\/cloudevents\+json\s*(;|$)/i

const reservedNames = new Set([
  'specversion',
  'id',
  'source',
  'type',
  'time',
  'subject',
  'dataschema',
  'datacontenttype',
  'data',
  'data_base64',
])

/**
 * Builds a record that holds a CloudEvent in binary mode. Without `data`, the value is null.
 * @example
 * await producer.send('orders', ce('order.placed', '/shop', { id: 1 }))
 * @throws INVALID_REQUEST naming the invalid attribute
 */
export function ce(
  type: string,
  source: string,
  data?: unknown,
  options: CloudEventOptions = {},
): OutgoingRecord<string | Uint8Array> {
  checkOptions(cloudEventOptions, options)
  const time = options.time ?? new Date()
  if (!isDate(time) || Number.isNaN(time.getTime())) throw invalid('time must be a valid Date')
  const attributes: Record<string, AttributeValue> = {
    specversion: '1.0',
    id: options.id ?? randomId(),
    source,
    type,
    time: time.toISOString(),
    ...withoutUndefined({ subject: options.subject, dataschema: options.dataschema }),
  }
  for (const [name, value] of Object.entries(options.extensions ?? {})) {
    if (!/^[a-z0-9]+$/.test(name) || reservedNames.has(name))
      throw invalid(
        `extension ${name}: the name must consist of lowercase letters and digits, and must not be reserved`,
      )
    if (value !== undefined && value !== null) attributes[name] = value
  }
  for (const name of ['id', 'source', 'type', 'subject', 'dataschema'])
    if (name in attributes && (typeof attributes[name] !== 'string' || attributes[name] === ''))
      throw invalid(`${name} must be a non-empty string`)
  for (const [name, value] of Object.entries(attributes)) checkAttribute(name, value)
  const contentType = options.datacontenttype ?? contentTypeOf(data)
  const headers = Object.entries(attributes).map(
    ([name, value]) => [`ce_${name}`, String(value)] as const,
  )
  const isTyped = data !== undefined || options.datacontenttype !== undefined
  return {
    ...(options.key !== undefined && { key: options.key }),
    value: valueOf(data, contentType),
    headers: isTyped ? [...headers, ['content-type', contentType] as const] : headers,
  }
}

/** Characters that the specification forbids in strings: control characters, unpaired surrogates and noncharacters. */
const forbiddenCharacters = /[\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]/u

/** @throws INVALID_REQUEST */
function checkAttribute(name: string, value: AttributeValue): void {
  if (!['string', 'number', 'boolean'].includes(typeof value))
    throw invalid(`${name} must be a string, a number or a boolean`)
  if (forbiddenCharacters.test(String(value)))
    throw invalid(`${name} contains a control character, which is not allowed in attributes`)
}

/**
 * Decodes a record as a CloudEvent in binary or structured mode. For binary data, read with `as: 'bytes'`.
 * @returns undefined if the record is not a CloudEvent
 * @throws INVALID_RECORD if it is marked as an event but is malformed
 */
export function fromCloudEvent({ value, headers }: ReadableRecord): CloudEvent | undefined {
  const texts = new Map<string, string | undefined>()
  for (const [name, bytes] of headers) {
    const key = name.toLowerCase()
    if (key === 'content-type' || key.startsWith('ce_')) texts.set(key, decodeUtf8(bytes))
  }
  const contentType = texts.get('content-type')
  if (contentType !== undefined && structuredType.test(contentType)) return structured(value)
  if (!texts.has('ce_specversion')) return undefined
  const attributes = new Map<string, string>()
  for (const [name, each] of texts) {
    if (each === undefined) throw malformed(`header ${name.slice(0, 60)} is not UTF-8`)
    if (name.startsWith('ce_')) attributes.set(name.slice('ce_'.length), each)
  }
  if (contentType !== undefined) attributes.set('datacontenttype', contentType)
  return eventOf(attributes, dataOf(value, contentType))
}

/** @throws INVALID_RECORD */
function structured(value: unknown): CloudEvent {
  const found = isPlain(value) ? value : parsed(value)
  if (!isPlain(found)) throw malformed('a structured event must be a JSON object')
  const attributes = new Map<string, string>()
  for (const [name, each] of Object.entries(found))
    if (name !== 'data' && name !== 'data_base64' && each !== null)
      attributes.set(name, typeof each === 'string' ? each : JSON.stringify(each))
  const encoded = found['data_base64']
  if (encoded === undefined) return eventOf(attributes, found['data'])
  if (typeof encoded !== 'string') throw malformed('data_base64 is not a string')
  try {
    const bytes = Uint8Array.fromBase64(encoded)
    return eventOf(attributes, dataOf(bytes, attributes.get('datacontenttype')))
  } catch (cause) {
    throw cause instanceof LogloomError ? cause : malformed('data_base64 is not base64', cause)
  }
}

/** @throws INVALID_RECORD */
function eventOf(attributes: ReadonlyMap<string, string>, data: unknown): CloudEvent {
  const required = (name: string): string => {
    const value = attributes.get(name)
    if (value === undefined || value === '') throw malformed(`it has no ${name}`)
    return value
  }

  const time = attributes.get('time')
  const timestamp = time === undefined ? undefined : parseIsoTime(time)
  if (time !== undefined && timestamp === undefined)
    throw malformed(`time ${time.slice(0, 40)} is not a valid time such as ${isoTimeExample}`)
  const extensions = [...attributes].filter(([name]) => !reservedNames.has(name))
  return {
    specversion: required('specversion'),
    id: required('id'),
    source: required('source'),
    type: required('type'),
    ...(timestamp !== undefined && { time: new Date(timestamp) }),
    ...withoutUndefined({
      subject: attributes.get('subject'),
      dataschema: attributes.get('dataschema'),
      datacontenttype: attributes.get('datacontenttype'),
    }),
    extensions: Object.fromEntries(extensions),
    data,
  }
}

function contentTypeOf(data: unknown): string {
  if (typeof data === 'string') return 'text/plain'
  return bytesOf(data) === undefined ? 'application/json' : 'application/octet-stream'
}

/** @throws INVALID_REQUEST */
function valueOf(data: unknown, contentType: string): string | Uint8Array | null {
  if (data === undefined) return null
  const bytes = bytesOf(data)
  if (bytes !== undefined) return bytes
  if (isJson(contentType)) return stringifyStrict(data)
  if (typeof data === 'string') return data
  throw invalid(`data of ${contentType} must be a string or bytes`)
}

function dataOf(value: unknown, contentType: string | undefined): unknown {
  if (value === null || value === undefined) return undefined
  if (value === jsonNull) return null
  if (contentType === undefined) return value
  if (isJson(contentType)) return parsed(value)
  return /^text\//i.test(contentType) && value instanceof Uint8Array
    ? (text(value) ?? value)
    : value
}

/** Passes through JSON that the reader has already decoded. @throws INVALID_RECORD */
function parsed(value: unknown): unknown {
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) return value
  try {
    return parseJson(typeof value === 'string' ? value : (text(value) ?? ''))
  } catch (cause) {
    throw malformed('invalid JSON', cause)
  }
}

const isJson = (contentType: string): boolean => /[/+]json\s*(;|$)/i.test(contentType)

const isPlain = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  !(value instanceof Uint8Array)

/** Decodes UTF-8 and strips a byte order mark. Undefined if the bytes are not UTF-8. */
const text = (bytes: Uint8Array): string | undefined => decodeUtf8(bytes)?.replace(/^\uFEFF/, '')

const invalid = (what: string): LogloomError => invalidRequest(`CloudEvent: ${what}`)

const malformed = (what: string, cause?: unknown): LogloomError =>
  new LogloomError(
    'INVALID_RECORD',
    `CloudEvent: ${what}`,
    {},
    { cause, hint: 'skip the record, or send it to a dead-letter topic' },
  )
