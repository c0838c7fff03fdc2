// Loopback nodes and helpers for the peer connection tests.

import { PeerNet, type PeerNetOptions } from '../../../broker/cluster/rpc/peer-net.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { TcpProxy, type TcpProxyOptions } from '../../support/tcp-proxy.ts'

export const clusterSecret = 'a secret of thirty-two bytes at least'

export type NodeOverrides = Partial<PeerNetOptions>

let incarnations = 0

/** Opens one node; its peers are passed in or added by `introduce`. */
export function openNode(self: string, overrides: NodeOverrides = {}): Promise<PeerNet> {
  return PeerNet.listen({
    self,
    clusterId: 'cluster-1',
    clusterSecret,
    incarnation: `i${++incarnations}`,
    host: '127.0.0.1',
    port: 0,
    peers: new Map(),
    logger: silentLogger,
    clock: nodeClock,
    peerTimeoutMs: 600,
    ...overrides,
  })
}

export function urlOf(node: { readonly port: number }): string {
  return `ws://127.0.0.1:${node.port}`
}

/** Adds each to the peers of the other. */
export function introduce(a: PeerNet, b: PeerNet): void {
  a.addPeer(b.self, urlOf(b))
  b.addPeer(a.self, urlOf(a))
}

/** A proxy in front of `node`. It buffers without a limit, so that only an injected fault slows a sender down. */
export function proxyTo(
  node: { readonly port: number },
  options: TcpProxyOptions = {},
): Promise<TcpProxy> {
  return TcpProxy.start(node.port, { backpressure: false, ...options })
}
