// An in-memory WebSocket between a client process and the broker, with latency, stalls and a send buffer.

import type { FrameSocket } from '../../../wire/transport/socket.ts'
import { FakeSocket } from '../../support/fuzz/fake-socket.ts'
import type { World } from '../world.ts'
import type { EventLoop } from './virtual-time.ts'

const abnormalClose = 1006
const closeTimeoutMs = 1000

/** The network between one client process and the broker. */
export interface Network {
  /** One way. */
  latencyMs: number
  /** Nothing arrives before this time, in either direction. */
  stalledUntil: number
  bytesToBroker: number
  bytesToClient: number
  /** Called when the broker sends a message, which may never arrive. */
  onBrokerSend?: (message: Buffer) => void
}

/** One direction of a connection. Events arrive in order. */
class Pipe {
  readonly #world: World
  readonly #network: Network
  readonly #from: EventLoop
  readonly #to: EventLoop
  readonly #queue: { readonly at: number; readonly deliver: () => void }[] = []
  #isScheduled = false
  #isPaused = false

  constructor(world: World, network: Network, from: EventLoop, to: EventLoop) {
    this.#world = world
    this.#network = network
    this.#from = from
    this.#to = to
  }

  push(deliver: () => void, delayMs = 0): void {
    if (!this.#from.alive) return
    this.#queue.push({ at: this.#from.now() + this.#network.latencyMs + delayMs, deliver })
    this.#schedule()
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#schedule()
  }

  get #waitMs(): number {
    const at = this.#isPaused ? Infinity : (this.#queue[0]?.at ?? Infinity)
    return Math.max(0, Math.max(at, this.#network.stalledUntil) - this.#world.now)
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waitMs === Infinity) return
    this.#isScheduled = true
    this.#world.at(this.#waitMs, () => this.#to.enter(() => this.#read()))
  }

  #read(): void {
    while (this.#waitMs < 1e-6) this.#queue.shift()?.deliver()
    this.#isScheduled = false
    this.#schedule()
  }
}

export class SocketPair {
  readonly client: FrameSocket
  readonly server: FakeSocket
  readonly toBroker: Pipe
  readonly toClient: Pipe
  #isClientClosed = false

  constructor(world: World, network: Network, client: EventLoop, broker: EventLoop) {
    this.toBroker = new Pipe(world, network, client, broker)
    this.toClient = new Pipe(world, network, broker, client)
    this.client = this.#createClient(network, client)
    this.server = this.#createServer(network, broker)
  }

  /** Closes both ends without a close frame. Messages in flight still arrive. */
  reset(): void {
    // The broker first responds to those, so that `onBrokerSend` shows what a last fetch has locked.
    this.toBroker.push(() => this.server.terminate(), 1)
    this.toClient.push(() => this.#closeClient(abnormalClose, ''))
  }

  #closeClient(code: number, reason: string): void {
    if (this.#isClientClosed) return
    this.#isClientClosed = true
    this.client.onClose(code, reason)
  }

  #createClient(network: Network, loop: EventLoop): FrameSocket {
    return {
      bufferedAmount: 0,
      onMessage: () => {},
      onClose: () => {},
      send: bytes => {
        const copy = Buffer.from(bytes)
        network.bytesToBroker += copy.length
        this.toBroker.push(() => this.server.isClosed || this.server.onMessage(copy))
      },
      close: (code = 1000, reason = '') => {
        this.toBroker.push(() => this.server.close(code, reason))
        loop.schedule(closeTimeoutMs, () => this.#closeClient(abnormalClose, ''))
      },
    }
  }

  #createServer(network: Network, loop: EventLoop): FakeSocket {
    const socket = new FakeSocket(bytes => {
      const copy = Buffer.from(bytes)
      network.bytesToClient += copy.length
      network.onBrokerSend?.(copy)
      socket.bufferedAmount += copy.length
      this.toClient.push(() => {
        socket.bufferedAmount -= copy.length
        if (socket.bufferedAmount === 0) loop.defer(() => socket.isClosed || socket.onDrain())
        if (!this.#isClientClosed) this.client.onMessage(copy)
      })
    })
    socket.close = (code?: number, reason?: string) => {
      if (socket.isClosed) return
      socket.isClosed = true
      loop.defer(() => socket.onClose(code ?? 1000, reason ?? ''))
      this.toClient.push(() => this.#closeClient(code ?? 1000, reason ?? ''))
    }
    socket.ping = () => this.toClient.push(() => this.toBroker.push(() => socket.onPong()))
    socket.pause = () => this.toBroker.setPaused(true)
    socket.resume = () => this.toBroker.setPaused(false)
    return socket
  }
}
