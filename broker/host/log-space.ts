// How much space the log has left on local disks, from the reports of the log directories.

import type { Segment } from '../../loglets/chain.ts'
import { dataDirId } from '../../loglets/file/log-dir.ts'
import { dirIdsOf, type LogDirs } from '../../loglets/file/log-dirs.ts'
import { availableBytes, lowBytes, watermarkBytes } from '../../loglets/file/watermarks.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import type { LogDirStatus } from '../../wire/responses/log.ts'
import { describeLogDirs } from './log-dir-status.ts'

/** The storage that limits appends. Sizes are in bytes. */
export interface LogSpace {
  /** For messages. */
  readonly name: string
  readonly watermark: number
  /** The free space above the watermark; negative below it. */
  readonly available: number
  /** What to say about `name` instead of the sizes, if those only limit the cleaner. */
  readonly reason?: string
  /** True if a replica that no quorum needs is near its watermark, or a repair may lack space. */
  readonly hasLowReplica?: boolean
  /** The time between a trim and the deletion of its data. */
  readonly deletionDelayMs?: number
  /** For a full bucket, whose free space is unknown: what the commits and joins of all brokers may use in total. */
  readonly budgetBytes?: number
  /** For a full bucket: how much the log has grown since it became full. */
  readonly growthBytes?: number
}

/**
 * Estimates the space without I/O; undefined if it is unknown. `appliedBytes` is the size of all entries ever applied,
 * to correct outdated reports.
 */
export type SpaceSource = (open: Segment, appliedBytes: number) => LogSpace | undefined

/** The space of one node: that of its best directory, since the log moves there when the others are full. */
export function spaceOf(dirs: readonly LogDirStatus[] = []): LogSpace | undefined {
  let best: LogSpace | undefined
  for (const { path, state, freeBytes: free, totalBytes: total } of dirs) {
    if (state === 'cordoned' || state === 'offline') continue
    // Some file systems report a size of 0.
    if (free === undefined || !total) return undefined
    const space = {
      name: path,
      watermark: watermarkBytes(total),
      available: availableBytes({ free, total }),
    }
    if (best === undefined || bySpace(space, best) < 0) best = space
  }
  // A data directory without loglets still needs space for the state that new records add.
  const data = dirs.find(({ id, state }) => id === dataDirId && state === 'cordoned')
  if (data?.freeBytes === undefined || !data.totalBytes) return best
  const needed = lowBytes(watermarkBytes(data.totalBytes))
  if (best === undefined || best.available <= 0 || data.freeBytes > needed) return best
  const reason = `has ${data.freeBytes} bytes free, and the state needs ${needed}`
  return { ...best, name: data.path, available: 0, reason }
}

/** Sorts the most space first. Below the watermark, disks of different sizes compare by their remaining fraction. */
export function bySpace(a: LogSpace, b: LogSpace): number {
  const rank = ({ available, watermark }: LogSpace): number =>
    available > 0 ? available : available / watermark
  return rank(b) - rank(a)
}

/** The space of a standalone broker's `file` segments. */
export function standaloneSpace(dirs: LogDirs): SpaceSource {
  return open => (dirIdsOf(open).length === 0 ? undefined : spaceOf(describeLogDirs(dirs)))
}

/** For a cache, which must never be the reason why producers are rejected: it gets ENOSPC at twice the watermark. */
export function aboveWatermark(disk: Disk): Disk {
  return {
    ...disk,
    open: async (path, options) => {
      const space = options?.create === true ? await disk.space?.() : undefined
      if (space !== undefined && space.free < 2 * watermarkBytes(space.total)) {
        throw Object.assign(new Error(`only ${space.free} bytes are free`), { code: 'ENOSPC' })
      }
      return disk.open(path, options)
    },
  }
}
