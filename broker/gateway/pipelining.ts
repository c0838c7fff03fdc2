// Limits HTTP pipelining (RFC 9112, 9.3.2). Node emits all pipelined requests at once, and authentication may be
// throttled, so an unauthenticated client could otherwise queue any number of requests on one connection.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** In-flight requests per connection. A connection that exceeds this is closed. */
export const pipelinedRequestsMax = 16

export class Pipelining {
  private readonly inFlight = new WeakMap<Socket, number>()
  private readonly onIdle: (socket: Socket) => void

  /** `onIdle` is called when an open connection has no request left. */
  constructor(onIdle: (socket: Socket) => void) {
    this.onIdle = onIdle
  }

  /** Counts a request until its response closes. Beyond the limit, closes the connection and returns false. */
  enter({ socket }: IncomingMessage, response: ServerResponse): boolean {
    const count = (this.inFlight.get(socket) ?? 0) + 1
    if (count > pipelinedRequestsMax) {
      socket.destroy()
      return false
    }
    this.inFlight.set(socket, count)
    response.once('close', () => {
      const left = (this.inFlight.get(socket) ?? 1) - 1
      this.inFlight.set(socket, left)
      if (left === 0 && socket.writable) this.onIdle(socket)
    })
    return true
  }
}
