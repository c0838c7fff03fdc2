// Limits background I/O to a share of the time. Unlike a byte rate, this needs no setting: on a slower or busier disk,
// link or CPU, each chunk takes longer and so does the pause after it.
//
// An append may have to wait for one chunk. While clients write, a chunk is therefore sized to take about twice as long
// as a single entry, whose round trip and fsync an append needs too.

import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import type { Clock } from '../../ports/ports.ts'

const chunkBytesMin = 256 << 10
const chunkBytesMax = 2 << 20
/** Pauses, as multiples of the chunk's duration. */
const busyPauseFactor = 2
const idlePauseFactor = 0.25
/** One in this many chunks is a single entry. */
const probeInterval = 16
/** A chunk that took longer than this allows has waited for a timeout. */
const pauseMsMax = 500

export class Pacer {
  private readonly clock: Clock
  private readonly isBusy: () => boolean
  private readonly signal: AbortSignal
  private readonly queue = new SerialQueue()
  private readyAt = 0
  private chunks = 0
  private busyChunkBytes = chunkBytesMin
  /** Moving average of the time for a single entry. */
  private entryMs = 0

  constructor(clock: Clock, isBusy: () => boolean, signal: AbortSignal) {
    this.clock = clock
    this.isBusy = isBusy
    this.signal = signal
  }

  /** Processes one chunk of about `chunkBytes`, after those of other callers. @throws the signal's reason */
  run<T>(work: (chunkBytes: number) => Promise<T>): Promise<T> {
    const { clock, signal } = this
    return this.queue.run(async () => {
      signal.throwIfAborted()
      await clock.sleep(Math.max(0, this.readyAt - clock.now()), signal)
      const isBusy = this.isBusy()
      const isProbe = ++this.chunks % probeInterval === 0
      const startedAt = clock.now()
      try {
        return await work(isProbe ? 1 : isBusy ? this.busyChunkBytes : chunkBytesMax)
      } finally {
        const ms = clock.now() - startedAt
        if (isProbe) this.entryMs += (ms - this.entryMs) / 4
        else if (isBusy) this.resize(ms)
        const pauseMs = ms * (isBusy ? busyPauseFactor : idlePauseFactor)
        this.readyAt = clock.now() + Math.min(pauseMsMax, pauseMs)
      }
    })
  }

  private resize(chunkMs: number): void {
    const bytes = Math.round(this.busyChunkBytes * (chunkMs < 2 * this.entryMs ? 1.1 : 0.7))
    this.busyChunkBytes = Math.max(chunkBytesMin, Math.min(chunkBytesMax, bytes))
  }
}
