// Reads old entries for a replay of the past, at a priority that leaves the broker to its clients.

import { segmentAt } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import type { LsnItem, VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { ParsedEntry } from '../../state/commands.ts'
import { parseEntry } from '../../state/entry/entry.ts'
import { readWithRefresh } from '../read/read-with-refresh.ts'

/** The broker's own log, or its mirror. It is only read. */
export type PastLog = VirtualLog

export type PastItem =
  | { readonly kind: 'entry'; readonly lsn: number; readonly entry: ParsedEntry }
  | Extract<LsnItem, { readonly kind: 'gap' }>

const readBytesMax = 512 << 10

/** The entries and gaps in `[from, to)`. An entry may lack its records. */
export async function* readPast(
  log: PastLog,
  from: number,
  to: number,
  signal: AbortSignal,
): AsyncGenerator<PastItem, void> {
  for (let next = from; next < to; ) {
    const at = lsn(next)
    const items = await readWithRefresh(log, () => log.readHeads(at, lsn(to), readBytesMax, signal))
    for (const item of items) {
      await yieldIfNeeded('background')
      signal.throwIfAborted()
      next = item.kind === 'entry' ? item.lsn + 1 : item.to
      yield item.kind === 'entry' ? { ...item, entry: parseEntry(item.bytes) } : item
    }
  }
}

/** Whether neither a trim nor tiering has deleted the position. */
export function hasPosition({ trimPoint, chain }: PastLog, position: number): boolean {
  return position >= trimPoint && segmentAt(chain, lsn(position))?.isTrimmed !== true
}

export function unavailable(message: string, hint?: string): LogloomError {
  return new LogloomError('HISTORY_UNAVAILABLE', message, {}, hint === undefined ? {} : { hint })
}
