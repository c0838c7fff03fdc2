// The corrections of log time (docs/internals/adr/0017-doubted-clocks.md). A correction does not rewrite the batch
// index or the applications' rows. Their times are mapped when they are read:
//
//   forward   ── after ▒▒▒▒ from ─────────► ▒▒▒▒ to     times of the doubted period move with log time
//   back      ───────────── to ◄── ▒▒▒▒▒▒▒▒▒▒▒ from     times that are now in the future become `to`
//
// A correction with a `jump` can undo an earlier one (clock-wait.ts). It then moves the times that were
// taken since, and with them the earlier correction's `to`, so that the times before it are as they were.

export interface TimeCorrection {
  /** The last position that was applied with the previous time. */
  readonly lsn: number
  /** Log time before and after it, ms. */
  readonly from: number
  readonly to: number
  /** Times up to this one were right. */
  readonly after: number
  readonly moves?: readonly TimeMove[]
  /** With `moves`: `to` after the later moves. No earlier time is later. */
  readonly ceiling?: number
}

/** The times that were taken after the position `lsn`, from the log time `time` on, were wrong by `-ms`. */
export interface TimeMove {
  readonly lsn: number
  readonly time: number
  readonly ms: number
}

/** How far a broker's time may be ahead of log time, which lags by a heartbeat or two. */
export const clockLeadMsMax = 10_000
/** Older corrections are dropped, and what they covered has its stored time again. */
const correctionsMax = 256

/** False if it only confirmed the time. */
export function isStep({ from, to }: TimeCorrection): boolean {
  return Math.abs(to - from) > clockLeadMsMax
}

/** False if it changes at most the times of the last seconds, as after a downtime. */
export function hasMovedTimes(correction: TimeCorrection): boolean {
  const { after, from, to, moves } = correction
  return isStep(correction) && (to < from || moves?.length !== 0 || from - after > clockLeadMsMax)
}

/** Maps a time that was taken before the correction, at an unknown position. */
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
    const { moves = [] } = correction
    const kept = this.all.filter(isStep).map(each => {
      const { ceiling, lsn } = each
      return ceiling === undefined ? each : { ...each, ceiling: moveTime(moves, ceiling, lsn + 1) }
    })
    if (kept.length >= correctionsMax) {
      kept.splice(
        Math.max(
          0,
          kept.findIndex(each => !hasMovedTimes(each)),
        ),
        1,
      )
    }
    this.all = [...kept, correction]
  }

  /** An upper bound for a time whose log position is unknown. */
  latest(time: number): number {
    let candidates = [time]
    for (const each of this.all) {
      if (each.moves === undefined) {
        candidates = candidates.map(at => Math.max(at, correctedTime(each, at)))
      } else if (candidates.some(at => correctedTime(each, at) !== at)) {
        // After a jump back, a time occurs twice, so it may also have been taken after this correction.
        candidates = [...new Set([time, ...candidates.map(at => correctedTime(each, at))])]
      }
    }
    return Math.max(...candidates)
  }

  /** Maps a time that was taken at log position `lsn`. */
  correct(time: number, lsn: number): number {
    if (lsn > this.epoch) return time
    let [at, latest] = [time, Infinity]
    for (const each of this.all) {
      if (lsn > each.lsn || !isStep(each)) continue
      const { ceiling = Infinity, from, moves, to } = each
      const isByPosition = moves !== undefined && (moves.length > 0 || to < from)
      at = isByPosition ? moveTime(moves, at, lsn) : correctedTime(each, at)
      latest = Math.min(latest, ceiling)
    }
    return Math.min(at, latest)
  }
}

/** A restore or an import brings times from before the move's own, which must not become older. */
function moveTime(moves: readonly TimeMove[], time: number, lsn: number): number {
  return moves.reduceRight((at, move) => {
    if (lsn <= move.lsn) return at
    return Math.max(at + move.ms, Math.min(at, move.time + move.ms))
  }, time)
}
