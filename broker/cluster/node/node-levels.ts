// The feature levels of the nodes of a cluster.

import type { DataDirectory } from '../../core/host/data-directory.ts'
import { minimumLevel, type NodeLevel } from '../../core/state/feature-level.ts'
import type { PeerNetwork } from '../node-ports.ts'
import { oldNodesError } from '../old-nodes.ts'
import type { NodeMembership } from './node-membership.ts'

export interface NodeLevelsOptions {
  readonly membership: NodeMembership
  readonly net: Pick<PeerNetwork, 'rejections'>
  readonly directory: Pick<DataDirectory, 'level' | 'raiseLevel'>
  /** Resolves once each other node has been dialed. */
  readonly broadcast: () => Promise<void>
  readonly onFatal: (error: Error) => void
}

export class NodeLevels {
  private readonly options: NodeLevelsOptions

  constructor(options: NodeLevelsOptions) {
    this.options = options
  }

  /** The feature levels of the other members. One that is down has level 0; one that has not joined yet is left out. */
  others(): readonly NodeLevel[] {
    const { config, discovery, members, peers } = this.options.membership
    if (discovery !== undefined) return discovery.levels()
    const up = new Map(members().map(({ node, level }) => [node, level]))
    return [...peers.all.keys()]
      .filter(node => node !== config.self && (up.has(node) || !peers.joining.has(node)))
      .map(node => ({ node, level: up.get(node) ?? 0 }))
  }

  /** A node without a broker does not apply the log, so it learns the finalized level from the others. */
  follow(): void {
    const { directory, membership, onFatal } = this.options
    try {
      directory.raiseLevel(Math.max(...membership.members().map(({ finalized }) => finalized)))
    } catch (error) {
      onFatal(error as Error)
    }
  }

  /** Like {@link rejectOldNodes}, after it has dialed the others. */
  async probeOldNodes(): Promise<void> {
    if (this.isUpgraded) return
    await this.options.broadcast()
    this.rejectOldNodes()
  }

  /** @throws UNSUPPORTED_VERSION if this start would take the log away from nodes that are too old to follow */
  rejectOldNodes(): void {
    if (this.isUpgraded) return
    const old = [...this.options.net.rejections()].filter(
      ([, { code }]) => code === 'PEER_PROTOCOL',
    )
    if (old.length > 0) throw oldNodesError(old.map(([node]) => node))
  }

  /** From then on, an old node is the one that must wait. */
  private get isUpgraded(): boolean {
    return this.options.directory.level() >= minimumLevel
  }
}
