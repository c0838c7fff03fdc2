// The network between simulated machines. Each runs the production PeerNet on the TCP model in ../network/.

import { tickMs } from '../../../broker/cluster/rpc/peer-limits.ts'
import { PeerNet, type PeerNetOptions } from '../../../broker/cluster/rpc/peer-net.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { SimLinks } from '../network/sim-links.ts'
import type { SimSocket } from '../network/sim-socket.ts'
import { SimTransport } from '../network/sim-transport.ts'
import type { Process, World } from '../world.ts'

export class SimPeers {
  readonly links: SimLinks
  private readonly transports = new Map<NodeId, SimTransport>()

  constructor(world: World) {
    this.links = new SimLinks(world, world.rng.pick([0.2, 1, 5]))
    this.tick()
  }

  listen(process: Process, options: PeerNetOptions): Promise<PeerNet> {
    const { links, transports } = this
    const transport = new SimTransport(links, { node: options.self, process }, transports)
    transports.set(options.self, transport)
    return PeerNet.listen({ ...options, transport, random: links.world.rng })
  }

  /** Drops the node's packets until the result is called. */
  isolate(node: NodeId): () => void {
    return this.links.impairBoth(node, [...this.transports.keys()], { filter: 'drop all' })
  }

  /** See `SimTransport`. */
  dialedSockets(from: NodeId, to: NodeId): readonly SimSocket[] {
    return this.transports.get(from)?.dialedSockets(to) ?? []
  }

  /** Call it when the node's process has ended. */
  onExit(node: NodeId): void {
    this.transports.get(node)?.close()
  }

  /** All processes share one timer, which saves events. */
  private readonly tick = (): void => {
    for (const transport of this.transports.values()) transport.scheduleTick()
    this.links.world.at(tickMs, this.tick)
  }
}
