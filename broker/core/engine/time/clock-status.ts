// How one broker's system clock relates to log time. The broker continues on the monotonic clock while the two differ,
// so a jump reaches the log only as a command, which starts the wait of state/time/clock-wait.ts.

import { clockLeadMsMax } from '../../state/time/corrections.ts'

export type ClockStatus =
  /** The broker's time is that of the system clock. */
  | { readonly kind: 'following' }
  /** The clocks of a majority have jumped, and log time is about to follow. */
  | ({ readonly kind: 'jumped' } & Doubt)
  /** Only a minority has jumped, and the broker uses the time of the others. */
  | ({ readonly kind: 'overruled' } & Doubt)
  /** No clock agrees with log time, but no majority agrees on another time, or a node needs an upgrade. */
  | ({ readonly kind: 'undecided' } & Doubt)

interface Doubt {
  /** Entries after this log time may have been written after the jump. */
  readonly after: number
}

/** What a broker sees while its system clock differs from its time. */
export interface Disagreement {
  readonly logTime: number
  readonly hasMajority: boolean
  /** Whether the system clock of another broker, or those of a majority, agree with log time. */
  readonly hasTrustedPeer: boolean
}

export const following: ClockStatus = { kind: 'following' }

/** The transition function. */
export function nextClockStatus(status: ClockStatus, seen: Disagreement | false): ClockStatus {
  if (!seen) return following
  const after = status.kind === 'following' ? seen.logTime : status.after
  if (seen.hasMajority) return { kind: 'jumped', after }
  if (!seen.hasTrustedPeer) return { kind: 'undecided', after }
  // The peer shows that log time was right until it was last heard from.
  return { kind: 'overruled', after: Math.max(after, seen.logTime - clockLeadMsMax) }
}
