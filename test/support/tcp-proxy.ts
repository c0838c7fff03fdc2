// A TCP proxy on the loopback interface that injects network faults. It knows no protocol: a test that needs one
// inspects the chunks of each connection with `onConnection`.
//
//            ── requests ──▶         ── requests ──▶
//     client                  proxy                   target
//            ◀─ responses ──         ◀─ responses ──

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/** A port on 127.0.0.1, or a function that chooses one for each connection. */
export type ProxyTarget = number | (() => number)

export interface TcpProxyOptions {
  /** The port to listen on. Default: any free one. */
  readonly port?: number
  /** Disables Nagle's algorithm on both sides. Default: false. */
  readonly noDelay?: boolean
  /** With false, the proxy keeps reading from a sender whose receiver is slow, and buffers without a limit. */
  readonly backpressure?: boolean
  /** Called for each accepted connection, before it forwards anything. */
  readonly onConnection?: (connection: ProxyConnection) => void
}

export class TcpProxy {
  /** The open connections, oldest first. */
  readonly connections = new Set<ProxyConnection>()
  accepted = 0
  /** Connections attempted while the proxy was cut. */
  refused = 0
  /** Read in both directions. */
  bytes = 0
  /** How often a connection ran out of bytes: see {@link startCutting}. */
  cuts = 0
  /** Delays each direction of new connections. */
  latencyMs = 0
  /** A direction drops everything from its first larger chunk on, as in an MTU black hole. */
  chunkBytesMax = Infinity
  readonly #server: Server
  #outage: 'cut' | 'frozen' | 'blackhole' | undefined

