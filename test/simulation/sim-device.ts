// The speed of a simulated disk. As on a real one, a write only fills the page cache, and syncs queue for the device.

import { entryBytes } from '../../loglets/entry-size.ts'
import type { Clock, Disk, DiskFile } from '../../loglets/ports/ports.ts'
import type { World } from './world.ts'

export class SimDevice {
  bytesPerMs = Number.POSITIVE_INFINITY
  /** Added to each sync. */
  syncMs = 0
  /** If set, reads miss the page cache, and queue for the device too. */
  isCold = false
  /** The number of syncs so far. */
  syncs = 0
  private readonly world: World
  /** When the syncs that have started will have been written. */
  private idleAt = 0

  constructor(world: World) {
    this.world = world
  }

  /** The same disk with this speed, for the process that has the clock. */
  limit(disk: Disk, clock: Clock): Disk {
    return { ...disk, open: async (...args) => this.limitFile(await disk.open(...args), clock) }
  }

  private limitFile(file: DiskFile, clock: Clock): DiskFile {
    const writeDurably = file.writeDurably?.bind(file)
    let dirtyBytes = 0
    const sync = <T>(bytes: number, work: () => Promise<T>): Promise<T> => {
      const { now } = this.world
      this.syncs++
      this.idleAt = Math.max(this.idleAt, now) + bytes / this.bytesPerMs
      const ms = this.idleAt - now + this.syncMs
      return ms > 0 ? clock.sleep(ms).then(work) : work()
    }
    return {
      ...file,
      ...(writeDurably && {
        writeDurably: (buffers, at) => sync(entryBytes(buffers), () => writeDurably(buffers, at)),
      }),
      write: (buffers, at) => {
        dirtyBytes += entryBytes(buffers)
        return file.write(buffers, at)
      },
      read: (at, length) =>
        this.isCold ? sync(length, () => file.read(at, length)) : file.read(at, length),
      datasync: () => {
        const bytes = dirtyBytes
        dirtyBytes = 0
        return sync(bytes, () => file.datasync())
      },
    }
  }
}
