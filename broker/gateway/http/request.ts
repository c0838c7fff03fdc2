// An HTTP request to the service: its caller, its size-limited body, and its response.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { Account } from '../../load/account.ts'
import { LargeRequestPermit } from '../../load/large-request-permit.ts'
import type { Handler, ServiceContext } from '../../service/context.ts'
import { type GeneralOperation, type Operation, operations } from '../../service/operations.ts'
import type { FetchOptions } from '../../service/read/fetch.ts'
import { fetchMatching } from '../../service/read/filter/fetch-filtered.ts'
import {
  type IncomingRequest,
  type Outcome,
  RequestPipeline,
} from '../../service/request-pipeline.ts'
import type { Requests } from '../../service/requests.ts'
import type { HttpCaller } from './http-caller.ts'
import { invalid } from './http-error.ts'

/** Maximum delay of a throttled response. The client is informed of any remaining throttle time. */
const throttleMsMax = 5000
/** The reconnect delay sent to an EventSource. */
const retryMs = 1000
/** Less than on a WebSocket, because a client's concurrent requests share its link. */
const progressBytes = 32 << 10
/** The default limit of a TCP send buffer on Linux. */
const sendBufferBytesMax = 4 << 20
/** What a link of 30 kB/s reads in the default `slowConsumerMs`. */
const slowReadBytes = 300_000

/** A limit on the size of a body, with its name and the remedy for the error. */
export interface BodyLimit {
  readonly name: string
  readonly bytesMax: number
  readonly hint: string
}

export class HttpRequest {
  readonly context: ServiceContext
  readonly message: IncomingMessage
  readonly response: ServerResponse
  readonly caller: HttpCaller
  readonly account: Account
  /** The part of the URL after the first question mark. */
  readonly query: string
  private readonly pipeline: RequestPipeline<HttpCaller>

  constructor(
    context: ServiceContext,
    message: IncomingMessage,
    response: ServerResponse,
    caller: HttpCaller,
    account: Account,
  ) {
    this.context = context
    this.message = message
    this.response = response
    this.caller = caller
    this.account = account
    this.query = /\?(.*)/.exec(message.url ?? '')?.[1] ?? ''
    this.pipeline = new RequestPipeline(context, caller, account, () => {})
  }

  /** Runs a service operation with authorization, quotas and metrics, optionally with another handler. */
  call<Op extends GeneralOperation>(
    op: Op,
    request: Requests[Op],
    { bytes = 0, handle }: { bytes?: number; handle?: Handler<Requests[Op]> } = {},
  ): Promise<Frame> {
    const standard = operations[op] as Operation<Requests[Op]>
    const operation = handle === undefined ? standard : { ...standard, handle }
    return this.run({ op, operation, parse: () => request, bytes })
  }

  fetch(request: Requests['fetch'], options: FetchOptions): Promise<Frame> {
    return this.call('fetch', request, { handle: (...args) => fetchMatching(...args, options) })
  }

  /** Like {@link call}, for an application's operation, with the fields of its WebSocket frame. */
  send<R>(
    op: string,
    operation: Operation<R> & { readonly parse: (frame: Frame) => R },
    fields: object,
    bytes = 0,
  ): Promise<Frame> {
    return this.run({ op, operation, parse: () => operation.parse({ op, ...fields }), bytes })
  }

  /** Runs a request through the pipeline, and waits out its throttle time. */
  async run<R>(request: IncomingRequest<R, HttpCaller>): Promise<Frame> {
    const { reply, error, throttleMs } = await new Promise<Outcome>(resolve =>
      this.pipeline.run(request, resolve),
    )
    const waitMs = Math.min(throttleMs, throttleMsMax)
    if (waitMs > 0) await new Promise<void>(resolve => this.context.timers.after(waitMs, resolve))
    if (error !== undefined) throw error
    return reply ?? {}
  }

  /**
   * The next chunk of the body: undefined at the end, and empty after `waitMs` without data or when shutdown starts.
   * @throws INVALID_REQUEST for a compressed body, CONNECTION_CLOSED
   */
  async readChunk(waitMs: number): Promise<Buffer | undefined> {
    const { message } = this
    const encoding = message.headers['content-encoding'] ?? 'identity'
    if (encoding !== 'identity')
      throw invalid(
        `content-encoding ${encoding.slice(0, 40)} is not supported: send the body uncompressed`,
      )
    if (message.readableLength === 0 && !message.complete && !message.destroyed)
      await new Promise<void>(resolve => {
        const wake = (): void => {
          message.off('readable', wake).off('close', wake)
          for (const stop of stops) stop()
          resolve()
        }
        const stops = [this.context.timers.after(waitMs, wake), this.caller.onClosing(wake)]
        message.on('readable', wake).on('close', wake)
      })
    const chunk = message.read() as Buffer | null
    if (chunk !== null || message.complete) return chunk ?? undefined
    if (message.destroyed) throw new LogloomError('CONNECTION_CLOSED', 'the body is incomplete')
    return Buffer.alloc(0)
  }

  /** Waits for the memory to receive `bytesMax`, and holds it until it is released or the response ends. */
  async reserveLarge(bytesMax: number): Promise<LargeRequestPermit> {
    const permit = new LargeRequestPermit(this.context.load.largeRequests, bytesMax)
    if (this.response.closed) permit.release()
    else this.response.once('close', permit.release)
    await permit.granted
    return permit
  }