  private constructor(target: ProxyTarget, options: TcpProxyOptions) {
    const { noDelay = false, backpressure = true, onConnection } = options
    this.#server = createServer({ noDelay }, client => {
      if (this.#outage === 'cut') {
        this.refused++
        client.destroy()
        return
      }
      this.accepted++
      const port = typeof target === 'number' ? target : target()
      const upstream = connect({ port, host: '127.0.0.1', noDelay })
      const connection = new ProxyConnection(client, upstream, backpressure)
      this.#track(connection)
      onConnection?.(connection)
    })
  }

  static async start(target: ProxyTarget, options: TcpProxyOptions = {}): Promise<TcpProxy> {
    const proxy = new TcpProxy(target, options)
    await once(proxy.#server.listen(options.port ?? 0, '127.0.0.1'), 'listening')
    return proxy
  }

  /**
   * Starts a proxy that ends each connection after a number of bytes in both directions together, and delivers exactly
   * those. `bytesUntilCut` is called once per connection, and returns undefined to leave it intact.
   */
  static async startCutting(
    target: ProxyTarget,
    bytesUntilCut: () => number | undefined,
  ): Promise<TcpProxy> {
    const onConnection = (connection: ProxyConnection): void => {
      connection.closeMode = 'flush'
      let left = bytesUntilCut() ?? Infinity
      for (const direction of connection.directions) {
        direction.filter = chunk => {
          const fits = chunk.length <= left
          if (!fits) {
            proxy.cuts++
            direction.to.end(chunk.subarray(0, left))
            direction.from.destroy()
          }
          left = Math.max(0, left - chunk.length)
          return fits
        }
      }
    }
    const proxy = await TcpProxy.start(target, { backpressure: false, onConnection })
    return proxy
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  get url(): string {
    return `ws://127.0.0.1:${this.port}/`
  }

  /** Closes current and new connections, until {@link restore}. */
  cut(): void {
    this.#outage = 'cut'
    this.#closeConnections()
  }

  /** Stops reading from current and new connections, until {@link restore}. The senders' buffers fill up. */
  freeze(): void {
    this.#outage = 'frozen'
    for (const connection of this.connections) connection.pause()
  }

  /** Discards the data of current and new connections, and hides each side's close, until {@link restore}. */
  blackhole(): void {
    this.#outage = 'blackhole'
    for (const connection of this.connections) connection.blackhole()
  }

  /** Ends an outage, if there is one. Its connections are closed, so the data in flight is lost. */
  restore(): void {
    if (this.#outage !== undefined) this.#closeConnections()
    this.#outage = undefined
  }

  /** Delays each direction of the current connections. */
  delay(ms: number): void {
    for (const { requests, responses } of this.connections) {
      requests.delayMs = ms
      responses.delayMs = ms
    }
  }

  /** Discards what the target sends on the current connections, but still delivers requests. */
  dropResponses(): void {
    for (const { responses } of this.connections) responses.drop()
  }

  async close(): Promise<void> {
    if (!this.#server.listening) return
    const closed = once(this.#server.close(), 'close')
    this.#closeConnections()
    await closed
  }

  #track(connection: ProxyConnection): void {
    this.connections.add(connection)
    let openSockets = 2
    for (const direction of connection.directions) {
      direction.delayMs = this.latencyMs
      // This must run before the listener that forwards the chunk.
      direction.from.prependListener('data', ({ length }: Buffer) => {
        this.bytes += length
        if (length > this.chunkBytesMax) direction.drop()
      })
      direction.from.on('close', () => {
        if (--openSockets === 0) this.connections.delete(connection)
      })
    }
    if (this.#outage === 'frozen') connection.pause()
    if (this.#outage === 'blackhole') connection.blackhole()
  }

  #closeConnections(): void {
    for (const connection of this.connections) connection.close()
  }
}

/** A client's connection, and the proxy's own connection to the target. */
export class ProxyConnection {
  readonly requests: ProxyDirection
  readonly responses: ProxyDirection
  readonly directions: readonly ProxyDirection[]
  /**
   * What happens to one side when the other closes:
   * - `destroy`: it is closed at once, and loses what the proxy has buffered
   * - `flush`: it gets what the proxy has buffered and then a FIN, unless the other side failed
   * - `ignore`: it stays open
   */
  closeMode: 'destroy' | 'flush' | 'ignore' = 'destroy'

  constructor(client: Socket, upstream: Socket, backpressure: boolean) {
    this.requests = new ProxyDirection(client, upstream, backpressure)
    this.responses = new ProxyDirection(upstream, client, backpressure)
    this.directions = [this.requests, this.responses]
    for (const { from, to } of this.directions) {
      // An error is always followed by the close.
      from.on('error', () => {})
      from.on('end', () => {
        if (this.closeMode !== 'ignore') to.end()
      })
      from.on('close', hadError => {
        if (this.closeMode === 'ignore') return
        if (this.closeMode === 'flush' && !hadError) to.end()
        else to.destroy()
      })
    }
  }

  pause(): void {
    for (const direction of this.directions) direction.pause()
  }

  drop(): void {
    for (const direction of this.directions) direction.drop()
  }

  /** Like {@link drop}, and neither side learns that the other has closed. */
  blackhole(): void {
    this.closeMode = 'ignore'
    this.drop()
  }

  close(): void {
    for (const { from } of this.directions) from.destroy()
  }
}

/** A rate limit forwards pieces of this size, so that the receiver sees steady progress. */
const pieceBytes = 3000

/** Forwards one direction of a connection. */
export class ProxyDirection {
  readonly from: Socket
  /** A test may write bytes of its own to it. */
  readonly to: Socket
  /** Delayed data causes no backpressure. */
  delayMs = 0
  /** A rate limit, which replaces the delay. */
  bytesPerMs = Infinity
  /** Sees each chunk before it is forwarded, and returns false to discard it. */
  filter: (chunk: Buffer) => boolean = () => true
  #state: 'forwarding' | 'paused' | 'dropping' = 'forwarding'
  /** For the receiver to drain, or for the rate limit. */
  #isWaiting = false

  constructor(from: Socket, to: Socket, backpressure: boolean) {
    this.from = from
    this.to = to
    from.on('data', (chunk: Buffer) => {
      if (this.isDropping || !this.filter(chunk)) return
      if (this.bytesPerMs < Infinity) void this.#writeSlowly(chunk)
      else if (this.delayMs > 0) setTimeout(() => to.write(chunk), this.delayMs)
      else if (!to.write(chunk) && backpressure) {
        this.#setWaiting(true)
        to.once('drain', () => this.#setWaiting(false))
      }
    })
  }

  get isDropping(): boolean {
    return this.#state === 'dropping'
  }

  /** Stops reading until {@link resume}. Nothing is lost. */
  pause(): void {
    this.#state = 'paused'
    this.#updateFlow()
  }

  resume(): void {
    this.#state = 'forwarding'
    this.#updateFlow()
  }

  /** Reads and discards everything from now on. */
  drop(): void {
    this.#state = 'dropping'
    this.#updateFlow()
  }

  async #writeSlowly(chunk: Buffer): Promise<void> {
    this.#setWaiting(true)
    for (let at = 0; at < chunk.length; at += pieceBytes) {
      const piece = chunk.subarray(at, at + pieceBytes)
      await sleep(piece.length / this.bytesPerMs)
      this.to.write(piece)
    }
    this.#setWaiting(false)
  }

  #setWaiting(isWaiting: boolean): void {
    this.#isWaiting = isWaiting
    this.#updateFlow()
  }

  #updateFlow(): void {
    if (this.#state === 'paused' || (this.#isWaiting && !this.isDropping)) this.from.pause()
    else this.from.resume()
  }
}
