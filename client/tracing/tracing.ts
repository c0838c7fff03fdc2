// Creates spans through the application's OpenTelemetry API, and propagates trace context from producers to consumers
// in W3C `traceparent` headers (docs/reference/tracing.md). Names follow OpenTelemetry's messaging
// conventions 1.46. None of this runs unless tracing is enabled.

import type { HeadersInput } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import type { PartitionOffset, TopicPartition } from '../base/positions.ts'
import type { Ack } from '../base/records.ts'
import { type Attributes, type SpanOptions, spanKinds, type TracingOptions } from './api.ts'
import { ClientMetrics } from './client-metrics.ts'
import { Operation } from './operation.ts'

/** A record as delivered to the application. */
interface TracedRecord extends PartitionOffset {
  readonly key: unknown
  readonly value: unknown
  readonly headers: readonly (readonly [string, Uint8Array])[]
}

/** Records from one partition that are delivered together. Never empty. */
interface TracedDelivery {
  /** Absent for a reader's records. */
  readonly group?: string
  readonly records: readonly TracedRecord[]
  /** True if the application consumes them one at a time. */
  readonly isSingle?: boolean
}

/** The W3C headers, which are read regardless of the application's propagator. */
const w3cHeaders = ['traceparent', 'tracestate', 'baggage']
/** OpenTelemetry's default limit for links. */
const linksMax = 128

/** Clients with the same clock share their time slices, so they also share its detached form. */
const detachedClocks = new WeakMap<ClientClock, ClientClock>()

export type SendTracing = Pick<Tracing, 'send' | 'sendAtomic' | 'bind'>

export class Tracing {
  readonly #options: TracingOptions
  readonly #clientId: string
  readonly #clock: ClientClock
  readonly #metrics: ClientMetrics | undefined
  /** Attributes of the broker. */
  #server: Attributes = {}

  constructor(options: TracingOptions, clientId: string, clock: ClientClock) {
    this.#options = options
    this.#clientId = clientId
    this.#clock = clock
    this.#metrics = options.meter && new ClientMetrics(options.meter)
  }

  /** Runs background work outside the active trace, which it would otherwise extend for as long as it lives. */
  detach<R>(work: () => R): R {
    const { context, ROOT_CONTEXT } = this.#options.api
    return context.with(ROOT_CONTEXT as never, work) as R
  }

  /** The client's clock, with timers that are detached. */
  detachedClock(): ClientClock {
    const clock = this.#clock
    const detached = detachedClocks.get(clock) ?? {
      wallMs: () => clock.wallMs(),
      nowMs: () => clock.nowMs(),
      random: () => clock.random(),
      schedule: detachedSchedule(this.#options.api, clock),
    }
    detachedClocks.set(clock, detached)
    return detached
  }

  /** For the SDK's own writes, such as dead letters: each send starts a trace. */
  forBackground(): SendTracing {
    return {
      send: (topic, record) => this.detach(() => this.send(topic, record)),
      sendAtomic: topics => this.detach(() => this.sendAtomic(topics)),
      bind: work => work,
    }
  }

  /** Keeps deferred work in its caller's trace. */
  bind<A>(work: (argument: A) => void): (argument: A) => void {
    const { context } = this.#options.api
    const active = context.active()
    return argument => void context.with(active as never, () => work(argument))
  }

  /** Call this when the client connects to a broker. */
  connected(url: string): void {
    const { protocol, hostname, port } = new URL(url)
    const defaultPort = protocol === 'wss:' ? 443 : 80
    this.#server = {
      'server.address': hostname.replace(/^\[|\]$/g, ''),
      'server.port': port === '' ? defaultPort : Number(port),
    }
  }

