// The broker's WebSocket server, built on ws (Node only). It verifies each upgrade request and sets safe socket limits
// (docs/reference/limits.md); by default ws allows 100 MiB per message and any number of fragments.

import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type WebSocket, WebSocketServer } from 'ws'
import { type SharedMessage, writeBinary } from './binary-frame.ts'
import type { ChunkReceiver } from './chunked-frame.ts'
import { FrameGate } from './frame-gate.ts'
import { closeReason, type FrameSocket } from './socket.ts'

/** Time in ms between sending a close frame and destroying the socket. The ws typings lack this option. */
const untyped = { closeTimeout: 5000 }

/** The broker's side of a connection. Set the handlers in `onSocket`, before any data can arrive. */
export interface ServerSocket extends FrameSocket {
  /** Stops reading, which applies TCP backpressure to the peer. */
  pause(): void
  resume(): void
  /** Sends several chunks as one message without concatenating them, for bytes shared by many sockets. */
  sendChunks(chunks: readonly Uint8Array[]): void
  /** Like {@link sendChunks}, but reuses the WebSocket framing of a message that many sockets send. */
  sendShared?(message: SharedMessage): void
  /** Sends a text message, ignored once the socket is closing. */
  sendText(text: string): void
  /** Buffers writes until `uncork`, so that many frames share one packet. */
  cork(): void
  uncork(): void
  ping(): void
  /** Sends an unsolicited pong, which gets no response (RFC 6455 5.5.3). */
  keepAlive(): void
  terminate(): void
  /** Sends a TCP reset, which unlike a close does not wait behind unacknowledged data. Ignored on a client. */
  reset?(): void
  /** Calls `listener` repeatedly with the number of bytes that were parsed. There can be only one listener. */
  watchBytes(listener: (bytes: number) => void): void
  /** From now on, only a close frame is parsed; everything else is just counted. */
  discardInput(): void
  /** Raises the size limit of this connection's messages, once the peer is trusted. */
  raiseMessageLimit?(bytesMax: number): void
  /** From now on, a client's large messages may go to `receiver` without a copy, instead of to `onMessage`. */
  receiveChunks?(receiver: ChunkReceiver): void
  readonly remoteAddress: string
  readonly remotePort: number
  /** Bytes received of an incomplete message. */
  readonly partialBytes: number
  /** The size of that message, or the limit if it is not known yet. */
  readonly expectedBytes?: number
  /** The TCP or TLS socket, if there is one. */
  readonly stream?: Socket | undefined
  onPong: () => void
  /** Called for each ping; the pong is sent automatically. */
  onPing: () => void
  /** Called for text messages, which the protocol does not use. */
  onText: () => void
  /** Called when the peer violates the WebSocket protocol. It is sent a close frame and its input is ignored. */
  onProtocolError: () => void
  /** Called when the socket's output buffer has emptied after it was full. */
  onDrain: () => void
}

/** A rejection is sent with `status`. Its `code` appears both as the status text and in a JSON body. */
export type UpgradeVerdict =
  | { readonly ok: true }
  | {
      readonly ok: false
      readonly status: number
      readonly code: string
      readonly message: string
      /** Value of the Retry-After header. */
      readonly retryAfterSeconds?: number
    }

export interface SocketServerOptions {
  readonly frameBytesMax: number
  /** Maximum number of network chunks per message; default 16,384. */
  readonly messageChunksMax?: number
  readonly verify: (request: IncomingMessage) => UpgradeVerdict
  /** Selects one of the subprotocols that a client offers; default: the first. */
  readonly chooseProtocol?: (
    offered: ReadonlySet<string>,
    request: IncomingMessage,
  ) => string | false
  readonly onSocket: (socket: ServerSocket, request: IncomingMessage) => void
}

export interface SocketServer {
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void
  close(): void
}

/** Adds WebSockets to an HTTP server: call it from the server's `upgrade` event. */
export function createSocketServer(options: SocketServerOptions): SocketServer {
  const server = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    maxPayload: options.frameBytesMax,
    clientTracking: false,
    skipUTF8Validation: false,
    autoPong: true,
    ...untyped,
    maxFragments: 1024,
    // Enough for 2 MiB in the small segments of a poor connection.
    maxBufferedChunks: options.messageChunksMax ?? 16_384,
    ...(options.chooseProtocol === undefined ? {} : { handleProtocols: options.chooseProtocol }),
  })
  return {
    handleUpgrade: (request, socket, head) => {
      const verdict = options.verify(request)
      if (!verdict.ok) {
        rejectUpgrade(socket, verdict)
        return
      }
      server.handleUpgrade(request, socket, head, ws =>
        options.onSocket(new WsStreamSocket(ws, socket, request.socket), request),
      )
    },
    close: () => server.close(),
  }
}

