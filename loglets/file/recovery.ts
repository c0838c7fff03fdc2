// Recovers the last segment file: separates durable records, corruption and torn writes (architecture.md 4.4 "file").
//
//   file   |-- header --|---- records known durable ----W---- suffix ----|-- torn --|
//
// W is the highest watermark in any intact record header; that record's body may be corrupt, since a watermark
// describes earlier bytes. Below W, an invalid range is corruption: its positions are lost, and it is never truncated.
// At or past W, the first invalid range is a torn write. As far as can be known, it and everything after it were never
// acked, so they are truncated. The intact records between W and that point may exist only in the page cache, so the
// caller rewrites them. Memory use is bounded by the data past W, which is what was written during two syncs.

import type { DiskFile } from '../ports/ports.ts'
import { fileHeaderBytes, type RecordHeader, recordHeaderBytes, recordType } from './format.ts'
import { scanRecords } from './scan.ts'
import { SparseIndex } from './sparse-index.ts'

export interface CorruptRange {
  /** Positions `[from, to)`. */
  readonly from: number
  readonly to: number
  readonly detail: string
}

export interface SuffixRecord {
  readonly type: number
  readonly position: number
  readonly body: Uint8Array
  /** Its place in the file; absent for a record that {@link withLostTail} has added. */
  readonly stored?: { readonly at: number; readonly end: number; readonly crc: number }
}

export interface RecoveryResult {
  /** Position after the last intact record, including the suffix. */
  readonly next: number
  readonly sealed: boolean
  /** File offset up to which the content is known to be durable; the file is truncated here. */
  readonly durableEnd: number
  /** True if a watermark record covers all of it; otherwise the caller writes one after truncating. */
  readonly hasWatermark: boolean
  /** CRC of the last record before `durableEnd`. */
  readonly lastCrc: number
  /** Position of the first record of the suffix; `next` when there is none. */
  readonly suffixStart: number
  readonly suffix: readonly SuffixRecord[]
  readonly corruptRanges: readonly CorruptRange[]
  /** Index of the part below `durableEnd`. */
  readonly index: SparseIndex
  /** Entries follow the last watermark record, so more may have been written than the file holds now. */
  readonly hasEntriesAfterWatermark: boolean
  /** Set if a cut record says that acked entries from here on are lost. */
  readonly lostFrom: number | undefined
}

interface IntactRecord {
  readonly kind: 'whole'
  readonly at: number
  readonly end: number
  readonly header: RecordHeader
}

interface InvalidRange {
  readonly kind: 'problem'
  readonly at: number
  /** Where it ends, if a header at the expected offset says so. */
  readonly end: number
  readonly from: number
  /** Position at which valid records resume; undefined until it is known. */
  to: number | undefined
  readonly detail: string
}

/** Scans the whole file without changing it. See format.ts for `salt`. */
export async function recoverFile(
  file: DiskFile,
  first: number,
  salt: number,
): Promise<RecoveryResult> {
  const size = await file.size()
  const durable = new DurablePrefix(first, salt)
  const unconfirmed: (IntactRecord | InvalidRange)[] = []
  let watermark = fileHeaderBytes
  let expected = first
  /** CRC of the previous record; undefined after an invalid range, where the CRC chain cannot be followed. */
  let crc: number | undefined = salt
  let open: InvalidRange | undefined
  let hasEntriesAfterWatermark = false
  let lostFrom: number | undefined
  const addInvalid = (at: number, end: number, to: number | undefined, detail: string): void => {
    const found: InvalidRange = { kind: 'problem', at, end, from: expected, to, detail }
    unconfirmed.push(found)
    open = to === undefined ? found : undefined
    crc = undefined
  }
  for await (const item of scanRecords(file, fileHeaderBytes, size, salt)) {
    if (item.kind === 'bad') {
      addInvalid(item.from, item.from, undefined, `no record at byte ${item.from}`)
      continue
    }
    const { at, header, isIntact, end } = item
    const detail = mismatch(at, header, expected, crc)
    if (detail !== undefined) {
      addInvalid(at, at, undefined, `record at byte ${at}: ${detail}`)
      continue
    }
    if (open !== undefined) open.to = header.position
    open = undefined
    if (isIntact) {
      unconfirmed.push({ kind: 'whole', at, end, header })
      if (isContent(header.type)) hasEntriesAfterWatermark = true
      else if (header.type === recordType.watermark) hasEntriesAfterWatermark = false
      if (header.type === recordType.cut) lostFrom = expected
      expected = nextOf(header)
      crc = header.crc
    } else {
      addInvalid(at, end, nextOf(header), `record at byte ${at}: its bytes do not match their CRC`)
      expected = nextOf(header)
    }
    watermark = Math.max(watermark, header.watermark)
    // The queue stays short: every record carries the end of the last sync before it.
    for (let old = unconfirmed[0]; old !== undefined && old.at < watermark; old = unconfirmed[0]) {
      durable.add(old)
      unconfirmed.shift()
    }
  }
  return {
    ...(await classifyTail(file, durable, unconfirmed, watermark)),
    hasEntriesAfterWatermark,
    lostFrom,
  }
}

