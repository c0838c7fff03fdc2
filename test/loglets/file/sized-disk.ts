// Log directories on simulated disks that report their free space.

import { dataDirId, LogDir, logletsRoot } from '../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../loglets/file/log-dirs.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { Clock, DiskSpace } from '../../../loglets/ports/ports.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'

/** A directory is full below a sixteenth of this, and online again at an eighth. */
export const diskBytes = 1 << 20

export class SizedDisk extends SimDisk {
  /** Overrides the free space that it reports, as a disk with a quota does. */
  reportedFree: number | undefined

  constructor() {
    super()
    this.faults.spaceLeft = diskBytes
  }

  override async space(): Promise<DiskSpace> {
    return { free: this.reportedFree ?? this.faults.spaceLeft ?? 0, total: diskBytes }
  }

  override async remove(path: string): Promise<void> {
    const file = await this.open(path).catch(() => undefined)
    const freed = (await file?.size()) ?? 0
    await super.remove(path)
    this.faults.spaceLeft = (this.faults.spaceLeft ?? 0) + freed
  }
}

/** The data directory is cordoned. An undefined disk is offline. */
export async function logDirsOn(
  data: SimDisk,
  disks: Readonly<Record<string, SimDisk | undefined>>,
  clock: Clock = nodeClock,
): Promise<LogDirs> {
  await data.mkdir(logletsRoot)
  const dirs = new LogDirs(new LogDir({ id: dataDirId, path: '/data', disk: data, clock }))
  dirs.data.isCordoned = true
  for (const [id, disk] of Object.entries(disks)) {
    await disk?.mkdir(logletsRoot)
    const problem = disk === undefined ? 'it is not mounted' : undefined
    dirs.add(new LogDir({ id, path: `/${id}`, disk: disk ?? new SimDisk(), clock, problem }))
  }
  await dirs.refresh()
  return dirs
}
