// The corrections of log time (docs/adr/0017-doubted-clocks.md). A correction does not rewrite the batch index or the
// applications' rows. Their times are mapped when they are read:
//
//   forward   ── after ▒▒▒▒ from ─────────► ▒▒▒▒ to     times of the doubted period move with log time
//   back      ───────────── to ◄── ▒▒▒▒▒▒▒▒▒▒▒ from     times that are now in the future become `to`

export interface TimeCorrection {
  /** The last position that was applied with the previous time. */
  readonly lsn: number
  /** Log time before and after it, ms. */
  readonly from: number
  readonly to: number
  /** Times up to this one were right. */
  readonly after: number
}

/** How far a broker's time may be ahead of log time, which lags by a heartbeat or two. */
export const clockLeadMsMax = 10_000
/** Older corrections are dropped, and what they covered has its stored time again. */
const correctionsMax = 256

/** False if it only confirmed the time. */
export function isStep({ from, to }: TimeCorrection): boolean {
  return Math.abs(to - from) > clockLeadMsMax
}

/** Maps a time that was taken before the correction. */
export function correctedTime(correction: TimeCorrection, time: number): number {
  const { after, from, to } = correction
  if (!isStep(correction)) return time
  if (to < from) return Math.min(time, to)
  return time > after && time <= from + clockLeadMsMax ? time + to - from : time
}

export class TimeCorrections {
  /** Oldest first. */
  all: readonly TimeCorrection[] = []

  /** Changes with each correction. Commands and clock readings of another epoch are stale. */
  get epoch(): number {
    return this.all.at(-1)?.lsn ?? 0
  }

  add(correction: TimeCorrection): void {
    this.all = [...this.all.filter(isStep), correction].slice(-correctionsMax)
  }

  /** An upper bound for a time whose log position is unknown. */
  latest(time: number): number {
    return this.all.reduce((at, each) => Math.max(at, correctedTime(each, at)), time)
  }

  /** Maps a time that was taken at log position `lsn`. */
  correct(time: number, lsn: number): number {
    if (lsn > this.epoch) return time
    return this.all.reduce((at, each) => (lsn <= each.lsn ? correctedTime(each, at) : at), time)
  }
}
