// Internal limits and thresholds that only a long run reaches. The simulation lowers a few for each seed, as
// FoundationDB does with its knobs (test/simulation/lowered-limits.ts). Tests in real time also shorten some waits
// (test/support/lower-knobs.ts). Knobs are not settings: nothing else changes them, and all brokers must agree on those
// that apply uses.

/** The knobs of all loaded modules, by name. */
export const knobs = new Map<string, Knob>()

/** Define it at the top level of the module that enforces it. Do not copy its value into a constant. */
export class Knob {
  value: number
  /** Whether a check has found the limit reached. */
  wasReached = false

  constructor(name: string, value: number) {
    this.value = value
    knobs.set(name, this)
  }

  /** `count >= value` */
  isReachedBy(count: number): boolean {
    if (count < this.value) return false
    this.wasReached = true
    return true
  }

  /** `count > value`, for an integer. */
  isExceededBy(count: number): boolean {
    return this.isReachedBy(count - 1)
  }

  /** `Math.min(count, value)`, for an integer. */
  clamp(count: number): number {
    return this.isExceededBy(count) ? this.value : count
  }
}
