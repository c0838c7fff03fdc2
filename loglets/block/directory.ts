// The directory of a grouped block (format.ts), which maps the bytes of its entries to the runs that store them.
//
//   entries   | a  b  c | b  a | c  a  b |        pieces, each with a key
//   runs      | a  a  a | b  b  b | c  c |        one for each key, in key order
//
//   directory   DEFLATE of the columns | CRC-32 of the compressed bytes
//   columns     runs | pieces | run keys | run CRCs | entry lengths | the run of each piece | piece lengths
//
// The columns are 32-bit numbers, stored as four byte planes: first the lowest byte of every number, and so on. A piece
// then compresses to one or two bytes.

import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { partitionPoint } from '../../wire/binary-search.ts'
import { crc32 } from '../../wire/bytes/crc32.ts'
import type { ByteRange } from './block-store.ts'
import { asBuffer, crcBytes, endsWithCrc } from './format.ts'

export interface DirectoryColumns {
  /** Ascending. */
  readonly runKeys: readonly number[]
  readonly runCrcs: readonly number[]
  readonly entryLengths: readonly number[]
  /** In log order, like the lengths. */
  readonly pieceRuns: readonly number[]
  readonly pieceLengths: readonly number[]
}

export function encodeDirectory(columns: DirectoryColumns): Uint8Array {
  const { runKeys, runCrcs, entryLengths, pieceRuns, pieceLengths } = columns
  const words = [runKeys.length, pieceRuns.length].concat(
    runKeys,
    runCrcs,
    entryLengths,
    pieceRuns,
    pieceLengths,
  )
  const planes = new Uint8Array(4 * words.length)
  for (let i = 0; i < words.length; i++)
    for (let plane = 0; plane < 4; plane++)
      planes[plane * words.length + i] = (words[i] as number) >>> (8 * plane)
  const compressed = deflateRawSync(planes, { level: 1 })
  const bytes = Buffer.concat([compressed], compressed.length + crcBytes)
  bytes.writeUInt32BE(crc32(compressed), compressed.length)
  return bytes
}

/** An *offset* counts the bytes of the block's entries in log order. Ranges of runs are relative to the first run. */
export class Directory {
  /** All of its memory, in a form that the part cache can hold. */
  readonly table: Uint8Array
  private readonly runKeys: Uint32Array
  private readonly runCrcs: Uint32Array
  private readonly runEnds: Uint32Array
  private readonly entryEnds: Uint32Array
  private readonly pieceRuns: Uint32Array
  private readonly pieceEnds: Uint32Array
  /** Where each piece starts in its run. */
  private readonly pieceStarts: Uint32Array

  /** @param table that of another directory */
  constructor(table: Uint8Array) {
    const words = new Uint32Array(table.buffer, table.byteOffset, table.length / 4)
    const [runs = 0, pieces = 0, entries = 0] = words
    let at = 3
    const column = (length: number): Uint32Array => {
      at += length
      return words.subarray(at - length, at)
    }
    this.table = table
    this.runKeys = column(runs)
    this.runCrcs = column(runs)
    this.entryEnds = column(entries)
    this.pieceRuns = column(pieces)
    this.pieceEnds = column(pieces)
    this.pieceStarts = column(pieces)
    this.runEnds = column(runs)
  }

