// Protocol detection for a shared port. The applications' protocols see the first bytes first. Of the rest, a Kafka
// request starts with its length, whose first byte is always 0, and an HTTP request with a letter.
//
// On a TLS port, detection runs after the handshake. Before it, only protocols that ask for TLS in clear text are
// considered.

import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { type TLSSocket, Server as TlsServer } from 'node:tls'
import type { Clock } from '../../loglets/ports/ports.ts'
import { runAfter } from '../../loglets/ports/timers.ts'
import { socketName } from '../core/load/pending-sockets.ts'
import type { ClientConnection } from './client-connection.ts'
import { tlsHandshakeMsMax } from './listen-on.ts'
import type { Rejection } from './request-checks.ts'

/**
 * `incomplete` waits for more bytes. `ambiguous` is a whole message that is also the start of a Kafka request. Kafka
 * wins: it is a match only once that request has timed out, when a Kafka client would be disconnected anyway.
 */
export type Detection = 'match' | 'mismatch' | 'incomplete' | 'ambiguous'

/** A wire protocol that an application serves on the main port. */
export interface SocketProtocol {
  /** Its ALPN id, if its clients send one. */
  readonly alpn?: string
  /** Whether it also gets the unencrypted connections of a TLS port, in order to call `startTls`. */
  readonly hasStartTls?: boolean
  /** Judges all bytes received so far. It must decide within a bounded number, and never match Kafka or HTTP. */
  detect(bytes: Buffer): Detection
  /** Takes the socket over, paused and with its bytes put back. A rejection is an internal error. */
  accept(socket: Socket, port: SharedPort): Promise<void>
}

/** What the gateway offers a {@link SocketProtocol}. */
export interface SharedPort {
  /** Runs the TLS handshake, and then calls `accept` with the TLS socket. Undefined without a certificate. */
  readonly startTls: ((socket: Socket) => void) | undefined
  /** @returns why no further connection may be registered now */
  checkCapacity(): Rejection | undefined
  /** From now on the connection is counted, listed, checked periodically and drained. */
  register(connection: ClientConnection): void
  /** Call when its socket has closed. */
  unregister(connection: ClientConnection): void
}

export interface RoutingOptions extends Omit<SharedPort, 'startTls'> {
  readonly clock: Clock
  readonly protocols: readonly SocketProtocol[]
  /** A client that sends nothing for this long is disconnected. */
  readonly timeoutMs: number
  /** The time that a Kafka client has to complete a request. */
  readonly messageTimeoutMs: number
  /** Gets the socket paused and with its bytes put back. */
  toKafka(socket: Socket): void
  onInternalError(error: unknown): void
}

const kafkaByte = 0

/** Intercepts a server's new sockets before its TLS and HTTP handling. */
export function routeByProtocol(server: Server, options: RoutingOptions): void {
  const { protocols } = options
  const isTls = server instanceof TlsServer
  /** The sockets for which a protocol has started TLS, by name. */
  const upgrading = new Map<string, SocketProtocol>()
  const toProtocol = (protocol: SocketProtocol, socket: Socket): void => {
    const startTls = (plain: Socket): void => {
      const name = socketName(plain)
      upgrading.set(name, protocol)
      plain.once('close', () => upgrading.delete(name))
      toTls?.(plain)
    }
    protocol.accept(socket, { ...options, startTls: toTls && startTls }).catch(error => {
      options.onInternalError(error)
      socket.destroy()
    })
  }
  const toHttp = intercept(server, isTls ? 'secureConnection' : 'connection', socket => {
    const { alpnProtocol } = socket as TLSSocket
    const chosen = isTls
      ? (upgrading.get(socketName(socket)) ??
        protocols.find(({ alpn }) => alpn && alpn === alpnProtocol))
      : undefined
    if (chosen !== undefined) return toProtocol(chosen, socket.on('error', destroy))
    detect(socket, options, (protocol, bytes) => {
      if (protocol !== undefined) toProtocol(protocol, socket)
      else if (bytes[0] === kafkaByte) options.toKafka(socket)
      else {
        // The HTTP server adds its own error listener.
        socket.off('error', destroy)
        toHttp(socket)
        socket.resume()
      }
    })
  })
  const cleartext = {
    ...options,
    protocols: protocols.filter(({ hasStartTls }) => hasStartTls),
    timeoutMs: tlsHandshakeMsMax,
  }
  const toTls: ((socket: Socket) => void) | undefined = isTls
    ? intercept(server, 'connection', socket =>
        detect(socket, cleartext, protocol =>
          protocol === undefined ? toTls?.(socket) : toProtocol(protocol, socket),
        ),
      )
    : undefined
}

/** Replaces the server's own listeners. @returns a function that calls them */
function intercept(
  server: Server,
  event: 'connection' | 'secureConnection',
  listener: (socket: Socket) => void,
): (socket: Socket) => void {
  const original = server.listeners(event) as ((socket: Socket) => void)[]
  server.removeAllListeners(event).on(event, listener)
  return socket => {
    for (const each of original) each.call(server, socket)
  }
}

/** Reads until one protocol matches or all have declined, and then puts the bytes back. */
function detect(
  socket: Socket,
  { clock, protocols, timeoutMs, messageTimeoutMs }: RoutingOptions,
  route: (protocol: SocketProtocol | undefined, bytes: Buffer) => void,
): void {
  let bytes: Buffer | undefined
  const cancelTimer = (): void => cancel()
  const restartTimer = (ms: number): void => {
    cancel()
    cancel = runAfter(clock, ms, onTimeout)
  }
  const decide = (received: Buffer, isFinal: boolean): void => {
    const detections = protocols.map(protocol => protocol.detect(received))
    const at = detections.findIndex(each => each === 'match' || (isFinal && each === 'ambiguous'))
    if (at < 0 && !isFinal && detections.some(each => each !== 'mismatch')) {
      if (!detections.includes('ambiguous')) return
      restartTimer(messageTimeoutMs)
      return
    }
    cancelTimer()
    socket.off('close', cancelTimer).off('data', onData).off('end', destroy)
    socket.pause().unshift(received)
    route(protocols[at], received)
  }
  const onData = (chunk: Buffer): void => {
    if (bytes === undefined) restartTimer(timeoutMs)
    bytes = bytes === undefined ? chunk : Buffer.concat([bytes, chunk])
    decide(bytes, false)
  }
  const onTimeout = (): void => (bytes === undefined ? void socket.destroy() : decide(bytes, true))
  let cancel = runAfter(clock, timeoutMs, onTimeout)
  socket.on('close', cancelTimer).on('data', onData).on('end', destroy).on('error', destroy)
}

function destroy(this: Socket): void {
  this.destroy()
}
