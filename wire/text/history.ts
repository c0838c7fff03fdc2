// The texts about a history window that the broker, the CLI and the console share.

import type { HistoryDescription, HistoryWindow, ListedEvent } from '../responses/history.ts'
import { formatIsoSeconds } from './iso-time.ts'
import { formatBytes, formatExactDuration } from './units.ts'

export function formatWindow({ windowMs, oldest, bytes }: HistoryWindow): string {
  const window =
    windowMs === 0 ? 'off' : `${formatExactDuration(windowMs)}, which keeps ${formatBytes(bytes)}`
  if (oldest === undefined) return `${window}; only what the log happens to have can be restored`
  return `${window}; restorable since ${formatOldest(oldest)}`
}

/** The time is rounded up, so that it can be passed to `--as-of`. */
export function formatOldest({ time, position }: NonNullable<HistoryWindow['oldest']>): string {
  return `${formatIsoSeconds(Math.ceil(time / 1000) * 1000)} (position ${position})`
}

/** The event's summary, with a remark if it is too old to be restored. */
export function formatChange(
  { kind, summary, position }: ListedEvent,
  { oldest, mirror }: HistoryDescription,
): string {
  const starts = [oldest, mirror?.oldest].flatMap(each => each?.position ?? [])
  const isTooOld = kind !== 'setWindow' && starts.length > 0 && position < Math.min(...starts)
  return isTooOld ? `${summary} (before the oldest restorable time)` : summary
}
