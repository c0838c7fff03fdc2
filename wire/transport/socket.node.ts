// Node's implementation of `#socket`, on ws. socket.browser.ts exports the same names; `#socket` in package.json
// selects one of the two.

import type { Socket } from 'node:net'
import { type ClientOptions, WebSocket } from 'ws'
import { type ErrorCode, errorTable, LogloomError } from '../errors.ts'
import { wireLimits } from '../limits.ts'
import { writeBinary } from './binary-frame.ts'
import { canSkipMasking } from './masking.ts'
import {
  closeReason,
  createWebSocket,
  type FrameSocket,
  type OpenSocketOptions,
  type ProbeHealth,
} from './socket.ts'
import { tlsHint } from './tls-hint.ts'

const closeTimeoutMs = 1000

/** Not needed in Node, where a failed connection attempt reports its cause. */
export const probeHealth: ProbeHealth | undefined = undefined

/**
 * Opens a connection.
 * @throws CONNECTION_CLOSED, INVALID_REQUEST for a bad URL, the broker's error if it rejects the upgrade, or the
 * signal's reason
 */
export function openSocket(url: string, options: OpenSocketOptions = {}): Promise<FrameSocket> {
  const { signal, timeoutMs = 10_000, frameBytesMax = 64 << 20, ca } = options
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const wsOptions: ClientOptions = {
      perMessageDeflate: false,
      maxPayload: Math.max(frameBytesMax, wireLimits.frameBytesMax),
      handshakeTimeout: timeoutMs,
      minVersion: 'TLSv1.2',
      ...(ca === undefined ? {} : { ca: typeof ca === 'string' ? ca : [...ca] }),
    }
    const ws = createWebSocket(url, () => new WebSocket(url, wsOptions))
    const abort = (): void => ws.terminate()
    const failed = (error: Error): void => {
      signal?.removeEventListener('abort', abort)
      reject(signal?.aborted ? (signal.reason as Error) : error)
    }
    signal?.addEventListener('abort', abort, { once: true })
    let stream: Socket | undefined
    ws.once('upgrade', response => {
      // Bun replaces ws with its own implementation, whose response has no socket.
      stream = response.socket ?? undefined
    })
    ws.once('open', () => {
      signal?.removeEventListener('abort', abort)
      ws.off('error', onError)
      resolve(new NodeSocket(ws, stream))
    })
    ws.once('unexpected-response', (request, response) => {
      request.destroy()
      const retryAfterMs = Number(response.headers['retry-after']) * 1000
      failed(
        upgradeError(url, response.statusCode ?? 0, response.statusMessage ?? '', retryAfterMs),
      )
    })
    const onError = (error: Error): void =>
      failed(unreachable(url, reasonOf(error), error, tlsHint(url, error)))
    ws.on('error', onError)
  })
}

/** When the broker rejects an upgrade, it sends the error code as the status text (server.ts). */
function upgradeError(
  url: string,
  status: number,
  text: string,
  retryAfterMs: number,
): LogloomError {
  if (text === 'WRONG_PORT')
    return new LogloomError(text, `${url} is a peer port, not a client port`)
  return Object.hasOwn(errorTable, text)
    ? new LogloomError(text as ErrorCode, `${url} rejected the connection (${status})`, {
        status,
        ...(retryAfterMs > 0 ? { retryAfterMs } : {}),
      })
    : noBroker(url, status, text)
}

/** A proxy responds with 5xx while the broker behind it is down, which may be temporary. */
function noBroker(url: string, status: number, text: string): LogloomError {
  const statusLine = `HTTP ${status} ${text}`.trim()
  const lacksSlash = status === 301 && !url.endsWith('/')
  const remedy = lacksSlash ? '; behind a path prefix, end the URL with a slash' : ''
  return status >= 500
    ? unreachable(url, statusLine)
    : new LogloomError(
        'CONNECTION_CLOSED',
        `no Logloom broker at ${url}: a different server responded with ${statusLine}${remedy}`,
        { status },
        { hint: 'check host and port: by default a broker listens on 5640' },
      )
}

function unreachable(url: string, reason: string, cause?: Error, hint?: string): LogloomError {
  return new LogloomError(
    'CONNECTION_CLOSED',
    `cannot connect to ${url}: ${reason}`,
    hint === undefined ? {} : { tls: true },
    { cause, hint: hint ?? 'start the broker, or check the URL' },
  )
}

/** Node tries all addresses of a name; if all fail, the error itself has no message. */
function reasonOf(error: Error): string {
  if (!(error instanceof AggregateError)) return error.message
  return error.errors.map(each => (each as Error).message).join(', ')
}

/** Starts reading when the owner sets `onMessage`. Until then, even a close right after the handshake waits. */
class NodeSocket implements FrameSocket {
  onClose: (code: number, reason: string) => void = () => {}
  /** Writes a message without the copy that ws would make. Undefined if the connection requires masking. */
  readonly sendChunks: ((chunks: readonly Uint8Array[]) => void) | undefined
  private readonly ws: WebSocket
  private readonly stream: Socket | undefined
  private handler: ((bytes: Uint8Array) => void) | undefined

  constructor(ws: WebSocket, stream: Socket | undefined) {
    this.ws = ws
    this.stream = stream
    const isRaw = stream !== undefined && canSkipMasking(stream)
    this.sendChunks = isRaw ? chunks => this.write(stream, chunks) : undefined
    ws.binaryType = 'nodebuffer'
    ws.pause()
    ws.on('message', (data, isBinary) => {
      if (isBinary) this.onMessage(data as Buffer)
    })
    ws.on('close', (code, reason) => this.onClose(code, reason.toString()))
    // Every error is followed by a close event.
    ws.on('error', () => {})
  }

  get onMessage(): (bytes: Uint8Array) => void {
    return this.handler ?? (() => {})
  }

  set onMessage(handler: (bytes: Uint8Array) => void) {
    const isFirst = this.handler === undefined
    this.handler = handler
    if (isFirst) this.ws.resume()
  }

  get bufferedAmount(): number {
    return this.ws.bufferedAmount
  }

  get bytesRead(): number | undefined {
    return this.stream?.bytesRead
  }

  send(bytes: Uint8Array): void {
    if (this.sendChunks !== undefined) this.sendChunks([bytes])
    else if (this.ws.readyState === this.ws.OPEN) this.ws.send(bytes)
  }

  private write(stream: Socket, chunks: readonly Uint8Array[]): void {
    if (this.ws.readyState !== this.ws.OPEN) return
    stream.cork()
    writeBinary(stream, chunks, true)
    stream.uncork()
  }

  close(code = 1000, reason = ''): void {
    this.ws.close(code, closeReason(reason))
    // Do not let a peer that ignores the close frame keep the process alive.
    // In jsdom, a timer is a number.
    setTimeout(() => this.ws.terminate(), closeTimeoutMs).unref?.()
  }
}
