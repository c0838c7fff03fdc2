// Opens a WebSocket to another node's peer listener (Node only; protocol.md 9).
//
// Guarantees: nothing is read until the owner calls `resume`, so no frame is lost. A separate subprotocol distinguishes
// nodes from clients. Frames use an all-zero mask, which saves a pass over every byte on both sides: masking protects
// proxies from scripts in a browser, and no browser is involved here.

import { checkServerIdentity, type PeerCertificate, type SecureContext } from 'node:tls'
import { WebSocket } from 'ws'
import { LogloomError } from '../errors.ts'
import { type ServerSocket, WsStreamSocket } from './server.ts'

/** `Sec-WebSocket-Protocol` of the connections between nodes. */
export const peerSubprotocol = 'logloom-peer'

export interface DialOptions {
  /** Largest message accepted from the other node, in bytes. */
  readonly frameBytesMax: number
  readonly messageChunksMax: number
  /** Timeout for opening the WebSocket. */
  readonly timeoutMs: number
  /** For `wss:` URLs: this node's certificate and CA, and the name required in the other node's certificate. */
  readonly tls?: { readonly context: SecureContext; readonly name: string } | undefined
}

/**
 * Opens a connection to a node. It starts paused: set its handlers, then call `resume`. The callback runs once.
 * @returns a function that cancels the attempt; after that, the callback never runs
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
  const fail = (reason: string, cause?: Error): void =>
    failWith(
      new LogloomError('CONNECTION_CLOSED', `cannot connect to ${url}: ${reason}`, {}, { cause }),
    )
  const ws = new WebSocket(url, peerSubprotocol, {
    perMessageDeflate: false,
    maxPayload: options.frameBytesMax,
    maxFragments: 1024,
    maxBufferedChunks: options.messageChunksMax,
    handshakeTimeout: options.timeoutMs,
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
  ws.on('error', error => fail(error.message, error))
  return () => {
    settled = true
    ws.terminate()
  }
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
