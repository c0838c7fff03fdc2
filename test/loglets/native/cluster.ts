// Log servers and sequencers of a few nodes in one process, on simulated disks.

import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import type { SortableFiles } from '../../../loglets/file/sorted/sortable-files.ts'
import { type LocalServer, LogServer } from '../../../loglets/native/log-server.ts'
import { NativeLogletProvider } from '../../../loglets/native/native-provider.ts'
import { Sequencers } from '../../../loglets/native/sequencers.ts'
import type { Standing } from '../../../loglets/native/standing.ts'
import type { Net, NodeId } from '../../../loglets/ports/net.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { sortOnlyGuard } from '../../support/loglets/sort-only-guard.ts'
import { LocalNet } from './local-net.ts'

export interface TestNode {
  readonly node: NodeId
  readonly net: Net
  readonly disk: SimDisk
  /** The files of the replicas of its first log server. */
  readonly sortable: Set<SortableFiles>
  server: LogServer
  sequencers: Sequencers
  readonly provider: NativeLogletProvider
  readonly registry: LogletRegistry
}

export class TestCluster {
  readonly net = new LocalNet()
  readonly nodes: readonly TestNode[]
  private boots = 0

  private constructor(count: number) {
    this.nodes = Array.from({ length: count }, (_, i) => this.make(`n${i + 1}`))
  }

  static async of(count: number): Promise<TestCluster> {
    const cluster = new TestCluster(count)
    for (const { disk } of cluster.nodes) await disk.mkdir('loglets')
    return cluster
  }

  at(i: number): TestNode {
    return this.nodes[i] as TestNode
  }

  /** Discards the node's unsynced data, and starts a new log server as after a reboot. */
  cutPower(i: number): void {
    const node = this.at(i)
    node.disk.crash(() => 'none')
    this.boots++
    node.server = serverOf(node.net, node.disk, { boot: `boot ${this.boots}` })
  }

  /** Restarts the log server's process. Its sequencer keeps running, as if it were on another node. */
  async restartServer(
    i: number,
    { isRestored = false, disk = this.at(i).disk } = {},
  ): Promise<void> {
    const node = this.at(i)
    await node.server.close()
    node.server = serverOf(node.net, disk, { isRestored })
  }

  async close(): Promise<void> {
    for (const { server, sequencers } of this.nodes) {
      sequencers.close()
      await server.close()
    }
  }

  private make(node: NodeId): TestNode {
    const net = this.net.endpoint(node)
    const disk = new SimDisk()
    const localServer: LocalServer = {
      get sentEntries() {
        return made.server.sentEntries
      },
      findReplica: (id, store) => made.server.findReplica(id, store),
      openLink: (request, listener) => made.server.openLink(request, listener),
    }
    const sequencers = new Sequencers(net, nodeClock, `${node}-inc`, { localServer })
    const provider = new NativeLogletProvider({
      net,
      clock: nodeClock,
      random: nodeRandom,
      sequencers,
      members: () =>
        this.nodes.map(n => ({ node: n.node, incarnation: `${n.node}-inc`, store: 'disk' })),
      isUp: other => this.net.isConnected(node, other),
      serversTotal: () => this.nodes.length,
    })
    const sortable = new Set<SortableFiles>()
    const made: TestNode = {
      sortable,
      node,
      net,
      disk,
      server: serverOf(net, disk, { sortable, onSeal: id => sequencers.find(id)?.onSealed() }),
      sequencers,
      provider,
      registry: new LogletRegistry([provider]),
    }
    return made
  }
}

let servers = 0

function serverOf(
  net: Net,
  disk: SimDisk,
  {
    boot = 'first boot',
    sortable = new Set<SortableFiles>(),
    isRestored = false,
    onSeal = (_id: string): void => {},
  } = {},
): LogServer {
  const guard = sortOnlyGuard(sortable)
  const files = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock, boot, guard })
  const standingOf = (): Standing => (isRestored ? 'restored' : 'intact')
  const storage = { disk, store: 'disk', root: 'loglets', files, standingOf, onSeal }
  return new LogServer({ net, clock: nodeClock, incarnation: `server-${servers++}`, ...storage })
}
