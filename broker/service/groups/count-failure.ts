// Adds a failure to this broker's counts, under the type of its group.

import type { FailureCount } from '../../../wire/responses/group-failures.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import type { BrokerCore } from '../../core/api.ts'
import type { GatewayStats } from '../../core/load/stats.ts'

export interface Counter {
  readonly broker: BrokerCore
  readonly stats: GatewayStats
}

/** A failure of a group that does not exist is ignored. */
export function countFailure(
  { broker, stats }: Counter,
  group: string,
  failure: Unbranded<FailureCount>,
): void {
  const type = broker.shareGroup(group) === undefined ? 'consumer' : 'share'
  if (type === 'share' || broker.group(group) !== undefined)
    stats.groupFailures.add(group, type, failure, broker.now)
}
