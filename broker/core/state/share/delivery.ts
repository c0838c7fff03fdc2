// The state of one unfinished record, and what an expired lock costs it (ADR 6).
//
//   acquire ──► prefetched ──► started | alone ──► acknowledged, released, or the lock expires
//
// A member that asks for isolation reports these stages. If its lock expires, the record becomes a suspect: it may have
// crashed the member, or only have been in the same process. Other members have no stages, and each delivery counts.

/** Their values are stored. `alone` means that the member's process handles no other record. */
export const stages = { prefetched: 1, started: 2, alone: 3 } as const
export type Stage = (typeof stages)[keyof typeof stages]

/** The limit of {@link Delivery.expiredLocks}. */
export const expiredLocksMax = 16

/** A record that was delivered but is not finished. */
export interface Delivery {
  /** Delivery count. */
  count: number
  /** The member that has locked it. */
  holder: string | undefined
  /** Log time at which the lock expires, or the delay if there is no holder, ms. Undefined if ready for redelivery. */
  until: number | undefined
  /** Set only while a member that asked for isolation has locked it. */
  stage: Stage | undefined
  /** How many such locks have expired since a member last released it. Above 0, the record is a suspect. */
  expiredLocks: number
}

/** The rules for a record that is released. */
export interface DeliveryRules {
  readonly deliveryCountLimit: number
  readonly keepsDead: boolean
}

export function unlockedDelivery(count: number, expiredLocks = 0): Delivery {
  return { count, holder: undefined, until: undefined, stage: undefined, expiredLocks }
}

/**
 * Whether the delivery counts if its lock expires. Another record may have caused the crash, so one that did not run
 * alone loses at most one attempt, and never its last.
 */
export function countsOnExpiry(
  { stage, count, expiredLocks }: Delivery,
  { deliveryCountLimit }: DeliveryRules,
): boolean {
  if (stage === stages.started) return expiredLocks === 0 && count < deliveryCountLimit
  return stage !== stages.prefetched
}
