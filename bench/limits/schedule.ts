// A fixed-rate schedule for paced-disk.ts. Latency counts from when a request was due, not when it was sent, to avoid
// coordinated omission.

export interface Pace {
  /** Requests per second. */
  readonly rate: number
  readonly seconds: number
}

export class Schedule {
  readonly total: number
  /** Time from due to done for each request, in ms. */
  readonly latencies: number[] = []
  private readonly rate: number
  private readonly start = performance.now()

  constructor({ rate, seconds }: Pace) {
    this.rate = rate
    this.total = Math.round(rate * seconds)
  }

  /** Total number of requests due so far. */
  get due(): number {
    const elapsed = performance.now() - this.start
    return Math.min(this.total, Math.floor((elapsed / 1000) * this.rate) + 1)
  }

  /** Records a completion. The requests are identical, so it is attributed to the oldest one. */
  done(): void {
    const due = this.start + (this.latencies.length / this.rate) * 1000
    this.latencies.push(performance.now() - due)
  }

  get isOver(): boolean {
    return this.latencies.length === this.total
  }

  /** Calls `poll` about every millisecond until all requests are done. */
  every(poll: () => void): void {
    poll()
    if (!this.isOver) setTimeout(() => this.every(poll), 1)
  }
}
