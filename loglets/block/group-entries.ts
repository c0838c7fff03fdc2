// Encodes a grouped block (format.ts), which stores the pieces with the same key together (../pieces.ts).

import { assert } from '../../wire/assert.ts'
import { type SlicerClock, TimeSlicer } from '../../wire/async/time-slice.ts'
import { joinAdjacent } from '../../wire/bytes/join-bytes.ts'
import type { Entry } from '../contract.ts'
import { entryBytes, entryCrc } from '../entry-size.ts'
import { noKey, type Piece, type SplitEntry } from '../pieces.ts'
import type { BlockStore } from './block-store.ts'
import { encodeDirectory } from './directory.ts'
import { type BlockHeader, crcBytes, encodeHeader } from './format.ts'

export interface EncodedBlock {
  readonly header: BlockHeader
  readonly parts: readonly Uint8Array[]
}

/** Below this fraction of the target size, one request for a whole block is cheaper than two for a part of it. */
const groupedFractionMin = 1 / 512
/** Smaller pieces are copied, because the store pays for each buffer. */
const copyBelowBytes = 4096
/**
 * About 5 ms, if a pass over a piece or over `bytesPerCost` costs 1. Appends wait for the encoding, and each yield adds
 * a whole event loop iteration to their latency. So most blocks take one slice, however busy the machine is.
 */
const sliceLimits = { msMax: Infinity, costMax: 16_384 }
const bytesPerCost = 2048
const noBytes = new Uint8Array()

export const isWorthGrouping = (bytes: number, { blockBytes }: BlockStore): boolean =>
  bytes >= blockBytes * groupedFractionMin

/** Undefined if the entries have fewer than two keys. Large pieces are not copied. @throws the signal's reason */
export async function groupEntries(
  plain: BlockHeader,
  entries: readonly Entry[],
  split: SplitEntry,
  clock: SlicerClock,
  signal: AbortSignal,
): Promise<EncodedBlock | undefined> {
  const slicer = new TimeSlicer(clock, sliceLimits)
  const pieces = new PieceList()
  for (const entry of entries) {
    const found = split(entry)
    pieces.add(found, entryBytes(entry))
    if (slicer.step(1 + found.length)) await slicer.next(signal)
  }
  const runs = [...pieces.runsByKey.values()].sort((a, b) => a.key - b.key)
  if (runs.filter(({ key }) => key !== noKey).length < 2) return undefined
  const copies = Buffer.allocUnsafeSlow(runs.reduce((sum, run) => sum + run.copiedBytes, 0))
  for (let i = 0, at = 0; i < runs.length; at += (runs[i++] as Run).copiedBytes)
    (runs[i] as Run).start(i, copies, at)
  const entryCrcs = Buffer.allocUnsafe(crcBytes * entries.length)
  for (const [i, entry] of entries.entries()) {
    entryCrcs.writeUInt32BE(entryCrc(entry), crcBytes * i)
    const count = pieces.distribute(entry)
    if (slicer.step(count + entryBytes(entry) / bytesPerCost)) await slicer.next(signal)
  }
  const runCrcs: number[] = []
  for (const run of runs) {
    runCrcs.push(entryCrc(run.finish()))
    if (slicer.step(entryBytes(run.buffers) / bytesPerCost)) await slicer.next(signal)
  }
  const directory = encodeDirectory({
    runKeys: runs.map(({ key }) => key),
    runCrcs,
    entryLengths: entries.map(entryBytes),
    pieceRuns: pieces.runs.map(({ index }) => index),
    pieceLengths: pieces.lengths,
  })
  const header = { ...plain, hasChecksums: true, directoryBytes: directory.length }
  const stored = joinAdjacent(runs.flatMap(({ buffers }) => buffers))
  return { header, parts: [encodeHeader(header), directory, entryCrcs, ...stored] }
}

/** The pieces of a block in log order. All entries are added first, and then distributed in the same order. */
class PieceList {
  readonly runsByKey = new Map<number, Run>()
  readonly runs: Run[] = []
  readonly lengths: number[] = []
  private next = 0

  add(pieces: readonly Piece[], bytes: number): void {
    let at = 0
    for (const { key, end } of pieces) {
      assert(end > at && end <= bytes && key === key >>> 0, 'the pieces cover their entry', end)
      this.addPiece(key, end - at)
      at = end
    }
    if (at < bytes) this.addPiece(noKey, bytes - at)
  }

  /** Writes the entry's pieces to their runs, and returns their number. */
  distribute(entry: Entry): number {
    const first = this.next
    let left = 0
    for (const buffer of entry) {
      const { buffer: memory, byteOffset, length } = buffer
      for (let from = 0; from < length; ) {
        if (left === 0) left = this.lengths[this.next++] as number
        const bytes = Math.min(left, length - from)
        // A whole buffer may have a cached CRC.
        const view = bytes === length ? buffer : new Uint8Array(memory, byteOffset + from, bytes)
        const run = this.runs[this.next - 1] as Run
        if ((this.lengths[this.next - 1] as number) < copyBelowBytes) run.copy(view)
        else run.refer(view)
        from += bytes
        left -= bytes
      }
    }
    return this.next - first
  }

  private addPiece(key: number, length: number): void {
    let run = this.runsByKey.get(key)
    if (run === undefined) this.runsByKey.set(key, (run = new Run(key)))
    if (length < copyBelowBytes) run.copiedBytes += length
    this.runs.push(run)
    this.lengths.push(length)
  }
}

/** Its small pieces are copied to its own range of a buffer that all runs share. */
class Run {
  readonly key: number
  readonly buffers: Uint8Array[] = []
  index = 0
  copiedBytes = 0
  private copies: Uint8Array = noBytes
  /** `[from, to)` of the copies is not in `buffers` yet. */
  private from = 0
  private to = 0

  constructor(key: number) {
    this.key = key
  }

  start(index: number, copies: Uint8Array, at: number): void {
    this.index = index
    this.copies = copies
    this.from = at
    this.to = at
  }

  copy(bytes: Uint8Array): void {
    this.copies.set(bytes, this.to)
    this.to += bytes.length
  }

  refer(bytes: Uint8Array): void {
    this.finish()
    this.buffers.push(bytes)
  }

  finish(): Entry {
    if (this.to > this.from) this.buffers.push(this.copies.subarray(this.from, this.to))
    this.from = this.to
    return this.buffers
  }
}
