// Measures how long a directory's disk takes to write and sync a number of bytes, as if it had no other load.

import type { LogDir } from '../../../loglets/file/log-dir.ts'
import { isNoSpace } from '../../../loglets/file/segment-create.ts'
import { smallBytesMax } from '../../../loglets/file/sync-meter.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { incompressibleBytes } from '../../../wire/bytes/incompressible.ts'
import { ratio } from '../../../wire/statistics.ts'

const probeFileName = 'PROBE'
/** A probe that takes longer counts with this time. */
export const probeMsMax = 4000
const bytesMax = 256 << 20
/** A probe repeats one buffer of this size. */
const chunkBytes = 1 << 20
/** The probes that may be running or waiting. On a hung disk they never end. */
const pendingMax = 4

export class DiskProbe {
  private readonly dir: LogDir
  private readonly clock: Clock
  private readonly queue = new SerialQueue()
  private pending = 0

  constructor(dir: LogDir, clock: Clock) {
    this.dir = dir
    this.clock = clock
  }

  /** The size of the largest probe, which leaves most of the free space to the log. */
  get bytesMax(): number {
    return Math.max(smallBytesMax, Math.min(bytesMax, Math.floor(this.dir.capacity / 4)))
  }

  /** @returns the time in ms; undefined if the disk lacks the space @throws the error of the disk */
  async run(bytes: number): Promise<number | undefined> {
    if (bytes > this.bytesMax) return undefined
    if (this.pending >= pendingMax) return probeMsMax
    this.pending++
    const measured = this.queue.run(() => this.measure(bytes).finally(() => this.pending--))
    // The directory's IoMonitor reports an error that comes after the timeout.
    return withTimeout(this.clock, probeMsMax, measured, () => probeMsMax)
  }

  /** Deletes the file that a crash during a probe has left. */
  removeLeftover(): Promise<void> {
    return this.queue.run(() => this.dir.disk.remove(probeFileName))
  }

  private async measure(bytes: number): Promise<number | undefined> {
    const { disk, io } = this.dir
    const chunk = incompressibleBytes(Math.min(bytes, chunkBytes))
    const buffers = Array.from({ length: Math.ceil(bytes / chunkBytes) }, (_, i) =>
      chunk.subarray(0, bytes - i * chunkBytes),
    )
    try {
      const file = await disk.open(probeFileName, { create: true })
      try {
        const startedAt = this.clock.now()
        const { bytes: bytesBefore, syncs: syncsBefore } = io.syncMeter
        await file.write(buffers, 0)
        await file.datasync()
        // The disk has divided the time among all syncs. On average, the first one was half done at the start.
        const otherBytes = io.syncMeter.bytes - bytesBefore - bytes
        const earlierBytes = ratio(otherBytes, io.syncMeter.syncs - syncsBefore - 1) / 2
        return ((this.clock.now() - startedAt) * bytes) / (bytes + otherBytes - earlierBytes)
      } finally {
        await file.close()
      }
    } catch (error) {
      if (isNoSpace(error)) return undefined
      throw error
    } finally {
      await disk.remove(probeFileName)
    }
  }
}