const nextOf = (header: RecordHeader): number =>
  header.position + (header.type === recordType.data ? 1 : 0)

/** Why the record does not continue the previous one; undefined if it does. */
function mismatch(
  at: number,
  header: RecordHeader,
  expected: number,
  crc: number | undefined,
): string | undefined {
  const { type, position, previousCrc, watermark } = header
  if (watermark > at) return `its watermark ${watermark} is past its own offset`
  // After an invalid range, positions must still increase.
  if (crc === undefined) return position < expected ? `duplicate position ${position}` : undefined
  if (previousCrc !== crc) return 'it does not follow the previous record'
  const isJump = type === recordType.skip || type === recordType.cut
  const follows = isJump ? position >= expected : position === expected
  return follows ? undefined : `position ${position}, expected ${expected}`
}

/** Collects the records below the watermark, in order. */
class DurablePrefix {
  next: number
  lastCrc: number
  /** File offset after the last record. */
  end = fileHeaderBytes
  sealed = false
  readonly index = new SparseIndex()
  readonly corruptRanges: CorruptRange[] = []

  constructor(first: number, salt: number) {
    this.next = first
    this.lastCrc = salt
  }

  add(item: IntactRecord | InvalidRange): void {
    this.end = Math.max(this.end, item.end)
    if (item.kind === 'problem') {
      const { from, to, detail } = item
      if (to === undefined || to <= from) return
      this.corruptRanges.push({ from, to, detail })
      this.next = to
      return
    }
    const { at, header } = item
    this.next = nextOf(header)
    this.lastCrc = header.crc
    if (header.type === recordType.seal) this.sealed = true
    if (header.type === recordType.data) this.index.add(header.position, at, header.length)
  }
}

async function classifyTail(
  file: DiskFile,
  durable: DurablePrefix,
  unconfirmed: readonly (IntactRecord | InvalidRange)[],
  watermark: number,
): Promise<Omit<RecoveryResult, 'hasEntriesAfterWatermark' | 'lostFrom'>> {
  const tornIndex = unconfirmed.findIndex(item => item.kind === 'problem')
  const after = (
    tornIndex < 0 ? unconfirmed : unconfirmed.slice(0, tornIndex)
  ) as readonly IntactRecord[]
  const { next, sealed, corruptRanges, index } = durable
  const common = { corruptRanges, index }
  // The watermark is normally the end of a record. If bytes were inserted before it, do not split a durable record.
  const prefixEnd = Math.max(watermark, durable.end)
  const content = after.filter(({ header }) => isContent(header.type))
  const last = after.at(-1)
  if (content.length === 0) {
    // Watermark records carry no entries, so they may stay even though no later record covers them, or zeros follow.
    const hasWatermark =
      (tornIndex < 0 || last !== undefined) &&
      after.every(({ header }) => header.type === recordType.watermark)
    const durableEnd = hasWatermark && last !== undefined ? last.end : prefixEnd
    const lastCrc = hasWatermark && last !== undefined ? last.header.crc : durable.lastCrc
    return {
      ...common,
      next,
      sealed,
      durableEnd,
      hasWatermark,
      lastCrc,
      suffixStart: next,
      suffix: [],
    }
  }
  const suffix: SuffixRecord[] = []
  for (const { at, end, header } of content)
    suffix.push({
      type: header.type,
      position: header.position,
      body: await file.read(at + recordHeaderBytes, header.length),
      stored: { at, end, crc: header.crc },
    })
  return {
    ...common,
    next: nextOf((content.at(-1) as IntactRecord).header),
    sealed: sealed || content.some(({ header }) => header.type === recordType.seal),
    durableEnd: prefixEnd,
    hasWatermark: false,
    lastCrc: durable.lastCrc,
    suffixStart: (suffix[0] as SuffixRecord).position,
    suffix,
  }
}

const isContent = (type: number): boolean =>
  type !== recordType.watermark && type !== recordType.index

/**
 * The result for a file whose last acked entries may be lost: skips `positions` more positions, the most that may have
 * been acked, and seals the loglet. It must be written atomically with the rest, so that no later recovery mistakes the
 * file for complete.
 */
export function withLostTail(found: RecoveryResult, positions: number): RecoveryResult {
  const next = found.next + positions
  const body = new Uint8Array(0)
  return {
    ...found,
    next,
    sealed: true,
    hasWatermark: false,
    suffix: [
      ...found.suffix,
      { type: recordType.cut, position: next, body },
      { type: recordType.seal, position: next, body },
    ],
    lostFrom: found.next,
  }
}
