// An HTTP client with keep-alive connections. It reports whether a failed request may have reached the server.

import * as http from 'node:http'
import * as https from 'node:https'
import type { Socket } from 'node:net'
import { createSecureContext } from 'node:tls'
import { nodeClock } from '../ports/node-clock.ts'
import { UploadTimeout } from '../upload-timeout.ts'

export interface HttpRequest {
  readonly method: string
  /** `HOST[:PORT]` */
  readonly host: string
  /** Includes the query string. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: readonly Uint8Array[]
  /** Bypasses the pool, whose connections may all lead to the same slow server. */
  readonly needsNewConnection?: boolean
  /** Called for each part of the response. */
  readonly onProgress?: (() => void) | undefined
}

export interface HttpResponse {
  readonly status: number
  readonly headers: http.IncomingHttpHeaders
  /** The chunks as they were received. */
  readonly body: readonly Uint8Array[]
}

/** The request got no complete response. */
export class HttpError extends Error {
  override readonly name = 'HttpError'
  /** If false, the server has not executed the request and never will. */
  readonly wasSent: boolean
  readonly code: string | undefined

  constructor(message: string, wasSent: boolean, cause?: unknown) {
    super(message, { cause })
    this.wasSent = wasSent
    this.code = (cause as NodeJS.ErrnoException | undefined)?.code
  }
}

/** A connection that is inactive for this long is closed, unless it waits for a slow upload. */
const idleTimeoutMs = 10_000
/** Further requests wait for a free connection. */
const socketsMax = 128
/** Limit for a response and for an object. The largest blocks hold a 16 MiB entry plus the rest of its group. */
const responseBytesMax = 64 << 20
/**
 * Larger bodies are sent with `Expect: 100-continue`, as the AWS SDKs do. Otherwise a server that rejects the request
 * closes the connection during the upload, and its response can be lost.
 */
const expectContinueBytesMin = 2 << 20
/** Send the body anyway if there is no `100 Continue` within this time. */
const continueTimeoutMs = 1000

export class HttpClient {
  readonly isSecure: boolean
  private readonly agent: http.Agent
  private readonly unpooled: http.Agent
  private readonly uploadTimeout = new UploadTimeout(idleTimeoutMs)

  /** `ca`: PEM. */
  constructor(isSecure: boolean, ca?: string) {
    this.isSecure = isSecure
    // With `ca` itself as an option, each connection would parse all certificates again.
    const tls = isSecure && ca !== undefined ? { secureContext: createSecureContext({ ca }) } : {}
    const options = { timeout: idleTimeoutMs, ...tls }
    const { Agent } = isSecure ? https : http
    this.agent = new Agent({ ...options, keepAlive: true, maxSockets: socketsMax })
    this.unpooled = new Agent(options)
  }

  /** @throws {HttpError} */
  send(request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      const { method, host, path, body } = request
      const length = body.reduce((sum, { length }) => sum + length, 0)
      const expectsContinue = length >= expectContinueBytesMin
      const headers: Record<string, string> = { ...request.headers, host }
      if (length > 0 || method === 'PUT') headers['content-length'] = String(length)
      if (expectsContinue) headers.expect = '100-continue'
      const { request: open } = this.isSecure ? https : http
      const outgoing = open(new URL(`${this.isSecure ? 'https' : 'http'}://${host}`), {
        method,
        path,
        headers,
        agent: request.needsNewConnection === true ? this.unpooled : this.agent,
        timeout: idleTimeoutMs,
      })
      let timeoutMs = idleTimeoutMs
      let sentAt: number | undefined
      let isConnected = false
      let isBodySent = false
      let continueTimer: NodeJS.Timeout | undefined
      const observe = (): void => {
        if (sentAt !== undefined) this.uploadTimeout.observe(length, nodeClock.now() - sentAt)
      }
      const sendBody = (): void => {
        clearTimeout(continueTimer)
        if (isBodySent) return
        isBodySent = true
        outgoing.cork()
        for (const buffer of body) outgoing.write(buffer)
        outgoing.end()
        outgoing.uncork()
      }
      const connected = (socket: Socket): void => {
        isConnected = true
        sentAt = nodeClock.now()
        timeoutMs = this.uploadTimeout.msFor(length)
        // A reused socket still has the shorter timeout of the server's Keep-Alive header.
        socket.setTimeout(timeoutMs)
        if (expectsContinue) continueTimer = setTimeout(sendBody, continueTimeoutMs)
      }
      const settle = (): void => {
        clearTimeout(continueTimer)
        signal.removeEventListener('abort', abort)
      }
      const fail = (error: Error): void => {
        settle()
        // Does nothing if the request has already ended.
        outgoing.destroy()
        reject(new HttpError(error.message, isConnected && isBodySent, error))
      }
      // A request that waits for a connection emits no error when it is destroyed.
      const abort = (): void => fail(signal.reason as Error)
      outgoing.on('socket', socket => {
        const event = this.isSecure ? 'secureConnect' : 'connect'
        if (socket.connecting) socket.setTimeout(idleTimeoutMs).once(event, () => connected(socket))
        else connected(socket)
      })
      outgoing.on('timeout', () => {
        observe()
        fail(new Error(`no response for ${Math.round(timeoutMs / 1000)} s`))
      })
      outgoing.on('continue', sendBody)
      outgoing.on('error', fail)
      outgoing.on('response', response => {
        observe()
        const { statusCode = 0, socket } = response
        // A server that rejects a body without reading it closes the connection, sometimes without saying so.
        const mustClose = statusCode >= 300 && length > 0
        if (mustClose) outgoing.shouldKeepAlive = false
        receive(response, request.onProgress).then(received => {
          settle()
          if (mustClose) socket.destroy()
          resolve(received)
        }, fail)
      })
      signal.addEventListener('abort', abort, { once: true })
      if (signal.aborted) abort()
      else if (expectsContinue) outgoing.flushHeaders()
      else sendBody()
    })
  }

  /** Closes all connections. The caller must abort its requests first. */
  close(): void {
    this.agent.destroy()
    this.unpooled.destroy()
  }
}

async function receive(
  response: http.IncomingMessage,
  onProgress?: () => void,
): Promise<HttpResponse> {
  const { statusCode: status = 0, headers } = response
  const body: Buffer[] = []
  let length = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    onProgress?.()
    length += chunk.length
    if (length > responseBytesMax) throw new Error(`the response exceeds ${responseBytesMax} bytes`)
    body.push(chunk)
  }
  return { status, headers, body }
}
