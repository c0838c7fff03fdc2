// Applies the result of recovery.ts: truncates the newest file to its durable part. Intact records after that part move
// to a new file, which is complete and durable under its final name before the old one is truncated. A crash in between
// leaves both files, and the name of the new one gives the position at which it takes over. If the disk has no
// space for the copy, the records are rewritten in place.

import type { Disk } from '../ports/ports.ts'
import type { AppendPoint } from './appender.ts'
import {
  encodeFileHeader,
  encodeRecordHeader,
  fileHeaderBytes,
  recordHeaderBytes,
  recordType,
  saltOf,
} from './format.ts'
import type { RecoveryResult } from './recovery.ts'
import { isNoSpace, segmentName, writeWatermark } from './segment-create.ts'
import { SegmentFile } from './segment-file.ts'
import { SparseIndex } from './sparse-index.ts'

const rewriteChunkBytes = 1 << 20

/** Updates `segments`, and returns where appending resumes. */
export async function repairNewestFile(
  disk: Disk,
  directory: string,
  id: string,
  segments: SegmentFile[],
  found: RecoveryResult,
): Promise<AppendPoint> {
  const last = segments.at(-1) as SegmentFile
  const { next, suffix, suffixStart, durableEnd } = found
  if (suffix.length === 0) {
    await truncateAndSync(last, durableEnd)
    return ensureWatermark(last, found)
  }
  const path = `${directory}/${segmentName(suffixStart)}`
  const written = await writeSuffix(disk, `${path}.tmp`, id, suffixStart, found).catch(
    (error: unknown) => {
      if (!isNoSpace(error) || suffix[0]?.stored === undefined) throw error
    },
  )
  if (written === undefined) {
    await disk.remove(`${path}.tmp`)
    return repairNewestFile(disk, directory, id, segments, await rewriteInPlace(last, found))
  }
  if (suffixStart === last.first) await last.release()
  await disk.rename(`${path}.tmp`, path)
  await disk.syncDir(directory)
  if (suffixStart === last.first) segments.pop()
  else await truncateAndSync(last, durableEnd)
  const segment = new SegmentFile(disk, path, id, suffixStart)
  segments.push(segment)
  return { segment, next, ...written }
}

/**
 * Makes the stored part of the suffix durable without allocating space, and returns what is left to repair. A sync
 * alone would skip the pages that a failed sync has marked clean. A torn write is harmless, since no byte changes.
 */
async function rewriteInPlace(
  segment: SegmentFile,
  found: RecoveryResult,
): Promise<RecoveryResult> {
  let { durableEnd, lastCrc } = found
  for (const { type, position, body, stored } of found.suffix) {
    if (stored === undefined) break
    if (type === recordType.data) found.index.add(position, stored.at, body.length)
    durableEnd = stored.end
    lastCrc = stored.crc
  }
  const file = await segment.file()
  for (let at = found.durableEnd; at < durableEnd; at += rewriteChunkBytes) {
    await file.write([await file.read(at, Math.min(rewriteChunkBytes, durableEnd - at))], at)
  }
  await file.datasync()
  const suffix = found.suffix.filter(({ stored }) => stored === undefined)
  return { ...found, durableEnd, lastCrc, suffix, suffixStart: found.lostFrom ?? found.next }
}

/** The append point of a truncated file. Adds a watermark record unless there is one or the disk is full. */
async function ensureWatermark(segment: SegmentFile, found: RecoveryResult): Promise<AppendPoint> {
  const { next, durableEnd: end, lastCrc, hasWatermark, index } = found
  const { salt } = segment
  const point = { segment, end, next, lastCrc, hasWatermark, index }
  if (hasWatermark) return point
  const crc = await writeWatermark(await segment.file(), { end, next, lastCrc, salt })
  if (crc === undefined) return point
  return { ...point, end: end + recordHeaderBytes, lastCrc: crc, hasWatermark: true }
}

/** Truncates a file to its durable part and syncs it. */
async function truncateAndSync(segment: SegmentFile, end: number): Promise<void> {
  const file = await segment.file()
  if ((await file.size()) !== end) await file.truncate(end)
  // Sync even if nothing was truncated: the data that the scan read may be in the page cache only.
  await file.datasync()
}

/**
 * Writes the suffix to its own file and syncs it, with a watermark record if there is space. A seal before the suffix
 * is copied too: recovery expects the seal in the newest file, and repairs may follow a seal.
 */
async function writeSuffix(
  disk: Disk,
  path: string,
  id: string,
  first: number,
  { suffix, next, sealed }: RecoveryResult,
): Promise<Pick<AppendPoint, 'end' | 'lastCrc' | 'hasWatermark' | 'index'>> {
  const file = await disk.open(path, { create: true })
  const salt = saltOf(id, first)
  const index = new SparseIndex()
  const seal = { type: recordType.seal, position: first, body: new Uint8Array(0) }
  const hasSeal = suffix.some(({ type }) => type === recordType.seal)
  let lastCrc = salt
  let end = fileHeaderBytes
  try {
    await file.write([encodeFileHeader(id, first)], 0)
    for (const { type, position, body } of sealed && !hasSeal ? [seal, ...suffix] : suffix) {
      const head = new Uint8Array(recordHeaderBytes)
      lastCrc = encodeRecordHeader(
        head,
        0,
        { type, position, watermark: fileHeaderBytes, length: body.length, previousCrc: lastCrc },
        [body],
        salt,
      )
      await file.write([head, body], end)
      if (type === recordType.data) index.add(position, end, body.length)
      end += recordHeaderBytes + body.length
    }
    await file.datasync()
    const crc = await writeWatermark(file, { end, next, lastCrc, salt })
    if (crc === undefined) return { end, lastCrc, hasWatermark: false, index }
    return { end: end + recordHeaderBytes, lastCrc: crc, hasWatermark: true, index }
  } finally {
    await file.close()
  }
}
