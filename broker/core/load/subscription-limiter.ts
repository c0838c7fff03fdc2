// Limits the number of subscriptions according to the memory budget, in total and per principal (per connection with
// authentication off).
//
//   0 ─── open, all principals ──────┬───────── free ─────────── limit
//         one principal: at most as many as are free
//
// Subscriptions are long-lived, so later clients cannot wait for capacity: some must stay free. A principal that holds
// as many subscriptions as are free gets no more. One principal therefore stops at half of the limit and two at a third
// each, which always leaves capacity for those with fewer (Choudhury and Hahne's dynamic thresholds for switch
// buffers). The subjects of a minter count as one principal, and divide its share by the same rule.

import { LogloomError } from '../../../wire/errors.ts'
import type { Account } from './account.ts'

/** Memory cost of an open subscription. An idle one measures 1.7 KB. */
const subscriptionOverheadBytes = 2048
const retryAfterMs = 1000

export class SubscriptionLimiter {
  /** Maximum number of subscriptions. */
  readonly limit: number
  private readonly budgetBytes: number
  private count = 0

  constructor(budgetBytes: number) {
    this.budgetBytes = budgetBytes
    this.limit = Math.floor(budgetBytes / subscriptionOverheadBytes)
  }

  /** Open subscriptions across all connections. */
  get open(): number {
    return this.count
  }

  /** Counts a new subscription. @throws THROTTLED if the total limit or the account's share is reached */
  add(account: Account): void {
    const { count, limit, budgetBytes } = this
    const free = limit - count
    const setting = `(memoryBudgetBytes ${budgetBytes})`
    if (free <= 0)
      throw new LogloomError(
        'THROTTLED',
        `${count} subscriptions are open across all connections, and the limit is ${limit} ${setting}`,
        { limit, actual: count, retryAfterMs },
      )
    const requireShare = ({ name, subscriptions }: Account, available: number): void => {
      if (subscriptions < available) return
      throw new LogloomError(
        'THROTTLED',
        `${name} has ${subscriptions} subscriptions open; a client may not hold more than ` +
          `remain free, which is ${available} of ${limit} ${setting}`,
        { limit: available, actual: subscriptions, retryAfterMs },
      )
    }
    const { parent } = account
    requireShare(parent ?? account, free)
    if (parent !== undefined) {
      requireShare(account, Math.ceil((free - parent.subscriptions) / 2))
      parent.subscriptions++
    }
    account.subscriptions++
    this.count++
  }

  remove(account: Account, count: number): void {
    account.subscriptions -= count
    if (account.parent !== undefined) account.parent.subscriptions -= count
    this.count -= count
  }
}
