// Planted bugs that only lasting faults of the network bring out.

import type { PlantedBug } from './bugs.ts'

export const networkBugs: readonly PlantedBug[] = [
  {
    name: 'mesh: a broker without a link to a sequencer is ready while it is idle',
    file: 'broker/cluster/links/own-links.ts',
    find: `isIncomplete ? 'incomplete' : 'usable'`,
    replace: `'usable'`,
    scenario: 'mesh',
    test: 'test/broker/cluster/links/own-links.test.ts',
  },
  {
    name: 'mesh: a stalled broker with links to a majority keeps its clients',
    file: 'broker/cluster/broker-directory.ts',
    find: ` || this.nodes().some(isRunningUnlinked)`,
    replace: ``,
    scenario: 'mesh',
  },
  {
    name: 'network: a node seals a segment without asking its peers',
    file: 'broker/core/engine/healer.ts',
    find: `(await preVote?.(lastSegment(log.chain))) ?? 'replace'`,
    replace: `'replace'`,
    scenario: 'network',
  },
  {
    name: 'network: a link counts as working in one direction',
    file: 'broker/cluster/links/link-report.ts',
    find: `state === 'up' || state === 'slow'`,
    replace: `state !== undefined && state !== 'down'`,
    scenario: 'network',
    test: 'test/broker/cluster/links/link-view.test.ts',
  },
  {
    name: 'network: a flapping node has no probation',
    file: 'broker/cluster/links/probation.ts',
    find: `this.failures++`,
    replace: `0`,
    scenario: 'network',
  },
  {
    name: 'network: a slow node keeps its sequencers',
    file: 'broker/cluster/placement-monitor.ts',
    find: `unhealthyNode(options, last) ??`,
    replace: ``,
    scenario: 'network',
  },
  {
    name: 'network: a slow broker keeps its clients',
    file: 'broker/cluster/availability.ts',
    find: `clients.shed(links.state === 'slow' ? links.latencyMs : undefined)`,
    replace: ``,
    scenario: 'network',
  },
  {
    name: 'network: a queue counts as a failure of the sequencer',
    file: 'loglets/native/sequencers.ts',
    find: `sequencer.isWorking &&`,
    replace: `false &&`,
    scenario: 'network',
  },
  {
    name: 'network: a full link counts as slow',
    file: 'broker/cluster/links/link-meter.ts',
    find: `isSlow && `,
    replace: ``,
    scenario: 'network',
  },
  {
    name: 'network: control messages wait behind data',
    file: 'broker/cluster/rpc/control-verbs.ts',
    find: `controlVerbs.has(verb)`,
    replace: `false`,
    scenario: 'network',
  },
  {
    name: 'network: a busy node does not notice a silent peer',
    file: 'broker/cluster/rpc/peer-connection.ts',
    find: `ignoredStallsMax = 4`,
    replace: `ignoredStallsMax = 4000`,
    scenario: 'network',
  },
  {
    name: 'network: a link that has not returned yet counts as a failure of the other node',
    file: 'broker/cluster/links/link-view.ts',
    find: `this.healthyMs < confirmMs.broken`,
    replace: `false`,
    scenario: 'network',
    test: 'test/broker/cluster/links/link-view.test.ts',
  },
]
