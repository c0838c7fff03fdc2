// The data directory of a simulated machine: its files, its state store, and what a real one records about itself.

import { MemoryStore } from '../../../broker/core/state/store/memory-store.ts'
import { SimDisk } from '../sim-disk.ts'
import type { Rng } from '../world.ts'

export interface SimDirectory {
  readonly disk: SimDisk
  readonly state: MemoryStore
  /** See the members of these names in `DataDirectory`. */
  readonly store: string
  readonly origin: { readonly copyId: string | undefined }
  level: number
}

const allKeys = { low: new Uint8Array(), high: new Uint8Array(16).fill(255) }

export function emptyDirectory(rng: Rng, diskBytes: number): SimDirectory {
  return {
    disk: new SimDisk(diskBytes),
    state: new MemoryStore(),
    store: `s-${rng.hex(4)}`,
    origin: { copyId: undefined },
    level: 1,
  }
}

/** Like a snapshot of the volume, which a node cannot tell from the original. */
export async function snapshotDirectory(directory: SimDirectory): Promise<SimDirectory> {
  const snapshot = { ...directory, disk: directory.disk.fork(), state: new MemoryStore() }
  const rows = directory.state.range(allKeys)
  await snapshot.state.commit(rows.map(([key, value]) => ({ type: 'put', key, value })))
  return snapshot
}

/** Like `cp -a`, which a node detects. */
export async function copyDirectory(directory: SimDirectory, rng: Rng): Promise<SimDirectory> {
  return { ...(await snapshotDirectory(directory)), origin: { copyId: rng.hex(8) } }
}