  /**
   * Starts a record's send span.
   * @returns the record's headers with the trace context added, and a function that ends the span
   */
  send(
    topic: string,
    { key, value, headers }: { key?: unknown; value?: unknown; headers?: HeadersInput | undefined },
  ): {
    readonly headers: HeadersInput
    end(outcome: Promise<Pick<Ack, 'partition' | 'offset' | 'sealedAndRetried'>>): void
  } {
    const creator = this.#creatorOf(headers)
    const kind = creator === undefined ? spanKinds.producer : spanKinds.client
    const attributes = {
      ...this.#attributes('send', 'send', topic),
      ...recordAttributes(key, value),
    }
    const links = creator === undefined ? {} : { links: [{ context: creator as never }] }
    const operation = this.#begin(`send ${topic}`, kind, attributes, links)
    return {
      headers:
        creator === undefined
          ? withCarrier(headers, this.#carrierOf(operation))
          : (headers as HeadersInput),
      end: outcome => {
        outcome.then(
          ({ partition, offset, sealedAndRetried }) => {
            operation.span.setAttribute('messaging.destination.partition.id', String(partition))
            operation.span.setAttribute('kafka.offset', offset)
            operation.sealed(sealedAndRetried)
            operation.end()
          },
          error => operation.fail(error),
        )
      },
    }
  }

  /**
   * Starts one span for all records of an atomic batch.
   * @returns a function that adds the trace context to a record's headers, and one that ends the span
   */
  sendAtomic(topics: readonly string[]): {
    headersOf(headers: HeadersInput | undefined): HeadersInput
    end(outcome: Promise<readonly Ack[]>): void
  } {
    const [topic] = new Set(topics).size === 1 ? topics : []
    const operation = this.#begin(
      spanName('send', topic),
      spanKinds.producer,
      {
        ...this.#attributes('send', 'send', topic),
        'messaging.batch.message_count': topics.length,
      },
      { count: topics.length },
    )
    const carrier = this.#carrierOf(operation)
    return {
      headersOf: headers =>
        this.#creatorOf(headers) === undefined ? withCarrier(headers, carrier) : pairsOf(headers),
      end: outcome => {
        outcome.then(
          ([first]) => {
            operation.sealed(first?.sealedAndRetried)
            operation.end()
          },
          error => operation.fail(error),
        )
      },
    }
  }

  /** Wraps a handler so that it runs in its own span for each record. */
  wrapHandler<R extends TracedRecord>(group: string, handler: (record: R) => unknown) {
    return (record: R): Promise<void> => this.#process(record, group, () => handler(record))
  }

  /** Call this when the application requests records. @returns a function to call with the result */
  startReceive(): (delivery: TracedDelivery) => void {
    const [startTime, startMs] = [new Date(this.#clock.wallMs()), this.#clock.nowMs()]
    return delivery => {
      const { records } = delivery
      const [first] = records as [TracedRecord]
      const attributes = this.#deliveryAttributes('receive', delivery)
      const links = this.#linksTo(records)
      const name = `receive ${first.topic}`
      this.#begin(name, spanKinds.client, attributes, { links, startTime, startMs }).end()
      this.#metrics?.consumed(attributes, records.length)
    }
  }

  /**
   * Call this when the application starts processing records.
   * @returns a function that ends the span, without a status since the outcome is unknown
   */
  startProcess(delivery: TracedDelivery): () => void {
    const { records } = delivery
    const [first] = records as [TracedRecord]
    const attributes = this.#deliveryAttributes('process', delivery)
    const links = this.#linksTo(records)
    const operation = this.#begin(`process ${first.topic}`, spanKinds.consumer, attributes, {
      links,
    })
    return () => operation.end()
  }

