// Peer lists and connection states on top of a SimNet, as PeerNet has them on top of TCP. Two nodes are connected while
// both run and list each other. A dead process is noticed at once, and a cut link after the peer timeout.

import type { PeerNetwork } from '../../../broker/cluster/node-ports.ts'
import { peerTimeoutMsDefault } from '../../../broker/cluster/rpc/peer-limits.ts'
import type { PeerEvent, PeerNetOptions } from '../../../broker/cluster/rpc/peer-net.ts'
import { NetError, type NodeId } from '../../../loglets/ports/net.ts'
import { SimNet } from '../sim-net.ts'
import type { Process, World } from '../world.ts'

interface Link {
  readonly incarnation: string
  /** Rejects each call in flight, and ends each stream. */
  readonly calls: Set<(error: NetError) => void>
}

interface Host {
  readonly process: Process
  readonly incarnation: string
  readonly urls: Map<NodeId, string>
  readonly links: Map<NodeId, Link>
  readonly listeners: Set<(event: PeerEvent) => void>
}

export class SimPeers {
  private readonly world: World
  private readonly net: SimNet
  private readonly hosts = new Map<NodeId, Host>()
  private isolated: { readonly node: NodeId; readonly noticedAt: number } | undefined

  constructor(world: World) {
    this.world = world
    this.net = new SimNet(world, { drop: 0, duplicate: 0, delayMs: world.rng.pick([0.2, 1, 5]) })
  }

  listen(process: Process, { self, incarnation, peers }: PeerNetOptions): PeerNetwork {
    const net = this.net.endpoint(self, process)
    const urls = new Map([...peers].filter(([node]) => node !== self))
    const host: Host = { process, incarnation, urls, links: new Map(), listeners: new Set() }
    this.hosts.set(self, host)
    this.update()
    return {
      ...net,
      port: 5740,
      call: (to, ...rest) => {
        if (to === self) return net.call(to, ...rest)
        const { calls } = host.links.get(to) ?? {}
        return new Promise((resolve, reject) => {
          if (calls === undefined)
            return process.defer(() =>
              reject(new NetError('UNREACHABLE', `${to} is not connected`)),
            )
          calls.add(reject)
          void net
            .call(to, ...rest)
            .then(resolve, reject)
            .then(() => calls.delete(reject))
        })
      },
      openStream: (to, verb, request, listener) => {
        const { calls } = host.links.get(to) ?? {}
        const onEnd: typeof listener.onEnd = error => {
          calls?.delete(onBroken)
          listener.onEnd(error)
        }
        const stream = calls && net.openStream(to, verb, request, { ...listener, onEnd })
        if (stream === undefined) return undefined
        const close = (error?: unknown): void => {
          calls?.delete(onBroken)
          stream.close(error)
        }
        const onBroken = (error: NetError): void => {
          close()
          listener.onEnd(error)
        }
        calls?.add(onBroken)
        return { send: chunks => stream.send(chunks), close }
      },
      addPeer: (node, url) => {
        urls.set(node, url)
        this.update()
      },
      removePeer: node => {
        urls.delete(node)
        this.update()
      },
      peers: () =>
        [...urls].map(([node, url]) => {
          const { incarnation } = host.links.get(node) ?? {}
          const connected = incarnation !== undefined
          const directions = { hasOutgoing: connected, hasIncoming: connected }
          const traffic = { sentBytes: 0, receivedBytes: 0, queuedBytes: 0 }
          return { node, url, connected, ...directions, ...traffic, incarnation, version: '0.0.0' }
        }),
      rejections: () => new Map(),
      onPeer: listener => {
        host.listeners.add(listener)
        return () => host.listeners.delete(listener)
      },
      onConnectionChange: listener => {
        host.listeners.add(listener)
        return () => host.listeners.delete(listener)
      },
      eventLoopDelayMs: () => 0,
      close: async () => {
        urls.clear()
        this.update()
      },
    }
  }

  /** Cuts the node's links until the result is called. */
  isolate(node: NodeId): () => void {
    const change = (how: 'cut' | 'mend'): void => {
      for (const other of this.hosts.keys()) {
        this.net[how](node, other)
        this.net[how](other, node)
      }
    }
    change('cut')
    this.isolated = { node, noticedAt: this.world.now + peerTimeoutMsDefault }
    this.world.at(peerTimeoutMsDefault, () => this.update())
    return () => {
      change('mend')
      this.isolated = undefined
      this.update()
    }
  }

  /** Has each node notice the changes of its connections. Call it after a process has ended. */
  update(): void {
    for (const [self, host] of this.hosts)
      this.world.at(this.world.rng.next() * 5, () =>
        host.process.enter(() => this.notice(self, host)),
      )
  }

  private notice(self: NodeId, { links, listeners, urls }: Host): void {
    const { isolated, world } = this
    const cutOff = isolated !== undefined && world.now >= isolated.noticedAt ? isolated.node : ''
    for (const [node, { incarnation, process, urls: theirs }] of this.hosts) {
      const isCut = cutOff === self || cutOff === node
      const up = process.alive && urls.has(node) && theirs.has(self) && !isCut
      const old = links.get(node)
      if (old?.incarnation === (up ? incarnation : undefined)) continue
      if (up) links.set(node, { incarnation, calls: new Set() })
      else links.delete(node)
      for (const reject of old?.calls ?? [])
        reject(new NetError('BROKEN', `${node} has disconnected`))
      for (const listener of listeners) listener({ node, up, incarnation })
    }
  }
}
