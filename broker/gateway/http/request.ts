// An HTTP request to the service: its caller, its size-limited body, and its response.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { Account } from '../../core/load/account.ts'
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
import { parseBoolParam } from '../query.ts'
import type { HttpCaller } from './http-caller.ts'
import type { HttpConnection } from './http-connection.ts'
import { type BodyLimit, RequestBody } from './request-body.ts'

/** Maximum delay of a throttled response. The client is informed of any remaining throttle time. */
const throttleMsMax = 5000
const throttleStepMs = 100
/** The reconnect delay sent to an EventSource. */
const retryMs = 1000
/** A longer text is sent as bytes: a socket would keep both the string and its own copy. */
const textLengthMax = 16 << 10

export class HttpRequest {
  readonly context: ServiceContext
  readonly message: IncomingMessage
  readonly response: ServerResponse
  readonly caller: HttpCaller
  readonly account: Account
  readonly connection: HttpConnection
  /** The part of the URL after the first question mark. */
  readonly query: string
  private readonly pipeline: RequestPipeline<HttpCaller>
  private lazyInput: RequestBody | undefined
  private running = 0
  private draining: Promise<void> | undefined
  /** Releases the memory of the last reply, which is held until it has been written. */
  private releaseReply: () => void = () => {}

  constructor(
    context: ServiceContext,
    message: IncomingMessage,
    response: ServerResponse,
    caller: HttpCaller,
    account: Account,
    connection: HttpConnection,
  ) {
    this.connection = connection
    this.context = context
    this.message = message
    this.response = response
    this.caller = caller
    this.account = account
    this.query = /\?(.*)/.exec(message.url ?? '')?.[1] ?? ''
    this.pipeline = new RequestPipeline(context, caller, account, () => {})
  }

  /** For a route with the parameter `dryRun`. @throws INVALID_REQUEST */
  get isDryRun(): boolean {
    return (
      parseBoolParam('dryRun', new URLSearchParams(this.query).get('dryRun') ?? undefined) === true
    )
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
    this.releaseReply()
    this.running++
    const { reply, error, throttleMs } = await new Promise<Outcome>(resolve =>
      this.pipeline.run(request, outcome => {
        resolve(outcome)
        // A concurrent request may be waiting for this memory.
        if (--this.running > 0) return undefined
        return new Promise<void>(release => {
          this.releaseReply = release
        })
      }),
    )
    if (throttleMs > 0) await this.delayResponse(Math.min(throttleMs, throttleMsMax))
    if (error !== undefined) throw error
    return reply ?? {}
  }

  /** Ends early if other clients need the response's memory. The quota's debt then delays later responses. */
  private async delayResponse(delayMs: number): Promise<void> {
    const { broker, timers } = this.context
    const deadline = broker.clock.now() + delayMs
    for (let ms = delayMs; ms > 0; ms = deadline - broker.clock.now()) {
      await new Promise<void>(resolve => timers.after(Math.min(ms, throttleStepMs), resolve))
      if (this.connection.output.memory.isBlocking) return
    }
  }

  /** The body, for a route that reads it in chunks. */
  get input(): RequestBody {
    this.lazyInput ??= new RequestBody(this.context, this.message, this.caller, this.connection)
    return this.lazyInput
  }

  /** Reads the whole body. @throws see {@link RequestBody.readAll} */
  body(limit?: BodyLimit): Promise<Buffer> {
    return this.input.readAll(
      limit ?? {
        name: 'frameBytesMax',
        bytesMax: this.context.settings.frameBytesMax,
        hint: 'send smaller requests, or NDJSON with ?atomic=false',
      },
    )
  }

  /**
   * Writes to a streaming response and waits for backpressure to clear, except during shutdown. Return the promise
   * instead of awaiting it where that would keep a large text alive.
   */
  write(chunk: string | Uint8Array): Promise<void> {
    const hasCapacity = this.response.write(toChunk(chunk))
    this.releaseReply()
    if (hasCapacity || this.caller.isInterrupted) return Promise.resolve()
    // Node passes the chunk to the socket only in the next tick.
    process.nextTick(() => this.connection.output.recount())
    return (this.draining ??= this.drained())
  }

  private async drained(): Promise<void> {
    const { caller, connection, response } = this
    connection.blockedWriters++
    await new Promise<void>(resolve => {
      const done = (): void => {
        this.draining = undefined
        response.off('drain', done)
        stop()
        resolve()
      }
      const stop = caller.onClosing(done)
      response.once('drain', done)
    })
    connection.blockedWriters--
  }

  /** Call when the route has finished. What is still unsent then counts as the connection's output. */
  end(): void {
    this.lazyInput?.end()
    this.connection.output.recount()
    this.releaseReply()
  }

  /** Starts a stream of server-sent events. `first` must end with an empty line. */
  startEvents(first = '\n', headers: Readonly<Record<string, string>> = {}): void {
    const { response } = this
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
  const chunk = toChunk(body)
  // Without a length, Node would use the chunked encoding, which takes several writes.
  const length = String(Buffer.byteLength(chunk))
  writeHead(response, status, contentType, { 'content-length': length, ...headers })
  response.end(chunk)
}

function toChunk(content: string | Uint8Array): string | Uint8Array {
  const isLong = typeof content === 'string' && content.length > textLengthMax
  return isLong ? Buffer.from(content) : content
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
