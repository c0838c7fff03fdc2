// Limits background I/O to a share of the time. Unlike a byte rate, this needs no setting: on a slower or busier disk,
// link or CPU, each chunk takes longer and so does the pause after it.

import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import type { Clock } from '../../ports/ports.ts'

/** An append may have to wait for one chunk, so chunks are small while clients write. */
const busy = { chunkBytes: 256 << 10, pauseFactor: 3 }
const idle = { chunkBytes: 2 << 20, pauseFactor: 0.25 }
/** A chunk that took longer than this allows has waited for a timeout. */
const pauseMsMax = 500

export class Pacer {
  private readonly clock: Clock
  private readonly isBusy: () => boolean
  private readonly signal: AbortSignal
  private readonly queue = new SerialQueue()
  private readyAt = 0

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
      const { chunkBytes, pauseFactor } = this.isBusy() ? busy : idle
      const startedAt = clock.now()
      try {
        return await work(chunkBytes)
      } finally {
        this.readyAt = clock.now() + Math.min(pauseMsMax, (clock.now() - startedAt) * pauseFactor)
      }
    })
  }
}
