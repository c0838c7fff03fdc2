// A WebSocket between two simulated nodes. Pings get no pong, since both ends send keepalives.

import type { ChunkReceiver } from '../../../wire/transport/chunked-frame.ts'
import type { ServerSocket } from '../../../wire/transport/server.ts'
import type { SimSocket } from './sim-socket.ts'

const frameHeaderBytes = 6
const abnormalClose = 1006

export class SimWebSocket implements ServerSocket {
  onMessage: (bytes: Uint8Array) => void = () => {}
  onClose: (code: number, reason: string) => void = () => {}
  onPong: () => void = () => {}
  onPing: () => void = () => {}
  onText: () => void = () => {}
  onProtocolError: () => void = () => {}
  onDrain: () => void = () => {}
  readonly remote: SimWebSocket
  readonly remoteAddress: string
  readonly remotePort = 1
  readonly partialBytes = 0
  private readonly socket: SimSocket
  private receiver: ChunkReceiver | undefined

  /** Without `remote`, it creates both ends. */
  constructor(socket: SimSocket, remote?: SimWebSocket) {
    this.socket = socket
    this.remoteAddress = socket.remote.owner.node
    this.remote = remote ?? new SimWebSocket(socket.remote, this)
    socket.onClose = () => this.onClose(abnormalClose, '')
  }

  get bufferedAmount(): number {
    return this.socket.queuedBytes
  }

  send(bytes: Uint8Array): void {
    const copy = Buffer.from(bytes)
    this.socket.send(frameHeaderBytes + copy.length, () => this.remote.onMessage(copy))
  }

  sendChunks(chunks: readonly Uint8Array[]): void {
    const bytes = Buffer.concat(chunks)
    // The boundary moves through the headers with the length of the message.
    const at = 1 + ((bytes.length - 1) % 41)
    this.socket.send(frameHeaderBytes + bytes.length, () =>
      this.remote.receiver?.onChunks([bytes.subarray(0, at), bytes.subarray(at)]),
    )
  }

  sendText(text: string): void {
    this.socket.send(frameHeaderBytes + text.length, () => this.remote.onText())
  }

  ping(): void {
    this.socket.send(frameHeaderBytes)
  }

  keepAlive(): void {
    this.socket.send(frameHeaderBytes)
  }

  receiveChunks(receiver: ChunkReceiver): void {
    this.receiver = receiver
  }

  watchBytes(listener: (bytes: number) => void): void {
    this.socket.onBytes = listener
  }

  pause(): void {
    this.socket.isPaused = true
  }

  resume(): void {
    const { socket } = this
    if (socket.isPaused) socket.owner.process.defer(socket.read)
    socket.isPaused = false
  }

  close(code = abnormalClose, reason = ''): void {
    const { socket } = this
    if (!socket.isOpen) return
    socket.close()
    socket.owner.process.defer(() => this.onClose(code, reason))
  }

  terminate(): void {
    this.close()
  }

  reset(): void {
    if (!this.socket.isDialer) this.socket.reset()
  }

  cork(): void {}
  uncork(): void {}
  discardInput(): void {}
}