  /** Runs `work`, which acknowledges or commits records, in a span. A request with acks has its own trace. */
  async settle<R>(
    operation: 'commit' | 'settle',
    group: string,
    records: readonly TopicPartition[],
    work: () => Promise<R>,
  ): Promise<R> {
    const topics = new Set(records.map(({ topic }) => topic))
    const partitions = new Set(records.map(({ partition }) => partition))
    const [topic] = topics.size === 1 ? topics : []
    const [partition] = topics.size === 1 && partitions.size === 1 ? partitions : []
    const attributes = {
      ...this.#attributes(operation, 'settle', topic),
      'messaging.consumer.group.name': group,
      ...(partition !== undefined && { 'messaging.destination.partition.id': String(partition) }),
      ...(operation === 'settle' && { 'messaging.batch.message_count': records.length }),
    }
    const context = operation === 'settle' ? this.#options.api.ROOT_CONTEXT : undefined
    const name = spanName(operation, topic)
    const active = this.#begin(name, spanKinds.client, attributes, { context })
    return this.#runInSpan(active, work, context)
  }

  /** Runs `work` in a span that becomes the parent of all spans started within it. */
  transaction<R>(work: () => Promise<R>): Promise<R> {
    const attributes = {
      'messaging.system.name': 'logloom',
      'messaging.client.id': this.#clientId,
    }
    const options = { kind: spanKinds.internal, attributes }
    const span = this.#options.api.trace.getTracer('logloom').startSpan('transaction', options)
    // The conventions define no such operation, so there is nothing to measure.
    const active = new Operation(span, attributes, { metrics: undefined, nowMs: () => 0 })
    return this.#runInSpan(active, work)
  }

  #process(record: TracedRecord, group: string, work: () => unknown): Promise<void> {
    const { api, process } = this.#options
    const sender = this.#senderOf(record)
    const isChild = process !== 'link'
    const context = isChild ? sender : api.ROOT_CONTEXT
    const { topic, partition, offset, key, value } = record
    const attributes = {
      ...this.#attributes('process', 'process', topic),
      ...recordAttributes(key, value),
      'messaging.destination.partition.id': String(partition),
      'kafka.offset': offset,
      'messaging.consumer.group.name': group,
    }
    // A child of the producer's span also links to the ambient span.
    const ambient = isChild ? this.#spanContextOf(api.context.active()) : undefined
    const links = isChild
      ? ambient === undefined
        ? []
        : [{ context: ambient as never }]
      : this.#linksTo([record])
    const more = { links, context }
    const active = this.#begin(`process ${topic}`, spanKinds.consumer, attributes, more)
    this.#metrics?.consumed(attributes, 1)
    return this.#runInSpan(active, async () => void (await work()), context)
  }

  async #runInSpan<R>(active: Operation, work: () => Promise<R>, parent?: unknown): Promise<R> {
    const { context, trace } = this.#options.api
    const outside = parent ?? context.active()
    const inside = trace.setSpan(outside as never, active.span as never)
    try {
      const result = (await context.with(inside as never, work)) as R
      active.end()
      return result
    } catch (error) {
      active.fail(error)
      throw error
    }
  }

  #begin(
    name: string,
    kind: number,
    attributes: Attributes,
    {
      context,
      startMs,
      count,
      ...more
    }: Pick<SpanOptions, 'links' | 'startTime'> & {
      readonly context?: unknown
      readonly startMs?: number
      readonly count?: number
    } = {},
  ): Operation {
    const options = { kind, attributes, ...more }
    const tracer = this.#options.api.trace.getTracer('logloom')
    const span =
      context === undefined
        ? tracer.startSpan(name, options)
        : tracer.startSpan(name, options, context as never)
    return new Operation(span, attributes, {
      metrics: this.#metrics,
      nowMs: () => this.#clock.nowMs(),
      startMs,
      ...(count !== undefined && { count }),
    })
  }

  #carrierOf({ span }: Operation): readonly (readonly [string, string])[] {
    const { context, propagation, trace } = this.#options.api
    const carrier: Record<string, string> = {}
    propagation.inject(trace.setSpan(context.active() as never, span as never) as never, carrier)
    return Object.entries(carrier)
  }

  /** The trace context in a record's headers. */
  #senderOf({
    headers,
  }: {
    readonly headers: ReturnType<typeof pairsOf> | TracedRecord['headers']
  }) {
    const { propagation, ROOT_CONTEXT } = this.#options.api
    const fields = new Map(
      [...w3cHeaders, ...(propagation.fields?.() ?? [])].map(name => [name.toLowerCase(), name]),
    )
    const carrier: Record<string, string> = {}
    for (const [name, value] of headers) {
      const field = fields.get(name.toLowerCase())
      if (field !== undefined)
        carrier[field] = typeof value === 'string' ? value : new TextDecoder().decode(value)
    }
    return propagation.extract(ROOT_CONTEXT as never, carrier)
  }

  /** The span context already present in an outgoing record's headers. If there is one, no headers are added. */
  #creatorOf(headers: HeadersInput | undefined): unknown {
    const pairs = pairsOf(headers)
    return pairs.length === 0 ? undefined : this.#spanContextOf(this.#senderOf({ headers: pairs }))
  }

  #spanContextOf(context: unknown): unknown {
    const found = this.#options.api.trace.getSpanContext(context as never)
    return (found as { spanId?: string } | undefined)?.spanId === undefined ? undefined : found
  }

  /** Links to the spans that produced the records. Records of one atomic batch share a span. */
  #linksTo(records: readonly TracedRecord[]): { context: never }[] {
    const links = new Map<string, { context: never }>()
    for (const record of records) {
      const context = this.#options.api.trace.getSpanContext(this.#senderOf(record) as never)
      const { spanId } = (context ?? {}) as { spanId?: string }
      if (spanId !== undefined) links.set(spanId, { context: context as never })
      if (links.size === linksMax) break
    }
    return [...links.values()]
  }

  #deliveryAttributes(
    operation: 'receive' | 'process',
    { group, records, isSingle }: TracedDelivery,
  ): Attributes {
    const [{ topic, partition, offset, key, value }] = records as [TracedRecord]
    return {
      ...this.#attributes(operation, operation, topic),
      'messaging.destination.partition.id': String(partition),
      'kafka.offset': offset,
      ...(group !== undefined && { 'messaging.consumer.group.name': group }),
      ...(isSingle === true
        ? recordAttributes(key, value)
        : { 'messaging.batch.message_count': records.length }),
    }
  }

  #attributes(operation: string, type: string, topic: string | undefined): Attributes {
    return {
      'messaging.system.name': 'logloom',
      'messaging.operation.name': operation,
      'messaging.operation.type': type,
      'messaging.client.id': this.#clientId,
      ...this.#server,
      ...(topic !== undefined && { 'messaging.destination.name': topic }),
    }
  }
}

