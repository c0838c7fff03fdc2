// The texts about a history window that the broker and the CLI share.

import type { HistoryWindow } from '../responses/history.ts'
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
