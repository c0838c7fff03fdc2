// Checks that a mirror is a prefix of a log. A restored data directory has the mirror's address, but another history.
//
// An entry has its session, sequence number and time, and each append to the mirror continued from an entry that had
// been compared. So the last entry stands for all.

import { lastSegment, segmentAt } from '../chain.ts'
import { type Lsn, lsn } from '../contract.ts'
import type { LsnItem } from '../virtual-log/segment.ts'
import type { VirtualLog } from '../virtual-log/virtual-log.ts'
import type { MirrorLog } from './mirror-log.ts'

/** `unknown`: one side cannot read that entry, or the mirror has none. */
export type Comparison = 'prefix' | 'diverged' | 'unknown'

/** `tail` is the log's tail, from a check that began after the mirror was opened. */
export async function compareWithLog(
  mirror: Pick<MirrorLog, 'tail' | 'read'>,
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

/**
 * Whether the last block that is left of a damaged mirror has entries that the log lacks. Readers cannot reach that
 * block, but a repair would delete it.
 */
export async function hasDivergedBlock(
  { chain, tail }: MirrorLog,
  log: VirtualLog,
  checkTail: () => Promise<number>,
): Promise<boolean> {
  for (const segment of new Set([lastSegment(chain), segmentAt(chain, lsn(tail - 1))])) {
    const block = segment && (await log.registry.readLastBlock(segment))
    if (segment === undefined || block === undefined) continue
    const start = segment.start + block.first
    const marker = Buffer.from(segment.fillerMarker ?? '', 'hex')
    const read = async (at: Lsn): Promise<LsnItem | undefined> => {
      const bytes = block.entries[at - start]
      if (bytes === undefined) return undefined
      if (marker.equals(bytes)) return { kind: 'gap', gap: 'filler', from: at, to: lsn(at + 1) }
      return { kind: 'entry', lsn: at, bytes }
    }
    const copy = { tail: lsn(start + block.entries.length), read }
    return (await compareWithLog(copy, log, await checkTail())) === 'diverged'
  }
  return false
}

function isUnreadable(item: LsnItem): boolean {
  return item.kind === 'gap' && item.gap !== 'filler'
}