function detachedSchedule(api: TracingOptions['api'], clock: ClientClock): ClientClock['schedule'] {
  return (delayMs, run) =>
    clock.schedule(delayMs, () => void api.context.with(api.ROOT_CONTEXT as never, run))
}

const spanName = (operation: string, topic: string | undefined): string =>
  topic === undefined ? operation : `${operation} ${topic}`

function recordAttributes(key: unknown, value: unknown): Attributes {
  return {
    ...(typeof key === 'string' ? { 'kafka.message.key': key } : {}),
    ...(value === null ? { 'kafka.message.tombstone': true } : {}),
  }
}

/** Adds the trace headers without overriding those that the application set. */
function withCarrier(
  headers: HeadersInput | undefined,
  carrier: readonly (readonly [string, string])[],
): HeadersInput {
  const own = pairsOf(headers)
  return [...own, ...carrier.filter(([name]) => !own.some(([known]) => known === name))]
}

function pairsOf(
  headers: HeadersInput | null | undefined,
): (readonly [string, string | Uint8Array])[] {
  if (headers === undefined || headers === null) return []
  return Array.isArray(headers)
    ? [...(headers as readonly (readonly [string, string | Uint8Array])[])]
    : Object.entries(headers as Readonly<Record<string, string | Uint8Array>>)
}
