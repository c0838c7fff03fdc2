// The log directories of one process, and which of them get new loglets. Paths, locks and identity files are the
// host's business (broker/core/host/log-dir-manager.ts).

import type { Segment } from '../chain.ts'
import { LogletRefusedError, LogletUnavailableError } from '../contract.ts'
import { leafKindOf } from '../spec.ts'
import type { DiskGuard } from './file-loglet.ts'
import { dataDirId, type LogDir } from './log-dir.ts'
import { fileBytesMax, reserveBytes, stateAvailableBytes } from './watermarks.ts'

/** A single directory gets its reserve file once it has less than this much available. */
const reserveWithinBytes = 16 * 2 ** 30

export class LogDirs {
  readonly data: LogDir
  /** The directories that an operator has declared lost. */
  lostIds: ReadonlySet<string> = new Set()
  /** True while other nodes form a quorum with space. Appends then leave half of the headroom to this node's state. */
  keepsHeadroom = false
  private dirs: readonly LogDir[]

  constructor(dataDir: LogDir) {
    this.data = dataDir
    this.dirs = [dataDir]
  }

  /** The data directory comes first. */
  get all(): readonly LogDir[] {
    return this.dirs
  }

  /** Undefined for a directory that was removed or declared lost. */
  get(id: string): LogDir | undefined {
    return this.dirs.find(dir => dir.id === id)
  }

  /** Replaces a directory with the same id. */
  add(dir: LogDir): void {
    this.dirs = [...this.dirs.filter(({ id }) => id !== dir.id), dir]
  }

  remove(id: string): void {
    this.dirs = this.dirs.filter(dir => dir.id !== id)
  }

  /** The online directories, those with the most free space first. */
  usable(): readonly LogDir[] {
    const online = this.dirs.filter(({ state }) => state === 'online')
    return online.sort((a, b) => freeBytes(b) - freeBytes(a))
  }

  /** Where new loglets go. If all disks are nearly full, the log uses the headroom of those that have the most. */
  targets(): readonly LogDir[] {
    const usable = this.usable()
    const lowest = Math.min(...usable.map(({ penalty }) => penalty))
    if (usable.length > 0) return usable.filter(({ penalty }) => penalty === lowest)
    const full = this.dirs.filter(({ state }) => state === 'full')
    // What the state needs is used last: without it, producers are rejected even after a trim has freed another disk.
    const hasSpare = full.some(dir => spareBytes(dir) >= reserveBytes(dir.watermark))
    const bytesOf = hasSpare ? spareBytes : freeBytes
    const bytesMax = Math.max(...full.map(bytesOf))
    return full.filter(dir => bytesOf(dir) >= bytesMax / 2).sort((a, b) => bytesOf(b) - bytesOf(a))
  }

  /** The bytes that one directory can take above its watermark. */
  get available(): number {
    return Math.max(0, ...this.usable().map(dir => dir.capacity))
  }

  /** How many bytes a new loglet with this many leaves can take before one of its directories is full. */
  capacity(leaves: number): number {
    const usable = this.usable().slice(0, leaves)
    const leavesOn = (i: number): number => Math.ceil((leaves - i) / usable.length)
    const limits = usable.map((dir, i) => Math.floor((dir.capacity / leavesOn(i)) * leaves))
    return limits.length === 0 ? 0 : Math.min(...limits)
  }

  /** Updates the state of each directory. */
  async refresh(): Promise<void> {
    await Promise.all(this.dirs.map(dir => this.refreshOne(dir)))
  }

  /** Updates one directory and its reserve file, without waiting for other disks. */
  async refreshOne(dir: LogDir): Promise<void> {
    await dir.refresh()
    if (dir.state === 'offline') return
    await dir.io.recheck()
    if (this.dirs.length === 1 && dir.capacity > reserveWithinBytes) return
    if (dir.state === 'online' || (dir === this.data && !dir.isUnwritable)) {
      if (dir.capacity > dir.watermark / 2) await dir.fillReserve()
    } else if (dir.state === 'full' && dir === this.data && this.usable().length > 0) {
      // A reconfiguration writes to the metastore, which is in the data directory.
      await dir.releaseReserve()
    }
  }

  /** Refuses appends to `dir` in a way that causes a reconfiguration, but only if another directory can take them. */
  guardOf(dir: LogDir): DiskGuard {
    const redirect = (): LogletUnavailableError | undefined => {
      if (!dir.isUnwritable) return undefined
      const targets = this.targets()
      // Moving between exhausted disks would spend their last bytes on reconfigurations.
      const hasSpace = ({ state, space, watermark }: LogDir): boolean =>
        state === 'online' || (space?.free ?? 0) >= reserveBytes(watermark) / 2
      if (!targets.some(hasSpace) || targets.includes(dir)) return undefined
      const state = dir.problem === undefined ? 'full' : 'offline'
      const message = `the log directory ${dir.path} is ${state}`
      return new LogletUnavailableError(message, undefined, 'refused')
    }
    return {
      admit: bytes => {
        const refusal = redirect() ?? this.checkSpace(dir, bytes)
        if (refusal === undefined) dir.consume(bytes)
        return refusal
      },
      onNoSpace: () => {
        dir.onNoSpace()
        return redirect()
      },
      fileBytesMax: () => fileBytesMax(dir.space?.total ?? Infinity),
      sortable: dir.sortable,
      onFreed: () => dir.refresh(),
      releaseReserve: () => dir.releaseReserve(),
      checkMounted: async () => {
        await dir.refresh()
        if (dir.problem !== undefined) throw new LogletUnavailableError(dir.problem)
      },
    }
  }

  private checkSpace(dir: LogDir, bytes: number): LogletRefusedError | undefined {
    const { free = Infinity } = dir.space ?? {}
    const isKept = this.keepsHeadroom && free < dir.watermark / 2 && this.available === 0
    if (!isKept && free - bytes >= dir.freeBytesMin) return undefined
    return new LogletRefusedError('no-space', `the disk that holds ${dir.path} is full`)
  }
}

/** The ids of the directories that hold a segment's leaves, without duplicates. Empty unless it is a `file` segment. */
export function dirIdsOf({ spec, placement }: Pick<Segment, 'spec' | 'placement'>): string[] {
  return leafKindOf(spec) === 'file' ? [...new Set(placement ?? [dataDirId])] : []
}

function freeBytes({ space }: LogDir): number {
  return space?.free ?? 0
}

/** The free space that the state does not need. */
function spareBytes(dir: LogDir): number {
  const reservedBytes = dir.reservedBytes()
  if (dir.space === undefined || reservedBytes === 0) return freeBytes(dir)
  return stateAvailableBytes(dir.space, reservedBytes)
}
