// The free space on the disk of a data directory, for `health` and the metrics.

import { watermarkBytes } from '../../../loglets/file/watermarks.ts'
import { readDiskSpaceSync } from '../../../loglets/ports/node-disk-space.ts'
import { type Finding, finding } from './health.ts'
import { describeReserved } from './log-space.ts'

export interface DiskSpace {
  readonly free: number
  readonly total: number
}

/** Bytes that this user may still write, and the total; undefined if the system does not report them. */
export function diskSpace(path: string): DiskSpace | undefined {
  try {
    return readDiskSpaceSync(path)
  } catch {
    return undefined
  }
}

/** Warns of a disk that is close to its watermark. */
export function diskFindings(
  path: string,
  space: DiskSpace | undefined,
  reservedBytes = 0,
): readonly Finding[] {
  const watermark = watermarkBytes(space?.total ?? 0)
  if (space === undefined || space.free - reservedBytes >= 1.25 * watermark) return []
  return [
    finding(
      'STORAGE_LOW',
      `free up space on the data disk: ${path} is nearly full, ` +
        `with ${space.free} bytes left, and its watermark is ${watermark}${describeReserved(reservedBytes)}`,
    ),
  ]
}
