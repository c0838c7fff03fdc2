// Keeps a share group alive while members poll it. Empty polls write nothing to the log, so the group would otherwise
// expire (`offsetsRetentionMs`) and all its records would be redelivered.
//
// The keepalive is a command that acquires zero records. All releases understand it, which matters because the broker
// that expires groups may run another release.

import type { BrokerCore } from '../../core/api.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import type { ShareGroup } from '../../core/state/share/share-group.ts'
import type { HandlerContext } from '../context.ts'

const keepalivesPerRetention = 4

/** Groups with a keepalive in flight, by broker. */
const inFlight = new WeakMap<BrokerCore, Set<string>>()

export function msUntilKeepalive(
  { broker, settings }: HandlerContext,
  { usedAt }: ShareGroup,
): number {
  return Math.max(0, usedAt + settings.offsetsRetentionMs / keepalivesPerRetention - broker.now)
}

/** Proposes a keepalive in the background, if one is due. */
export function keepAlive(context: HandlerContext, group: ShareGroup, memberId: string): void {
  if (msUntilKeepalive(context, group) > 0) return
  const { broker } = context
  const names = inFlight.get(broker) ?? new Set()
  inFlight.set(broker, names)
  if (names.has(group.name)) return
  names.add(group.name)
  broker
    .propose({
      type: 'acquireRecords',
      group: group.name,
      memberId,
      partitions: [],
      maxRecords: 0,
      maxBytes: 0,
      lockMs: 0,
    })
    // The next request tries again.
    .catch(logUnexpected(context.logger, 'keep a queue alive', unavailableCodes))
    .finally(() => names.delete(group.name))
}
