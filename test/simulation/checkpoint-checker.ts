// Checks that a checkpoint restores exactly the rows that some broker's store had after one of its commits.

import { restoreCheckpoint } from '../../broker/core/state/checkpoint.ts'
import { firstKey, pageAt } from '../../broker/core/state/checkpoints/scan.ts'
import { MemoryStore } from '../../broker/core/state/store/memory-store.ts'
import type { StateStore } from '../../broker/core/state/store/store.ts'
import { crc32 } from '../../wire/bytes/crc32.ts'
import { InvariantError } from './log-model.ts'
import type { SimDisk } from './sim-disk.ts'

export class CheckpointChecker {
  private readonly committed = new Set<number>()

  onCommit(store: StateStore): void {
    this.committed.add(checksumOf(store))
  }

  /** @returns whether there is a checkpoint @throws InvariantError */
  async check(disk: SimDisk, dir: string): Promise<boolean> {
    const restored = new MemoryStore()
    // The running broker removes obsolete files, so this reads a copy.
    const applied = await restoreCheckpoint(disk.fork(), dir, restored)
    if (applied !== undefined && !this.committed.has(checksumOf(restored)))
      throw new InvariantError(`the checkpoint at ${applied} is a state that no broker had`)
    return applied !== undefined
  }
}

function checksumOf(store: StateStore): number {
  let crc = 0
  for (let low: Uint8Array | undefined = firstKey; low !== undefined; ) {
    const { rows, next } = pageAt(store, low)
    for (const [key, value] of rows) crc = crc32(value, crc32(key, crc))
    low = next
  }
  return crc
}
