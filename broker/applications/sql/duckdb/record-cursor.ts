// Moves over the records of a scan, and skips those that its filter excludes. Most batches are read in place
// (batch-index.ts); rows, schemas and headers take the slower way through records.ts.

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { type RecordField, schemaIdOf } from '../../../../wire/schemas.ts'
import type {
  Relation,
  ScanChunk,
  ScanFilter,
  ScannedBatch,
  ScanPart,
  ScanRequest,
} from '../session/messages.ts'
import { BatchIndex } from './batch-index.ts'
import { recordsOfFile } from './file-records.ts'
import { startCall } from './parent.ts'
import { recordsOfChunk, type ScannedRecord } from './records.ts'

/** The bytes `[from, to)` of a key or value. `from` is -1 for null. */
export class Slice {
  bytes: Buffer = Buffer.alloc(0)
  from = -1
  to = -1

  set(view: Uint8Array | null): void {
    this.from = view === null ? -1 : 0
    this.to = view?.length ?? -1
    if (view !== null) this.bytes = Buffer.from(view.buffer, view.byteOffset, view.length)
  }

  text(): string {
    return this.bytes.toString('utf8', this.from, this.to)
  }

  hash(): number {
    let hash = 0
    for (let at = this.from; at < this.to; at++)
      hash = (hash * 31 + (this.bytes[at] as number)) & 0xfffff
    return hash
  }
}

export interface CursorOptions {
  /** Those to decode with their schemas. */
  readonly fields?: readonly RecordField[]
  readonly needsHeaders?: boolean
  /** It does not count as a read. */
  readonly isSample?: boolean
  /** Records that were already read, instead of those of the filter. */
  readonly chunks?: Iterator<ScannedRecord[], void> | undefined
}

/** A scan that `LIMIT` ends early should not request a chunk that it does not need. */
const chunksBeforePrefetch = 4

/** The topics in which the execution has met a record with headers. */
export const topicsWithHeaders = new Set<string>()

export class RecordCursor {
  readonly key = new Slice()
  readonly value = new Slice()
  /** These are -1 where a record has none, and the timestamp NaN. A row's offset is its revision. */
  partition = -1
  offset = -1
  timestamp = Number.NaN
  private readonly relation: Relation
  private readonly filter: ScanFilter
  private readonly fields: readonly RecordField[]
  private readonly needsHeaders: boolean
  private readonly isSample: boolean
  private readonly fromTimestamp: number
  /** By their hash, which saves making a string of every key. */
  private readonly keys: Map<number, string[]> | undefined
  private readonly index = new BatchIndex()
  /** Undefined once the parent has nothing more to send. */
  private scan: ScanRequest | number | undefined
  private chunksRead = 0
  private nextChunk: (() => ScanPart) | undefined
  /** The rest of the chunk. */
  private parts: Iterator<ScannedBatch | ScannedRecord[], void>
  /** The current part is either `batch`, which is in `index`, or `records`. */
  private batch: ScannedBatch | undefined
  private records: ScannedRecord[] = []
  private position = 0
  private count = 0

  constructor(relation: Relation, filter: ScanFilter, options: CursorOptions = {}) {
    const { fields = [], needsHeaders = false, isSample = false } = options
    const { chunks = relation.file && recordsOfFile(relation.file.copy) } = options
    const keys = relation.isTable ? undefined : filter.keys
    this.relation = relation
    this.filter = filter
    this.fields = keys === undefined ? fields : [...new Set(['key' as const, ...fields])]
    this.needsHeaders = needsHeaders
    this.isSample = isSample
    this.scan = chunks === undefined ? { relation: relation.name, filter, isSample } : undefined
    this.parts = chunks ?? [].values()
    this.fromTimestamp = filter.fromTimestamp ?? Number.NEGATIVE_INFINITY
    this.keys = keys && new Map()
    for (const key of keys ?? []) {
      this.key.set(Buffer.from(key))
      this.keys?.set(this.key.hash(), [...(this.keys.get(this.key.hash()) ?? []), key])
    }
  }

  /** Whether it has requested the next chunk ahead of need. */
  get isPrefetching(): boolean {
    return this.nextChunk !== undefined
  }

