// A minimal gRPC client for etcd: unary calls over HTTP/2 (grpc.io: "gRPC over HTTP2").
//
//   body      compressed u8 = 0 | length u32 | message
//   trailers  grpc-status, grpc-message
//
// It reports whether a failed request may have reached the server, which determines the outcome of a write.

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from 'node:http2'

/** PEM strings. Without `ca`, the system's CAs are trusted. */
export interface TlsMaterial {
  readonly cert?: string
  readonly key?: string
  readonly ca?: string
}

export interface GrpcRequest {
  /** `/SERVICE/METHOD` */
  readonly path: string
  readonly message: Uint8Array
  readonly metadata: Readonly<Record<string, string>>
  /** Called for each part of the response. */
  readonly onProgress?: () => void
}

/** `code` is the gRPC status: 0 for success, or -1 if the response was not gRPC. */
export interface GrpcResponse {
  readonly code: number
  readonly text: string
  readonly message: Uint8Array
}

/**
 * How far a failed request got. `certificates`: the client's certificates could not be loaded. `connecting`: the server
 * did not receive it and never will. `sent`: the server may have received it and may still execute it.
 */
export type Stage = 'certificates' | 'connecting' | 'sent'

export class GrpcFailure extends Error {
  override readonly name = 'GrpcFailure'
  readonly stage: Stage

  constructor(stage: Stage, cause: Error) {
    super(cause.message, { cause })
    this.stage = stage
  }
}

/** Idle connections are closed before most firewalls would drop them. */
const idleMs = 30_000
/** Far above the largest expected response, which is about 2 MiB. */
const responseBytesMax = 16 << 20
/** The HTTP/2 flow control window of a stream. */
const windowBytes = 4 << 20
/** Memory limit per session in MB. Node rejects new streams beyond it, and its default is only 10. */
const maxSessionMemory = 256
const prefixBytes = 5

interface Connection {
  readonly session: ClientHttp2Session
  isOpen: boolean
  calls: number
}

export class GrpcConnections {
  private readonly tls: (() => TlsMaterial) | undefined
  /** One for each host. */
  private readonly connections = new Map<string, Connection>()

  /** `tls` is called for each new connection, so rotated certificates take effect without a restart. */
  constructor(tls?: () => TlsMaterial) {
    this.tls = tls
  }

  /** `host`: `HOST:PORT`. @throws {GrpcFailure}; also when the signal is aborted */
  async call(host: string, request: GrpcRequest, signal: AbortSignal): Promise<GrpcResponse> {
    const connection = this.connectionTo(host)
    connection.calls++
    try {
      return await send(connection, request, signal)
    } finally {
      connection.calls--
      this.closeIfRetired(host, connection)
    }
  }

  /** Makes the next call open a new connection, because this one may hang forever. In-flight calls continue. */
  retire(host: string): void {
    const connection = this.connections.get(host)
    if (connection === undefined) return
    this.connections.delete(host)
    this.closeIfRetired(host, connection)
  }

  /** Closes all connections and aborts their requests. */
  close(): void {
    for (const { session } of this.connections.values()) session.destroy()
    this.connections.clear()
  }

  private closeIfRetired(host: string, { session, calls }: Connection): void {
    if (calls === 0 && this.connections.get(host)?.session !== session) session.destroy()
  }

  /** @throws {GrpcFailure} if the certificates cannot be read */
  private connectionTo(host: string): Connection {
    const existing = this.connections.get(host)
    if (existing !== undefined && !existing.session.closed && !existing.session.destroyed)
      return existing
    const session = this.connect(host)
    const connection: Connection = { session, isOpen: false, calls: 0 }
    session.on('connect', () => {
      connection.isOpen = true
      session.setLocalWindowSize(2 * windowBytes)
    })
    session.on('error', () => {})
    session.on('close', () => {
      if (this.connections.get(host) === connection) this.connections.delete(host)
    })
    session.setTimeout(idleMs, () => session.close())
    this.connections.set(host, connection)
    return connection
  }

  private connect(host: string): ClientHttp2Session {
    const settings = { initialWindowSize: windowBytes, enablePush: false }
    const options = { settings, maxSessionMemory }
    if (this.tls === undefined) return connect(`http://${host}`, options)
    try {
      return connect(`https://${host}`, { ...options, minVersion: 'TLSv1.2', ...this.tls() })
    } catch (error) {
      throw new GrpcFailure('certificates', error as Error)
    }
  }
}

/** @throws {GrpcFailure} if the connection has just closed */
function openStream({ session }: Connection, { path, metadata }: GrpcRequest): ClientHttp2Stream {
  const headers = { 'content-type': 'application/grpc', te: 'trailers', ...metadata }
  try {
    return session.request({ ':method': 'POST', ':path': path, ...headers })
  } catch (error) {
    throw new GrpcFailure('connecting', error as Error)
  }
}

function send(
  connection: Connection,
  request: GrpcRequest,
  signal: AbortSignal,
): Promise<GrpcResponse> {
  return new Promise((resolve, reject) => {
    const { message } = request
    const stream = openStream(connection, request)
    const parts: Buffer[] = []
    let length = 0
    let status: IncomingHttpHeaders = {}
    const settle = (): void => signal.removeEventListener('abort', abort)
    const fail = (error: Error): void => {
      settle()
      const stage = mayHaveArrived(connection, stream) ? 'sent' : 'connecting'
      stream.close(constants.NGHTTP2_CANCEL)
      reject(new GrpcFailure(stage, error))
    }
    const abort = (): void => fail(signal.reason as Error)
    // When a connection fails, its streams emit an error first, with the real reason as its cause.
    stream.on('error', error => fail(error.cause instanceof Error ? error.cause : error))
    stream.on('response', headers => {
      status = headers
    })
    stream.on('trailers', trailers => {
      status = { ...status, ...trailers }
    })
    stream.on('data', (part: Buffer) => {
      request.onProgress?.()
      length += part.length
      if (length > responseBytesMax) fail(new Error('the response is too large'))
      else parts.push(part)
    })
    stream.on('close', () => {
      settle()
      const response = parseResponse(status, Buffer.concat(parts, length))
      if (response === undefined) fail(connectionClosed())
      else resolve(response)
    })
    if (signal.aborted) abort()
    else signal.addEventListener('abort', abort, { once: true })
    const prefix = Buffer.alloc(prefixBytes)
    prefix.writeUInt32BE(message.length, 1)
    stream.write(prefix)
    stream.end(message)
  })
}

const connectionClosed = (): Error =>
  Object.assign(new Error('the connection was closed'), { code: 'ECONNRESET' })

/** A server that is shutting down refuses new streams without processing them. */
function mayHaveArrived({ isOpen }: Connection, { rstCode }: ClientHttp2Stream): boolean {
  return isOpen && rstCode !== constants.NGHTTP2_REFUSED_STREAM
}

/** Returns undefined if the response is incomplete. */
function parseResponse(status: IncomingHttpHeaders, body: Buffer): GrpcResponse | undefined {
  const { 'grpc-status': code, 'grpc-message': text } = status
  const http = Number(status[':status'] ?? 200)
  const message = body.subarray(prefixBytes)
  if (typeof code === 'string')
    return { code: Number(code), text: typeof text === 'string' ? decode(text) : '', message }
  return http === 200 ? undefined : { code: -1, text: `HTTP status ${http}`, message }
}

/** `grpc-message` is percent-encoded. */
function decode(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
