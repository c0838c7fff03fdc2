// The log directories of one process, and which of them get new loglets. Paths, locks and identity files are the
// host's business (broker/host/log-dir-manager.ts).

import type { Segment } from '../chain.ts'
import { LogletUnavailableError } from '../contract.ts'
import { leafKindOf } from '../spec.ts'
import type { DiskGuard } from './file-loglet.ts'
import { dataDirId, type LogDir } from './log-dir.ts'

export class LogDirs {
  readonly data: LogDir
  /** The directories that an operator has declared lost. */
  lostIds: ReadonlySet<string> = new Set()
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
    return byFreeSpace(this.dirs.filter(({ state }) => state === 'online'))
  }

  /** Where new loglets go. If all disks are nearly full, the log uses what is left of them. */
  targets(): readonly LogDir[] {
    const usable = this.usable()
    return usable.length > 0
      ? usable
      : byFreeSpace(this.dirs.filter(({ state }) => state === 'full'))
  }

  /** How many bytes a new loglet with this many leaves can take before one of its directories is full. */
  capacity(leaves: number): number {
    const usable = this.usable().slice(0, leaves)
    const leavesOn = (i: number): number => Math.ceil((leaves - i) / usable.length)
    const limits = usable.map((dir, i) => Math.floor((dir.capacity / leavesOn(i)) * leaves))
    return limits.length === 0 ? 0 : Math.min(...limits)
  }

  /** Updates the state of each directory. A single data directory has no reserve: its log has nowhere else to go. */
  async refresh(): Promise<void> {
    await Promise.all(this.dirs.map(dir => dir.refresh()))
    if (this.dirs.length === 1 || this.usable().length === 0) return
    for (const dir of this.dirs)
      if (dir.state === 'online') await dir.fillReserve()
      // A reconfiguration writes to the metastore, which is in the data directory.
      else if (dir.state === 'full' && dir === this.data) await dir.releaseReserve()
  }

  /** Refuses appends to `dir` in a way that causes a reconfiguration, but only if another directory can take them. */
  guardOf(dir: LogDir): DiskGuard {
    const redirect = (): LogletUnavailableError | undefined => {
      if (!dir.isUnwritable || this.usable().length === 0) return undefined
      const state = dir.problem === undefined ? 'full' : 'offline'
      const message = `the log directory ${dir.path} is ${state}`
      return new LogletUnavailableError(message, undefined, 'refused')
    }
    return {
      admit: bytes => {
        const refusal = redirect()
        if (refusal === undefined) dir.consume(bytes)
        return refusal
      },
      onNoSpace: () => {
        dir.onNoSpace()
        return redirect()
      },
      releaseReserve: () => dir.releaseReserve(),
      checkMounted: async () => {
        await dir.refresh()
        if (dir.problem !== undefined) throw new LogletUnavailableError(dir.problem)
      },
    }
  }
}

/** The ids of the directories that hold a segment's leaves, without duplicates. Empty unless it is a `file` segment. */
export function dirIdsOf({ spec, placement }: Pick<Segment, 'spec' | 'placement'>): string[] {
  return leafKindOf(spec) === 'file' ? [...new Set(placement ?? [dataDirId])] : []
}

function byFreeSpace(dirs: LogDir[]): readonly LogDir[] {
  return dirs.sort((a, b) => (b.space?.free ?? 0) - (a.space?.free ?? 0))
}
