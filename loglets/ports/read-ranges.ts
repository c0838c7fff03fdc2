// Scattered reads on any `DiskFile`, whether or not it implements `readRanges`.

import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import { joinBytes } from '../../wire/bytes/join-bytes.ts'
import type { DiskFile, FileRange } from './ports.ts'

/** Reads in flight per call. They share libuv's thread pool with fsync, which must not queue behind many of them. */
export const rangeReadsMax = 4

/** Runs one of the reads of a `readRanges` call, so that the caller can time or delay it. */
export type ReadRunner = <T>(read: () => Promise<T>) => Promise<T>

/** {@link DiskFile.readRanges}. An implementation either ignores `run`, or does all its I/O through it. */
export type ReadRanges = (ranges: readonly FileRange[], run?: ReadRunner) => Promise<Uint8Array>

/** See {@link DiskFile.readRanges}. */
export async function readRanges(
  file: DiskFile,
  ranges: readonly FileRange[],
): Promise<Uint8Array> {
  const [first] = ranges
  if (first === undefined) return new Uint8Array(0)
  if (ranges.length === 1) return file.read(first.at, first.length)
  if (file.readRanges !== undefined) return file.readRanges(ranges)
  const parts: Uint8Array[] = []
  await forEachConcurrentDrained(ranges, rangeReadsMax, async ({ at, length }, i) => {
    parts[i] = await file.read(at, length)
  })
  const short = ranges.findIndex(({ length }, i) => (parts[i] as Uint8Array).length < length)
  return joinBytes(short < 0 ? parts : parts.slice(0, short + 1))
}
