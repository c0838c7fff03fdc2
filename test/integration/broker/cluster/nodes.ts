// Loopback nodes and helpers for the peer connection tests.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { PeerNet, type PeerNetOptions } from '../../../../broker/cluster/rpc/peer-net.ts'
import { silentLogger } from '../../../../broker/host/logger.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'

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

/** A TCP proxy that can stop forwarding without closing anything, like a stopped process or a network partition. */
export class SilentProxy {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  /** Connections accepted so far. */
  taken = 0
  /** A connection stops for good in one direction once that has a larger chunk, as in an MTU black hole. */
  chunkBytesMax = Infinity
  /** The connections that forward nothing, numbered from 0. */
  readonly stalled = new Set<number>()
  delayMs = 0
  #silent = false

  private constructor(target: number) {
    this.#server = createServer(near => {
      const index = this.taken++
      const far = connect(target, '127.0.0.1')
      for (const [from, to] of [
        [near, far],
        [far, near],
      ] as const) {
        this.#sockets.add(from)
        let isStuck = false
        from.on('data', (chunk: Buffer) => {
          isStuck ||= chunk.length > this.chunkBytesMax
          if (this.#silent || isStuck || this.stalled.has(index)) return
          if (this.delayMs === 0) to.write(chunk)
          else setTimeout(() => to.write(chunk), this.delayMs)
        })
        from.on('error', () => {})
        from.on('close', () => {
          this.#sockets.delete(from)
          if (!this.#silent) to.destroy()
        })
      }
    })
  }

  static async start(target: number): Promise<SilentProxy> {
    const proxy = new SilentProxy(target)
    proxy.#server.listen(0, '127.0.0.1')
    await once(proxy.#server, 'listening')
    return proxy
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  set silent(silent: boolean) {
    this.#silent = silent
  }

  async close(): Promise<void> {
    const closed = once(this.#server, 'close')
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }
}
