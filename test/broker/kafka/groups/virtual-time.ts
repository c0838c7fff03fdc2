// Timers driven by the test.

export class VirtualTime {
  time = 0
  private readonly timers = new Set<{ readonly at: number; readonly fn: () => void }>()

  readonly now = (): number => this.time

  readonly after = (ms: number, fn: () => void): (() => void) => {
    const timer = { at: this.time + ms, fn }
    this.timers.add(timer)
    return () => void this.timers.delete(timer)
  }

  /** Advances time by `ms`, running timers in order and the microtasks of each. */
  async advance(ms: number): Promise<void> {
    const until = this.time + ms
    await settled()
    for (;;) {
      const due = [...this.timers].filter(({ at }) => at <= until).sort((a, b) => a.at - b.at)[0]
      if (due === undefined) break
      this.timers.delete(due)
      this.time = Math.max(this.time, due.at)
      due.fn()
      await settled()
    }
    this.time = until
  }
}

/** Resolves after all pending microtasks have run. */
export function settled(): Promise<void> {
  return new Promise(resolve => setImmediate(resolve))
}
