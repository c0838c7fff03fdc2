// Estimates the cost of replaying a part of the log, in bytes, to decide whether a checkpoint saves time.

/** How far a state has applied the log. */
export interface Progress {
  readonly applied: number
  /** Total size of the entries below `applied`, trimmed or not. */
  readonly logBytes: number
}

/** A shorter replay is not worth a checkpoint. */
export const replayCostMin = 4 << 20
/** Under light load, each entry takes a request of its own. */
const entryCost = 4096

/** Negative if `to` is behind `from`. */
export function replayCost(from: Progress, to: Progress): number {
  return to.logBytes - from.logBytes + (to.applied - from.applied) * entryCost
}

export function progressOf(machine: {
  readonly applied: number
  readonly meter: { readonly total: number }
}): Progress {
  return { applied: machine.applied, logBytes: machine.meter.total }
}
