// The sockets of a listener that have not authenticated yet. Their number and their input are bounded by closing some
// of them, never by rejecting a new one, so they cannot keep a legitimate client from logging in.

import type { Socket } from 'node:net'

/** The input of a login: HTTP headers or a handshake, with a token of the largest size. */
export const loginBytes = 16 << 10
/** How many of the oldest sockets are compared to find the one to close. */
const candidatesMax = 64

interface Pending {
  readonly socket: Socket
  readonly address: string
  /** What the socket had received when it was added. */
  readonly bytesBefore: number
}

export class PendingSockets {
  /** By {@link socketName}, oldest first. */
  private readonly sockets = new Map<string, Pending>()
  private readonly countByAddress = new Map<string, number>()

  get size(): number {
    return this.sockets.size
  }

  has(name: string): boolean {
    return this.sockets.has(name)
  }

  /** Adds a socket as the newest. `address` is its `addressKey`. */
  add(socket: Socket, address: string): void {
    const name = socketName(socket)
    this.delete(name)
    this.sockets.set(name, { socket, address, bytesBefore: socket.bytesRead })
    this.countByAddress.set(address, this.countOf(address) + 1)
  }

  /** Makes a socket the newest, if it is pending. */
  touch(name: string): void {
    const pending = this.sockets.get(name)
    if (pending !== undefined && this.sockets.delete(name)) this.sockets.set(name, pending)
  }

  delete(name: string): void {
    const address = this.sockets.get(name)?.address
    if (address === undefined) return
    this.sockets.delete(name)
    const count = this.countOf(address) - 1
    if (count === 0) this.countByAddress.delete(address)
    else this.countByAddress.set(address, count)
  }

  /** Closes one of the oldest: the one whose address has the most pending sockets. */
  closeOne(): void {
    let chosen: readonly [name: string, pending: Pending] | undefined
    let candidates = 0
    for (const entry of this.sockets) {
      if (chosen === undefined || this.countOf(entry[1].address) > this.countOf(chosen[1].address))
        chosen = entry
      if (++candidates === candidatesMax) break
    }
    if (chosen !== undefined) this.close(...chosen)
  }

  /**
   * Closes sockets that have received more than a login needs, until the rest have at most `bytesMax` beyond that.
   * @returns how many were closed
   */
  limitInput(bytesMax: number): number {
    let bytes = 0
    let closed = 0
    for (const [name, pending] of this.sockets) {
      const excess = pending.socket.bytesRead - pending.bytesBefore - loginBytes
      if (excess <= 0) continue
      bytes += excess
      if (bytes <= bytesMax) continue
      this.close(name, pending)
      closed++
    }
    return closed
  }

  private close(name: string, { socket }: Pending): void {
    this.delete(name)
    socket.destroy()
  }

  private countOf(address: string): number {
    return this.countByAddress.get(address) ?? 0
  }
}

/** A key that is the same for a TCP socket and the TLS socket that wraps it. */
export function socketName(socket: Pick<Socket, 'remoteAddress' | 'remotePort'>): string {
  return `${socket.remoteAddress ?? ''} ${socket.remotePort ?? ''}`
}
