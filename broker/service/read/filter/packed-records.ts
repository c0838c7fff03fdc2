// The records of a batch in one buffer, with random access. Cached as objects, each would cost about 300 bytes, and the
// garbage collector would take longer than decoding.
//
//   record  u32 offset delta · f64 timestamp · field key · field value · u32 headers · (field name · field value)*
//   field   i32 length, or -1 for null · bytes

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { headerName, noHeaders } from '../../../../wire/batches/batch-body.ts'
import { noBytes } from '../../../../wire/batches/body-scan.ts'
import { partitionPoint } from '../../../../wire/binary-search.ts'

const recordOverheadBytes = 24
const headerOverheadBytes = 8
const keyOffset = 12

export class PackedRecords {
  private buffer: Buffer
  private readonly starts: number[] = []
  private end = 0
  /** The byte offset of the next field. */
  private position = 0

  /** The buffer grows if the estimates are too low. It is not from Node's pool, whose slab it would retain. */
  constructor(count: number, bytes: number) {
    this.buffer = Buffer.allocUnsafeSlow(bytes + count * recordOverheadBytes)
  }

  get length(): number {
    return this.starts.length
  }

  get memoryBytes(): number {
    return this.buffer.length + 8 * this.starts.length
  }

  /** Copies a record whose key, value and headers have `bytes` in UTF-8. */
  add({ offsetDelta, timestamp, key, value, headers }: BatchRecord, bytes: number): void {
    const needed = this.end + recordOverheadBytes + bytes + headers.length * headerOverheadBytes
    // Invalid UTF-8 in a name has become longer.
    const nameBytes = headers.reduce((sum, [name]) => sum + 3 * name.length, 0)
    if (needed + nameBytes > this.buffer.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(needed + nameBytes, 2 * this.buffer.length))
      this.buffer.copy(grown, 0, 0, this.end)
      this.buffer = grown
    }
    this.starts.push(this.end)
    this.end = this.buffer.writeDoubleLE(
      timestamp,
      this.buffer.writeUInt32LE(offsetDelta, this.end),
    )
    this.writeField(key)
    this.writeField(value)
    this.end = this.buffer.writeUInt32LE(headers.length, this.end)
    for (const [name, content] of headers) {
      this.writeField(name === '' ? noBytes : Buffer.from(name))
      this.writeField(content)
    }
  }

  /** The index of the first record at or after an offset delta. */
  indexOf(offsetDelta: number): number {
    return partitionPoint(this.starts, start => this.buffer.readUInt32LE(start) < offsetDelta)
  }

  offsetDeltaAt(index: number): number {
    return this.buffer.readUInt32LE(this.starts[index])
  }

  keyAt(index: number): Uint8Array | null {
    this.position = (this.starts[index] as number) + keyOffset
    return this.readField()
  }

  /** The last value of a header, as in Kafka's `lastHeader`. It allocates nothing for the other headers. */
  headerAt(index: number, name: Buffer): Uint8Array | null {
    const { buffer } = this
    let at = this.fieldEnd(this.fieldEnd((this.starts[index] as number) + keyOffset))
    let count = buffer.readUInt32LE(at)
    let found = -1
    for (at += 4; count > 0; count--) {
      const valueAt = this.fieldEnd(at)
      if (hasBytes(buffer, at + 4, valueAt, name)) found = valueAt
      at = this.fieldEnd(valueAt)
    }
    this.position = found
    return found < 0 ? null : this.readField()
  }

  /** Its key, value and header values are views of the buffer. */
  at(index: number): BatchRecord {
    const { buffer } = this
    const start = this.starts[index] as number
    this.position = start + keyOffset
    const [key, value] = [this.readField(), this.readField()]
    const length = buffer.readUInt32LE(this.position)
    this.position += 4
    const readHeader = (): readonly [string, Uint8Array] => [
      headerName(this.readField() as Uint8Array),
      this.readField() as Uint8Array,
    ]
    const headers = length === 0 ? noHeaders : Array.from({ length }, readHeader)
    const [offsetDelta, timestamp] = [buffer.readUInt32LE(start), buffer.readDoubleLE(start + 4)]
    return { offsetDelta, timestamp, key, value, headers }
  }

  private writeField(field: Uint8Array | null): void {
    this.end = this.buffer.writeInt32LE(field?.length ?? -1, this.end)
    if (field === null) return
    this.buffer.set(field, this.end)
    this.end += field.length
  }

  private fieldEnd(at: number): number {
    return at + 4 + Math.max(0, this.buffer.readInt32LE(at))
  }

  private readField(): Uint8Array | null {
    const { buffer } = this
    const length = buffer.readInt32LE(this.position)
    const start = this.position + 4
    this.position = start + Math.max(0, length)
    if (length <= 0) return length < 0 ? null : noBytes
    return new Uint8Array(buffer.buffer, buffer.byteOffset + start, length)
  }
}

/** A call of `Buffer.compare` would cost more than comparing a short name. */
function hasBytes(buffer: Buffer, start: number, end: number, bytes: Buffer): boolean {
  if (end - start !== bytes.length) return false
  for (let i = 0; i < bytes.length; i++) if (buffer[start + i] !== bytes[i]) return false
  return true
}
