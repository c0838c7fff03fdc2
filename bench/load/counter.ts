// A count that one caller at a time can wait for.

export class Counter {
  value = 0
  private target = Infinity
  private wake: (() => void) | undefined

  add(): void {
    if (++this.value === this.target) this.wake?.()
  }

  /** Resolves once the count is at least `target`. A later call replaces this one. */
  reached(target: number): Promise<void> {
    if (this.value >= target) return Promise.resolve()
    this.target = target
    return new Promise(resolve => {
      this.wake = resolve
    })
  }
}
