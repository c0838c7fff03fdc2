// Runs the requests of an authenticated Kafka connection and sends the responses in request order.
//
// Guarantees: Produce requests are pipelined and take effect in arrival order. Any other request starts only after all
// earlier ones have completed, as in Kafka, so a client that does not read has at most one response buffered.

import type { Clock } from '../../loglets/ports/ports.ts'
import { yieldIfNeeded } from '../../wire/async/time-slice.ts'
import type { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import {
  isLargeResponse,
  type RequestHeader,
  type RequestOf,
  readLargeRequest,
  readRequest,
  writeLargeResponse,
  writeResponse,
} from '../../wire/kafka/codec/api.ts'
import { KafkaFormatError } from '../../wire/kafka/codec/reader.ts'
import { fetch, type produce } from '../../wire/kafka/messages/records.ts'
import { readQuota } from '../core/load/read-quota.ts'
import { enqueueBurst, isSliceOver } from '../core/load/request-scheduler.ts'
import { type InboundFlow } from '../gateway/inbound.ts'
import type { Output } from '../gateway/output.ts'
import type { Call } from '../service/caller.ts'
import type { ServiceContext } from '../service/context.ts'
import { type Operation, operations } from '../service/operations.ts'
import { type Outcome, RequestPipeline, toClientError } from '../service/request-pipeline.ts'
import type { AnyApiHandler, RequestContext } from './api-handler.ts'
import { apis, unsupportedVersionResponse } from './apis.ts'
import type { KafkaCaller } from './caller.ts'
import type { Endpoint } from './cluster-metadata.ts'
import { kafkaCodeOf } from './errors.ts'
import { closesSession } from './fetch/session-cache.ts'
import { LargeRequest } from './large-request.ts'
import { ProducerPacer } from './producer-pacer.ts'
import { needsReservation, reserveResponse } from './response-size.ts'
import { TopicResolver } from './topic-resolver.ts'

const producesMax = 16
/** Larger requests are parsed in time slices. */
const largeRequestBytes = 8192
/** Larger responses wait for a new time slice before they are written to the socket. */
const largeResponseBytes = 256 << 10
/** How long a Produce request waits for admission before it fails with a retriable error. */
const admissionWaitMsMax = 10_000

interface QueuedRequest {
  readonly bytes: Uint8Array
  readonly header: RequestHeader
  readonly handler: AnyApiHandler
  readonly receivedAt: number
  /** The parsed request, if it was parsed in advance. */
  parsed?: unknown
  readonly large: LargeRequest
}

export interface SharedState
  extends Pick<RequestContext, 'fetchSessions' | 'groups' | 'metadata' | 'shareSessions'> {
  /** Limits the total number of elements in the large requests being processed. */
  readonly elementSemaphore: WeightedSemaphore
}

/** A response's position in the output order. `chunks` is undefined until the response is ready. */
interface ResponseSlot {
  chunks: readonly Uint8Array[] | undefined
}

export interface QueueConnection {
  readonly closed: boolean
  readonly inbound: InboundFlow
  readonly output: Output
  readonly localEndpoint: Endpoint
  close(): void
  closeOnViolation(reason: string): void
  closeIfDone(): void
}

export class RequestQueue {
  readonly caller: KafkaCaller
  private readonly context: ServiceContext
  private readonly clock: Clock
  private readonly shared: SharedState
  private readonly connection: QueueConnection
  private readonly inbound: InboundFlow
  private readonly pipeline: RequestPipeline<KafkaCaller>
  private readonly queue: QueuedRequest[] = []
  private readonly slots: ResponseSlot[] = []
  /** Shared by all small requests. */
  private readonly smallRequest: LargeRequest
  private pacer: ProducerPacer | undefined
  private producing = 0
  private running = 0
  /** The category of the request that was started last. */
  private category: AnyApiHandler['category']
  /** True while a write waits for admission or a large request is being parsed. Later requests must wait. */
  private isBlocked = false
  /** True if the next request is scheduled for a later time slice. */
  private isScheduled = false

  constructor(
    context: ServiceContext,
    shared: SharedState,
    connection: QueueConnection,
    caller: KafkaCaller,
  ) {
    this.context = context
    this.clock = context.broker.clock
    this.shared = shared
    this.connection = connection
    this.inbound = connection.inbound
    this.caller = caller
    this.pipeline = new RequestPipeline(context, caller, caller.account, this.inbound.onWriteShed)
    this.smallRequest = this.newLargeRequest()
  }

  /** True while requests are queued or writes are in flight. */
  get hasPending(): boolean {
    return this.queue.length > 0 || this.producing > 0
  }

  /** True while the queued requests wait for a long poll, a rebalance or the client's reading. */
  get isParked(): boolean {
    const isWaiting = this.running > 0 && (this.category === 'fetch' || this.category === 'group')
    return isWaiting || this.connection.output.isFull
  }

  /** Call when the send buffer has capacity again. */
  onDrain(): void {
    this.startNext()
  }

  /** Drops the queued requests and ends the caller. */
  end(): void {
    for (const { large } of this.queue.splice(0)) large.end()
    this.caller.end()
  }

  add(header: RequestHeader, bytes: Uint8Array): void {
    const handler = apis.get(header.key)
    const first = handler?.api.versions[0] ?? 0
    const last = handler?.versions[1] ?? -1
    if (handler === undefined || header.version < first || header.version > last) {
      const response = unsupportedVersionResponse(header)
      if (response === undefined)
        this.connection.closeOnViolation(`unsupported API ${header.key} version ${header.version}`)
      else this.respond({ chunks: undefined }, response)
      return
    }
    this.inbound.onRequestStart(bytes.length)
    const large = bytes.length > largeRequestBytes ? this.newLargeRequest() : this.smallRequest
    const request = { bytes, header, handler, receivedAt: this.clock.now(), large }
    this.queue.push(request)
    this.startNext(true)
    if (this.queue[0] === request && header.key === fetch.key) this.detectSessionClose(request)
    this.inbound.pauseIfFull()
  }

  /** Java's consumer closes its session behind its last long poll, and its `close` waits for both. */
  private detectSessionClose(request: QueuedRequest): void {
    if (request.bytes.length > largeRequestBytes) return
    try {
      request.parsed = parseRequest(request)
    } catch (error) {
      // A malformed request is rejected when it starts, after the responses that are due.
      if (error instanceof LogloomError) return
      throw error
    }
    if (closesSession(request.parsed as RequestOf<typeof fetch>)) this.caller.onSessionCloseQueued()
  }

  /** Starts queued requests until the time slice is used up. With `force`, at least one may start. */
  private startNext(force = false): void {
    if (this.isScheduled) return
    let mayStart = force
    for (
      let next = this.queue[0];
      next !== undefined && !this.connection.closed;
      next = this.queue[0]
    ) {
      const isProduce = next.handler.category === 'produce'
      const isNext = isProduce
        ? this.running === this.producing && this.producing < producesMax
        : this.running === 0 && !this.connection.output.isFull
      if (!isNext || this.isBlocked) return
      if (!mayStart && isSliceOver()) {
        this.isScheduled = true
        enqueueBurst(this.startScheduled)
        return
      }
      mayStart = false
      if (next.bytes.length > largeRequestBytes && !('parsed' in next) && this.preparse(next))
        return
      this.queue.shift()
      this.startRequest(next)
    }
  }

  private readonly startScheduled = (): void => {
    this.isScheduled = false
    this.startNext(true)
  }

  private newLargeRequest(): LargeRequest {
    return new LargeRequest(this.shared.elementSemaphore, this.context.load.budget)
  }

  /** Parses a large queued request. @returns true if it cannot start yet, because parsing continues or has failed */
  private preparse(request: QueuedRequest): boolean {
    const { bytes, header, large, handler } = request
    const read = (parsed: unknown): void => {
      request.parsed = parsed
    }
    const failed = (error: unknown): void => {
      large.end()
      this.connection.closeOnViolation((error as Error).message)
    }
    try {
      const reading = readLargeRequest(handler.api, header, bytes, elements => large.grow(elements))
      if (!(reading instanceof Promise)) {
        read(reading)
        return false
      }
      this.isBlocked = true
      reading.then(parsed => {
        read(parsed)
        this.isBlocked = false
        this.startNext()
      }, failed)
    } catch (error) {
      failed(error)
    }
    return true
  }

  private startRequest(request: QueuedRequest): void {
    const { header, large, handler } = request
    const slot: ResponseSlot = { chunks: undefined }
    const isProduce = handler.category === 'produce'
    this.slots.push(slot)
    this.running++
    this.category = handler.category
    this.caller.hasFetched ||= handler.category === 'fetch'
    this.caller.isClosingSession = false
    if (isProduce) this.producing++
    let parsed: unknown
    let activeCall: Call | undefined
    const start = this.clock.now()
    const ended = (): void => {
      this.running--
      if (isProduce) this.producing--
    }
    const proceed = (): void => {
      if (activeCall?.onSent !== undefined) this.connection.output.afterSent(activeCall.onSent)
      ended()
      large.end()
      this.startNext()
      this.inbound.resumeIfPossible()
      this.connection.closeIfDone()
    }
    const done = (outcome: Outcome): Promise<void> | undefined => {
      const { error, reply } = outcome
      if (error?.code === 'THROTTLED' && this.retryAdmission(request, slot, error)) {
        ended()
        large.release()
        return undefined
      }
      const ms = this.clock.now() - start - (activeCall?.parkedMs ?? 0)
      this.context.stats.kafkaRequest(handler.api.name, ms / 1000)
      this.inbound.onRequestEnd(request.bytes.length)
      const throttleMs = Math.max(outcome.throttleMs, this.chargeClient(request, activeCall))
      const writing = this.finish(request, slot, parsed, { error, reply, throttleMs })
      if (writing === undefined) proceed()
      return writing?.then(proceed)
    }
    const parse = (): unknown => {
      parsed = request.parsed ?? parseRequest(request)
      return parsed
    }
    const handle = async (call: Call): Promise<Frame> => {
      activeCall = call
      if (handler.category === 'fetch') this.limitToClientQuota(call, header.clientId ?? '')
      const { fetchSessions, groups, metadata, shareSessions } = this.shared
      const { caller, connection, context } = this
      const ctx: RequestContext<ServiceContext> = {
        context,
        caller,
        call,
        fetchSessions,
        shareSessions,
        groups,
        metadata,
        topics: new TopicResolver(context, metadata),
        large,
        localEndpoint: connection.localEndpoint,
        run: this.runOperation,
        closeConnection: () => connection.close(),
        version: header.version,
        clientId: header.clientId ?? '',
      }
      const mustReserve = !isProduce && needsReservation(handler, ctx)
      const distinct = mustReserve ? await reserveResponse(ctx, handler, parsed) : parsed
      return { response: await handler.handle(ctx, distinct as never) }
    }
    const { category } = handler
    if (category === undefined) {
      // The service operations that it runs go through admission control themselves.
      large.release()
      const call: Call = { parkedMs: 0, readBytes: 0, reservedBytes: 0 }
      void this.handleUnmetered(parse, () => handle(call), handler.api.name)
        .then(done)
        .catch(error => this.abort(handler, error))
        .finally(() => this.caller.output.release(call))
      return
    }
    const operation = {
      api: category,
      rule: () => {},
      handle: (_: ServiceContext, __: unknown, ___: KafkaCaller, call: Call) => handle(call),
    }
    const op = `kafka ${handler.api.name}`
    this.pipeline.run({ op, operation, parse, bytes: request.bytes.length }, done)
  }

  /** After a broker bug, closes this connection and keeps serving the others. */
  private abort({ api }: AnyApiHandler, cause: unknown): void {
    this.context.onInternalError(cause, `kafka ${api.name}`)
    this.caller.abort()
  }

  private limitToClientQuota(call: Call, clientId: string): void {
    const quota = readQuota(
      this.context.load.clients.consumeRate(this.caller.principal.name, clientId),
    )
    if (quota !== undefined && quota.bytesMax < (call.quota?.bytesMax ?? Infinity))
      call.quota = quota
  }

  /** `call` is undefined if the request was rejected before it ran. @returns the throttle time in ms */
  private chargeClient({ bytes, handler, header }: QueuedRequest, call: Call | undefined): number {
    if (call === undefined) return 0
    const clientId = header.clientId ?? ''
    if (handler.category === 'produce')
      return this.caller.chargeClient(clientId, 'produce', bytes.length)
    if (call.readBytes === 0) return 0
    const ms = this.caller.chargeClient(clientId, 'consume', call.readBytes)
    return call.onThrottle?.(ms) ?? ms
  }

  /** Runs a handler without metering, for APIs whose service operations are counted and charged individually. */
  private async handleUnmetered(
    parse: () => unknown,
    handle: () => Promise<Frame>,
    name: string,
  ): Promise<Outcome> {
    try {
      parse()
      const reply = await handle()
      return { reply, error: undefined, throttleMs: 0 }
    } catch (error) {
      const failure = toClientError(this.context, error, `kafka ${name}`)
      return { reply: undefined, error: failure, throttleMs: 0 }
    }
  }

  /** @throws the operation's error */
  private readonly runOperation: RequestContext['run'] = (op, request) =>
    new Promise((resolve, reject) => {
      // The Kafka request has reserved the memory for its response.
      const { responseRows: _, ...operation } = operations[op] as Operation<unknown>
      this.pipeline.run(
        { op, operation, parse: () => request, bytes: 0 },
        ({ error, reply = {} }) => {
          if (error === undefined) resolve(reply)
          else reject(error)
        },
      )
    })

  /** Sends the response. @returns a promise if it is written in a later time slice */
  private finish(
    request: QueuedRequest,
    slot: ResponseSlot,
    parsed: unknown,
    { error, reply, throttleMs }: Outcome,
  ): Promise<void> | undefined {
    if (error?.code === 'BAD_FRAME') {
      this.connection.closeOnViolation(error.message)
      return undefined
    }
    if (throttleMs > 0) this.inbound.mute(throttleMs)
    const { header, handler } = request
    let response = reply?.['response']
    try {
      // A request rejected during shutdown has not been parsed yet, but needs a well-formed error response.
      if (error !== undefined) {
        const failed = (parsed ?? parseRequest(request)) as never
        handler.onFailure?.(this.caller, failed, error)
        response = handler.errorResponse(failed, kafkaCodeOf(error))
      }
    } catch (cause) {
      this.connection.closeOnViolation((cause as Error).message)
      return undefined
    }
    if (response === undefined) {
      this.respond(slot, [])
      return undefined
    }
    const throttleTimeMs = Math.max(throttleMs, error ? 0 : this.pauseMs(request, parsed))
    const body = throttleTimeMs > 0 ? { ...(response as object), throttleTimeMs } : response
    const { throttleTimeMs: backoffMs = 0 } = body as { throttleTimeMs?: number }
    // Mute the connection for the throttle time that the handler set.
    if (backoffMs > 0 && throttleTimeMs === 0) this.inbound.mute(backoffMs)
    const failed = (cause: unknown): void => this.abort(handler, cause)
    if (isLargeResponse(body as object))
      return writeLargeResponse(handler.api, header, body as never).then(
        chunks => this.respond(slot, chunks),
        failed,
      )
    try {
      const chunks = writeResponse(handler.api, header, body as never)
      if (handler.category !== 'fetch' && isLarge(chunks)) return this.respondLater(slot, chunks)
      this.respond(slot, chunks)
    } catch (cause) {
      failed(cause)
    }
    return undefined
  }

  /** The throttle time that a Produce response gets to let the client's batches fill. It is not enforced. */
  private pauseMs({ bytes, handler }: QueuedRequest, parsed: unknown): number {
    // Only Java's producer has the buffer pool that pacing relieves.
    if (handler.category !== 'produce' || !this.caller.isJava) return 0
    const { topics } = parsed as RequestOf<typeof produce>
    const batches = topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
    const now = this.clock.now()
    this.pacer ??= new ProducerPacer(now)
    return this.pacer.onResponse(batches, bytes.length, now)
  }

  /** Spreads large responses over time slices: many can be ready together, as when many groups finish joining. */
  private async respondLater(slot: ResponseSlot, chunks: readonly Uint8Array[]): Promise<void> {
    await yieldIfNeeded()
    this.respond(slot, chunks)
    this.connection.output.flush()
  }

  /** Requeues a shed request, since Kafka has no overload error. @returns false if it has waited too long */
  private retryAdmission(request: QueuedRequest, slot: ResponseSlot, error: LogloomError): boolean {
    if (this.connection.closed || this.clock.now() - request.receivedAt > admissionWaitMsMax)
      return false
    this.isBlocked = true
    this.slots.splice(this.slots.indexOf(slot), 1)
    this.queue.unshift(request)
    const ms = Number(error.details['retryAfterMs'] ?? 50)
    // Later requests would only queue up, so stop reading.
    this.inbound.mute(ms)
    this.context.timers.after(ms, () => {
      this.isBlocked = false
      this.startNext()
    })
    return true
  }

  private respond(slot: ResponseSlot, chunks: readonly Uint8Array[]): void {
    if (!this.slots.includes(slot)) this.slots.push(slot)
    slot.chunks = chunks
    for (let next = this.slots[0]; next?.chunks !== undefined; next = this.slots[0]) {
      this.slots.shift()
      if (next.chunks.length > 0 && !this.connection.closed)
        this.connection.output.write(...next.chunks)
    }
    this.inbound.pauseIfFull()
  }
}

function isLarge(chunks: readonly Uint8Array[]): boolean {
  let bytes = 0
  for (const { length } of chunks) bytes += length
  return bytes > largeResponseBytes
}

/** @throws BAD_FRAME */
function parseRequest({ bytes, header, handler }: QueuedRequest): unknown {
  try {
    return readRequest(handler.api, header, bytes)
  } catch (cause) {
    if (!(cause instanceof KafkaFormatError)) throw cause
    const message = `${handler.api.name} v${header.version}: ${cause.message}`
    throw new LogloomError('BAD_FRAME', message, {}, { cause })
  }
}
