// A token bucket that can go into debt, like Kafka's quotas (KIP-13, KIP-599): a request is served first, and the
// client is throttled afterward. A request larger than the bucket can therefore pass while the average rate holds.
//
// Tokens refill at `ratePerSecond`, up to one second's worth. A negative balance determines the throttle time.

export class TokenBucket {
  private rate: number
  private tokens: number
  private refilledAt: number

  /** `now` is monotonic time in ms. */
  constructor(ratePerSecond: number, now: number) {
    this.rate = ratePerSecond
    this.tokens = ratePerSecond
    this.refilledAt = now
  }

  /** Changes the rate without clearing a debt. */
  setRate(ratePerSecond: number, now: number): void {
    this.refill(now)
    this.rate = ratePerSecond
    this.tokens = Math.min(this.tokens, ratePerSecond)
  }

  /** Takes tokens, going into debt if necessary. @returns the time until the debt is repaid in ms, or 0 */
  take(amount: number, now: number): number {
    this.refill(now)
    this.tokens -= amount
    return this.waitMs()
  }

  /** Takes one token if there is one. */
  tryTake(now: number): boolean {
    this.refill(now)
    if (this.tokens < 1) return false
    this.tokens--
    return true
  }

  /** The time until the debt is repaid in ms, or 0. */
  debtMs(now: number): number {
    this.refill(now)
    return this.waitMs()
  }

  isFull(now: number): boolean {
    this.refill(now)
    return this.tokens >= this.rate
  }

  private waitMs(): number {
    return this.tokens >= 0 ? 0 : Math.ceil((-this.tokens / this.rate) * 1000)
  }

  private refill(now: number): void {
    const gained = (Math.max(0, now - this.refilledAt) * this.rate) / 1000
    this.tokens = Math.min(this.rate, this.tokens + gained)
    this.refilledAt = now
  }
}
