// `close` finishes within `timeoutMs`, whatever the broker does.
//
// CI: timing

import { describe, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker, client } = useMemoryBroker()

/** Shorter than any of the default timeouts. */
const soonMs = 5000
const o = { timeoutMs: 200 }

type Closable = { close(o: { timeoutMs: number }): Promise<void> }

/** Each factory creates an object with work that cannot finish without a broker. */
const factories: Readonly<Record<string, (offline: Client) => Promise<Closable>>> = {
  producer: async offline => {
    const producer = offline.producer()
    await producer.send('t', { value: 'a' })
    return producer
  },
  consumer: async offline => {
    const consumer = offline.consumer({
      groupId: 'g',
      topics: 't',
      autoOffsetReset: 'earliest',
      autoCommitIntervalMs: 60_000,
    })
    const found = consumer[Symbol.asyncIterator]()
    await found.next()
    void found.next()
    return consumer
  },
  queue: async offline => {
    const queue = offline.queue({ group: 'q', topics: 't', autoOffsetReset: 'earliest' })
    const found = queue[Symbol.asyncIterator]()
    const { value } = await found.next()
    void value?.ack()
    void found.next()
    return queue
  },
  'consumer whose handler hangs': async offline => {
    const consumer = offline.consumer({ groupId: 'h', topics: 't', autoOffsetReset: 'earliest' })
    await new Promise<void>(resolve => {
      consumer.run(() => new Promise(() => resolve())).catch(() => {})
    })
    return consumer
  },
  transaction: async offline => {
    await offline.transaction(tx => tx.send('t', { value: 'a' }))
    return offline
  },
}

describe.each(['cut', 'freeze'] as const)('without a broker (%s)', how => {
  it.each(Object.keys(factories))('a %s and its client are closed in time', async name => {
    await (await client()).producer().send('t', { value: '1' })
    const proxy = await TcpProxy.start(Number(new URL(broker().url).port))
    const offline = await connect(proxy.url)
    const made = await (factories[name] as (typeof factories)[string])(offline)
    proxy[how]()
    offline
      .producer()
      .send('t', { value: 'late' })
      .catch(() => {})
    offline.transaction(tx => tx.send('t', { value: 'late' })).catch(() => {})
    const begunMs = performance.now()
    await made.close(o)
    await offline.close(o)
    expect(performance.now() - begunMs).toBeLessThan(soonMs)
    await proxy.close()
  })
})

it('a second close can shorten the timeout', async () => {
  const one = await client()
  await one.producer().send('t', { value: '1' })
  const consumer = one.consumer({ groupId: 'h', topics: 't', autoOffsetReset: 'earliest' })
  await new Promise<void>(resolve => {
    consumer.run(() => new Promise(() => resolve())).catch(() => {})
  })
  const begunMs = performance.now()
  const closed = one.close()
  await one.close(o)
  await closed
  expect(performance.now() - begunMs).toBeLessThan(soonMs)
  expect(() => one.close({ timeoutMs: -1 })).toThrow(
    expect.objectContaining({ code: 'INVALID_REQUEST' }),
  )
})
