// The sockets and the timer of one process, on which the production PeerNet runs. A dial takes the round trips of TCP,
// TLS and the WebSocket upgrade, but encrypts nothing.

import type { PeerTransport } from '../../../broker/cluster/rpc/peer-net-options.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { dialError, type SocketStep } from '../../../wire/transport/peer-socket.ts'
import type { ServerSocket } from '../../../wire/transport/server.ts'
import { Process } from '../world.ts'
import type { SimLinks } from './sim-links.ts'
import { SimSocket, type SocketOwner } from './sim-socket.ts'
import { SimWebSocket } from './sim-web-socket.ts'

export const peerUrlOf = (node: NodeId): string => `ws://127.0.0.${node.slice(1)}:5740`
const nodeAt = (url: string): NodeId => `n${new URL(url).hostname.split('.').at(-1)}`

const headerBytes = 200
const certificateBytes = 1500

interface Listener {
  readonly onSocket: (socket: ServerSocket) => void
  readonly onTick: () => void
}

export class SimTransport implements PeerTransport {
  private readonly links: SimLinks
  private readonly owner: SocketOwner
  private readonly transports: ReadonlyMap<NodeId, SimTransport>
  private readonly sockets = new Set<SimSocket>()
  private listener: Listener | undefined
  private isTickDue = false

  constructor(links: SimLinks, owner: SocketOwner, transports: ReadonlyMap<NodeId, SimTransport>) {
    this.links = links
    this.owner = owner
    this.transports = transports
  }

  start(onSocket: Listener['onSocket'], onTick: Listener['onTick']): void {
    this.listener = { onSocket, onTick }
  }

  /** The kernel also does this when the process ends. */
  close(): void {
    this.listener = undefined
    for (const socket of this.sockets) socket.close()
  }

  readonly dial: PeerTransport['dial'] = (url, { onStep = () => {} }, onOpen, onFailure) => {
    const { links, owner } = this
    const node = nodeAt(url)
    const peer = this.transports.get(node)
    const isRejected = links.path(owner.node, node).filters.includes('reject SYN')
    const target = isRejected || peer?.listener === undefined ? undefined : peer
    // Without a listener, the kernel responds.
    const socket = new SimSocket(
      links,
      owner,
      target?.owner ?? { node, process: new Process(links.world) },
    )
    const webSocket = new SimWebSocket(socket)
    webSocket.onClose = () => onFailure(dialError(url, 'TCP connect', 'the connection was reset'))
    this.sockets.add(socket)
    target?.sockets.add(socket.remote)
    const upgrade = (): void => {
      socket.remote.send(headerBytes, () => {
        webSocket.pause()
        onOpen(webSocket)
      })
      target?.listener?.onSocket(webSocket.remote)
    }
    onStep('TCP connect')
    if (target === undefined) socket.send(1, () => socket.remote.close())
    else void requestUpgrade(socket, onStep).then(upgrade)
    return () => socket.close()
  }

  /** The open connections that this process has dialed to the node, oldest first. */
  dialedSockets(to: NodeId): readonly SimSocket[] {
    return [...this.sockets].filter(
      ({ isOpen, isDialer, remote }) => isOpen && isDialer && remote.owner.node === to,
    )
  }

  /** A paused process runs one tick when it resumes. */
  scheduleTick(): void {
    if (this.isTickDue) return
    this.isTickDue = true
    this.owner.process.enter(this.tick)
  }

  private readonly tick = (): void => {
    this.isTickDue = false
    this.listener?.onTick()
    for (const socket of this.sockets) {
      if (socket.isOpen) socket.read()
      else this.sockets.delete(socket)
    }
  }
}

/** Resolves when the listener has received the upgrade request, which may be never. */
async function requestUpgrade(
  socket: SimSocket,
  onStep: (step: SocketStep) => void,
): Promise<void> {
  const deliver = (sender: SimSocket, bytes: number): Promise<void> =>
    new Promise(resolve => sender.send(bytes, resolve))
  await deliver(socket, 1)
  await deliver(socket.remote, 1)
  onStep('TLS handshake')
  await deliver(socket, headerBytes)
  await deliver(socket.remote, certificateBytes)
  onStep('WebSocket upgrade')
  await deliver(socket, certificateBytes + headerBytes)
}
