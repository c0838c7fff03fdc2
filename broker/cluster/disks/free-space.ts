// Decides whether this node counts as full for the placement (docs/internals/design/network.md, "Disks"). It does no
// I/O.
//
//   capacity above the watermark   0 ········ ½ watermark ········ watermark ········
//                              full ┘              └ recovered         └ can take over from a full node
//
// The disks of a cluster usually fill up together, and a move would gain nothing then. So a node becomes full only
// while another one has clearly more space.

import type { LogDirs } from '../../../loglets/file/log-dirs.ts'
import type { DiskCondition } from '../../../wire/responses/links.ts'
import { Probation } from '../links/probation.ts'

/** Longer than it takes the other nodes to measure and report their space. */
const confirmMs = 3000

export class FreeSpace {
  condition: DiskCondition = 'healthy'
  private readonly dirs: LogDirs
  private readonly probation = new Probation()
  private fullSince: number | undefined

  constructor(dirs: LogDirs) {
    this.dirs = dirs
  }

  get hasSpace(): boolean {
    return this.hasCapacity(1)
  }

  /** Call it with each round of heartbeats. */
  update(hasPeerWithSpace: boolean, now: number): void {
    this.fullSince = hasPeerWithSpace && !this.hasCapacity(0) ? (this.fullSince ?? now) : undefined
    const isFull =
      this.condition === 'full'
        ? !this.hasCapacity(1 / 2)
        : now - (this.fullSince ?? now) >= confirmMs
    if (isFull) this.probation.onFailed(now)
    else this.probation.onHealthy(now)
    this.condition = isFull ? 'full' : this.probation.remainingMs(now) > 0 ? 'suspect' : 'healthy'
  }

  /** The data directory must be writable too, because it holds the vote and the metadata of each replica. */
  private hasCapacity(watermarks: number): boolean {
    const { dirs } = this
    return (
      !dirs.data.isUnwritable &&
      dirs.usable().some(dir => dir.capacity > watermarks * dir.watermark)
    )
  }
}
