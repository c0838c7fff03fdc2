// Loopback proxies between the nodes of a Kafka cluster, for network partitions that do not affect clients.
//
// Each internal listener has one proxy. All nodes connect from the same address, so the proxy identifies the source
// node by the client id of the first request: `raft-client-2`, `broker-2-fetcher-0` or `2`.

import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'

/** A connection between two nodes, by their indexes. */
export interface Link {
  readonly from: number
  readonly to: number
  readonly listener: 'controller' | 'replication'
}

interface Connection {
  readonly link: Link
  readonly sockets: readonly Socket[]
  isCut: boolean
}

/** `i32 size · i16 API key · i16 version · i32 correlation id · i16 length · client id` */
const clientIdAt = 14

export class KafkaNetwork {
  private readonly servers: Server[] = []
  private readonly sockets = new Set<Socket>()
  private readonly connections = new Set<Connection>()
  private isCut: (link: Link) => boolean = () => false

  /** Forwards connections from `port` to the listener on `targetPort`. */
  async proxy(port: number, targetPort: number, target: Omit<Link, 'from'>): Promise<void> {
    const server = createServer({ noDelay: true }, inbound => {
      this.track(inbound).once('data', (request: Buffer) => {
        const link = { ...target, from: sourceOf(request) }
        const outbound = this.track(connect({ port: targetPort, host: '127.0.0.1', noDelay: true }))
        const connection = { link, sockets: [inbound, outbound], isCut: this.isCut(link) }
        this.connections.add(connection)
        for (const socket of connection.sockets) socket.on('close', () => this.drop(connection))
        if (connection.isCut) return
        outbound.write(request)
        inbound.pipe(outbound).pipe(inbound)
      })
    })
    this.servers.push(server)
    await once(server.listen(port, '127.0.0.1'), 'listening')
  }

  /** Silently drops all traffic on the matching links, and restores the others. */
  cut(isCut: (link: Link) => boolean): void {
    this.isCut = isCut
    for (const connection of this.connections)
      if (isCut(connection.link)) {
        connection.isCut = true
        for (const socket of connection.sockets) socket.unpipe().resume()
      } else if (connection.isCut) this.drop(connection)
  }

  close(): void {
    for (const server of this.servers) server.close()
    for (const socket of this.sockets) socket.destroy()
  }

  private track(socket: Socket): Socket {
    this.sockets.add(socket)
    // An error is always followed by the close.
    return socket.on('error', () => {}).on('close', () => this.sockets.delete(socket))
  }

  private drop(connection: Connection): void {
    this.connections.delete(connection)
    for (const socket of connection.sockets) socket.destroy()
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
