// Writes a sorted file (format.ts) from start to end, one window at a time.

import { assert } from '../../../wire/assert.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { putU32 } from '../../../wire/bytes/u64.ts'
import { sortByKeys } from '../../../wire/radix-sort.ts'
import { noKey, type Piece } from '../../pieces.ts'
import type { DiskFile } from '../../ports/ports.ts'
import {
  encodeFileHeader,
  encodeRecordHeader,
  encodeTrailer,
  fileHeaderBytes,
  recordHeaderBytes,
  recordType,
  saltOf,
  sortedFormat,
  trailerBytes,
} from '../format.ts'
import {
  addTable,
  chunkBytesMax,
  chunkField,
  type DirectoryPage,
  encodeSortedIndex,
  encodeWords,
  pageChunksMax,
  pieceHeaderBytes,
  type TableBlock,
} from './format.ts'

const writeBytes = 1 << 20
/** The memory of an entry and of a piece in a window, in addition to their bytes. */
const entryOverheadBytes = 160
const pieceOverheadBytes = 48

/** The entries that are sorted together, and their pieces in log order. */
export class Window {
  readonly entries: Uint8Array[] = []
  readonly positions: number[] = []
  readonly keys: number[] = []
  /** The index of each piece's entry. */
  readonly owners: number[] = []
  readonly ends: number[] = []
  bytes = 0

  get memoryBytes(): number {
    const { bytes, entries, keys } = this
    return bytes + entries.length * entryOverheadBytes + keys.length * pieceOverheadBytes
  }

  add(position: number, entry: Uint8Array, pieces: readonly Piece[]): void {
    let at = 0
    for (const { key, end } of pieces) {
      assert(end > at && end <= entry.length && key === key >>> 0, 'the pieces cover their entry')
      this.addPiece(key, end)
      at = end
    }
    if (at < entry.length) this.addPiece(noKey, entry.length)
    this.entries.push(entry)
    this.positions.push(position)
    this.bytes += entry.length
  }

  startOf(piece: number): number {
    const { ends, owners } = this
    return piece > 0 && owners[piece - 1] === owners[piece] ? (ends[piece - 1] as number) : 0
  }

  lengthOf(piece: number): number {
    return (this.ends[piece] as number) - this.startOf(piece)
  }

  private addPiece(key: number, end: number): void {
    this.keys.push(key)
    this.owners.push(this.entries.length)
    this.ends.push(end)
  }
}

export class SortedWriter {
  private readonly output: Output
  private readonly first: number
  private readonly salt: number
  private readonly blocks: TableBlock[] = []
  /** The directory's rows, in file order. */
  private readonly chunks: (readonly number[])[] = []
  private lastCrc: number

  constructor(file: DiskFile, id: string, first: number) {
    this.output = new Output(file)
    this.first = first
    this.salt = saltOf(id, first)
    this.lastCrc = this.salt
    this.output.take(fileHeaderBytes).set(encodeFileHeader(id, first, sortedFormat))
  }

  async write(window: Window): Promise<void> {
    const { entries, keys } = window
    const pieces = new Int32Array(keys.length).map((_, i) => i)
    const order = sortByKeys(pieces, Float64Array.from(keys))
    const offsets = new Uint32Array(keys.length)
    let at = this.output.end + entries.length * (recordHeaderBytes + 4) + keys.length * 8
    for (const piece of order) {
      offsets[piece] = at + pieceHeaderBytes
      at += pieceHeaderBytes + window.lengthOf(piece)
    }
    for (let entry = 0, piece = 0; entry < entries.length; entry++) {
      piece = this.addTable(window, entry, piece, offsets)
      if (this.output.isFull) await this.output.flush()
    }
    for (let next = 0; next < order.length; ) {
      next = this.addChunk(window, order, next)
      if (this.output.isFull) await this.output.flush()
    }
  }

