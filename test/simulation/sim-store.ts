// State stores of simulated brokers.

import type { CheckpointSizes } from '../../broker/core/state/checkpoints/incremental.ts'
import type { StateStore, StoreOp, StoreRange } from '../../broker/core/state/store/store.ts'
import { DiskError } from './sim-disk.ts'
import type { Process } from './world.ts'

/** Makes checkpoints of a few kilobytes incremental, with several files. */
export const tinyCheckpointSizes: CheckpointSizes = { fileBytes: 512, sweepBytesMin: 256 }

/** A store that survives its process. A commit is atomic: if the process dies first, it has no effect. */
export class SimStore implements StateStore {
  /** While it returns true, commits fail with ENOSPC. */
  isFull: () => boolean = () => false
  private readonly inner: StateStore
  private readonly process: Process
  private readonly onCommit: () => void

  constructor(inner: StateStore, process: Process, onCommit: () => void = () => {}) {
    this.onCommit = onCommit
    this.inner = inner
    this.process = process
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.inner.get(key)
  }

  range(range: StoreRange): ReturnType<StateStore['range']> {
    return this.inner.range(range)
  }

  rowCount(): number {
    return this.inner.rowCount()
  }

  async commit(ops: readonly StoreOp[]): Promise<void> {
    await this.process.latency(10)
    if (this.isFull()) throw new DiskError('ENOSPC', 'the state store')
    await this.inner.commit(ops)
    this.onCommit()
    await this.process.latency(2)
  }

  clear(): Promise<void> {
    return this.inner.clear()
  }

  async close(): Promise<void> {}
}
