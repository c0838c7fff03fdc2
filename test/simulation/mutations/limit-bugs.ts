// Planted bugs in segment copies, and at limits that only the simulation's lowered values reach.

import type { PlantedBug } from './bugs.ts'

export const limitBugs: readonly PlantedBug[] = [
  {
    name: 'limits: a copy lists its fillers in the chain',
    file: 'loglets/virtual-log/copy-segment.ts',
    find: `item.gap === 'filler' && markerError === undefined`,
    replace: `false`,
    scenario: 'moves',
  },
  {
    name: 'limits: the copy of a copy keeps the old filler marker',
    file: 'loglets/chain.ts',
    find: `{ ...rest, ...target,`,
    replace: `{ ...rest, ...target, ...(old.fillerMarker && { fillerMarker: old.fillerMarker }),`,
    scenario: 'moves',
  },
  {
    name: 'limits: a full chain rejects a failover',
    file: 'loglets/virtual-log/reconfigure.ts',
    find: `if (request.isRecovery !== true) requireBelowLimits`,
    replace: `requireBelowLimits`,
    scenario: 'brokers',
    lowersLimits: true,
  },
  {
    name: 'limits: aborts by the broker overflow the producer epoch',
    file: 'broker/core/state/transactions/transaction-machine.ts',
    find: `!isExhausted || isOpen(before)`,
    replace: `true`,
    scenario: 'kafka',
    test: 'test/broker/core/state/transactions.test.ts',
  },
]
