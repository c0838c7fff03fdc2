// Real OpenTelemetry spans for records sent and handled on a real broker.

import * as opentelemetry from '@opentelemetry/api'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import { describe, expect, it } from 'vitest'
import { type Client, connect, type TracingOptions } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { useOpenTelemetry } from './open-telemetry.ts'

const { broker, client: untraced } = useMemoryBroker()
const { tracer, spans, spanOf } = useOpenTelemetry()

async function traced(process: TracingOptions['process'] = 'parent'): Promise<Client> {
  return connect(broker().url, { clientId: 'shop', tracing: { api: opentelemetry, process } })
}

/** Sends one record within an application span, and handles it in a consumer group. */
async function roundTrip(one: Client, handler: () => unknown = () => {}): Promise<void> {
  const producer = one.producer()
  await tracer.startActiveSpan('checkout', async span => {
    await producer.send('orders', { key: 'k', value: 'v', headers: { own: 'x' } })
    span.end()
  })
  const consumer = one.consumer({ groupId: 'g', topics: 'orders', autoOffsetReset: 'earliest' })
  const handled = new Promise<void>(resolve => {
    const running = consumer.run(async () => {
      try {
        await handler()
      } finally {
        resolve()
      }
    })
    running.catch(() => {})
  })
  await handled
  await consumer.close()
}

