// Planted bugs in the ZooKeeper server; see bugs.ts.

import type { PlantedBug } from './bugs.ts'

export const zookeeperServerBugs: readonly PlantedBug[] = [
  {
    name: 'zookeeper server: ephemeral nodes outlive their session',
    file: 'broker/applications/zookeeper/state/machine.ts',
    find: 'this.removeAll(this.nodes.keys(ephemeralPrefix(session)))',
    replace: 'this.removeAll([])',
    scenario: 'zookeeper-server',
  },
  {
    name: 'zookeeper server: a session expires too early',
    file: 'broker/applications/zookeeper/state/machine.ts',
    find: 'ttlMs: timeoutMs,',
    replace: 'ttlMs: timeoutMs / 4,',
    scenario: 'zookeeper-server',
  },
  {
    name: 'zookeeper server: a moved session keeps its previous connection',
    file: 'broker/applications/zookeeper/state/machine.ts',
    find: 'else this.observer?.onDetached(session)',
    replace: 'else return { ok: true, result: { epoch: known?.epoch } }',
    scenario: 'zookeeper-server',
  },
  {
    name: 'zookeeper server: watches do not fire',
    file: 'broker/applications/zookeeper/server.ts',
    find: 'watches.trigger(event, zxid)',
    replace: 'void [event, zxid]',
    scenario: 'zookeeper-server',
  },
  {
    name: 'zookeeper server: a closed connection keeps its admission',
    file: 'broker/applications/zookeeper/request-processor.ts',
    find: "this.throttle.end('rejected', this.clock.now())",
    replace: 'void this.throttle',
    scenario: 'zookeeper-server',
  },
]
