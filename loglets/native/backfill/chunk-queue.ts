// Runs the chunks of a repair job one at a time, as steps of their disk's pacer.
//
// An append may have to wait for one chunk. While clients write, a chunk is therefore sized to take about twice as long
// as a single entry, whose round trip and fsync an append needs too.

import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import { DiskPacer } from '../../file/disk-pacer.ts'
import type { LogDir } from '../../file/log-dir.ts'
import type { Clock } from '../../ports/ports.ts'

const chunkBytesMin = 256 << 10
const chunkBytesMax = 2 << 20
/** One in this many chunks is a single entry. */
const probeInterval = 16

export class ChunkQueue {
  private readonly clock: Clock
  private readonly isBusy: () => boolean
  private readonly signal: AbortSignal
  private readonly queue = new SerialQueue()
  /** For a replica that is in no log directory. */
  private readonly ownPacer: DiskPacer
  private chunks = 0
  private busyChunkBytes = chunkBytesMin
  /** Moving average of the time for a single entry. */
  private entryMs = 0

  constructor(clock: Clock, isBusy: () => boolean, signal: AbortSignal) {
    this.clock = clock
    this.isBusy = isBusy
    this.signal = signal
    this.ownPacer = new DiskPacer(clock)
  }

  /** Processes one chunk of about `chunkBytes`, after those of other callers. @throws the signal's reason */
  run<T>(dir: LogDir | undefined, work: (chunkBytes: number) => Promise<T>): Promise<T> {
    const pacer = dir?.pacer ?? this.ownPacer
    return this.queue.run(() => pacer.run(() => this.runChunk(work), this.isBusy, this.signal))
  }

  private async runChunk<T>(work: (chunkBytes: number) => Promise<T>): Promise<T> {
    const { clock } = this
    const isBusy = this.isBusy()
    const isProbe = ++this.chunks % probeInterval === 0
    const startedAt = clock.now()
    try {
      return await work(isProbe ? 1 : isBusy ? this.busyChunkBytes : chunkBytesMax)
    } finally {
      const ms = clock.now() - startedAt
      if (isProbe) this.entryMs += (ms - this.entryMs) / 4
      else if (isBusy) this.resize(ms)
    }
  }

  private resize(chunkMs: number): void {
    const bytes = Math.round(this.busyChunkBytes * (chunkMs < 2 * this.entryMs ? 1.1 : 0.7))
    this.busyChunkBytes = Math.max(chunkBytesMin, Math.min(chunkBytesMax, bytes))
  }
}
