// Notifies the other nodes of a chain change, so that they need not learn of it from a refused append.

import { type Chain, decodeChain, encodeChain } from '../../../loglets/chain.ts'
import type { Net } from '../../../loglets/ports/net.ts'
import { chainAnnotated, type VirtualLogEvent } from '../../../loglets/virtual-log/events.ts'
import type { NodeMembership } from './node-membership.ts'

const chainVerb = 'chain.changed'
const notifyTimeoutMs = 1000
const otherChanges: readonly VirtualLogEvent['type'][] = [
  'modified',
  'truncated',
  chainAnnotated.type,
]

export class ChainNotifier {
  private readonly net: Net
  private readonly members: NodeMembership['members']

  constructor(net: Net, membership: NodeMembership) {
    this.net = net
    this.members = membership.members
    net.handle(chainVerb, async (_, { version: changed, chain }) => {
      const { log } = membership
      if (log === undefined || typeof changed !== 'number' || changed <= log.chain.version)
        return {}
      // Appends wait for the new segment, and a read of the metastore would wait for this node's disk.
      if (chain instanceof Uint8Array) await log.adopt(decodeChain(chain))
      await log.refresh()
      return {}
    })
  }

  onLogEvent(event: VirtualLogEvent, chain: Chain): void {
    const { version } = chain
    if (event.type === 'reconfigured' && event.outcome === 'installed')
      void this.notify(version, notifyTimeoutMs, encodeChain(chain))
    if (otherChanges.includes(event.type)) void this.notify(version)
  }

  /** Resolves once the other nodes have read the chain, or have failed to. */
  async notify(version: number, timeoutMs = notifyTimeoutMs, chain?: Uint8Array): Promise<void> {
    const others = this.members().filter(({ node }) => node !== this.net.self)
    await Promise.allSettled(
      others.map(({ node }) => this.net.call(node, chainVerb, { version, chain }, { timeoutMs })),
    )
  }
}
