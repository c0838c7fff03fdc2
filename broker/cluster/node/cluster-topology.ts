// The racks and labels of all nodes, up or not. A running node announces its own, and the broker that monitors the
// placement copies them into the chain. So they outlast a restart of the other nodes, and the loss of their disks.
//
// Brokers with `storage` have no replicas, and store nothing.

import type { Chain } from '../../../loglets/chain.ts'
import { annotationOf, replaceList } from '../../../loglets/chain-annotation.ts'
import { type NodeTopology, pickTopology } from '../../../loglets/native/topology.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless } from '../../../wire/async/abortable.ts'
import { annotations } from '../../core/host/chain-annotations.ts'
import { LogThrottle } from '../../core/host/log-throttle.ts'
import { isPlacementLeader } from '../placement-monitor.ts'
import type { NodeMembership } from './node-membership.ts'

export interface ClusterTopologyOptions {
  readonly membership: Pick<
    NodeMembership,
    'config' | 'discovery' | 'log' | 'logger' | 'members' | 'view'
  >
  /** What another node last announced; undefined if it has not been up since this one started. */
  readonly lastSeen: (node: NodeId) => NodeTopology | undefined
  readonly notifyChain: (version: number) => Promise<void>
  readonly clock: Clock
  readonly signal: AbortSignal
}

const retryMs = 1000

export class ClusterTopology {
  private readonly options: ClusterTopologyOptions
  private storing: Promise<void> | undefined

  constructor(options: ClusterTopologyOptions) {
    this.options = options
  }

  /** The result may have other fields too. */
  of(node: NodeId): NodeTopology {
    const { config, log } = this.options.membership
    if (node === config.self) return config.topology
    const seen = this.options.lastSeen(node)
    if (seen !== undefined) return seen
    const stored = log && annotationOf(log.chain, annotations.topology)
    return stored?.find(each => each.node === node) ?? { node }
  }

  /** Brings the chain up to date in the background. Call it when the members or the chain have changed. */
  update(): void {
    if (this.storing !== undefined || this.findOutdatedLog() === undefined) return
    this.storing = this.store().finally(() => {
      this.storing = undefined
    })
  }

  /** Abort the signal first. */
  async close(): Promise<void> {
    await this.storing
  }

  private async store(): Promise<void> {
    const { clock, membership, notifyChain, signal } = this.options
    const logThrottle = new LogThrottle(clock)
    for (let log = this.findOutdatedLog(); log !== undefined; log = this.findOutdatedLog()) {
      try {
        await log.annotate(chain => this.withMembers(chain))
        await notifyChain(log.chain.version)
      } catch (error) {
        if (!signal.aborted && logThrottle.isDue) {
          const fields = { error: (error as Error).message }
          membership.logger.warn(fields, 'cannot store the racks and labels; retrying')
        }
      }
      // Two brokers with different views must not keep overwriting each other without a pause.
      await sleepUnless(clock, retryMs, signal)
    }
  }

  /** The log, if its chain is outdated and this node must change it. */
  private findOutdatedLog(): VirtualLog | undefined {
    const { config, discovery, log, members } = this.options.membership
    if (log === undefined || discovery !== undefined || this.options.signal.aborted) {
      return undefined
    }
    const isOutdated = this.withMembers(log.chain) !== log.chain
    return isOutdated && isPlacementLeader(members(), config.self) ? log : undefined
  }

  private withMembers(chain: Chain): Chain {
    const { members, view } = this.options.membership
    return withTopology(chain, members(), view.nodes())
  }
}

/**
 * Records the nodes that are `up`. Returns the same chain if it agrees with them; only a change also drops the nodes
 * that are no longer in the cluster.
 */
function withTopology(
  chain: Chain,
  up: readonly NodeTopology[],
  nodes: ReadonlySet<NodeId>,
): Chain {
  const stored = annotationOf(chain, annotations.topology) ?? []
  const live = up.map(pickTopology)
  const isStored = (member: NodeTopology): boolean => {
    const { node } = member
    const found = stored.find(each => each.node === node) ?? { node }
    return JSON.stringify(pickTopology(found)) === JSON.stringify(member)
  }
  if (live.every(isStored)) return chain
  const down = stored.filter(({ node }) => nodes.has(node) && !up.some(each => each.node === node))
  const topology = [...down, ...live.filter(({ rack, labels }) => rack ?? labels)]
  return replaceList({ ...chain, version: chain.version + 1 }, annotations.topology, topology)
}
