// Background work does not extend the trace in which it was started, and deferred work stays in its caller's trace.

import * as opentelemetry from '@opentelemetry/api'
import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { useOpenTelemetry } from './open-telemetry.ts'

const { broker, client: connectUntraced } = useMemoryBroker()
const { tracer, spans } = useOpenTelemetry()

it.each(['parent', 'link'] as const)('leaves the startup trace with process: %s', async process => {
  const proxy = await TcpProxy.start(broker().port)
  onTestFinished(() => proxy.close())
  const untraced = await connectUntraced()
  await untraced.admin().createTopic('orders')
  const tokenTraces: unknown[] = []
  const token = (): string => {
    tokenTraces.push(opentelemetry.trace.getActiveSpan()?.spanContext().traceId)
    return 'unused'
  }
  const handler = ({ value }: { readonly value: unknown }): void => {
    if (value === 'poison') throw new Error('expected')
  }
  const { client, traceId } = await tracer.startActiveSpan('startup', async span => {
    const tracing = { api: opentelemetry, process }
    const client = await connect(`ws://127.0.0.1:${proxy.port}`, { tracing, token })
    const common = { topics: 'orders', autoOffsetReset: 'earliest' } as const
    const running = [
      client
        .consumer({ ...common, groupId: 'group', autoCommitIntervalMs: 20 })
        .run(handler, { deadLetter: 'dead' }),
      client.queue({ ...common, group: 'queue' }).run(() => {}),
      client.jobs('tasks').work(() => {}),
    ]
    onTestFinished(() => client.close().then(() => void Promise.allSettled(running)))
    span.end()
    return { client, traceId: span.spanContext().traceId }
  })
  await untraced.jobs('tasks').add('v')
  for (const value of ['good', 'poison']) await untraced.producer().send('orders', { value })
  const expected = ['commit orders', 'settle orders', 'send dead', 'process tasks']
  await until(() => expected.every(name => spans().some(span => span.name === name)))
  const before = tokenTraces.length
  for (const connection of proxy.connections) connection.close()
  await until(() => tokenTraces.length > before && client.currentStatus.type === 'open')
  const joined = spans().filter(span => span.spanContext().traceId === traceId)
  expect(joined.map(({ name }) => name)).toEqual(['startup'])
  expect(tokenTraces.slice(before)).not.toContain(traceId)
})

it("keeps a send that waits for buffer space in its caller's trace", async () => {
  const client = await connect(broker().url, { tracing: { api: opentelemetry } })
  onTestFinished(() => client.close())
  const producer = client.producer({ maxInflightBytes: 1 })
  const parents = await Promise.all(
    ['a', 'b', 'c'].map(key =>
      tracer.startActiveSpan(key, async span => {
        await producer.send('waiting', { key, value: 'v' })
        return span.spanContext().spanId
      }),
    ),
  )
  await until(() => spans().length === 3)
  expect(spans().map(span => span.parentSpanContext?.spanId)).toEqual(parents)
})
