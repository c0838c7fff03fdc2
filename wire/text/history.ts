// The texts about a history window that the broker, the CLI and the console share.

import type { HistoryDescription, HistoryWindow, ListedEvent } from '../responses/history.ts'
import { formatIsoSeconds } from './iso-time.ts'
import { formatBytes, formatExactDuration } from './units.ts'

export function formatWindow(window: HistoryWindow): string {
  const { windowMs, oldest } = window
  const length = formatLength(window)
  if (oldest === undefined) return `${length}; only what the log happens to have can be restored`
  if (windowMs > 0 && window.bytesMax !== 0)
    return `${length}; restorable since ${formatOldest(oldest)}`
  return `${length}; until its next trim, the log still reaches back to ${formatOldest(oldest)}`
}

function formatLength({ windowMs, bytes, bytesMax }: HistoryWindow): string {
  if (windowMs === 0) return 'off'
  const duration = formatExactDuration(windowMs)
  if (bytesMax === undefined) return `${duration}, which keeps ${formatBytes(bytes)}`
  if (bytesMax === 0) return `${duration} by default, but there is no space for it`
  return `${duration} by default, which keeps ${formatBytes(bytes)} of at most ${formatBytes(bytesMax)}`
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
