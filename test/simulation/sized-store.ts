// A state store that takes space on a simulated disk. Like LMDB, it keeps the space of deleted rows until it is
// compacted, which needs space for a copy.

import { allKeys } from '../../broker/core/state/store/keys.ts'
import { encodedSizeOf } from '../../broker/core/state/store/op-codec.ts'
import type { StateStore, StoreFile, StoreOp } from '../../broker/core/state/store/store.ts'
import { DiskError, type SimDisk } from './sim-disk.ts'
import { SimStore } from './sim-store.ts'
import type { Process } from './world.ts'

export class SizedStore extends SimStore {
  readonly file: StoreFile
  private readonly disk: SimDisk
  private usedBytes = 0

  constructor(inner: StateStore, process: Process, disk: SimDisk) {
    super(inner, process)
    this.disk = disk
    this.measure()
    this.file = {
      size: () => ({ fileBytes: disk.otherBytes, usedBytes: this.usedBytes, spareBytes: 0 }),
      compact: async beforeStep => {
        await beforeStep()
        await process.latency(50)
        if (disk.freeBytes < this.usedBytes) throw new DiskError('ENOSPC', 'the copy of the store')
        disk.otherBytes = this.usedBytes
      },
    }
  }

  override async commit(ops: readonly StoreOp[]): Promise<void> {
    const bytes = ops.reduce((sum, op) => sum + encodedSizeOf(op), this.usedBytes)
    this.isFull = () => bytes > this.disk.otherBytes + this.disk.freeBytes
    await super.commit(ops)
    this.measure()
  }

  private measure(): void {
    this.usedBytes = this.range(allKeys).reduce(
      (sum, [key, value]) => sum + encodedSizeOf({ type: 'put', key, value }),
      0,
    )
    this.disk.otherBytes = Math.max(this.disk.otherBytes, this.usedBytes)
  }
}
