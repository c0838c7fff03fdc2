// Keeps a checkpoint within the free space of the data directory, so that the log can still record deletions.

import type { LogDir } from '../../../../loglets/file/log-dir.ts'
import { lowBytes } from '../../../../loglets/file/watermarks.ts'
import { type IncrementalOptions, sweepRatio } from '../../state/checkpoints/incremental.ts'

export type CheckpointLimits = Pick<IncrementalOptions, 'softLimitBytes' | 'beforeFile'>

/** The free space that a checkpoint or a copy of the state store may take, as of the directory's last refresh. */
export function writableBytes({ space, watermark, freeBytesMin }: LogDir): number {
  const { free = Infinity } = space ?? {}
  return Math.max(0, free - lowBytes(watermark), (free - freeBytesMin / 2) / 2)
}

export class CheckpointBudget {
  /** The bytes that the checkpoint in progress has written. */
  writtenBytes = 0
  private readonly dir: LogDir
  /** The writable part of the estimated size, when a checkpoint last did not fit. */
  private failedFraction = 0

  constructor(dir: LogDir) {
    this.dir = dir
  }

  /**
   * `estimatedBytes` may be too high, so a checkpoint is tried without that space, but only once until there is more.
   * @throws ENOSPC
   */
  async run<T>(
    estimatedBytes: number,
    changedBytes: number,
    write: (limits: CheckpointLimits) => Promise<T>,
  ): Promise<T> {
    const { dir } = this
    const limit = writableBytes(dir)
    const fraction = limit / estimatedBytes
    const noSpace = (): Error => {
      const message =
        `ENOSPC: a checkpoint needs up to ${Math.ceil(estimatedBytes)} bytes, ` +
        `and ${dir.path} has ${Math.floor(limit)} for it`
      return Object.assign(new Error(message), { code: 'ENOSPC' })
    }
    if (limit === 0 || fraction < Math.min(1, (9 / 8) * this.failedFraction)) throw noSpace()
    this.failedFraction = 0
    const beforeFile = (bytes: number): void => {
      this.writtenBytes += bytes
      if (this.writtenBytes > limit) {
        this.failedFraction = fraction
        throw noSpace()
      }
      dir.consume(bytes)
    }
    try {
      // In the headroom, the sweep only keeps up with the changes.
      const neededBytes = Math.min((1 + sweepRatio) * changedBytes, (3 / 4) * limit)
      const softLimitBytes = Math.max((dir.space?.free ?? Infinity) - dir.watermark, neededBytes)
      return await write({ softLimitBytes, beforeFile })
    } finally {
      this.writtenBytes = 0
    }
  }
}