describe('tracing', () => {
  it('has a span for each table write, and one for a transaction with all its attempts', async () => {
    const one = await traced()
    await one.admin().createTable('stock')
    const stock = one.table('stock')
    await stock.put('tea', '1')
    expect((await spanOf('send stock')).attributes).toMatchObject({
      'kafka.message.key': 'tea',
      'kafka.offset': 0,
    })
    await stock.update('tea', async value => {
      if (value === '1') await stock.put('tea', '2')
      return '3'
    })
    await one.close()
    expect(spans().map(({ name }) => name)).toEqual(['send stock', 'send stock', 'transaction'])
  })

  it("connects a handler's span to the trace that sent the record", async () => {
    const one = await traced()
    let inside: string | undefined
    await roundTrip(one, () => {
      inside = opentelemetry.trace.getActiveSpan()?.spanContext().spanId
    })
    const [app, send, work] = [
      await spanOf('checkout'),
      await spanOf('send orders'),
      await spanOf('process orders'),
    ]
    expect(send.parentSpanContext?.spanId).toBe(app.spanContext().spanId)
    expect(work.parentSpanContext?.spanId).toBe(send.spanContext().spanId)
    expect(work.spanContext().traceId).toBe(app.spanContext().traceId)
    expect(inside).toBe(work.spanContext().spanId)
    expect([send.kind, work.kind]).toEqual([
      opentelemetry.SpanKind.PRODUCER,
      opentelemetry.SpanKind.CONSUMER,
    ])
    expect(send.attributes).toMatchObject({
      'messaging.system.name': 'logloom',
      'messaging.operation.name': 'send',
      'messaging.destination.name': 'orders',
      'messaging.destination.partition.id': '0',
      'messaging.client.id': 'shop',
      'kafka.offset': 0,
      'kafka.message.key': 'k',
    })
    expect(work.attributes).toMatchObject({
      'messaging.operation.name': 'process',
      'messaging.consumer.group.name': 'g',
      'kafka.offset': 0,
    })
    await one.close()
  })

  it("adds the W3C header to the record's own headers", async () => {
    const one = await traced()
    await roundTrip(one)
    const { spanId, traceId } = (await spanOf('send orders')).spanContext()
    const reader = await untraced()
    for await (const record of reader.read('orders', { from: 'beginning', until: 'end' })) {
      expect(record.header('traceparent')).toBe(`00-${traceId}-${spanId}-01`)
      expect(record.header('own')).toBe('x')
    }
    await one.close()
  })

  it('starts a new, linked trace with process: link', async () => {
    const one = await traced('link')
    await roundTrip(one)
    const [send, work] = [await spanOf('send orders'), await spanOf('process orders')]
    expect(work.parentSpanContext).toBeUndefined()
    expect(work.spanContext().traceId).not.toBe(send.spanContext().traceId)
    expect(work.links.map(({ context }) => context.spanId)).toEqual([send.spanContext().spanId])
    await one.close()
  })

  it('records failures', async () => {
    const one = await traced()
    await roundTrip(one, () => {
      throw new TypeError('no such account')
    })
    const work = await spanOf('process orders')
    expect(work.status).toMatchObject({ code: opentelemetry.SpanStatusCode.ERROR })
    expect(work.attributes['error.type']).toBe('TypeError')
    expect(work.events.map(({ name }) => name)).toEqual(['exception'])
    await expect(
      one.producer().send('orders', { value: 'x'.repeat(2 << 20) }),
    ).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' })
    await expect
      .poll(() => spans().map(span => span.attributes['error.type']))
      .toContain('MESSAGE_TOO_LARGE')
    await one.close()
  })

  it("extracts whatever the application's propagator injects", async () => {
    const contextOf = opentelemetry.trace.getSpanContext
    // Like B3: one custom header, which other producers may capitalize.
    const own: opentelemetry.TextMapPropagator = {
      fields: () => ['x-own-trace'],
      inject: (context, carrier, setter) => {
        const { traceId = '', spanId = '' } = contextOf(context) ?? {}
        setter.set(carrier, 'x-own-trace', `${traceId}-${spanId}-1`)
      },
      extract: (context, carrier, getter) => {
        const [traceId, spanId] = String(getter.get(carrier, 'x-own-trace') ?? '').split('-')
        if (traceId === undefined || spanId === undefined) return context
        const found = { traceId, spanId, traceFlags: 1, isRemote: true }
        return opentelemetry.trace.setSpanContext(context, found)
      },
    }
    opentelemetry.propagation.disable()
    opentelemetry.propagation.setGlobalPropagator(own)
    try {
      const one = await traced()
      await roundTrip(one)
      const [send, work] = [await spanOf('send orders'), await spanOf('process orders')]
      expect(work.parentSpanContext?.spanId).toBe(send.spanContext().spanId)
      const headers = [['X-Own-Trace', '0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-1']]
      await one.producer().send('others', { value: 'v', headers: headers as [[string, string]] })
      for await (const _ of one.read('others', { from: 'beginning', until: 'end' }));
      const links = (await spanOf('receive others')).links.map(({ context }) => context.spanId)
      expect(links).toEqual(['b7ad6b7169203331'])
      await one.close()
    } finally {
      opentelemetry.propagation.disable()
      opentelemetry.propagation.setGlobalPropagator(new W3CTraceContextPropagator())
    }
  })

  it("leaves a record's existing trace context unchanged, and links to it", async () => {
    const one = await traced()
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
    await one.producer().send('brought', { value: 'v', headers: { traceparent } })
    const send = await spanOf('send brought')
    expect(send.kind).toBe(opentelemetry.SpanKind.CLIENT)
    expect(send.links.map(({ context }) => context.spanId)).toEqual(['b7ad6b7169203331'])
    expect(send.attributes).toMatchObject({ 'server.address': new URL(broker().url).hostname })
    for await (const { headers } of one.read('brought', { from: 'beginning', until: 'end' }))
      expect(headers.map(([name]) => name)).toEqual(['traceparent'])
    await one.close()
  })

  it('keeps trace headers set by the application, and works in queues', async () => {
    const one = await traced()
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
    await one.producer().send('jobs', { value: 'v', headers: [['traceparent', traceparent]] })
    const queue = one.queue({ group: 'q', topics: 'jobs', autoOffsetReset: 'earliest' })
    let seen: string | undefined
    const running = queue.run(record => {
      seen = record.header('traceparent')
    })
    const work = await spanOf('process jobs')
    expect(seen).toBe(traceparent)
    expect(work.spanContext().traceId).toBe('0af7651916cd43dd8448eb211c80319c')
    expect(work.attributes['messaging.consumer.group.name']).toBe('q')
    await queue.close()
    await running
    await one.close()
  })

  it('adds no headers or spans when it is off', async () => {
    const one = await untraced()
    await one.producer().send('orders', { value: 'v' })
    for await (const record of one.read('orders', { from: 'beginning', until: 'end' }))
      expect(record.headers).toEqual([])
    expect(spans()).toEqual([])
  })
})
