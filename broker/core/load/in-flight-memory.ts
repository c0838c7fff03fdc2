// The memory of one connection's in-flight requests, for a protocol that runs many of them at once.
//
// A long poll may wait for a minute. Pausing its connection would block the writes and acks behind it, so a request
// that finds its API's share full is rejected instead. Each connection keeps an allowance for each API, which is enough
// for an ordinary client. Writes have their own admission control (admission.ts).

import { LogloomError } from '../../../wire/errors.ts'
import { withoutStack } from '../host/without-stack.ts'
import type { Api } from './apis.ts'
import { type MemoryBudget, requestOverheadBytes } from './memory-budget.ts'
import { allowanceBytes } from './memory-pool.ts'

/** A decoded array item or map pair. */
const elementBytes = 64
const retryAfterMs = 500

export class InFlightMemory {
  private readonly budget: MemoryBudget
  private readonly bytes: Record<Api, number> = { produce: 0, fetch: 0, group: 0, admin: 0 }

  constructor(budget: MemoryBudget) {
    this.budget = budget
  }

  /**
   * Counts a decoded request until {@link remove}. The request pipeline adds its bytes to the budget.
   * @returns THROTTLED if it must be rejected
   */
  add(api: Api, bytes: number, elements: number): LogloomError | undefined {
    const { budget } = this
    const heldBytes = api === 'produce' ? 0 : budget.inFlightBytes[api]
    this.count(api, bytes, elements, 1)
    if (heldBytes <= budget.shareBytes) return undefined
    const isAllowed = this.bytes[api] <= allowanceBytes / 2 && heldBytes <= 2 * budget.shareBytes
    if (isAllowed) return undefined
    const { hardBytes, shareBytes: limit } = budget
    const message =
      `${heldBytes} bytes of ${api} requests are in flight, and the limit is ${limit} ` +
      `(a quarter of memoryBudgetBytes ${hardBytes})`
    const details = { limit, actual: heldBytes, retryAfterMs }
    return withoutStack(() => new LogloomError('THROTTLED', message, details))
  }

  remove(api: Api, bytes: number, elements: number): void {
    this.count(api, bytes, elements, -1)
  }

  private count(api: Api, bytes: number, elements: number, sign: 1 | -1): void {
    const decodedBytes = sign * elements * elementBytes
    const totalBytes = decodedBytes + sign * (bytes + requestOverheadBytes)
    this.budget.addRequest(api, decodedBytes)
    this.budget.inFlightBytes[api] += totalBytes
    this.bytes[api] += totalBytes
  }
}
