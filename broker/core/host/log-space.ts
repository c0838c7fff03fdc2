// How much space the log has left in memory, or on local disks by the reports of the log directories.

import type { Segment } from '../../../loglets/chain.ts'
import { leafSpecOf } from '../../../loglets/durability.ts'
import { dataDirId } from '../../../loglets/file/log-dir.ts'
import { dirIdsOf, type LogDirs } from '../../../loglets/file/log-dirs.ts'
import {
  availableBytes,
  lowBytes,
  stateAvailableBytes,
  watermarkBytes,
} from '../../../loglets/file/watermarks.ts'
import type { MemoryLogletProvider } from '../../../loglets/memory/memory-provider.ts'
import type { Disk, DiskSpace } from '../../../loglets/ports/ports.ts'
import type { LogDirStatus } from '../../../wire/responses/log.ts'
import { describeLogDirs } from './log-dir-status.ts'

/** The storage that limits appends. Sizes are in bytes. */
export interface LogSpace {
  /** For messages. */
  readonly name: string
  readonly watermark: number
  /** The free space above the watermark; negative below it. */
  readonly available: number
  /** The disk's free space, and what the state needs of it, if any. For messages. */
  readonly disk?: { readonly free: number; readonly reservedBytes: number }
  /** Each disk that may have a part of the log, on any node. */
  readonly disks?: readonly DiskSpace[]
  /** The data directory, and the bytes by which the state may grow there. */
  readonly state?: { readonly name: string; readonly available: number }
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
  /** True for a `memory` loglet. */
  readonly isMemory?: boolean
}

/**
 * Estimates the space without I/O; undefined if it is unknown. `appliedBytes` is the size of all entries ever applied,
 * to correct outdated reports.
 */
export type SpaceSource = (open: Segment, appliedBytes: number) => LogSpace | undefined

/** The space of one node: that of its best directory, since the log moves there when the others are full. */
export function spaceOf(dirs: readonly LogDirStatus[] = []): LogSpace | undefined {
  let best: LogSpace | undefined
  const disks: DiskSpace[] = []
  for (const { path, state, freeBytes: free, totalBytes: total, reservedBytes = 0 } of dirs) {
    if (state === 'cordoned' || state === 'offline') continue
    // Some file systems report a size of 0.
    if (free === undefined || !total) return undefined
    disks.push({ free, total })
    const space = {
      name: path,
      disks,
      watermark: watermarkBytes(total),
      available: availableBytes({ free, total }, reservedBytes),
      ...(reservedBytes > 0 && { disk: { free, reservedBytes } }),
    }
    if (best === undefined || bySpace(space, best) < 0) best = space
  }
  const data = dirs.find(({ id }) => id === dataDirId)
  return best && data ? limitByState(best, data) : best
}

/** New records add to the state, so they need space in the data directory wherever the log is. */
export function limitByState(
  log: LogSpace,
  data: Pick<LogDirStatus, 'path' | 'state' | 'freeBytes' | 'totalBytes' | 'reservedBytes'>,
): LogSpace {
  const { path: name, freeBytes: free, totalBytes: total, reservedBytes = 0 } = data
  const isCordoned = data.state === 'cordoned'
  if (free === undefined || !total || (reservedBytes === 0 && !isCordoned)) return log
  const available = isCordoned
    ? free - reservedBytes - lowBytes(watermarkBytes(total))
    : stateAvailableBytes({ free, total }, reservedBytes)
  const space = { ...log, state: { name, available } }
  if (log.available <= 0 || available > 0) return space
  const reason = `has ${free} bytes free, and the state needs ${Math.ceil(free - available)}`
  return { ...space, name, available: 0, reason }
}

/** Follows the watermark in a message. */
export function describeReserved(bytes = 0): string {
  return bytes > 0 ? `, plus ${bytes} for the state's next commit and checkpoint` : ''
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

/** The space of `memory` segments. With `dirs`, the state is on a disk, which limits them too. */
export function memorySpace(provider: MemoryLogletProvider, dirs?: LogDirs): SpaceSource {
  return ({ spec }) => {
    if (leafSpecOf(spec) !== provider.kind) return undefined
    const watermark = watermarkBytes(provider.bytesMax)
    const available = provider.bytesMax - provider.bytesUsed - watermark
    const disks = [{ free: available + watermark, total: provider.bytesMax }]
    const space = { name: 'the memory loglet', watermark, available, disks, isMemory: true }
    const data = dirs && describeLogDirs(dirs).find(({ id }) => id === dataDirId)
    return data === undefined ? space : limitByState(space, data)
  }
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
