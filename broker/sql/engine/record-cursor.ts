// Moves over the records of a scan, and skips those that its filter excludes.

import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { hasSchema, type RecordField } from '../../../wire/schemas.ts'
import type { Relation, ScanFilter } from '../messages.ts'
import { recordsOf, type ScannedRecord } from './records.ts'

/** The bytes `[from, to)` of a key or value. `from` is -1 for null. */
export class Slice {
  bytes: Buffer = Buffer.alloc(0)
  from = -1
  to = -1
  private buffer: ArrayBufferLike | undefined

  set(view: Uint8Array | null): void {
    this.from = view === null ? -1 : view.byteOffset
    if (view === null) return
    this.to = this.from + view.length
    if (view.buffer === this.buffer) return
    this.buffer = view.buffer
    this.bytes = Buffer.from(view.buffer)
  }
}

export class RecordCursor {
  readonly key = new Slice()
  readonly value = new Slice()
  /** These are -1 where a record has none. A row's offset is its revision. */
  partition = -1
  offset = -1
  timestamp = -1
  private readonly chunks: Iterator<ScannedRecord[], void>
  private readonly keys: ReadonlySet<string> | undefined
  private readonly fromTimestamp: number
  private records: ScannedRecord[] = []
  private index = 0

  /** `fields` are decoded with their schemas. */
  constructor(
    relation: Relation,
    filter: ScanFilter,
    fields: readonly RecordField[],
    chunks?: Iterator<ScannedRecord[], void>,
  ) {
    const keys = relation.isTable ? undefined : filter.keys
    this.chunks =
      chunks ?? recordsOf(relation, filter, { fields: keys ? ['key', ...fields] : fields })
    this.keys = keys && new Set(keys)
    this.fromTimestamp = filter.fromTimestamp ?? 0
  }

  /** Waits for more records. @returns false at the end of the scan */
  load(): boolean {
    const { done, value } = this.chunks.next()
    this.records = value ?? []
    this.index = 0
    return done !== true
  }

  /** @returns false when it is time to {@link load} */
  next(): boolean {
    while (this.index < this.records.length) {
      const record = this.records[this.index++] as ScannedRecord
      this.timestamp = record.timestamp ?? -1
      if (this.timestamp >= 0 && this.timestamp < this.fromTimestamp) continue
      const { key } = this
      key.set(record.key)
      if (
        this.keys &&
        (key.from < 0 || !this.keys.has(key.bytes.toString('utf8', key.from, key.to)))
      )
        continue
      this.value.set(record.value)
      this.partition = record.partition ?? -1
      this.offset = record.offset ?? record.revision ?? -1
      return true
    }
    return false
  }

  headers(): BatchRecord['headers'] {
    return (this.records[this.index - 1] as ScannedRecord).headers
  }

  /** Whether the value names a schema and was not decoded. */
  isEncoded(): boolean {
    const record = this.records[this.index - 1] as ScannedRecord
    return record.isDecoded !== true && hasSchema({ ...record, key: null })
  }
}
