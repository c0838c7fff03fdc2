// Loopback proxies between the nodes of a Kafka cluster, for network partitions that do not affect clients.
//
// Each internal listener has one proxy. All nodes connect from the same address, so the proxy identifies the source
// node by the client id of the first request: `raft-client-2`, `broker-2-fetcher-0` or `2`.

import { ProxyConnection, TcpProxy } from '../tcp-proxy.ts'

/** A connection between two nodes, by their indexes. */
export interface Link {
  readonly from: number
  readonly to: number
  readonly listener: 'controller' | 'replication'
}

/** `i32 size · i16 API key · i16 version · i32 correlation id · i16 length · client id` */
const clientIdAt = 14

export class KafkaNetwork {
  private readonly proxies: TcpProxy[] = []
  /** A connection has no link until its first request. */
  private readonly links = new WeakMap<ProxyConnection, Link>()
  private isCut: (link: Link) => boolean = () => false

  /** Forwards connections from `port` to the listener on `targetPort`. */
  async proxy(port: number, targetPort: number, target: Omit<Link, 'from'>): Promise<void> {
    const onConnection = (connection: ProxyConnection): void => {
      connection.requests.filter = request => {
        if (this.links.has(connection)) return true
        const link = { ...target, from: sourceOf(request) }
        this.links.set(connection, link)
        if (this.isCut(link)) connection.drop()
        return !connection.requests.isDropping
      }
    }
    this.proxies.push(await TcpProxy.start(targetPort, { port, noDelay: true, onConnection }))
  }

  /** Silently drops all traffic on the matching links, and restores the others. */
  cut(isCut: (link: Link) => boolean): void {
    this.isCut = isCut
    for (const connection of this.proxies.flatMap(({ connections }) => [...connections])) {
      const link = this.links.get(connection)
      if (link !== undefined && isCut(link)) connection.drop()
      else if (connection.requests.isDropping) connection.close()
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.proxies.map(proxy => proxy.close()))
  }
}

/** The sender's index. The first request is a small ApiVersions, which arrives in one piece. */
function sourceOf(request: Buffer): number {
  const length = request.readInt16BE(clientIdAt - 2)
  const clientId = request.toString('latin1', clientIdAt, clientIdAt + length)
  const nodeId = /\d+/.exec(clientId)?.[0]
  if (nodeId === undefined) throw new Error(`the client id "${clientId}" names no Kafka node`)
  return Number(nodeId)
}
