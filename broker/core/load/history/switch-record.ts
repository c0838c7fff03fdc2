// A switch of the log and its result, in the form in which the replicated state stores them.

import type { SwitchComparison, SwitchVerdict } from '../../../../wire/load-history.ts'

export const switchesKept = 20

export interface SwitchResult
  extends Pick<SwitchComparison, 'before' | 'after' | 'missing' | 'notes'> {
  readonly verdict: SwitchVerdict
}

export interface SwitchRecord extends Pick<SwitchComparison, 'index' | 'at' | 'from' | 'to'> {
  /** The length of each window, if the switch has asked for one. */
  readonly windowSeconds?: number
  /** Absent while the switch is being measured. */
  readonly result?: SwitchResult
}

/** An index alone can occur again, after a restore from a backup or the promotion of a mirror. */
export function isSameSwitch(a: SwitchRecord, b: SwitchRecord): boolean {
  return a.index === b.index && a.at === b.at
}
