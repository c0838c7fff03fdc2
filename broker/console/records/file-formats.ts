// The file formats of an export. JSON lines are exact, and `logloom produce --input json` reads them. CSV is for
// spreadsheets: it has the decoded fields, and marks as text whatever a spreadsheet would evaluate or round.

import type { FoundRecord } from '../../../client/index.ts'
import type { Decoded } from '../../../wire/schemas.ts'
import { csvField } from '../../../wire/text/csv.ts'
import { utf8Of } from '../format.ts'
import { textOf, timeOf } from './content.ts'

export interface FileFormat {
  readonly mediaType: string
  readonly isDecoded: boolean
  readonly head: string
  readonly line: (topic: string, record: FoundRecord) => string
}

/** By file extension. */
export const fileFormats = {
  jsonl: {
    mediaType: 'application/jsonl',
    isDecoded: false,
    head: '',
    line: jsonLine,
  },
  csv: {
    mediaType: 'text/csv;charset=utf-8',
    isDecoded: true,
    // Without the byte order mark, Excel assumes a legacy encoding.
    head: '\ufeffpartition,offset,time,key,value,headers,tombstone\r\n',
    line: csvLine,
  },
} as const satisfies Record<string, FileFormat>

/** The form of broker/core/batches/json-record.ts, without Node's APIs. */
function jsonLine(topic: string, record: FoundRecord): string {
  const { offset, partition, timestamp } = record
  const headerList = record.headers.map(([name, bytes]) => [name, jsonBytes(bytes)] as const)
  const headers = Object.fromEntries(headerList)
  const names = Object.keys(headers)
  const isLossless = headerList.every(([name], i) => name === names[i])
  const fields = { key: jsonBytes(record.key), value: jsonBytes(record.value), headers }
  const json = { topic, partition, offset, timestamp, ...fields }
  return `${JSON.stringify(isLossless ? json : { ...json, headerList })}\n`
}

function jsonBytes(bytes: Uint8Array | null): string | { base64: string } | null {
  if (bytes === null) return null
  const text = utf8Of(bytes)
  if (text !== undefined) return text
  return { base64: bytes.toBase64() }
}

function csvLine(_topic: string, record: FoundRecord): string {
  const text = (bytes: Uint8Array | null, decoded?: Decoded): string =>
    bytes === null ? '' : (textOf(bytes, decoded) ?? `0x${bytes.toHex()}`)
  const contents = [
    text(record.key, record.decodedKey),
    text(record.value, record.decodedValue),
    record.headers.map(([name, bytes]) => `${name}: ${text(bytes)}`).join('\n'),
  ]
  const { offset, partition, timestamp, value } = record
  return `${[partition, offset, timeOf(timestamp), ...contents.map(csvField), value === null].join()}\r\n`
}
