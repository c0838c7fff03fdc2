// The connections of the HTTP server: pipelining, and the memory that their requests and responses hold.
//
// Node emits all pipelined requests at once (RFC 9112, 9.3.2). Their number is limited, and a read starts only when
// its response is the next to be sent, so a client that does not read has one response buffered.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { sendBufferBytesMax } from '../../core/host/kernel-send-queues.ts'
import type { InputMemory } from '../../core/load/input-memory.ts'
import type { HandlerContext } from '../../service/context.ts'
import { Output } from '../output.ts'
import { StreamOutput } from '../stream-output.ts'
import type { InFlightRequests } from './in-flight-requests.ts'

/** In-flight requests per connection. A connection that exceeds this is closed. */
export const pipelinedRequestsMax = 16
/** What a link of 30 kB/s reads in the default `slowConsumerMs`. */
const slowReadBytes = 300_000

export class HttpConnections {
  /** Those with an authenticated request in flight. */
  readonly active = new Set<HttpConnection>()
  private readonly context: HandlerContext
  private readonly requests: InFlightRequests
  private readonly connections = new WeakMap<Socket, HttpConnection>()

  constructor(context: HandlerContext, requests: InFlightRequests) {
    this.context = context
    this.requests = requests
  }

  /** Calls `start` when the request may run. Beyond the limit, closes the connection and returns false. */
  enter({ method, socket }: IncomingMessage, response: ServerResponse, start: () => void): boolean {
    if (this.requests.countOn(socket) >= pipelinedRequestsMax) {
      socket.destroy()
      return false
    }
    this.requests.add(response)
    response.on('close', () => this.leave(socket, response))
    if (method === 'GET' && response.socket === null) response.once('socket', start)
    else start()
    return true
  }

  isIdle(socket: Socket): boolean {
    return this.requests.countOn(socket) === 0
  }

  /** Call once a request is authenticated. Its connection is then closed to admit a new one only while idle. */
  activate(socket: Socket): HttpConnection {
    const connection = this.connections.get(socket) ?? this.create(socket)
    if (socket.destroyed) connection.end()
    else {
      this.context.load.connectionLimiter.onHandshake(socket)
      this.active.add(connection)
    }
    return connection
  }

  private create(socket: Socket): HttpConnection {
    const connection = new HttpConnection(this.context, socket)
    this.connections.set(socket, connection)
    socket.on('drain', () => connection.output.drained())
    socket.once('close', () => {
      this.active.delete(connection)
      connection.end()
    })
    return connection
  }

  private leave(socket: Socket, response: ServerResponse): void {
    this.requests.delete(response)
    const connection = this.connections.get(socket)
    connection?.output.drained()
    if (!this.isIdle(socket) || !socket.writable) return
    if (connection !== undefined) this.active.delete(connection)
    this.context.load.connectionLimiter.onIdle(socket)
  }
}

export class HttpConnection {
  /** Only for its accounting: Node writes the responses. */
  readonly output: Output
  /** The request bodies that are being received. */
  bodies: readonly { readonly memory: InputMemory; end(): void }[] = []
  /** The streaming responses that wait for the client to read. */
  blockedWriters = 0
  /** True once the client has completed a large upload. */
  isProven = false
  private readonly context: HandlerContext
  private readonly socket: Socket

  constructor(context: HandlerContext, socket: Socket) {
    this.context = context
    this.socket = socket
    this.output = new Output(new StreamOutput(socket), context)
  }

  get address(): string {
    return this.socket.remoteAddress ?? ''
  }

  /** Called periodically. @returns why the connection must be closed to free its memory, if it must */
  checkMemory(now: number): string | undefined {
    let reason = this.output.check(now)
    for (const body of this.bodies) reason ??= body.memory.check(now)
    return reason
  }

  /**
   * Called periodically. Disconnects a client that reads nothing of a stream for `slowConsumerMs`. Its progress may be
   * invisible while it reads from the kernel's send buffer, so it gets time for that too.
   */
  checkOutput(now: number): void {
    this.output.drained()
    if (this.blockedWriters === 0) return
    const unreadBytes = Math.min(this.socket.bytesWritten, sendBufferBytesMax)
    const msMax = this.context.settings.slowConsumerMs * Math.ceil(unreadBytes / slowReadBytes)
    if (this.output.stalledMs(now) >= msMax) this.terminate()
  }

  terminate(): void {
    this.socket.destroy()
  }

  end(): void {
    this.output.end()
    this.output.onSocketClosed()
    for (const body of this.bodies) body.end()
  }
}
