// An in-memory WebSocket between a client process and the broker, with latency, bandwidth, stalls and a send buffer.

import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'
import type { FrameSocket } from '../../../wire/transport/socket.ts'
import { FakeSocket } from '../../support/fuzz/fake-socket.ts'
import type { World } from '../world.ts'
import type { EventLoop } from './virtual-time.ts'

const abnormalClose = 1006
const closeTimeoutMs = 1000
/** With limited bandwidth, a message arrives in parts of this size. */
const segmentBytes = 4096

/** The network between one client process and the broker. */
export interface Network {
  /** One way. */
  latencyMs: number
  /** Nothing arrives before this time, in either direction. */
  stalledUntil: number
  /** In bytes per ms, which is kB/s, for each connection. */
  uploadRate: number
  downloadRate: number
  /** The client sees only whole messages, and no ping frames. */
  isBrowser: boolean
  /**
   * What the kernel and proxies buffer for the client. As in Node, the broker's `bufferedAmount` falls only when all of
   * it fits there. Default: it falls with each message that arrives.
   */
  bufferBytes?: number
  bytesToBroker: number
  bytesToClient: number
  /** Called when the broker sends a message, which may never arrive. */
  onBrokerSend?: (message: Buffer) => void
}

interface Packet {
  readonly at: number
  /** How long it occupies the link. */
  readonly transferMs: number
  readonly deliver: () => void
}

/** One direction of a connection. Events arrive in order. */
class Pipe {
  readonly #world: World
  readonly #network: Network
  readonly #from: EventLoop
  readonly #to: EventLoop
  readonly #queue: Packet[] = []
  #deliveredAt = 0
  #isSevered = false
  #isScheduled = false
  #isPaused = false

  constructor(world: World, network: Network, from: EventLoop, to: EventLoop) {
    this.#world = world
    this.#network = network
    this.#from = from
    this.#to = to
  }

  push(deliver: () => void, delayMs = 0, transferMs = 0): void {
    if (!this.#from.alive) return
    const at = this.#from.now() + this.#network.latencyMs + delayMs + transferMs
    this.#queue.push({ at, transferMs, deliver })
    this.#schedule()
  }

  /** Calls `onSegment` with the size of each part of a message, and the bytes that are still missing. */
  transfer(bytes: number, rate: number, onSegment: (bytes: number, left: number) => void): void {
    const step = rate === Infinity ? bytes : segmentBytes
    for (let left = bytes; left > 0; left -= step) {
      const size = Math.min(step, left)
      this.push(() => onSegment(size, left - size), 0, size / rate)
    }
  }

  /** Nothing arrives any more, and neither end is told. */
  sever(): void {
    this.#isSevered = true
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#schedule()
  }

  get #waitMs(): number {
    const [next] = this.#queue
    if (next === undefined || this.#isPaused || this.#isSevered) return Infinity
    const freeAt = Math.max(this.#deliveredAt, this.#network.stalledUntil)
    return Math.max(0, Math.max(next.at, freeAt + next.transferMs) - this.#world.now)
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waitMs === Infinity) return
    this.#isScheduled = true
    this.#world.at(this.#waitMs, () => this.#to.enter(() => this.#read()))
  }

  #read(): void {
    while (this.#waitMs < 1e-6) {
      this.#deliveredAt = this.#world.now
      this.#queue.shift()?.deliver()
    }
    this.#isScheduled = false
    this.#schedule()
  }
}

export class SocketPair {
  readonly client: FrameSocket
  readonly server: FakeSocket
  readonly toBroker: Pipe
  readonly toClient: Pipe
  /** The client's first frame. */
  hello: Frame | undefined
  #isClientClosed = false
  #bytesRead = 0
  #onInput: (bytes: number) => void = () => {}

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

  sever(): void {
    this.toBroker.sever()
    this.toClient.sever()
  }

  #closeClient(code: number, reason: string): void {
    if (this.#isClientClosed) return
    this.#isClientClosed = true
    this.client.onClose(code, reason)
  }

  #createClient(network: Network, loop: EventLoop): FrameSocket {
    const bytesRead = (): number | undefined => (network.isBrowser ? undefined : this.#bytesRead)
    return {
      bufferedAmount: 0,
      get bytesRead() {
        return bytesRead()
      },
      onMessage: () => {},
      onClose: () => {},
      send: bytes => {
        const copy = Buffer.from(bytes)
        this.hello ??= unpackFrame(copy)
        network.bytesToBroker += copy.length
        this.toBroker.transfer(copy.length, network.uploadRate, (size, left) => {
          if (this.server.isClosed) return
          this.server.partialBytes = left === 0 ? 0 : copy.length - left
          if (left === 0) this.server.onMessage(copy)
          this.#onInput(size)
        })
      },
      close: (code = 1000, reason = '') => {
        this.toBroker.push(() => this.server.close(code, reason))
        loop.schedule(closeTimeoutMs, () => this.#closeClient(abnormalClose, ''))
      },
    }
  }

  #createServer(network: Network, loop: EventLoop): FakeSocket {
    let inFlightBytes = 0
    const socket = new FakeSocket(bytes => {
      const copy = Buffer.from(bytes)
      const { bufferBytes } = network
      network.bytesToClient += copy.length
      network.onBrokerSend?.(copy)
      inFlightBytes += copy.length
      if (inFlightBytes > (bufferBytes ?? 0)) socket.bufferedAmount += copy.length
      this.toClient.transfer(copy.length, network.downloadRate, (size, left) => {
        inFlightBytes -= size
        this.#bytesRead += size
        if (socket.bufferedAmount > 0 && inFlightBytes <= (bufferBytes ?? Infinity)) {
          socket.bufferedAmount = bufferBytes === undefined ? inFlightBytes : 0
          if (socket.bufferedAmount === 0) loop.defer(() => socket.isClosed || socket.onDrain())
        }
        if (left === 0 && !this.#isClientClosed) this.client.onMessage(copy)
      })
    })
    socket.watchBytes = listener => {
      this.#onInput = listener
    }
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
