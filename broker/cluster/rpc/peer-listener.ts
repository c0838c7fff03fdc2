// The peer listener, separate from the client listener (protocol.md 9.1): accepts sockets and hands over the
// authenticated ones.
//
// Unauthenticated connections are limited in number, bytes and time, and nothing but a handshake frame is decoded.

import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { checkServerIdentity, type TLSSocket } from 'node:tls'
import { LogloomError } from '../../../wire/errors.ts'
import { packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import { peerSubprotocol } from '../../../wire/transport/peer-socket.ts'
import {
  createSocketServer,
  type ServerSocket,
  type SocketServer,
  type UpgradeVerdict,
} from '../../../wire/transport/server.ts'
import { PendingSockets, socketName } from '../../core/load/pending-sockets.ts'
import { addressKey } from '../../core/security/address-key.ts'
import { type Certificate, minVersion } from '../../core/security/certificate.ts'
import {
  type Channel,
  challengeFrame,
  checkHello,
  type Identity,
  newNonce,
  type Peer,
  rejectionFrame,
} from './handshake.ts'
import { PeerConnection } from './peer-connection.ts'
import {
  handshakeBytesMax,
  handshakeMsMax,
  messageChunksMax,
  peerFrameBytesMax,
  unauthenticatedMax,
} from './peer-limits.ts'
import { explainTlsError } from './tls-errors.ts'

export interface PeerListenerOptions {
  readonly me: Identity
  readonly certificate: Certificate | undefined
  readonly peerTimeoutMs: number
  readonly now: () => number
  /** Why an authenticated node is rejected; undefined accepts it. */
  readonly admit: (peer: Peer) => LogloomError | undefined
  readonly onConnection: (connection: PeerConnection, channel: Channel) => void
  readonly onRejection: (error: LogloomError, address: string) => void
}

export class PeerListener {
  private readonly options: PeerListenerOptions
  private readonly http: Server
  private readonly sockets: SocketServer
  /** Unauthenticated sockets, with the time at which each was opened. */
  private readonly pendingHandshakes = new Map<ServerSocket, number>()
  /** The TCP connections of those, and the ones that have not been upgraded. */
  private readonly pendingSockets = new PendingSockets()

  constructor(options: PeerListenerOptions) {
    this.options = options
    this.http = serverFor(options, (_request, response) => {
      response.writeHead(426, {
        'content-type': 'text/plain',
        upgrade: 'websocket',
        connection: 'upgrade, close',
      })
      response.end('this port is for the nodes of the cluster\n')
    })
    this.http.prependListener('connection', socket => this.onAccept(socket))
    this.sockets = createSocketServer({
      frameBytesMax: peerFrameBytesMax,
      messageChunksMax,
      verify: request => this.verify(request),
      onSocket: (socket, request) => this.startHandshake(socket, request),
    })
    this.http.on('upgrade', (request, socket, head) =>
      this.sockets.handleUpgrade(request, socket, head),
    )
    this.http.on('clientError', (_error, socket) => socket.destroy())
  }

  get unauthenticated(): number {
    return this.pendingHandshakes.size
  }

  /** Returns the bound port. @throws PORT_IN_USE, INVALID_CONFIG */
  async listen(host: string, port: number): Promise<number> {
    await new Promise<void>((resolve, reject) => {
      this.http.once('error', (error: NodeJS.ErrnoException) =>
        reject(
          error.code === 'EADDRINUSE'
            ? new LogloomError(
                'PORT_IN_USE',
                `the peer port ${port} on ${host} is in use`,
                { host, port },
                {
                  cause: error,
                  hint:
                    `stop the process that uses it, or change the port of node ${this.options.me.node} ` +
                    `in --peers on all nodes, or in --peer-url; --port is the client port`,
                },
              )
            : new LogloomError(
                'INVALID_CONFIG',
                `cannot listen for nodes on ${host}:${port}: ${error.message}`,
                { host, port },
                {
                  cause: error,
                  hint:
                    'set --peer-host to an address of this machine, ' +
                    'and use a port in --peers that this user may listen on',
                },
              ),
        ),
      )
      this.http.listen(port, host, resolve)
    })
    return (this.http.address() as AddressInfo).port
  }

  tick(now: number): void {
    for (const [socket, since] of this.pendingHandshakes)
      if (now - since >= handshakeMsMax)
        this.drop(socket, `not authenticated within ${handshakeMsMax} ms (handshakeMsMax)`)
  }

  /** Stops accepting connections. Connections that were handed over must be closed by their owners. */
  async close(): Promise<void> {
    for (const socket of this.pendingHandshakes.keys()) socket.terminate()
    this.sockets.close()
    const closed = new Promise(resolve => {
      this.http.close(resolve)
    })
    this.http.closeAllConnections()
    await closed
  }

  private onAccept(socket: Socket): void {
    const name = socketName(socket)
    this.pendingSockets.add(socket, addressKey(socket.remoteAddress ?? ''))
    socket.once('close', () => this.pendingSockets.delete(name))
    if (this.pendingSockets.size > unauthenticatedMax) this.pendingSockets.closeOne()
  }

  private verify(request: IncomingMessage): UpgradeVerdict {
    // Browsers send an Origin header, nodes do not.
    if (request.headers.origin !== undefined)
      return rejectUpgrade(403, 'FORBIDDEN_ORIGIN', 'this port is for nodes, not for browsers')
    const subprotocol = request.headers['sec-websocket-protocol']
    if (subprotocol === undefined)
      return rejectUpgrade(
        400,
        'WRONG_PORT',
        'this port is for the nodes of the cluster, clients use another one',
      )
    if (subprotocol !== peerSubprotocol)
      return rejectUpgrade(
        400,
        'UNSUPPORTED_PROTOCOL',
        `the subprotocol must be ${peerSubprotocol}`,
      )
    return { ok: true }
  }

  /** With TLS, `request` is required, since it has the certificate. */
  startHandshake(socket: ServerSocket, request?: IncomingMessage): void {
    const { me, certificate, now, peerTimeoutMs, admit, onConnection } = this.options
    const challenge = newNonce()
    this.pendingHandshakes.set(socket, now())
    let bytes = 0
    socket.watchBytes(count => {
      bytes += count
      if (bytes > handshakeBytesMax)
        this.drop(
          socket,
          `${bytes} bytes before authentication, the limit is ${handshakeBytesMax} (handshakeBytesMax)`,
        )
    })
    socket.onClose = () => this.pendingHandshakes.delete(socket)
    socket.onText = () => this.drop(socket, 'text message before authentication')
    socket.onMessage = message => {
      if (!this.pendingHandshakes.has(socket)) return
      try {
        const { peer, channel, welcome } = checkHello(me, unpackFrame(message), challenge)
        if (certificate !== undefined) checkCertificate(request?.socket as TLSSocket, peer)
        const rejection = admit(peer)
        if (rejection !== undefined) throw rejection
        this.pendingHandshakes.delete(socket)
        this.pendingSockets.delete(socketName(socket))
        socket.send(packFrame(welcome))
        onConnection(new PeerConnection(socket, peer, peerTimeoutMs, now), channel)
      } catch (error) {
        const problem = `the handshake failed: ${String(error)}`
        this.reject(
          socket,
          error instanceof LogloomError
            ? error
            : new LogloomError('INTERNAL', problem, {}, { cause: error }),
        )
      }
    }
    socket.send(packFrame(challengeFrame(challenge)))
  }

  /** Sends the reason, and waits briefly for the close handshake. The limits above apply until then. */
  private reject(socket: ServerSocket, error: LogloomError): void {
    this.options.onRejection(error, socket.remoteAddress)
    socket.onMessage = () => {}
    socket.send(packFrame(rejectionFrame(error)))
    socket.close(1008, error.code)
  }

  private drop(socket: ServerSocket, reason: string): void {
    if (!this.pendingHandshakes.delete(socket)) return
    socket.terminate()
    this.options.onRejection(new LogloomError('BAD_FRAME', reason), socket.remoteAddress)
  }
}

/** With a certificate, only peers with a certificate from the same CA can connect. */
function serverFor(
  { certificate, onRejection }: PeerListenerOptions,
  handle: RequestListener,
): Server {
  const timeouts = {
    headersTimeout: handshakeMsMax,
    requestTimeout: handshakeMsMax,
    connectionsCheckingInterval: handshakeMsMax / 4,
  }
  if (certificate === undefined) return createServer(timeouts, handle)
  const server = createTlsServer(
    {
      ...timeouts,
      ...certificate.current,
      minVersion,
      requestCert: true,
      rejectUnauthorized: true,
      handshakeTimeout: handshakeMsMax,
    },
    handle,
  )
  // Reading the address caches it, and after a failed handshake only this TCP socket still has it.
  server.on('connection', socket => void socket.remoteAddress)
  server.on('tlsClientError', (error, socket) => {
    const { remoteAddress = '' } = (socket as { _parent?: Socket })._parent ?? {}
    onRejection(explainTlsError(error, socket, certificate), remoteAddress)
    socket.destroy()
  })
  certificate.onChange(() => server.setSecureContext({ ...certificate.current, minVersion }))
  return server
}

/** All nodes share the secret, so the certificate identifies the individual node. @throws PEER_CERTIFICATE */
function checkCertificate(socket: TLSSocket, { node }: Peer): void {
  const mismatch = checkServerIdentity(node, socket.getPeerCertificate())
  if (mismatch === undefined) return
  throw new LogloomError(
    'PEER_CERTIFICATE',
    `node ${node} has a certificate for a different name: ${mismatch.message}`,
    { expected: node },
  )
}

function rejectUpgrade(status: number, code: string, message: string): UpgradeVerdict {
  return { ok: false, status, code, message }
}
