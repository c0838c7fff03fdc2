// The model of PeerConnection: one end of an authenticated connection, with its pings and its peer timeout.

import { peerTimeoutMsDefault } from '../../../broker/cluster/rpc/peer-limits.ts'
import type { SimSocket } from './sim-socket.ts'

const pingBytes = 6

export class SimPeerConnection {
  readonly socket: SimSocket
  /** The incarnation of the other node. */
  readonly incarnation: string
  readonly openedAt: number
  /** Each is called once, when the connection ends. */
  readonly endListeners = new Set<(reason: string) => void>()
  private receivedBytes = 0
  private receivedAt: number
  private pingedAt: number

  constructor(socket: SimSocket, incarnation: string, now: number) {
    this.socket = socket
    this.incarnation = incarnation
    this.openedAt = now
    this.receivedAt = now
    this.pingedAt = now
    socket.onClose = () => this.end('closed with 1006')
  }

  tick(now: number, stalledMs: number): void {
    const { socket } = this
    socket.read()
    const hasReceived = socket.receivedBytes > this.receivedBytes
    this.receivedBytes = socket.receivedBytes
    this.receivedAt = hasReceived ? now : Math.min(now, this.receivedAt + stalledMs)
    if (now - this.receivedAt >= peerTimeoutMsDefault) {
      this.end(`silent for ${Math.round(now - this.receivedAt)} ms (peerTimeoutMs)`)
    } else if (now - this.pingedAt >= peerTimeoutMsDefault / 4) {
      this.pingedAt = now
      socket.send(pingBytes)
    }
  }

  end(reason: string): void {
    const listeners = [...this.endListeners]
    this.endListeners.clear()
    for (const listener of listeners) listener(reason)
    this.socket.close()
  }
}
