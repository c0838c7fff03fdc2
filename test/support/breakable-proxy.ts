// A TCP proxy that can simulate an outage, either by closing all current and new connections or by dropping all
// traffic.

import { once } from 'node:events'
import { type AddressInfo, createServer, connect as dial, type Server, type Socket } from 'node:net'

export class BreakableProxy {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #toBroker = new WeakSet<Socket>()
  readonly #otherEnds = new WeakMap<Socket, Socket>()
  #isCut = false
  /** Connections attempted during an outage. */
  refused = 0
  accepted = 0
  /** Received in both directions. */
  bytes = 0
  /** Delays each direction of new connections. */
  latencyMs = 0

  private constructor(target: number) {
    this.#server = createServer(near => {
      near.on('error', () => {})
      if (this.#isCut) {
        this.refused++
        near.destroy()
        return
      }
      this.accepted++
      const { latencyMs } = this
      const far = dial(target, '127.0.0.1')
      far.on('error', () => {})
      this.#toBroker.add(far)
      for (const [one, other] of [
        [near, far],
        [far, near],
      ] as const) {
        this.#sockets.add(one)
        this.#otherEnds.set(one, other)
        one.on('data', ({ length }) => void (this.bytes += length))
        if (latencyMs === 0) one.pipe(other)
        else one.on('data', bytes => setTimeout(() => other.write(bytes), latencyMs))
        one.on('close', () => {
          this.#sockets.delete(one)
          other.destroy()
        })
      }
    })
  }

  static async start(target: number): Promise<BreakableProxy> {
    const proxy = new BreakableProxy(target)
    proxy.#server.listen(0, '127.0.0.1')
    await once(proxy.#server, 'listening')
    return proxy
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}/`
  }

  /** Drops all traffic from now on. */
  freeze(): void {
    for (const socket of this.#sockets) socket.unpipe().pause()
  }

  /** Delays each direction of the current connections. */
  delay(ms: number): void {
    for (const socket of this.#sockets) {
      const other = this.#otherEnds.get(socket)
      socket
        .unpipe()
        .on('data', bytes => setTimeout(() => other?.write(bytes), ms))
        .resume()
    }
  }

  /** Drops what the broker sends on current connections, but still delivers requests. */
  dropResponses(): void {
    for (const socket of this.#sockets) if (this.#toBroker.has(socket)) socket.unpipe().resume()
  }

  cut(): void {
    this.#isCut = true
    for (const socket of this.#sockets) socket.destroy()
  }

  mend(): void {
    this.#isCut = false
  }

  async stop(): Promise<void> {
    if (!this.#server.listening) return
    const closed = once(this.#server, 'close')
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }
}
