// The stored form of the batch index. A row holds consecutive entries of one partition, and its key has the first one's
// base offset. From `compactStateLevel` on, a row is a block of about a hundred entries, in which each field is a
// varint relative to the previous entry:
//
//   0xff, then per entry:
//   count and flags  [hole before it]  [span − count]  Δ lsn  [Δ effect LSN]  start  Δ length  Δ time  Δ max time
//
// Below that level, a row is a single entry of fixed size. A store can have both kinds.

import { getU32, putU32, putU64, readU64 } from '../../wire/bytes/u64.ts'
import { VarintReader, VarintWriter } from '../../wire/bytes/varint-buffer.ts'
import { rowBytes, rowCopy } from './row-bytes.ts'
import { endOf, type IndexEntry } from './topics.ts'

/** An encoded row, and the base offset for its key. */
export type IndexRow = readonly [base: number, value: Uint8Array]

/** A single entry starts with the top byte of a safe integer, which is 0. */
const blockMarker = Uint8Array.of(0xff)
/** Four blocks with their keys fill an LMDB page of 4 KiB. */
const blockBytesMax = 984
const singleEntryBytes = 52

const flags = { hasHole: 1, isSparse: 2, isMoved: 4 } as const
const flagValues = 8

const writer = new VarintWriter()

export function isBlock(value: Uint8Array): boolean {
  return value[0] === blockMarker[0]
}

/** Packs entries, which must be in offset order, into full blocks. */
export function* encodeBlocks(entries: readonly IndexEntry[]): Generator<IndexRow> {
  for (let i = 0; i < entries.length; ) {
    const { base } = entries[i] as IndexEntry
    writer.truncate()
    writer.raw(blockMarker)
    for (let previous = origin(base); i < entries.length; i++) {
      const entry = entries[i] as IndexEntry
      const { length } = writer
      writeEntry(entry, previous)
      previous = entry
      if (writer.length <= blockBytesMax) continue
      writer.truncate(length)
      break
    }
    yield [base, rowCopy(writer.bytes)]
  }
}

/**
 * One row per entry:
 *
 *   0 u64 lsn  8 u32 start  12 u32 length  16 u32 count  20 u64 span
 *   28 u64 effect LSN  36 u64 timestamp  44 u64 max timestamp
 */
export function* encodeSingles(entries: readonly IndexEntry[]): Generator<IndexRow> {
  for (const entry of entries) {
    const bytes = rowBytes(singleEntryBytes)
    putU64(bytes, 0, entry.lsn)
    putU32(bytes, 8, entry.start)
    putU32(bytes, 12, entry.length)
    putU32(bytes, 16, entry.count)
    putU64(bytes, 20, entry.span)
    putU64(bytes, 28, entry.effectLsn)
    putU64(bytes, 36, entry.timestamp)
    putU64(bytes, 44, entry.maxTimestamp)
    yield [entry.base, bytes]
  }
}

/** Decodes a row of either kind. It has at least one entry. */
export function decodeIndexRow(base: number, value: Uint8Array): IndexEntry[] {
  if (!isBlock(value)) return [decodeSingle(base, value)]
  const entries: IndexEntry[] = []
  const reader = new VarintReader(value, blockMarker.length)
  for (let entry = origin(base); !reader.isDone; ) {
    entry = readEntry(reader, entry)
    entries.push(entry)
  }
  return entries
}

/** The predecessor of a block's first entry. */
function origin(base: number): IndexEntry {
  const zeros = { lsn: 0, start: 0, length: 0, effectLsn: 0, timestamp: 0, maxTimestamp: 0 }
  return { base, span: 0, count: 0, ...zeros }
}

function writeEntry(entry: IndexEntry, previous: IndexEntry): void {
  const { count, effectLsn, lsn, span } = entry
  const hole = entry.base - endOf(previous)
  writer.unsigned(
    count * flagValues +
      (hole === 0 ? 0 : flags.hasHole) +
      (span === count ? 0 : flags.isSparse) +
      (effectLsn === lsn ? 0 : flags.isMoved),
  )
  if (hole !== 0) writer.unsigned(hole)
  if (span !== count) writer.signed(span - count)
  writer.signed(lsn - previous.lsn)
  if (effectLsn !== lsn) writer.signed(effectLsn - previous.effectLsn)
  writer.unsigned(entry.start)
  writer.signed(entry.length - previous.length)
  writer.signed(safeTime(entry.timestamp) - safeTime(previous.timestamp))
  writer.signed(safeTime(entry.maxTimestamp) - safeTime(previous.maxTimestamp))
}

function readEntry(reader: VarintReader, previous: IndexEntry): IndexEntry {
  const head = reader.unsigned()
  const count = Math.floor(head / flagValues)
  const base = endOf(previous) + (head & flags.hasHole ? reader.unsigned() : 0)
  const span = count + (head & flags.isSparse ? reader.signed() : 0)
  const lsn = previous.lsn + reader.signed()
  const effectLsn = head & flags.isMoved ? previous.effectLsn + reader.signed() : lsn
  return {
    base,
    span,
    count,
    lsn,
    start: reader.unsigned(),
    length: previous.length + reader.signed(),
    effectLsn,
    timestamp: previous.timestamp + reader.signed(),
    maxTimestamp: previous.maxTimestamp + reader.signed(),
  }
}

/** A Kafka producer can send any int64 as a timestamp. */
function safeTime(ms: number): number {
  return Math.min(Math.floor(ms), Number.MAX_SAFE_INTEGER)
}

function decodeSingle(base: number, value: Uint8Array): IndexEntry {
  return {
    base,
    span: readU64(value, 20),
    count: getU32(value, 16),
    lsn: readU64(value, 0),
    start: getU32(value, 8),
    length: getU32(value, 12),
    effectLsn: readU64(value, 28),
    timestamp: readU64(value, 36),
    maxTimestamp: readU64(value, 44),
  }
}
