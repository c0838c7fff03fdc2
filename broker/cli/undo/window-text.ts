// Formats a history window, for `history` and `log mirror`.

import type { HistoryWindow } from '../../../wire/responses/history.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import { formatBytes, formatDuration } from '../../../wire/text/units.ts'

export function formatWindow({ windowMs, oldest, bytes }: HistoryWindow): string {
  const window =
    windowMs === 0 ? 'off' : `${formatDuration(windowMs)}, which keeps ${formatBytes(bytes)}`
  if (oldest === undefined) return `${window}; only what the log happens to have can be restored`
  return `${window}; restorable since ${formatIsoSeconds(oldest.time)} (position ${oldest.position})`
}
