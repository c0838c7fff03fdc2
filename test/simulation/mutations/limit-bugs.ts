// Planted bugs in segment copies, and at limits that only the simulation's lowered values reach.

import type { PlantedBug } from './bugs.ts'

export const limitBugs: readonly PlantedBug[] = [
  {
    name: 'sorting: a run serves the piece before the right one',
    file: 'loglets/file/sorted/run-reader.ts',
    find: `offsets[i] = start + next - length`,
    replace: `offsets[i] = Math.max(0, start + next - length - pieceLength - pieceHeaderBytes)`,
    scenario: 'records',
    lowersLimits: true,
  },
  {
    name: 'sorting: a file keeps the index of its original',
    file: 'loglets/file/segment-file.ts',
    find: `    this.index = undefined
    this.loaded = undefined
    this.closedSize`,
    replace: `    this.closedSize`,
    scenario: 'log',
    lowersLimits: true,
  },
  {
    name: 'limits: a copy lists its fillers in the chain',
    file: 'loglets/virtual-log/copy-segment.ts',
    find: `} else if (item.gap === 'filler') {`,
    replace: `} else if (false) {`,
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