  /**
   * Reads the whole body. A client is disconnected after `messageTimeoutMs` without progress. As on a WebSocket, bytes
   * beyond `frameBytesMax` are no progress, because other requests wait for their memory.
   * @throws MESSAGE_TOO_LARGE, and the errors of {@link readChunk}
   */
  async body(limit?: BodyLimit): Promise<Buffer> {
    const { budget } = this.context.load
    const { frameBytesMax, messageTimeoutMs } = this.context.settings
    const { name, bytesMax, hint } = limit ?? {
      name: 'frameBytesMax',
      bytesMax: frameBytesMax,
      hint: 'send smaller requests, or NDJSON with ?atomic=false',
    }
    const chunks: Uint8Array[] = []
    let size = 0
    const startTimer = (): (() => void) =>
      this.context.timers.after(messageTimeoutMs, () => this.message.destroy())
    let cancel = startTimer()
    let sizeAtTimer = 0
    try {
      for (;;) {
        const chunk = await this.readChunk(messageTimeoutMs)
        if (chunk === undefined) return Buffer.concat(chunks)
        if (size + chunk.length > bytesMax)
          throw new LogloomError(
            'MESSAGE_TOO_LARGE',
            `the body has more than ${bytesMax} bytes (${name})`,
            { limit: bytesMax },
            { hint },
          )
        if (size <= frameBytesMax && size + chunk.length > frameBytesMax)
          await this.reserveLarge(bytesMax)
        chunks.push(chunk)
        budget.add('partial', chunk.length)
        size += chunk.length
        if (Math.min(size, frameBytesMax) < sizeAtTimer + progressBytes) continue
        cancel()
        cancel = startTimer()
        sizeAtTimer = size
      }
    } finally {
      cancel()
      budget.add('partial', -size)
    }
  }

  /**
   * Writes to a streaming response and waits for backpressure to clear, except during shutdown. A client that reads
   * nothing for `slowConsumerMs` is disconnected. Its progress is invisible while it reads from the kernel's send
   * buffer, so it gets time for that too, unless many clients are stalled.
   */
  async write(chunk: string | Uint8Array): Promise<void> {
    const { caller, context, response } = this
    if (response.write(chunk) || caller.isInterrupted) return
    const { socket } = this.message
    const { budget } = context.load
    const { slowConsumerMs } = context.settings
    let unreadBytes = Math.min(socket.bytesWritten, sendBufferBytesMax)
    const onTimeout = (): void => {
      unreadBytes -= slowReadBytes
      if (unreadBytes > 0 && budget.outputShare > 0.5) socket.setTimeout(slowConsumerMs)
      else socket.destroy()
    }
    socket.setTimeout(slowConsumerMs)
    budget.add('output', chunk.length)
    await new Promise<void>(resolve => {
      const done = (): void => {
        socket.setTimeout(0)
        response.off('drain', done).off('timeout', onTimeout)
        stop()
        resolve()
      }
      const stop = caller.onClosing(done)
      response.once('drain', done).on('timeout', onTimeout)
    })
    budget.add('output', -chunk.length)
  }

  /** From here on, the connection counts as authenticated, like a WebSocket after its handshake. */
  markLongLived(): void {
    this.context.load.connectionLimiter.onHandshake(this.message.socket)
  }

  /** Starts a stream of server-sent events. `first` must end with an empty line. */
  startEvents(first = '\n', headers: Readonly<Record<string, string>> = {}): void {
    const { response } = this
    this.markLongLived()
    response.writeHead(200, {
      'content-type': 'text/event-stream',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      // Disables response buffering in nginx.
      'x-accel-buffering': 'no',
      ...headers,
    })
    response.write(`retry: ${retryMs}\n${first}`)
  }

  endEvents(): void {
    const { response } = this
    // A stalled client must not delay shutdown. It resumes from its last event id.
    if (response.writableNeedDrain) response.destroy()
    else response.end()
  }

  json(status: number, body: string, headers: Readonly<Record<string, string>> = {}): void {
    respond(this.response, status, 'application/json', body, headers)
  }
}

/** Sends a complete, uncacheable response. */
export function respond(
  response: ServerResponse,
  status: number,
  contentType: string,
  body: string | Uint8Array,
  headers: Readonly<Record<string, string>> = {},
): void {
  writeHead(response, status, contentType, headers)
  response.end(body)
}

/** Starts an uncacheable response. */
export function writeHead(
  response: ServerResponse,
  status: number,
  contentType: string,
  headers: Readonly<Record<string, string>> = {},
): void {
  response.writeHead(status, {
    'content-type': contentType,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...headers,
  })
}

/** The bearer token of a request (RFC 6750). */
export function bearerOf({ headers }: IncomingMessage): string | undefined {
  return /^Bearer +([\x21-\x7e]+) *$/i.exec(headers.authorization ?? '')?.[1]
}

/** The path prefix that a reverse proxy has stripped, without a final slash. Empty if it is missing or invalid. */
export function forwardedPrefixOf({ headers }: IncomingMessage): string {
  return /^((?:\/[\w.~%@+-]+)*)\/?$/.exec(String(headers['x-forwarded-prefix']))?.[1] ?? ''
}
