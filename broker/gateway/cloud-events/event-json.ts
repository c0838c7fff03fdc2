// Converts a record to a CloudEvent in the JSON event format. Records that already are events (binary or structured
// mode of the Kafka binding) are passed through; other records are wrapped in a `logloom.record` event, so none is
// skipped. Extension attributes carry the partition and offset.
//
//   binary       ce_* headers, content-type, value  ─►  { …attributes, data | data_base64 }
//   structured   value                              ─►  the value
//   other        key, value                         ─►  { type: "logloom.record", id, source, … }

import { membersOf } from '../../../wire/text/json-text.ts'

export interface RecordPosition {
  /** The ids of the log and the topic, which distinguish topics of the same name. */
  readonly origin: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** A record in the format "records" (protocol.md 6.2). */
export interface PlainRecord {
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: Readonly<Record<string, Uint8Array>>
}

type Attributes = Record<string, string | number>

const structuredType = /^application\/cloudevents\+json\s*(;|$)/i
const requiredAttributes = ['specversion', 'id', 'source', 'type']
/** Attributes of the Distributed Tracing extension, with the names of the W3C headers. */
const tracingAttributes = ['traceparent', 'tracestate']

export function recordEvent(position: RecordPosition, record: PlainRecord): string {
  const headers = new Map(
    Object.entries(record.headers).map(([name, bytes]) => [name.toLowerCase(), bytes]),
  )
  const contentType = textOf(headers.get('content-type'))
  const extra = extensions(position, record, headers)
  const isStructured = contentType !== undefined && structuredType.test(contentType)
  return (
    (isStructured
      ? fromStructuredMode(record, extra)
      : fromBinaryMode(record, headers, contentType, extra)) ?? wrapRecord(position, record, extra)
  )
}

/** A broker-generated event about the stream itself: `logloom.gap` or `logloom.error`. */
export function controlEvent(
  type: 'gap' | 'error',
  id: string,
  topic: string,
  data: object,
  extra: Attributes = {},
): string {
  const attributes = {
    specversion: '1.0',
    id,
    source: `/topics/${topic}`,
    type: `logloom.${type}`,
    ...extra,
  }
  return JSON.stringify({ ...attributes, datacontenttype: 'application/json', data })
}

/** The partition and offset attributes. The offset is a string, because CloudEvents integers have only 32 bits. */
export function positionAttributes({
  partition,
  offset,
}: Pick<RecordPosition, 'partition' | 'offset'>): Attributes {
  return { logloompartition: partition, logloomoffset: String(offset) }
}

/** Attributes to add: `position` overrides existing attributes, `defaults` do not. */
function extensions(
  position: RecordPosition,
  { key }: PlainRecord,
  headers: ReadonlyMap<string, Uint8Array>,
): { readonly position: Attributes; readonly defaults: Attributes } {
  const defaults: Attributes = {}
  const partitionKey = key === null ? undefined : textOf(key)
  if (isAttribute(partitionKey)) defaults['partitionkey'] = partitionKey
  for (const name of tracingAttributes) {
    const value = textOf(headers.get(name))
    if (isAttribute(value)) defaults[name] = value
  }
  return { position: positionAttributes(position), defaults }
}

/** A valid attribute value is not empty and contains no control characters or noncharacters. */
const isAttribute = (text: string | undefined): text is string =>
  text !== undefined && text !== '' && !/[\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]/u.test(text)

type Extensions = ReturnType<typeof extensions>

function fromBinaryMode(
  { value }: PlainRecord,
  headers: ReadonlyMap<string, Uint8Array>,
  contentType: string | undefined,
  extra: Extensions,
): string | undefined {
  if (!headers.has('ce_specversion')) return undefined
  const attributes: Attributes = {}
  for (const [name, bytes] of headers) {
    if (!/^ce_[a-z0-9]+$/.test(name) || /^ce_data(_base64)?$/.test(name)) continue
    // The JSON event format writes binary attributes in base64.
    attributes[name.slice('ce_'.length)] = textOf(bytes) ?? Buffer.from(bytes).toString('base64')
  }
  if (requiredAttributes.some(name => attributes[name] === undefined || attributes[name] === ''))
    return undefined
  if (contentType !== undefined) attributes['datacontenttype'] = contentType
  return eventText(
    { ...extra.defaults, ...attributes, ...extra.position },
    dataText(value, contentType),
  )
}

/**
 * The original event with the position attributes prepended, replacing any from an earlier read. The JSON is not
 * re-serialized, so numbers keep their precision.
 */
function fromStructuredMode({ value }: PlainRecord, extra: Extensions): string | undefined {
  const text = value === null ? undefined : textOf(value)?.trim()
  const found = text === undefined ? undefined : tryParseJson(text)
  if (text === undefined || typeof found !== 'object' || found === null || Array.isArray(found))
    return undefined
  const event = found as Readonly<Record<string, unknown>>
  if (requiredAttributes.some(name => typeof event[name] !== 'string' || event[name] === ''))
    return undefined
  const added = { ...extra.position, ...extra.defaults }
  for (const name of Object.keys(extra.defaults)) if (Object.hasOwn(event, name)) delete added[name]
  const overridden = new Set(Object.keys(extra.position).filter(name => Object.hasOwn(event, name)))
  const kept = overridden.size === 0 ? text.slice(1, -1) : membersWithout(text, overridden)
  return `${JSON.stringify(added).slice(0, -1)},${kept}}`
}

/** The source of a trimmed JSON object without its braces and the members in `names`. Takes linear time. */
function membersWithout(text: string, names: ReadonlySet<string>): string {
  const kept: string[] = []
  let from = 1
  for (const { nameFrom, nameTo, to } of membersOf(text)) {
    const name = JSON.parse(text.slice(nameFrom, nameTo)) as string
    if (!names.has(name)) kept.push(text.slice(from, to))
    from = to + 1
  }
  return kept.join(',')
}

function wrapRecord(
  { origin, topic, partition, offset }: RecordPosition,
  record: PlainRecord,
  extra: Extensions,
): string {
  const { value, timestamp } = record
  const contentType = contentTypeOf(value)
  const attributes = {
    specversion: '1.0',
    // Two copies of a log can give one offset to different records.
    id: `${origin}-${partition}-${offset}-${timestamp}`,
    source: `/topics/${topic}`,
    type: 'logloom.record',
    ...timeOf(timestamp),
    ...extra.defaults,
    ...extra.position,
    ...(contentType !== undefined && { datacontenttype: contentType }),
  }
  return eventText(attributes, dataText(value, contentType))
}

/** The `time` attribute, omitted unless the year has four digits, as RFC 3339 requires. */
function timeOf(timestamp: number): { time?: string } {
  const time = new Date(timestamp)
  const year = time.getUTCFullYear()
  return year >= 0 && year <= 9999 ? { time: time.toISOString() } : {}
}

function contentTypeOf(value: Uint8Array | null): string | undefined {
  if (value === null) return undefined
  const text = textOf(value)
  if (text === undefined) return 'application/octet-stream'
  return tryParseJson(text) === undefined ? 'text/plain' : 'application/json'
}

/** JSON text of `attributes` and the data member. */
function eventText(attributes: Attributes, data: string | undefined): string {
  const head = JSON.stringify(attributes)
  return data === undefined ? head : `${head.slice(0, -1)},${data}}`
}

/** The `data` or `data_base64` member. JSON values are embedded verbatim. */
function dataText(value: Uint8Array | null, contentType: string | undefined): string | undefined {
  if (value === null) return undefined
  // Without a content type, the format treats data as JSON.
  const isJson = contentType === undefined || /[/+]json\s*(;|$)/i.test(contentType)
  const isText = contentType !== undefined && /^text\/|[/+]xml\b/i.test(contentType)
  const text = isJson || isText ? textOf(value) : undefined
  if (text !== undefined && isJson && tryParseJson(text) !== undefined) return `"data":${text}`
  const quoted = text !== undefined && isText ? JSON.stringify(text) : undefined
  const encodedLength = Math.ceil(value.length / 3) * 4
  // Use base64 for text full of control characters, which would grow sixfold.
  if (quoted !== undefined && quoted.length <= Math.max(encodedLength, 64))
    return `"data":${quoted}`
  return `"data_base64":"${Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64')}"`
}

const utf8Decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Undefined if the bytes are not UTF-8. */
function textOf(bytes: Uint8Array | undefined): string | undefined {
  try {
    return bytes && utf8Decoder.decode(bytes)
  } catch {
    return undefined
  }
}

/** Undefined if the text is not JSON. */
function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown
  } catch {
    return undefined
  }
}
