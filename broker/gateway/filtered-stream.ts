// The reads of a subscription with a filter, and the search for its start (protocol.md 6.8).

import { LogloomError } from '../../wire/errors.ts'
import { withinQuota } from '../core/load/read-quota.ts'
import type { Caller } from '../service/caller.ts'
import type { FilterCursor } from '../service/read/filter/filter-cursor.ts'
import type { LastMatches } from '../service/read/filter/last-matches.ts'
import { type PackedRead, packRead, type ReadParams } from '../service/read/shared-reads.ts'
import type { PushScheduler } from './push-scheduler.ts'

/** The credit that a push without records costs, so that they cannot pile up at a client that has paused. */
const progressBytes = 1024
const scanBytesMax = 1 << 20

/** The first item starts at the subscriber's position, so that a client can treat all offsets alike. */
export async function readFiltered(
  cursor: FilterCursor,
  pushes: PushScheduler,
  maxBytes: number,
  { format, pack = packRead }: ReadParams,
): Promise<PackedRead> {
  const from = cursor.next
  const limits = { maxBytes, scanBytesMax: withinQuota(pushes.quota, scanBytesMax) }
  const found = await cursor.read(limits, format)
  const first = found.items[0]?.offset ?? found.next
  const skipped = { kind: 'gap', gap: 'filtered', offset: from, next: first } as const
  const items = first > from ? [skipped, ...found.items] : found.items
  const read = await pack({ ...found, items }, from, format, false)
  const bytes = found.bytes === 0 ? progressBytes : found.bytes
  // The push itself is charged when it is sent.
  if (found.scannedBytes > bytes) pushes.charge(found.scannedBytes - bytes)
  return { ...read, bytes, compacted: found.isCompacted }
}

/**
 * Runs a search until it is done or no longer wanted. Its steps are scheduled like pushes, so the quota paces them.
 * They need no credit, because a client may wait for the start of each partition before it returns any.
 * @throws SHUTTING_DOWN, and the errors of {@link LastMatches.step}
 */
export async function runSearch(
  search: LastMatches,
  caller: Pick<Caller, 'isClosing' | 'onClosing'> & { readonly pushes: PushScheduler },
  isWanted: () => boolean = () => true,
): Promise<void> {
  const { pushes } = caller
  const step = (): Promise<number> =>
    new Promise(resolve => {
      const stop = caller.onClosing(() => resolve(0))
      const source = {
        isAtTail: false,
        pump: (): void => {
          if (!pushes.mayPush(source)) return pushes.pumpLater(source)
          stop()
          const bytes = withinQuota(pushes.quota, scanBytesMax)
          resolve(isWanted() && !caller.isClosing ? pushes.trackRead(bytes, search.step(bytes)) : 0)
        },
      }
      pushes.pumpSoon(source)
    })
  while (!search.isDone && isWanted()) {
    if (caller.isClosing) throw new LogloomError('SHUTTING_DOWN', 'the connection is closing')
    pushes.charge(await step())
  }
}
