// Detects that another process has taken over a standalone broker's log. A log on a storage backend is reachable by
// other processes, such as a broker started on an old copy of the data directory. Any process that continues the log
// seals its open segment first, so a standalone broker that finds a seal that is not its own has been fenced.
//
// A process recognizes its own seal by the note that it writes for the new loglet before sealing (loglet-lifecycle.ts).
// The note stays until the new loglet is in the chain.

import { ChainInvalidError, type Segment } from '../chain.ts'
import { backendOf } from '../durability.ts'
import type { ChainView } from './chain-view.ts'

/** Another process has continued the log. This process has written nothing since. */
export class ForeignSealError extends ChainInvalidError {
  override readonly name = 'ForeignSealError'
  override readonly code = 'LOG_FOREIGN'
}

/** Whether other processes can reach, and thus seal, the segment. */
export function isRemote({ spec }: Segment): boolean {
  return backendOf(spec) !== undefined
}

/** A standalone broker calls this before it reconfigures segment `index`. @throws {ForeignSealError} */
export async function assertNoForeignSeal(view: ChainView, index: number): Promise<void> {
  const { segment, loglet } = view.last
  if (segment.index !== index || loglet === undefined || !isRemote(segment)) return
  // The chain has just left a bucket, whose brokers may have sealed the segment but cannot continue it.
  if (view.chain.location !== undefined) return
  if (!(await loglet.checkTail()).sealed) return
  const notes = (await view.options.metaStore.notes?.list()) ?? []
  if (notes.some(({ expectedIndex }) => expectedIndex === index)) return
  throw new ForeignSealError(
    `the log on ${segment.spec} was continued by another process: segment ${index} is sealed, but not by this broker`,
  )
}
