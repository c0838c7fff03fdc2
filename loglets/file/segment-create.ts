// Writes the header and the trailer of a segment file, and the watermark records that say how much of it was synced
// (architecture.md 4.4 "file").

import type { Disk, DiskFile } from '../ports/ports.ts'
import {
  encodeFileHeader,
  encodeIndex,
  encodeRecordHeader,
  encodeTrailer,
  recordHeaderBytes,
  recordType,
} from './format.ts'

/** `0000000000000042.log`: names sort in position order. */
export function segmentName(first: number): string {
  return `${String(first).padStart(16, '0')}.log`
}

/** Creates a segment file and makes both its header and its directory entry durable. */
export async function createSegmentFile(
  disk: Disk,
  directory: string,
  id: string,
  first: number,
): Promise<void> {
  const file = await disk.open(`${directory}/${segmentName(first)}`, { create: true })
  try {
    await file.write([encodeFileHeader(id, first)], 0)
    // Run both concurrently: every later append waits for them, and most file systems combine them into one journal
    // write.
    await settleAll([file.datasync(), disk.syncDir(directory)])
  } finally {
    await file.close()
  }
}

/** Waits for all promises even if one fails, so that none is still running during cleanup. @throws the first reason */
async function settleAll(promises: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(promises))
    if (result.status === 'rejected') throw result.reason
}

/** Cleans up after a failed {@link createSegmentFile}: an empty file must not shadow the previous one. */
export async function discardSegmentFile(
  disk: Disk,
  directory: string,
  first: number,
): Promise<void> {
  await disk.remove(`${directory}/${segmentName(first)}`)
  await disk.syncDir(directory)
}

export interface Watermark {
  /** File offset where it is written; all bytes before it are synced. */
  readonly end: number
  /** The next position. */
  readonly next: number
  readonly lastCrc: number
  readonly salt: number
}

/**
 * Writes and syncs a watermark record, so that recovery treats invalid records before it as corruption instead of a
 * torn write. Returns its CRC, or undefined if the disk is full, which leaves the file unchanged.
 */
export async function writeWatermark(
  file: DiskFile,
  { end, next, lastCrc, salt }: Watermark,
): Promise<number | undefined> {
  const header = new Uint8Array(recordHeaderBytes)
  const { watermark: type } = recordType
  const fields = { type, position: next, watermark: end, length: 0, previousCrc: lastCrc }
  const crc = encodeRecordHeader(header, 0, fields, [], salt)
  try {
    await file.write([header], end)
    await file.datasync()
    return crc
  } catch (error) {
    if (!isNoSpace(error)) throw error
    await file.truncate(end)
    // The next write may be a durable one, which does not cover the truncation.
    await file.datasync()
    return undefined
  }
}

/** Writes the index record and the trailer of a full file. If the disk is full, the file stays unchanged. */
export async function finishSegmentFile(
  file: DiskFile,
  { end, next, lastCrc, salt }: Watermark,
  points: readonly number[],
): Promise<void> {
  const body = encodeIndex(points)
  const header = new Uint8Array(recordHeaderBytes)
  const { index: type } = recordType
  const fields = { type, position: next, watermark: end, length: body.length, previousCrc: lastCrc }
  encodeRecordHeader(header, 0, fields, [body], salt)
  try {
    await file.write([header, body, encodeTrailer(end)], end)
    await file.datasync()
  } catch (error) {
    if (!isNoSpace(error)) throw error
    await file.truncate(end)
  }
}

/** Whether the disk is full. Everything that was written before is intact. */
export function isNoSpace(error: unknown): boolean {
  const code = (error as { code?: unknown } | null)?.code
  return code === 'ENOSPC' || code === 'EFBIG' || code === 'EDQUOT'
}
