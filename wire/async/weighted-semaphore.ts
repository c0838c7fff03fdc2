// A semaphore weighted in bytes. It bounds the memory used by expensive work, however many peers request it at once.
//
// Guarantees: running tasks hold at most `bytesMax` in total, except that a larger task may run alone. Waiting tasks
// start in FIFO order. The semaphore trusts the sizes that callers declare.

interface Waiter {
  readonly bytes: number
  readonly start: () => void
}

export class WeightedSemaphore {
  readonly #bytesMax: number
  #bytesInUse = 0
  readonly #waiters: Waiter[] = []

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Runs `work` when `bytes` are free, and holds them until its promise settles. */
  async run<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    if (this.#waiters.length > 0 || !this.#fits(bytes))
      await new Promise<void>(start => this.#waiters.push({ bytes, start }))
    else this.#bytesInUse += bytes
    try {
      return await work()
    } finally {
      this.#bytesInUse -= bytes
      this.#startNext()
    }
  }

  /** Like {@link run}, for work that is already in progress. @returns the function that releases the bytes */
  acquire(bytes: number): Promise<() => void> {
    return new Promise(resolve => void this.run(bytes, () => new Promise<void>(resolve)))
  }

  #fits(bytes: number): boolean {
    return this.#bytesInUse === 0 || this.#bytesInUse + bytes <= this.#bytesMax
  }

  #startNext(): void {
    for (
      let next = this.#waiters[0];
      next !== undefined && this.#fits(next.bytes);
      next = this.#waiters[0]
    ) {
      this.#waiters.shift()
      this.#bytesInUse += next.bytes
      next.start()
    }
  }
}
