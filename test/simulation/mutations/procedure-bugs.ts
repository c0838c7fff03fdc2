// Planted bugs in the rules for new, wiped and restored nodes.

import type { PlantedBug } from './bugs.ts'

const regressions = 'test/simulation/procedures/regressions.test.ts'

export const procedureBugs: readonly PlantedBug[] = [
  {
    name: 'procedures: a restored node keeps its vote',
    file: 'broker/cluster/restore/node-recovery.ts',
    find: `return !this.hasVote && this.options.describe(proposer)?.forcedIndex === undefined`,
    replace: `return false`,
    scenario: 'procedures',
    test: regressions,
  },
  {
    name: 'procedures: the last of an even number of members votes',
    file: 'loglets/metastore/cluster-metastore.ts',
    find: `members.length % 2 === 0 ? members.slice(0, -1) : members`,
    replace: `members`,
    scenario: 'procedures',
  },
  {
    name: 'procedures: nodes do not compare their histories',
    file: 'loglets/metastore/paxos/lineage.ts',
    find: `  const { instance } = head\n`,
    replace: `  const { instance } = head\n  if (instance >= 0) return false\n`,
    scenario: 'procedures',
    test: regressions,
  },
  {
    name: 'procedures: an empty founder creates a log at once',
    file: 'broker/cluster/await-log.ts',
    find: `metaStore.isVoted && peers.all.size === 1`,
    replace: `false`,
    scenario: 'procedures',
    test: regressions,
  },
  {
    name: 'procedures: a second log keeps serving',
    file: 'broker/cluster/rpc/contradictions.ts',
    find: `if (nodes.length <= peers.size) return undefined`,
    replace: `return undefined`,
    scenario: 'procedures',
    test: regressions,
  },
  {
    name: 'procedures: a diverged node stops only if a majority of all peers rejects it',
    file: 'broker/cluster/rpc/contradictions.ts',
    find: `isQuorum?.(diverged) === true`,
    replace: `false`,
    scenario: 'procedures',
    test: regressions,
  },
  {
    name: 'procedures: an accepted loss keeps the entries of a sequencer that was cut off',
    file: 'broker/cluster/restore/commit-point.ts',
    find: `toLsn(knownTail)`,
    replace: `Number.POSITIVE_INFINITY`,
    scenario: 'procedures',
    test: regressions,
  },
]
