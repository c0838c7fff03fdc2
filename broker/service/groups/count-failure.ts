// Adds a failure to this broker's counts, under the type of its group.

import type { FailureCount } from '../../../wire/responses/group-failures.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import type { BrokerCore } from '../../core/api.ts'
import type { GatewayStats } from '../../core/stats/stats.ts'

export interface Counter {
  readonly broker: BrokerCore
  readonly stats: GatewayStats
}

const deletionNoticesMs = 30_000

/** A failure of a group that does not exist is ignored. */
export function countFailure(
  { broker, stats }: Counter,
  group: string,
  failure: Unbranded<FailureCount>,
): void {
  // The broker and each of a queue's workers notice a deletion.
  const last = stats.groupFailures.groups.get(group)?.byKind.get(failure.kind)
  const isDeletion = failure.kind === 'topic-deleted' && last?.topic === failure.topic
  if (isDeletion && broker.now - last.at < deletionNoticesMs) return
  const type = broker.shareGroup(group) === undefined ? 'consumer' : 'share'
  if (type === 'share' || broker.group(group) !== undefined)
    stats.groupFailures.add(group, type, failure, broker.now)
}
