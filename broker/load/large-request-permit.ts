// The right to receive one request above `frameBytesMax`. All connections share the memory for such requests, so a
// higher `max.message.bytes` does not multiply with the number of connections.

import type { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'

export class LargeRequestPermit {
  /** Resolves when the memory is reserved. */
  readonly granted: Promise<void>
  /** Returns the memory, or gives up the wait for it. Idempotent. */
  release: () => void = () => {}

  constructor(memory: WeightedSemaphore, bytes: number) {
    const released = new Promise<void>(resolve => {
      this.release = resolve
    })
    this.granted = new Promise(grant => {
      void memory.run(bytes, () => {
        grant()
        return released
      })
    })
  }
}
