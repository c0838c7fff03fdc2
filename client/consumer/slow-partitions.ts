// Keeps partitions with slow handlers from filling the credit window that all partitions of a consumer share.
//
// Such a partition moves to its own subscription, with an equal share of `maxBytes`, until it keeps up. Suspending
// it like a paused partition would instead fetch its records again and again.

import type { ClientClock } from '../base/clock.ts'
import type { SetMember, SubscriptionSet } from '../reader/subscription-set.ts'

/** A partition is slow if its queue has not been empty for this long. */
const slowMs = 200
/** A partition that has returned to the shared window within this time is not assumed to be slow. */
const returnMs = 5000

/** `isFast`: the handlers are so fast that the window drains anyway. */
export function separateSlowMembers(
  clock: ClientClock,
  isFast: () => boolean,
): SubscriptionSet['onBacklog'] {
  const separatedMs = new WeakMap<SetMember, number>()
  let nextCheckMs = Number.NEGATIVE_INFINITY
  return (members, share) => {
    const nowMs = clock.nowMs()
    if (isFast()) nextCheckMs = nowMs + slowMs
    if (members.size === 1 || nowMs < nextCheckMs) return
    const isSlow = (member: SetMember): boolean => nowMs - member.queuedSinceMs >= slowMs
    const queued = [...members].filter(member => member.queuedBytes > 0 && !member.isBlocked)
    if (!queued.some(isSlow)) {
      nextCheckMs = nowMs + slowMs / 4
      return
    }
    for (const member of queued) {
      // One batch can fill the window, so waiting for each backlog to prove slow would take `slowMs` per partition.
      const hasBacklog = member.isBehind || member.queuedBytes > share.bytesMax / 4
      const hasReturned = nowMs - (separatedMs.get(member) ?? Number.NEGATIVE_INFINITY) < returnMs
      if (member.isSeparate || !(isSlow(member) || (hasBacklog && !hasReturned))) continue
      separatedMs.set(member, nowMs)
      member.separate(share)
    }
  }
}