  /** Writes the directory, the index and the trailer, and pads the file to `bytesMin`. `next` is its end position. */
  async finish(next: number, bytesMin: number): Promise<void> {
    const { output, blocks } = this
    const keyOf = (chunk: readonly number[] | undefined): number => chunk?.[chunkField.key] ?? noKey
    const chunks = this.chunks.sort((a, b) => keyOf(a) - keyOf(b))
    const pages: DirectoryPage[] = []
    for (let i = 0; i < chunks.length; i += pageChunksMax) {
      const rows = chunks.slice(i, i + pageChunksMax)
      const bytes = encodeWords(rows.flat())
      const [firstKey, lastKey] = [keyOf(rows[0]), keyOf(rows.at(-1))]
      pages.push({ firstKey, lastKey, at: output.end, length: bytes.length, crc: crc32(bytes) })
      output.take(bytes.length).set(bytes)
      if (output.isFull) await output.flush()
    }
    const index = encodeSortedIndex({ blocks, pages })
    const indexAtMin = bytesMin - recordHeaderBytes - index.length - trailerBytes
    while (output.end < indexAtMin) {
      output.take(Math.min(writeBytes, indexAtMin - output.end)).fill(0)
      if (output.isFull) await output.flush()
    }
    const indexAt = output.end
    this.addRecord(recordType.sortedIndex, next, index.length, body => body.set(index))
    output.take(trailerBytes).set(encodeTrailer(indexAt))
    await output.flush()
  }

  /** @returns the first piece of the next entry */
  private addTable(window: Window, entry: number, from: number, offsets: Uint32Array): number {
    let to = from
    while (window.owners[to] === entry) to++
    const [position, length] = [window.positions[entry] as number, 4 + 8 * (to - from)]
    addTable(this.blocks, position - this.first, this.output.end, recordHeaderBytes + length)
    this.addRecord(recordType.table, position, length, body => {
      putU32(body, 0, crc32(window.entries[entry] as Uint8Array))
      for (let piece = from, at = 4; piece < to; piece++, at += 8) {
        putU32(body, at, offsets[piece] as number)
        putU32(body, at + 4, window.lengthOf(piece))
      }
    })
    return to
  }

  private addRecord(
    type: number,
    position: number,
    length: number,
    fill: (body: Uint8Array) => void,
  ): void {
    const header = { type, position, watermark: fileHeaderBytes, length, previousCrc: this.lastCrc }
    const record = this.output.take(recordHeaderBytes + length)
    const body = record.subarray(recordHeaderBytes)
    fill(body)
    this.lastCrc = encodeRecordHeader(record, 0, header, [body], this.salt)
  }

  /** Adds the chunk that starts with piece `order[from]`. @returns where the next one starts */
  private addChunk(window: Window, order: Int32Array, from: number): number {
    const { ends, entries, keys, owners, positions } = window
    const key = keys[order[from] as number] as number
    let [to, length] = [from, 0]
    for (; to < order.length && keys[order[to] as number] === key; to++) {
      const bytes = pieceHeaderBytes + window.lengthOf(order[to] as number)
      if (length > 0 && length + bytes > chunkBytesMax) break
      length += bytes
    }
    const chunkAt = this.output.end
    const chunk = this.output.take(length)
    let [position, end] = [0, 0]
    for (let i = from, at = 0; i < to; i++) {
      const piece = order[i] as number
      const owner = owners[piece] as number
      const start = window.startOf(piece)
      position = (positions[owner] as number) - this.first
      end = ends[piece] as number
      putU32(chunk, at, position)
      putU32(chunk, at + 4, end)
      putU32(chunk, at + 8, end - start)
      chunk.set((entries[owner] as Uint8Array).subarray(start, end), at + pieceHeaderBytes)
      at += pieceHeaderBytes + end - start
    }
    if (key !== noKey) this.chunks.push([key, position, end, chunkAt, length, crc32(chunk)])
    return to
  }
}

/** Buffers consecutive writes. A buffer that was written is not used again, so a thread may transfer it. */
class Output {
  /** The size of the file, including what is buffered. */
  end = 0
  private readonly file: DiskFile
  private full: Uint8Array[] = []
  private buffer = new Uint8Array()
  private used = 0
  private written = 0

  constructor(file: DiskFile) {
    this.file = file
  }

  get isFull(): boolean {
    return this.end - this.written >= writeBytes
  }

  /** The next bytes of the file, which the caller fills before it flushes. */
  take(length: number): Uint8Array {
    if (this.used + length > this.buffer.length) {
      this.endBuffer()
      const { buffer } = Buffer.allocUnsafeSlow(Math.max(length, writeBytes + chunkBytesMax))
      this.buffer = new Uint8Array(buffer)
    }
    this.end += length
    this.used += length
    assert(this.end < 2 ** 32, 'the offsets of a sorted file fit in 32 bits')
    return this.buffer.subarray(this.used - length, this.used)
  }

  async flush(): Promise<void> {
    this.endBuffer()
    const { full, written } = this
    this.full = []
    this.written = this.end
    await this.file.write(full, written)
  }

  private endBuffer(): void {
    if (this.used > 0) this.full.push(this.buffer.subarray(0, this.used))
    this.buffer = new Uint8Array()
    this.used = 0
  }
}
