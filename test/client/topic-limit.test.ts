// With a low batch size limit on a topic, records that fit individually are written once and in order.

import { describe, expect, it } from 'vitest'
import type { Client, ProducerOptions } from '../../client/index.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { client } = useMemoryBroker()
const limit = { 'max.message.bytes': '2000' }
const values = (count: number, bytes = 100): string[] =>
  Array.from({ length: count }, (_, i) => String(i).padEnd(bytes, '.'))

async function stored(one: Client): Promise<(string | null)[]> {
  const found: (string | null)[] = []
  for await (const { value } of one.read('t', { from: 'beginning', until: 'end' }))
    found.push(value)
  return found
}

describe('small records for a topic with a low batch size limit', () => {
  it.each<[string, ProducerOptions]>([
    ['idempotent', {}],
    ['compressed', { compressionType: 'gzip' }],
    ['not idempotent', { enableIdempotence: false }],
  ])('are written when many are sent at once: %s', async (_, options) => {
    const one = await client()
    await one.admin().createTopic('t', { config: limit })
    const producer = one.producer(options)
    await Promise.all(values(100).map(value => producer.send('t', { value })))
    expect(await stored(one)).toEqual(values(100))
  })

  it('are written in an atomic batch', async () => {
    const one = await client()
    await one.admin().createTopic('t', { config: limit })
    const entries = values(100).map(value => ({ topic: 't', value }))
    const acks = await one.producer().sendBatch(entries, { atomic: true })
    expect(acks.map(({ offset }) => offset)).toEqual(Array.from({ length: 100 }, (_, i) => i))
    expect(await stored(one)).toEqual(values(100))
  })

  it('are split in order when the limit is lowered', async () => {
    const one = await client()
    await one.admin().createTopic('t')
    const producer = one.producer({ lingerMs: 1 })
    await producer.send('t', { value: 'first' })
    await one.admin().alterTopic('t', limit)
    // Several batches are in flight before the first is rejected.
    const sent = values(1000).map(value => producer.enqueue('t', { value }, { partition: 0 }).acked)
    const acks = await Promise.all(sent)
    expect(acks.map(({ offset }) => offset)).toEqual(Array.from({ length: 1000 }, (_, i) => i + 1))
    expect(await stored(one)).toEqual(['first', ...values(1000)])
    const entries = values(100).map(value => ({ topic: 't', value }))
    await (await client()).producer().sendBatch(entries, { atomic: true })
    expect(await stored(one)).toHaveLength(1101)
  })

  it('are also split in an atomic batch when the limit is lowered', async () => {
    const one = await client()
    await one.admin().createTopic('t')
    const producer = one.producer()
    await producer.send('t', { value: 'first' })
    await one.admin().alterTopic('t', limit)
    const entries = values(100).map(value => ({ topic: 't', value }))
    await producer.sendBatch(entries, { atomic: true })
    expect(await stored(one)).toEqual(['first', ...values(100)])
  })

  it('are written even if another record is rejected as too large', async () => {
    const one = await client()
    await one.admin().createTopic('t')
    const producer = one.producer({ lingerMs: 5 })
    await producer.send('t', { value: 'first' })
    await one.admin().alterTopic('t', limit)
    const mixed = [...values(5), 'x'.repeat(3000), ...values(5)]
    const sent = await Promise.allSettled(mixed.map(value => producer.send('t', { value })))
    expect(sent.map(({ status }) => status)).toEqual(
      mixed.map(value => (value.length > 2000 ? 'rejected' : 'fulfilled')),
    )
    expect(sent[5]).toMatchObject({
      reason: { code: 'MESSAGE_TOO_LARGE', details: { limit: 2000 } },
    })
    expect(await stored(one)).toEqual(['first', ...values(5), ...values(5)])
    // The broker decides whether a record fits after compression.
    const compressed = one.producer({ compressionType: 'gzip' })
    await compressed.send('t', { value: 'x'.repeat(3000) })
  })
})
