// Formats consumed records as NDJSON: `{ topic, partition, offset, timestamp, key, value, headers }`.
//
// json-record.ts defines the encoding of bytes and headers. `logloom produce --input json` accepts this format.

import { type DecodedFields, schemaMembers } from '../../../wire/schemas.ts'
import { base64In, type JsonBytes, jsonBytes, jsonHeaders } from '../../core/batches/json-record.ts'
import { printableJson, printableSource } from '../base/printable.ts'
import type { ByteSink } from './byte-sink.ts'
import type { FormattableRecord, RecordWriter } from './record-format.ts'

export const writeRecordJson: RecordWriter = (record, sink, decoded) => {
  if (decoded?.key ?? decoded?.value) return writeDecoded(record, sink, decoded, false)
  sink.text(printableJson(jsonOf(record, jsonBytes(record.value))))
  sink.byte(10)
}

/**
 * Like {@link writeRecordJson}, but embeds a value verbatim if it is a JSON object, array, number or boolean. Other
 * text, and objects that look like encoded bytes, stay strings.
 */
export const writeRecordWithJson: RecordWriter = (record, sink, decoded) => {
  if (decoded?.key ?? decoded?.value) return writeDecoded(record, sink, decoded, true)
  const value = jsonBytes(record.value)
  const source = typeof value === 'string' ? sourceOf(value) : undefined
  if (source === undefined) return writeRecordJson(record, sink)
  // Append the value last: arbitrary header names make it unsafe to splice into the middle.
  const { value: _, ...rest } = jsonOf(record, null)
  sink.text(`${printableJson(rest).slice(0, -1)},"value":${printableSource(source)}}`)
  sink.byte(10)
}

function writeDecoded(
  { topic, partition, offset, timestamp, key, value, headers }: FormattableRecord,
  sink: ByteSink,
  decoded: DecodedFields,
  isEmbedded: boolean,
): void {
  const position = JSON.stringify({ topic, partition, offset, timestamp }).slice(0, -1)
  const keyText = decoded.key?.json ?? valueJson(key, false)
  const valueText = decoded.value?.json ?? valueJson(value, isEmbedded)
  const rest = JSON.stringify(jsonHeaders(headers)).slice(1, -1) + schemaMembers(decoded)
  sink.text(printableSource(`${position},"key":${keyText},"value":${valueText},${rest}}\n`))
}

/** A key or value as terminal-safe JSON. With `isEmbedded`, see {@link writeRecordWithJson}. */
export function valueJson(bytes: Uint8Array | null, isEmbedded: boolean): string {
  const value = jsonBytes(bytes)
  const source = isEmbedded && typeof value === 'string' ? sourceOf(value) : undefined
  return printableSource(source ?? JSON.stringify(value))
}

function jsonOf(record: FormattableRecord, value: JsonBytes): { readonly value: JsonBytes } {
  const { topic, partition, offset, timestamp, key } = record
  return {
    topic,
    partition,
    offset,
    timestamp,
    key: jsonBytes(key),
    value,
    ...jsonHeaders(record.headers),
  } as { readonly value: JsonBytes }
}

/** The value as single-line JSON; undefined if it is not JSON or embedding it would be ambiguous. */
function sourceOf(value: string): string | undefined {
  if (!/^\s*[[{\d\-tf]/.test(value)) return undefined
  try {
    const parsed: unknown = JSON.parse(value)
    if (base64In(parsed) !== undefined) return undefined
    return value.trim().replaceAll(/[\r\n]/g, ' ')
  } catch {
    return undefined
  }
}