function rejectUpgrade(socket: Duplex, verdict: UpgradeVerdict & { ok: false }): void {
  const body = JSON.stringify({ error: { code: verdict.code, message: verdict.message } })
  const retryAfter =
    verdict.retryAfterSeconds === undefined ? '' : `retry-after: ${verdict.retryAfterSeconds}\r\n`
  socket.on('error', () => {})
  socket.end(
    `HTTP/1.1 ${verdict.status} ${verdict.code}\r\nconnection: close\r\n${retryAfter}` +
      `content-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  )
}

/** Address of the other end of a TCP connection. */
export interface Peer {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
}

/** Private fields of the ws receiver, which tests check: its limits, complete fragments, and bytes of the next one. */
interface Receiver {
  _maxPayload: number
  _maxBufferedChunks: number
  readonly _messageLength?: number
  readonly _bufferedBytes?: number
}

/** A WebSocket and its underlying stream. */
export class WsStreamSocket implements ServerSocket {
  onMessage: (bytes: Uint8Array) => void = () => {}
  onClose: (code: number, reason: string) => void = () => {}
  onPong: () => void = () => {}
  onPing: () => void = () => {}
  onText: () => void = () => {}
  onProtocolError: () => void = () => {}
  onDrain: () => void = () => {}
  readonly remoteAddress: string
  readonly remotePort: number
  private readonly ws: WebSocket
  readonly stream: Socket
  private readonly gate: FrameGate
  private readonly isClient: boolean

  /** A client masks its frames. */
  constructor(ws: WebSocket, stream: Duplex, peer: Peer, isClient = false) {
    this.isClient = isClient
    this.ws = ws
    this.stream = stream as Socket
    this.remoteAddress = peer.remoteAddress ?? ''
    this.remotePort = peer.remotePort ?? 0
    this.gate = new FrameGate(stream)
    ws.binaryType = 'nodebuffer'
    ws.on('message', (data, isBinary) => {
      if (isBinary) this.onMessage(data as Buffer)
      else this.onText()
    })
    ws.on('pong', () => this.onPong())
    ws.on('ping', () => this.onPing())
    ws.on('close', (code, reason) => this.onClose(code, reason.toString()))
    // Every error is followed by a close event.
    ws.on('error', () => {
      this.gate.end()
      this.onProtocolError()
    })
    stream.on('drain', () => this.onDrain())
  }

  get bufferedAmount(): number {
    return this.ws.bufferedAmount
  }

  private get receiver(): Receiver | null | undefined {
    return (this.ws as unknown as { _receiver?: Receiver | null })._receiver
  }

  raiseMessageLimit(bytesMax: number): void {
    const { receiver } = this
    if (!receiver || bytesMax <= receiver._maxPayload) return
    receiver._maxBufferedChunks *= Math.ceil(bytesMax / receiver._maxPayload)
    receiver._maxPayload = bytesMax
  }

  receiveChunks(receiver: ChunkReceiver): void {
    if (!this.isClient) this.gate.receiver = receiver
  }

  get partialBytes(): number {
    const { gate, receiver } = this
    return gate.collectedBytes + (receiver?._bufferedBytes ?? 0) + (receiver?._messageLength ?? 0)
  }

  get expectedBytes(): number {
    const { missingBytes } = this.gate
    const bytesMax = this.receiver?._maxPayload ?? 0
    return missingBytes === undefined
      ? bytesMax
      : Math.min(bytesMax, this.partialBytes + missingBytes)
  }

  send(bytes: Uint8Array): void {
    if (this.ws.readyState === this.ws.OPEN) this.ws.send(bytes)
  }

  sendChunks(chunks: readonly Uint8Array[]): void {
    if (this.ws.readyState !== this.ws.OPEN) return
    writeBinary(this.stream, chunks, this.isClient)
  }

  sendShared({ framed }: SharedMessage): void {
    if (this.ws.readyState === this.ws.OPEN) for (const chunk of framed) this.stream.write(chunk)
  }

  sendText(text: string): void {
    if (this.ws.readyState === this.ws.OPEN) this.ws.send(text)
  }

  close(code = 1000, reason = ''): void {
    this.ws.close(code, closeReason(reason))
  }

  pause(): void {
    this.ws.pause()
  }

  resume(): void {
    this.ws.resume()
  }

  cork(): void {
    this.stream.cork()
  }

  uncork(): void {
    this.stream.uncork()
  }

  ping(): void {
    if (this.ws.readyState === this.ws.OPEN) this.ws.ping()
  }

  keepAlive(): void {
    if (this.ws.readyState === this.ws.OPEN) this.ws.pong()
  }

  terminate(): void {
    this.ws.terminate()
  }

  reset(): void {
    if (this.isClient || !this.stream.writable) return
    // Node can reset only the TCP socket below a TLS socket.
    const socket: Socket & { readonly _parent?: Socket | null } = this.stream
    const tcp = socket._parent ?? socket
    tcp.resetAndDestroy()
  }

  watchBytes(listener: (bytes: number) => void): void {
    this.gate.onBytes = listener
  }

  discardInput(): void {
    this.gate.allowOnlyClose()
  }
}
