// Planted bugs that only hung, full or slow disks bring out.

import type { PlantedBug } from './bugs.ts'

export const diskBugs: readonly PlantedBug[] = [
  {
    name: 'disks: a new segment uses a faulty disk',
    file: 'loglets/native/native-provider.ts',
    find: `withoutFaultyDisks(hosts, groups * replicas)`,
    replace: `hosts`,
    scenario: 'disks',
  },
  {
    name: 'disks: a node with a hung disk monitors the placement',
    file: 'broker/cluster/leader.ts',
    find: `preferHealthyDisks(preferHealthy(usable.length > 0 ? usable : candidates))`,
    replace: `preferHealthy(candidates)`,
    scenario: 'disks',
  },
  {
    name: 'disks: a broker with a hung disk stays the maintenance leader',
    file: 'broker/core/lifecycle.ts',
    find: `await engine.proposer.renewSession()`,
    replace: ``,
    scenario: 'disks',
  },
  {
    name: 'disks: a trim waits for a hung disk',
    file: 'broker/cluster/checkpoint-exchange.ts',
    find: `hasFailedDisk?.(node) !== true`,
    replace: `true`,
    scenario: 'disks',
  },
  {
    name: 'disks: a node counts as full although all are',
    file: 'broker/cluster/disks/free-space.ts',
    find: `hasPeerWithSpace && `,
    replace: ``,
    scenario: 'disks',
  },
  {
    name: 'disks: a flapping disk has no probation',
    file: 'broker/cluster/disks/dir-monitor.ts',
    find: `&& isOnProbation`,
    replace: `&& false`,
    scenario: 'disks',
  },
]