  /** Waits for more records. @returns false at the end of the scan */
  load(): boolean {
    const { scan } = this
    if (scan === undefined) return false
    const { chunks, next } = (this.nextChunk ?? startCall('readScan', { scan }))()
    const isLong = next !== undefined && ++this.chunksRead >= chunksBeforePrefetch
    this.scan = next
    this.nextChunk = isLong ? startCall('readScan', { scan: next }) : undefined
    this.parts = chunks.values().flatMap(chunk => this.partsOf(chunk))
    return chunks.length > 0
  }

  /** @returns false when it is time to {@link load} */
  next(): boolean {
    for (;;) {
      while (this.position === this.count) if (!this.nextPart()) return false
      const { batch, key, keys } = this
      if (batch === undefined) this.moveTo(this.records[this.position++] as ScannedRecord)
      else if (!this.moveInBatch(batch, this.position++)) continue
      if (this.timestamp < this.fromTimestamp) continue
      if (keys === undefined || (key.from >= 0 && keys.get(key.hash())?.includes(key.text())))
        return true
    }
  }

  /** Only with `needsHeaders`. */
  headers(): BatchRecord['headers'] {
    return (this.records[this.position - 1] as ScannedRecord).headers
  }

  /** Like `value`, but a record with an older version of its schema is as it was written. */
  writtenValue(): Slice {
    const written = this.batch === undefined ? this.records[this.position - 1]?.written : undefined
    if (written === undefined) return this.value
    const slice = new Slice()
    slice.set(written)
    return slice
  }

  /** Whether the value was decoded with its schema. */
  isDecoded(): boolean {
    return this.batch === undefined && this.records[this.position - 1]?.isDecoded === true
  }

  /** Whether the value names a schema and was not decoded. */
  isEncoded(): boolean {
    const record = this.batch === undefined ? this.records[this.position - 1] : undefined
    return record !== undefined && !record.isDecoded && schemaIdOf(record, 'value') !== undefined
  }

  private *partsOf(chunk: ScanChunk): Generator<ScannedBatch | ScannedRecord[], void> {
    const batches = chunk.batches ?? []
    let indexed = 0
    for (const batch of this.needsHeaders ? [] : batches) {
      if (!this.index.build(batch.batch) || this.mayHaveSchemas()) break
      indexed++
      yield batch
    }
    const rest = chunk.rows ? chunk : { batches: batches.slice(indexed) }
    const keys = this.keys && new Set(this.filter.keys)
    yield* recordsOfChunk(this.relation, rest, {
      fields: this.fields,
      keys,
      isSample: this.isSample,
    })
  }

  /** In the data, a schema id follows a zero byte. */
  private mayHaveSchemas(): boolean {
    const { body, count, hasSchemaHeaders, ranges } = this.index
    return this.fields.some(field => {
      for (let at = field === 'key' ? 0 : 2; at < 4 * count; at += 4) {
        const from = ranges[at] as number
        if (from !== ranges[at + 1] && body[from] === 0) return true
      }
      return hasSchemaHeaders
    })
  }

  private nextPart(): boolean {
    const part = this.parts.next().value
    if (part === undefined) return false
    this.position = 0
    if (Array.isArray(part)) {
      this.batch = undefined
      this.records = part
      this.count = part.length
      if (part.some(({ headers }) => headers.length > 0)) topicsWithHeaders.add(this.relation.name)
    } else {
      this.batch = part
      this.count = this.index.count
      if (this.index.hasHeaders) topicsWithHeaders.add(this.relation.name)
      this.partition = part.partition
      this.key.bytes = this.value.bytes = this.index.body
    }
    return true
  }

  private moveTo(record: ScannedRecord): void {
    this.key.set(record.key)
    this.value.set(record.value)
    this.partition = record.partition ?? -1
    this.offset = record.offset ?? record.revision ?? -1
    this.timestamp = record.timestamp ?? Number.NaN
  }

  private moveInBatch({ offset, from, to }: ScannedBatch, i: number): boolean {
    const { offsetDeltas, ranges, timestamps } = this.index
    this.key.from = ranges[4 * i] as number
    this.key.to = ranges[4 * i + 1] as number
    this.value.from = ranges[4 * i + 2] as number
    this.value.to = ranges[4 * i + 3] as number
    this.offset = offset + (offsetDeltas[i] as number)
    this.timestamp = timestamps[i] as number
    return this.offset >= from && this.offset < to
  }
}