  /** Decodes the directory of a block with so many entries. Undefined if it is corrupt. */
  static decode(encoded: Uint8Array, entries: number): Directory | undefined {
    if (encoded.length <= crcBytes || !endsWithCrc(asBuffer(encoded))) return undefined
    const planes = inflateRawSync(encoded.subarray(0, -crcBytes))
    const count = planes.length / 4
    const word = (i: number): number =>
      (planes[i] as number) |
      ((planes[count + i] as number) << 8) |
      ((planes[2 * count + i] as number) << 16) |
      ((planes[3 * count + i] as number) << 24)
    const [runs, pieces] = [word(0), word(1)]
    if (count !== 2 + 2 * runs + entries + 2 * pieces) return undefined
    const words = new Uint32Array(1 + count + pieces + runs)
    words.set([runs, pieces, entries])
    for (let i = 2; i < count; i++) words[i + 1] = word(i)
    const directory = new Directory(new Uint8Array(words.buffer))
    const { entryEnds, pieceRuns, pieceEnds, pieceStarts, runEnds } = directory
    // So far, the columns of ends hold lengths.
    for (let i = 0; i < pieces; i++) {
      const run = pieceRuns[i] as number
      pieceStarts[i] = runEnds[run] as number
      runEnds[run] = (runEnds[run] as number) + (pieceEnds[i] as number)
    }
    for (const lengths of [entryEnds, pieceEnds, runEnds]) accumulate(lengths)
    return directory
  }

  /** The offsets at which entry `i` begins and ends. */
  bounds(i: number): readonly [number, number] {
    return [endBefore(this.entryEnds, i), this.entryEnds[i] as number]
  }

  keyOf(run: number): number {
    return this.runKeys[run] as number
  }

  findRun(key: number): number | undefined {
    const run = partitionPoint(this.runKeys, other => other < key)
    return this.runKeys[run] === key ? run : undefined
  }

  rangeOf(run: number): ByteRange {
    return { from: endBefore(this.runEnds, run), to: this.runEnds[run] as number }
  }

  isIntact(run: number, bytes: Uint8Array): boolean {
    return crc32(bytes) === this.runCrcs[run]
  }

  /** The piece of entry `i` that contains the slice and ends with it; -1 if there is none. */
  findPiece(i: number, start: number, length: number): number {
    const { entryEnds, pieceEnds } = this
    const from = endBefore(entryEnds, i) + start
    const piece = this.pieceAt(from)
    const isInEntry = from + length <= (entryEnds[i] as number)
    return isInEntry && pieceEnds[piece] === from + length ? piece : -1
  }

  runOf(piece: number): number {
    return this.pieceRuns[piece] as number
  }

  endInRun(piece: number): number {
    const length = (this.pieceEnds[piece] as number) - endBefore(this.pieceEnds, piece)
    return (this.pieceStarts[piece] as number) + length
  }

  /** Adds the runs that hold the offsets `[from, to)` to `runs`. */
  addRuns(from: number, to: number, runs: Set<number>): void {
    for (let i = this.pieceAt(from), at = from; at < to; at = this.pieceEnds[i++] as number)
      runs.add(this.pieceRuns[i] as number)
  }

  /** Fills `target` with the bytes from offset `from` on. False if a run is missing or too short. */
  copy(from: number, target: Uint8Array, runs: readonly (Uint8Array | undefined)[]): boolean {
    const { pieceRuns, pieceEnds, pieceStarts } = this
    for (let i = this.pieceAt(from), copied = 0; copied < target.length; i++) {
      const run = runs[pieceRuns[i] as number]
      const start = (pieceStarts[i] as number) + from + copied - endBefore(pieceEnds, i)
      const length = Math.min((pieceEnds[i] as number) - from, target.length) - copied
      if (run === undefined || start + length > run.length) return false
      target.set(new Uint8Array(run.buffer, run.byteOffset + start, length), copied)
      copied += length
    }
    return true
  }

  /** Views of all runs, from the bytes that start with the first. */
  splitRuns(bytes: Uint8Array): readonly Uint8Array[] {
    return Array.from(this.runEnds, (end, run) => bytes.subarray(endBefore(this.runEnds, run), end))
  }

  private pieceAt(offset: number): number {
    return partitionPoint(this.pieceEnds, end => end <= offset)
  }
}

const endBefore = (ends: Uint32Array, i: number): number => (i === 0 ? 0 : (ends[i - 1] as number))

/** Turns lengths into ends. */
function accumulate(column: Uint32Array): void {
  for (let i = 1; i < column.length; i++)
    column[i] = (column[i] as number) + (column[i - 1] as number)
}
