// Opens a WebSocket to another node's peer listener (Node only; protocol.md 9).
//
// Guarantees: nothing is read until the owner calls `resume`, so no frame is lost. A separate subprotocol distinguishes
// nodes from clients. Frames use an all-zero mask, which saves a pass over every byte on both sides: masking protects
// proxies from scripts in a browser, and no browser is involved here.

import { isIPv4, type Socket } from 'node:net'
import { checkServerIdentity, type PeerCertificate, type SecureContext } from 'node:tls'
import { WebSocket } from 'ws'
import { LogloomError } from '../errors.ts'
import { type ServerSocket, WsStreamSocket } from './server.ts'

/** `Sec-WebSocket-Protocol` of the connections between nodes. */
export const peerSubprotocol = 'logloom-peer'

export type SocketStep = 'DNS lookup' | 'TCP connect' | 'TLS handshake' | 'WebSocket upgrade'

export interface DialOptions {
  /** Largest message accepted from the other node, in bytes. */
  readonly frameBytesMax: number
  readonly messageChunksMax: number
  /** Called when a step begins. The caller cancels an attempt that takes too long. */
  readonly onStep?: (step: SocketStep) => void
  /** For `wss:` URLs: this node's certificate and CA, and the name required in the other node's certificate. */
  readonly tls?: { readonly context: SecureContext; readonly name: string } | undefined
}

/**
 * Opens a connection to a node. It starts paused: set its handlers, then call `resume`. The callback runs once.
 * @returns a function that cancels the attempt or drops the socket; after that, the callback never runs
 */
export function dialPeer(
  url: string,
  options: DialOptions,
  onOpen: (socket: ServerSocket) => void,
  onFailure: (error: LogloomError) => void,
): () => void {
  let settled = false
  const failWith = (error: LogloomError): void => {
    if (settled) return
    settled = true
    onFailure(error)
  }
  let step: SocketStep
  const begin = (next: SocketStep): void => {
    step = next
    options.onStep?.(next)
  }
  const fail = (reason: string, cause?: Error): void =>
    failWith(dialError(url, step, reason, cause))
  const { hostname, protocol } = new URL(url)
  begin(isIPv4(hostname) || hostname.startsWith('[') ? 'TCP connect' : 'DNS lookup')
  const ws = new WebSocket(url, peerSubprotocol, {
    perMessageDeflate: false,
    maxPayload: options.frameBytesMax,
    maxFragments: 1024,
    maxBufferedChunks: options.messageChunksMax,
    finishRequest: request => {
      request.once('socket', socket => watchSteps(socket, protocol === 'wss:', begin)).end()
    },
    followRedirects: false,
    generateMask: mask => mask.fill(0),
    ...(options.tls === undefined ? {} : tlsOptions(options.tls)),
  })
  ws.once('upgrade', response => {
    ws.once('open', () => {
      ws.pause()
      if (settled) ws.terminate()
      else {
        settled = true
        onOpen(new WsStreamSocket(ws, response.socket, response.socket, true))
      }
    })
  })
  ws.once('unexpected-response', (request, response) => {
    request.destroy()
    const { statusCode = 0, statusMessage = '' } = response
    if (statusMessage === 'WRONG_PORT')
      failWith(new LogloomError('WRONG_PORT', `${url} is a client port, not a peer port`))
    else fail(`HTTP ${statusCode} ${statusMessage}`)
  })
  ws.on('error', error => fail(describeError(error), error))
  return () => {
    settled = true
    ws.terminate()
  }
}

/** The error of a connection attempt, which tells the operator how far it got. */
export function dialError(url: string, step: string, reason: string, cause?: Error): LogloomError {
  const message = `cannot connect to ${url}: the ${step} failed: ${reason}`
  return new LogloomError('CONNECTION_CLOSED', message, {}, { cause })
}

function watchSteps(socket: Socket, isSecure: boolean, begin: (step: SocketStep) => void): void {
  socket.once('lookup', error => {
    if (!error) begin('TCP connect')
  })
  socket.once('connect', () => begin(isSecure ? 'TLS handshake' : 'WebSocket upgrade'))
  socket.once('secureConnect', () => begin('WebSocket upgrade'))
}

/** For a name with several addresses, Node reports an `AggregateError` without a message. */
function describeError(error: Error): string {
  return error instanceof AggregateError
    ? error.errors.map(describeError).join(', ')
    : error.message
}

/** Options that ws passes on to `tls.connect`; its types do not include all of them. */
export function tlsOptions({ context, name }: { context: SecureContext; name: string }): object {
  return {
    secureContext: context,
    servername: name,
    rejectUnauthorized: true,
    checkServerIdentity: (_host: string, certificate: PeerCertificate) =>
      checkServerIdentity(name, certificate),
  }
}
