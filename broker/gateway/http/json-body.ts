// Parses the records in a JSON or NDJSON request body, in one pass over its bytes. The functions are steps for
// `runSliced`. Keys and values may be views of the body.

import { isUtf8 } from 'node:buffer'
import { LogloomError } from '../../../wire/errors.ts'
import { jsonStepBytes, skipWhitespace } from '../../../wire/text/json-scanner.ts'
import { decodeText, skipBlanks } from '../../../wire/text/text-input.ts'
import {
  type JsonRecord,
  JsonRecordScan,
  type ParseOptions,
} from '../../core/batches/json-record.ts'
import type { PublishedRecord } from '../../service/requests.ts'
import { invalid } from './http-error.ts'

type Steps<T> = Generator<void, T, void>

const ascii = { newline: 0x0a, comma: 0x2c, brace: 0x7b, open: 0x5b, close: 0x5d } as const
const options: ParseOptions = {
  unknownFieldHint: 'put the data into value: {"value": {…}}',
  minifies: true,
}

/** Accepts an object, an array, or NDJSON. @throws INVALID_REQUEST, or LIMIT_EXCEEDED beyond `recordsMax` */
export function* parseRecords(
  body: Buffer,
  topic: string,
  recordsMax: number,
): Steps<PublishedRecord[]> {
  const bytes = toUtf8(body, 'the body')
  const from = skipBlanks(bytes, 0, bytes.length)
  if (from === bytes.length) throw invalid('the body is empty', 'send {"value": …}')
  const reader = new RecordReader(bytes, topic, recordsMax)
  yield* bytes[from] === ascii.open ? reader.readArray(from) : reader.readOneOrLines(from)
  return reader.records
}

/** Parses the one record of a UTF-8 line, which starts at `from`. Errors call it `label`. @throws INVALID_REQUEST */
export function* parseLine(
  line: Buffer,
  from: number,
  topic: string,
  label: string,
  hintIfTruncated: string,
): Steps<PublishedRecord> {
  const reader = new RecordReader(line, topic, 1, hintIfTruncated)
  yield* reader.read(from, line.length, label)
  return reader.records[0] as PublishedRecord
}

/** The bytes themselves, unless a byte order mark selects another encoding. @throws like {@link decodeText} */
export function toUtf8(bytes: Buffer, source: string): Buffer {
  return isUtf8(bytes) && !bytes.includes(0) ? bytes : Buffer.from(decodeText(bytes, source))
}

class RecordReader {
  readonly records: PublishedRecord[] = []
  private readonly bytes: Buffer
  private readonly topic: string
  private readonly recordsMax: number
  private readonly hintIfTruncated: string | undefined
  private pauseAt = jsonStepBytes

  constructor(bytes: Buffer, topic: string, recordsMax: number, hintIfTruncated?: string) {
    this.bytes = bytes
    this.topic = topic
    this.recordsMax = recordsMax
    this.hintIfTruncated = hintIfTruncated
  }

  *readArray(start: number): Steps<void> {
    const { bytes, records } = this
    const end = bytes.lastIndexOf(ascii.close)
    if (end < 0 || skipBlanks(bytes, end + 1, bytes.length) < bytes.length)
      throw invalid('the body is not JSON: its array is not closed')
    if (skipBlanks(bytes, start + 1, end) === end) return
    for (let at = start; at < end; ) {
      const from = skipBlanks(bytes, at + 1, end)
      if (from === end || bytes[from] === ascii.comma)
        throw invalid(
          'the body is not JSON: its array has an extra comma ' +
            (records.length === 0 ? 'at the start' : `after record ${records.length - 1}`),
          'remove that comma',
        )
      at = yield* this.read(from, end, `record ${records.length}`, ascii.comma)
    }
  }

  *readOneOrLines(start: number): Steps<void> {
    const { bytes } = this
    const { length } = bytes
    const first = new JsonRecordScan(bytes, start, length, options)
    while (!first.scanner.step()) yield
    const isOne = first.scanner.isValid && skipBlanks(bytes, first.scanner.at, length) === length
    if (isOne || skipBlanks(bytes, this.lineEnd(start), length) === length) {
      yield* this.add(first, start, length, 'the record')
      return
    }
    for (let at = start, number = 1; at < length; number++) {
      const end = this.lineEnd(at)
      const from = skipBlanks(bytes, at, end)
      if (from < end) yield* this.read(from, end, `line ${number}`)
      else if (this.isPauseDue(at)) yield
      at = end + 1
    }
  }

  /** Reads the record at `from`, which ends at `to` or at a `separator`. @returns where it ends */
  read(from: number, to: number, label: string, separator?: number): Steps<number> {
    return this.add(new JsonRecordScan(this.bytes, from, to, options), from, to, label, separator)
  }

  private lineEnd(from: number): number {
    const at = this.bytes.indexOf(ascii.newline, from)
    return at < 0 ? this.bytes.length : at
  }

  private isPauseDue(at: number): boolean {
    if (at < this.pauseAt) return false
    this.pauseAt = at + jsonStepBytes
    return true
  }

  private *add(
    scan: JsonRecordScan,
    from: number,
    to: number,
    label: string,
    separator?: number,
  ): Steps<number> {
    const { bytes, records, recordsMax } = this
    const { scanner } = scan
    if (records.length === recordsMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `more than ${recordsMax} records in one request (recordsPerPublishMax)`,
        { limit: recordsMax },
        { hint: 'send smaller requests, or NDJSON with ?atomic=false' },
      )
    if (this.isPauseDue(from)) yield
    while (!scanner.step()) yield
    const end = skipBlanks(bytes, scanner.at, to)
    if (!scanner.isValid && end === to)
      throw invalid(`${label} is not JSON: it ends too early`, this.hintIfTruncated)
    if (!scanner.isValid || (end < to && bytes[end] !== separator)) {
      const at = skipWhitespace(bytes, scanner.at, to)
      const number = bytes.toString('utf8', from, at).length + 1
      const character = JSON.stringify(bytes.toString('utf8', at, at + 4)[0])
      throw invalid(`${label} is not JSON: character ${number} is ${character}`)
    }
    if (bytes[from] !== ascii.brace)
      throw invalid(
        `${label} is not an object`,
        'write {"value": …}, with key, headers, partition and timestamp if needed',
      )
    // A spread would take as long as the scan of a small record.
    const record = (yield* scan.record(label)) as JsonRecord & { topic: string }
    record.topic = this.topic
    records.push(record)
    return end
  }
}
