// Scattered reads on any `DiskFile`, whether or not it implements `readRanges`.

import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import { joinBytes } from '../../wire/bytes/join-bytes.ts'
import type { Allocate, DiskFile, FileRange } from './ports.ts'

/** Reads in flight per call. They share libuv's thread pool with fsync, which must not queue behind many of them. */
export const rangeReadsMax = 4

export type ReadRanges = NonNullable<DiskFile['readRanges']>

/** See {@link DiskFile.readRanges}. */
export async function readRanges(
  file: DiskFile,
  ranges: readonly FileRange[],
  allocate?: Allocate,
): Promise<Uint8Array> {
  const [first] = ranges
  if (first === undefined) return new Uint8Array(0)
  if (ranges.length === 1) return file.read(first.at, first.length, allocate)
  if (file.readRanges !== undefined) return file.readRanges(ranges, { allocate })
  const parts: Uint8Array[] = []
  await forEachConcurrentDrained(ranges, rangeReadsMax, async ({ at, length }, i) => {
    parts[i] = await file.read(at, length)
  })
  const short = ranges.findIndex(({ length }, i) => (parts[i] as Uint8Array).length < length)
  return joinBytes(short < 0 ? parts : parts.slice(0, short + 1))
}
