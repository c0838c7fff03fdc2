// Throttles failed authentications: each failure from an address delays the response longer than the last. A 256-bit
// secret cannot be brute-forced anyway, but the delay reduces noise and hides timing differences between failure
// causes. A valid token is never delayed.

import { backoffMs } from '../../../wire/async/backoff.ts'
import { setRecent } from '../../../wire/lru.ts'
import { addressKey } from './address-key.ts'

const backoff = { baseMs: 100, maxMs: 2000 }
const resetAfterMs = 60_000
/** Maximum number of addresses tracked. The one with the oldest failure is evicted first. */
const throttledAddressesMax = 4096

export class AuthThrottle {
  private readonly failures = new Map<string, { count: number; at: number }>()
  private readonly now: () => number
  private readonly random: () => number

  constructor(now: () => number, random: () => number) {
    this.now = now
    this.random = random
  }

  /** Records a failure. @returns how long to delay the response, in ms */
  recordFailure(address: string): number {
    const key = addressKey(address)
    const now = this.now()
    const known = this.failures.get(key)
    const count = known === undefined || now - known.at > resetAfterMs ? 1 : known.count + 1
    setRecent(this.failures, key, { count, at: now }, throttledAddressesMax)
    return backoffMs(backoff, count - 1) * (0.5 + this.random() / 2)
  }

  get size(): number {
    return this.failures.size
  }
}
