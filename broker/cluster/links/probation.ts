// Remembers one node's failures, so that a node that keeps failing waits longer each time before it gets a sequencer.
// The first failure is free, so a restart costs nothing. It does no I/O.
//
//   failures    1    2     3     4      5 or more
//   probation   0    20 s  60 s  180 s  540 s

const probationsMs = [0, 20_000, 60_000, 180_000, 540_000]
/** The failures are forgotten once the node has been healthy for this long after its probation. */
const memoryMs = 600_000
/** The reports about a returning node arrive in any order. A shorter healthy period is part of the same failure. */
const healthyMsMin = 1000
/** A node that returns has this long to reconnect: a dial that hangs, a backoff and another dial. */
const reconnectMs = 6000

export class Probation {
  failures = 0
  /** The current probation; 0 once it has ended. */
  private durationMs = 0
  private healthySince: number | undefined
  private returningUntil = Number.NEGATIVE_INFINITY

  /** How much longer the node must be healthy before it gets a sequencer. */
  remainingMs(now: number): number {
    return Math.max(0, this.durationMs - this.healthyMs(now))
  }

  healthyMs(now: number): number {
    return now - (this.healthySince ?? now)
  }

  /** Whether the node's bad links count only against itself; see assess-nodes.ts. */
  isReturning(now: number): boolean {
    return now < this.returningUntil
  }

  onHealthy(now: number): void {
    this.healthySince ??= now
    const endsAt = this.healthySince + this.durationMs
    this.returningUntil = Math.max(this.returningUntil, endsAt)
    if (now >= endsAt) this.durationMs = 0
    if (now >= this.returningUntil + memoryMs) this.failures = 0
  }

  onFailed(now: number): void {
    if (this.healthyMs(now) >= healthyMsMin) {
      this.durationMs = probationsMs[Math.min(this.failures++, probationsMs.length - 1)] as number
    }
    this.healthySince = undefined
  }

  /** The node belongs to no healthy majority. This alone does not count as a failure. */
  onAway(now: number): void {
    this.healthySince = undefined
    this.returningUntil = now + reconnectMs + this.durationMs
  }
}
