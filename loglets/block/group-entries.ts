// Encodes a grouped block (format.ts): the pieces of its entries that have the same key are stored together, so that a
// reader of one key can fetch them alone. The caller chooses the pieces and the keys, which mean nothing here.

import { assert } from '../../wire/assert.ts'
import { type SlicerClock, TimeSlicer } from '../../wire/async/time-slicer.ts'
import type { Entry } from '../contract.ts'
import { entryBytes, entryCrc } from '../entry-size.ts'
import type { BlockStore } from './block-store.ts'
import { encodeDirectory } from './directory.ts'
import { type BlockHeader, crcBytes, encodeHeader } from './format.ts'

/** The bytes of an entry from the end of the previous piece to `end`. */
export interface Piece {
  /** An unsigned 32-bit number. Runs are sorted by it. */
  readonly key: number
  readonly end: number
}

/** Returns the pieces of an entry in order, none of them empty. Any bytes after the last get {@link noKey}. */
export type SplitEntry = (entry: Entry) => readonly Piece[]

export interface EncodedBlock {
  readonly header: BlockHeader
  readonly parts: readonly Uint8Array[]
}

/** For bytes that are read only with their whole entry. */
export const noKey = 0
/** Below this fraction of the target size, one request for a whole block is cheaper than two for a part of it. */
const groupedFractionMin = 1 / 512
/** Smaller buffers are joined, because the store pays for each buffer. */
const copyBelowBytes = 4096
/** Appends wait for the encoding, so it yields less often than background work. */
const sliceLimits = { msMax: 4 }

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
  const runs = new RunBuilder()
  for (const entry of entries) {
    runs.add(entry, split(entry))
    if (slicer.isOver) await slicer.next(signal)
  }
  const runKeys = [...runs.buffers.keys()].sort((a, b) => a - b)
  if (runKeys.filter(key => key !== noKey).length < 2) return undefined
  const entryCrcs = Buffer.allocUnsafe(crcBytes * entries.length)
  for (const [i, entry] of entries.entries()) {
    entryCrcs.writeUInt32BE(entryCrc(entry), crcBytes * i)
    if (slicer.isOver) await slicer.next(signal)
  }
  const stored: Entry[] = []
  const runCrcs: number[] = []
  for (const key of runKeys) {
    const run = joinSmall(runs.buffers.get(key) as Entry)
    stored.push(run)
    runCrcs.push(entryCrc(run))
    if (slicer.isOver) await slicer.next(signal)
  }
  const runOf = new Map(runKeys.map((key, run) => [key, run]))
  const directory = encodeDirectory({
    runKeys,
    runCrcs,
    entryLengths: entries.map(entryBytes),
    pieceRuns: runs.pieceKeys.map(key => runOf.get(key) as number),
    pieceLengths: runs.pieceLengths,
  })
  const header = { ...plain, hasChecksums: true, directoryBytes: directory.length }
  return {
    header,
    parts: [encodeHeader(header), directory, entryCrcs, ...joinSmall(stored.flat())],
  }
}

class RunBuilder {
  readonly buffers = new Map<number, Uint8Array[]>()
  readonly pieceKeys: number[] = []
  readonly pieceLengths: number[] = []

  add(entry: Entry, pieces: readonly Piece[]): void {
    const bytes = entryBytes(entry)
    const rest = pieces.at(-1)?.end === bytes ? [] : [{ key: noKey, end: bytes }]
    let [at, i, bufferStart] = [0, 0, 0]
    for (const { key, end } of pieces.concat(rest)) {
      assert(end > at && end <= bytes && key === key >>> 0, 'the pieces cover their entry', end)
      this.pieceKeys.push(key)
      this.pieceLengths.push(end - at)
      const run = this.runOf(key)
      while (at < end) {
        const buffer = entry[i] as Uint8Array
        const [from, to] = [at - bufferStart, Math.min(buffer.length, end - bufferStart)]
        // A whole buffer may have a cached CRC.
        run.push(to - from === buffer.length ? buffer : buffer.subarray(from, to))
        at = bufferStart + to
        if (to < buffer.length) break
        bufferStart = at
        i++
      }
    }
  }

  private runOf(key: number): Uint8Array[] {
    const run = this.buffers.get(key) ?? []
    if (run.length === 0) this.buffers.set(key, run)
    return run
  }
}

/** Joins each sequence of small buffers. */
function joinSmall(buffers: Entry): Entry {
  const joined: Uint8Array[] = []
  for (let from = 0, to = 1; from < buffers.length; from = to++) {
    const isSmall = (i: number): boolean => (buffers[i]?.length ?? Infinity) < copyBelowBytes
    while (isSmall(from) && isSmall(to)) to++
    joined.push(
      to - from > 1 ? Buffer.concat(buffers.slice(from, to)) : (buffers[from] as Uint8Array),
    )
  }
  return joined
}
