// The network between simulated machines: their links, and the peer listener of each. The model is in ../network/.

import type { PeerNetwork } from '../../../broker/cluster/node-ports.ts'
import { tickMs } from '../../../broker/cluster/rpc/peer-limits.ts'
import type { PeerNetOptions } from '../../../broker/cluster/rpc/peer-net.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { SimLinks } from '../network/sim-links.ts'
import { SimPeerNet } from '../network/sim-peer-net.ts'
import type { Process, World } from '../world.ts'

export class SimPeers {
  readonly links: SimLinks
  private readonly nets = new Map<NodeId, SimPeerNet>()

  constructor(world: World) {
    this.links = new SimLinks(world, world.rng.pick([0.2, 1, 5]))
    this.tick()
  }

  listen(process: Process, options: PeerNetOptions): PeerNetwork {
    const findListener = (node: NodeId): SimPeerNet | undefined => {
      const net = this.nets.get(node)
      return net?.isListening ? net : undefined
    }
    const net = new SimPeerNet({ ...options, process, links: this.links, findListener })
    this.nets.set(options.self, net)
    return net
  }

  /** Drops the node's packets until the result is called. */
  isolate(node: NodeId): () => void {
    return this.links.impairBoth(node, [...this.nets.keys()], { filter: 'drop all' })
  }

  /** Call it when the node's process has ended. */
  onExit(node: NodeId): void {
    this.nets.get(node)?.closeSockets()
  }

  /** All processes share one timer, which saves events. */
  private readonly tick = (): void => {
    for (const net of this.nets.values()) net.scheduleTick()
    this.links.world.at(tickMs, this.tick)
  }
}
