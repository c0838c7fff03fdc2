// Warns ahead of the fixed limits that a log can reach just by running for long (docs/reference/limits.md).

import { shortenChainRemedy } from '../../../loglets/virtual-log/chain-capacity.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { type Finding, finding } from '../host/health.ts'
import type { LimitUsage } from '../state/application.ts'
import { groupConfigsMax } from '../state/groups/group-configs.ts'
import { groupsMax } from '../state/groups/registry.ts'
import { transactionalIdsMax } from '../state/producers/producers.ts'
import { revocationsMax } from '../state/security/revocation-registry.ts'
import { aclBindingsMax, apiKeysMax } from '../state/security/security-registry.ts'
import { shareGroupsMax } from '../state/share/share-registry.ts'
import type { StateMachine } from '../state/state-machine.ts'

/** Earlier than for the state, because a rewrite of the log can take days. */
const chainWarningFraction = 0.75
const stateWarningFraction = 0.9

export function chainLimitFindings(log: VirtualLog): readonly Finding[] {
  return log.chainUsage
    .filter(({ used, limit }) => used >= limit * chainWarningFraction)
    .map(({ unit, used, limit }) =>
      finding(
        'CHAIN_NEAR_LIMIT',
        `${shortenChainRemedy}: the chain has ${used} ${unit}, and switches and tiering stop at ${limit}`,
      ),
    )
}

export function stateLimitFindings(machine: StateMachine): readonly Finding[] {
  const { groups, shares, groupConfigs, producers } = machine
  const { apiKeyCount, aclCount, revocations } = machine.security.registry
  const counts: readonly LimitUsage[] = [
    ...machine.applications.limits(),
    ['consumer groups', groups.registry.byName.size, groupsMax],
    ['queues', shares.registry.byName.size, shareGroupsMax],
    ['group settings', groupConfigs.byName.size, groupConfigsMax],
    ['transactional ids', producers.namedCount, transactionalIdsMax, 'reuse transactional ids'],
    ['API keys', apiKeyCount, apiKeysMax],
    ['ACLs', aclCount, aclBindingsMax],
    [
      'revocations',
      revocations.count,
      revocationsMax,
      'revoke fewer subjects until older revocations expire',
    ],
  ]
  return counts
    .filter(([, used, limit]) => used >= limit * stateWarningFraction)
    .map(([items, used, limit, remedy = `delete unused ${items}`]) =>
      finding('STATE_NEAR_LIMIT', `${remedy}: ${used} of ${limit} ${items} are used`),
    )
}
