// The JSON of the records that one read returns, for a page or for server-sent events.

import type { Frame } from '../../../wire/frames/frame.ts'
import { type DecodedFields, hasSchema, schemaMembers } from '../../../wire/schemas.ts'
import { hasAsciiAt, skipWhitespace } from '../../../wire/text/json-scanner.ts'
import { fitsObject, jsonHeaders } from '../../core/batches/json-record.ts'
import type { ReadContext } from '../../service/context.ts'
import { type DecodedRecord, type FormattedItems, RecordBudget } from '../../service/read/items.ts'
import { JsonWriter } from './json-writer.ts'

/** A page ends early once decoded records have expanded to this length. */
export const decodedPageLength = 4 << 20
/** Element limit of a page: each record counts as six elements, each header as one. */
export const pageElementsMax = 80_000

const beforeTimestamp = Buffer.from(',"timestamp":')
const beforeKey = Buffer.from(',"key":')
const beforeHeaders = Buffer.from(',"headers":{')
const afterHeaders = Buffer.from('},"value":')

/** The item of a record whose JSON is in `[from, to)` of the writer. The separator follows it. */
type WrittenItem = Frame & { readonly offset: number; readonly from: number; readonly to: number }

export interface PageOptions {
  readonly topic: string
  readonly partition: number
  /** Whether JSON values are embedded verbatim, and records with a schema are decoded. */
  readonly asJson: boolean
  readonly recordsMax?: number
  readonly separator?: ',' | '\n'
}

export class RecordPage {
  /** For the read. */
  readonly budget: RecordBudget
  private readonly context: ReadContext
  private readonly options: PageOptions
  private readonly writer = new JsonWriter()
  private readonly start: Buffer
  private readonly end: Buffer
  private lazyIsCovered: boolean | undefined
  /** Copies of the records that have a schema. */
  private readonly encoded = new Map<Frame, DecodedRecord>()

  constructor(context: ReadContext, options: PageOptions) {
    const { partition, recordsMax = Infinity, separator = ',' } = options
    this.context = context
    this.options = options
    this.start = Buffer.from(`{"partition":${partition},"offset":`)
    this.end = Buffer.from(`}${separator}`)
    this.budget = new RecordBudget({
      elementsMax: pageElementsMax,
      largeRecords: context.load.largeRecords,
      recordsMax,
      convert: record => this.add(record),
      finish: page => this.decode(page),
    })
  }

  /** Writes the records that have a schema. @returns the items that fit, and the offset after them */
  private async decode({ items, next }: FormattedItems): Promise<FormattedItems> {
    const { context, encoded, writer } = this
    if (encoded.size === 0) return { items, next }
    const records = items.flatMap(item => encoded.get(item) ?? [])
    const written = new Map<DecodedRecord | undefined, Frame>()
    const lengthMax = writer.length + decodedPageLength
    for await (const [record, decoded] of context.schemas.decode(this.options.topic, records)) {
      written.set(record, this.write(record, decoded))
      if (writer.length < lengthMax) continue
      next = record.offset + 1
      break
    }
    const kept = items.filter(({ offset }) => Number(offset) < next)
    return { items: kept.map(item => written.get(encoded.get(item)) ?? item), next }
  }

  /** The JSON of an item of the read; undefined for a gap. */
  textOf(item: Frame): string | undefined {
    return isWritten(item) ? this.writer.toString(item.from, item.to) : undefined
  }

  /** The JSON of the records among the items of the read. Each is followed by the separator. */
  bytesOf(items: readonly Frame[]): Buffer[] {
    const runs: Buffer[] = []
    let [from, to] = [0, 0]
    for (const item of items) {
      if (!isWritten(item)) continue
      if (item.from !== to) {
        if (to > from) runs.push(this.writer.slice(from, to))
        from = item.from
      }
      to = item.to + 1
    }
    if (to > from) runs.push(this.writer.slice(from, to))
    return runs
  }

  private get isCovered(): boolean {
    return (this.lazyIsCovered ??= this.context.schemas.covers(this.options.topic))
  }

  private add(record: DecodedRecord): Frame {
    if (!this.options.asJson || !hasSchema(record) || !this.isCovered) return this.write(record)
    const { offset, timestamp, key, value, headers } = record
    const item = { offset }
    this.encoded.set(item, {
      offset,
      timestamp,
      key: key && Buffer.from(key),
      value: value && Buffer.from(value),
      headers: headers.map(([name, bytes]) => [name, Buffer.from(bytes)]),
    })
    return item
  }

  private write(record: DecodedRecord, decoded?: DecodedFields): WrittenItem {
    const { offset, timestamp, key, value, headers } = record
    const { writer } = this
    const from = writer.length
    writer.raw(this.start)
    writer.integer(offset)
    writer.raw(beforeTimestamp)
    writer.integer(timestamp)
    writer.raw(beforeKey)
    if (decoded?.key?.json === undefined) writer.bytes(key)
    else writer.text(decoded.key.json)
    this.writeHeaders(headers)
    const json = decoded?.value?.json
    // A stored `null` stays a string, or it would look like a tombstone.
    if (json !== undefined) writer.text(json.trim() === 'null' ? JSON.stringify(json) : json)
    else if (this.options.asJson && !startsWithNull(value)) writer.embedded(value)
    else writer.bytes(value)
    if (decoded !== undefined) writer.text(schemaMembers(decoded))
    writer.raw(this.end)
    return { offset, from, to: writer.length - 1 }
  }

  /** Writes all that is between the key and the value. */
  private writeHeaders(headers: DecodedRecord['headers']): void {
    const { writer } = this
    if (!fitsObject(headers))
      return writer.text(`,${JSON.stringify(jsonHeaders(headers)).slice(1, -1)},"value":`)
    writer.raw(beforeHeaders)
    for (let i = 0; i < headers.length; i++) {
      const [name, value] = headers[i] as (typeof headers)[number]
      writer.text(`${i === 0 ? '' : ','}${JSON.stringify(name)}:`)
      writer.bytes(value)
    }
    writer.raw(afterHeaders)
  }
}

const isWritten = (item: Frame): item is WrittenItem => item['from'] !== undefined

const startsWithNull = (value: Uint8Array | null): boolean =>
  value !== null && hasAsciiAt(value, skipWhitespace(value, 0, value.length), 'null')
