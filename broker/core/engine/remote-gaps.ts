// Skipping a lost log position changes the state permanently, but remote storage can be temporarily wrong: a 404 for an
// existing object, an incomplete listing, or corrupt bytes. Such positions are therefore retried before they are
// skipped. Those of a missing object are never skipped, unless an operator accepts the loss (check-store.ts).

import { type Chain, isRecordedAsLost, segmentAt } from '../../../loglets/chain.ts'
import { LogletUnavailableError, type Lsn } from '../../../loglets/contract.ts'
import { backendOf } from '../../../loglets/durability.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { hasMovedToBucket } from '../host/chain-annotations.ts'
import { describeMissing } from './check-store.ts'

/** How long a position has to stay unreadable to count as lost. */
export const gapRetryMs = 20_000

/** Whether the position is on S3, etcd or ZooKeeper, where corruption may be transient. */
export function isRemoteAt(chain: Chain, at: number): boolean {
  const segment = segmentAt(chain, at as Lsn)
  return segment !== undefined && backendOf(segment.spec) !== undefined
}

/** Decides when a gap on remote storage is final. */
export class RemoteGaps {
  private readonly clock: Pick<Clock, 'now'>
  private retried: { readonly from: Lsn; readonly since: number } | undefined
  private acceptedAt = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'now'>) {
    this.clock = clock
  }

  /** Must be called for each read of lost positions. @throws {LogletUnavailableError} until they may be skipped */
  confirm(chain: Chain, from: Lsn, to: Lsn): void {
    const { spec, holes = [] } = segmentAt(chain, from) ?? {}
    if (!isRemoteAt(chain, from) || isRecordedAsLost(holes, { from, to })) return
    const now = this.clock.now()
    if (this.retried?.from !== from) this.retried = { from, since: now }
    // Gaps shortly after an accepted one are accepted immediately, because there may be thousands.
    if (now - this.retried.since < gapRetryMs && now - this.acceptedAt >= gapRetryMs)
      throw new LogletUnavailableError(
        `log positions ${from} to ${to} are missing or corrupt on ${spec}: ` +
          `they will be skipped as lost after ${gapRetryMs / 1000} s`,
      )
    this.acceptedAt = now
  }

  /** Call it after {@link confirm}. @throws LOG_LOST if the positions are missing rather than corrupt */
  async rejectMissing(log: VirtualLog, from: Lsn, to: Lsn): Promise<void> {
    if (!isRemoteAt(log.chain, from)) return
    const { missing = [], unchecked = [] } =
      (await log.checkCompleteness(to, hasMovedToBucket)) ?? {}
    const { id } = segmentAt(log.chain, from) ?? {}
    for (const { segment, error } of unchecked) if (segment.id === id) throw error
    const range = missing.find(range => range.from < to && from < range.to)
    if (range === undefined) return
    const hint = 'restore the object, or start again to see how to accept the loss'
    throw new LogloomError('LOG_LOST', describeMissing(range), { position: from }, { hint })
  }
}
