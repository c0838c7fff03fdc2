// Checks that a mirror is a prefix of a log. A restored data directory has the mirror's address, but another history.
//
// An entry has its session, sequence number and time, and each append to the mirror continued from an entry that had
// been compared. So the last entry stands for all.

import { lsn } from '../contract.ts'
import type { LsnItem } from '../virtual-log/segment.ts'
import type { VirtualLog } from '../virtual-log/virtual-log.ts'
import type { MirrorLog } from './mirror-log.ts'

/** `unknown`: one side cannot read that entry, or the mirror has none. */
export type Comparison = 'prefix' | 'diverged' | 'unknown'

/** `tail` is the log's tail, from a check that began after the mirror was opened. */
export async function compareWithLog(
  mirror: MirrorLog,
  log: VirtualLog,
  tail: number,
): Promise<Comparison> {
  if (mirror.tail > tail) return 'diverged'
  for (let at = lsn(mirror.tail - 1); ; at = lsn(at - 1)) {
    const copy = await mirror.read(at)
    if (copy === undefined || isUnreadable(copy)) return 'unknown'
    const [original] = (await log.readNext(at, lsn(at + 1), 1)) as [LsnItem]
    if (original.kind === 'gap' && original.accepted === 'discarded') return 'diverged'
    if (isUnreadable(original)) return 'unknown'
    if (copy.kind === 'entry' && original.kind === 'entry')
      return Buffer.compare(copy.bytes, original.bytes) === 0 ? 'prefix' : 'diverged'
    if (copy.kind !== original.kind) return 'diverged'
  }
}

function isUnreadable(item: LsnItem): boolean {
  return item.kind === 'gap' && item.gap !== 'filler'
}
