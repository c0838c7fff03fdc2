// Finds the log position of a past time, for point-in-time reads (protocol.md 6.5). It is a binary search over the
// entries' timestamps, so it needs no index and no replay. Those rise with the position, as far as the brokers' clocks
// agree.

import { lsn } from '../../../../loglets/contract.ts'
import { formatOldest } from '../../../../wire/text/history.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import { stampOf } from '../../state/entry/entry.ts'
import { readWithRefresh } from '../read/read-with-refresh.ts'
import { type PastLog, unavailable } from './past-log.ts'
import type { RebuildOptions } from './rebuild-past.ts'

type TimedLog = Pick<RebuildOptions, 'log' | 'tail' | 'correctTime'>

/**
 * @returns the position after the last entry that was written at or before `time`
 * @throws HISTORY_UNAVAILABLE if the entries of that time are trimmed or lost, and like a read of the log
 */
export async function positionAtTime(
  { log, tail, correctTime }: TimedLog,
  time: number,
): Promise<number> {
  // The readable entries below `low` are not after the time, and those from `high` on are.
  let [low, high] = [0, tail]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const { entry } = await nextEntry(log, middle, high)
    if (entry === undefined || correctTime(entry.stamp, entry.position) > time) high = middle
    else low = entry.position + 1
  }
  const { entry, missing } = await nextEntry(log, low, tail)
  if (missing === undefined) return low
  const resumed =
    entry && formatOldest({ ...entry, time: correctTime(entry.stamp, entry.position) })
  throw unavailable(
    `the position of ${formatIsoSeconds(time)} is unknown, because that part of the log is ${missing}`,
    resumed === undefined ? 'choose an earlier time' : `choose a time from ${resumed} on`,
  )
}

interface NextEntry {
  readonly entry?: { readonly position: number; readonly stamp: number }
  /** What became of the entries before it, if there were any. */
  readonly missing: string | undefined
}

/** The first readable entry in `[from, to)`. */
async function nextEntry(log: PastLog, from: number, to: number): Promise<NextEntry> {
  let missing: string | undefined
  for (let next = from; next < to; ) {
    const at = lsn(next)
    for (const item of await readWithRefresh(log, () => log.readHeads(at, lsn(to), 1))) {
      if (item.kind === 'entry')
        return { entry: { position: item.lsn, stamp: stampOf(item.bytes) }, missing }
      if (item.gap !== 'filler') missing = item.gap
      next = item.to
    }
  }
  return { missing }
}
