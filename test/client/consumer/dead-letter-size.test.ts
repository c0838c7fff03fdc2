// The origin headers must not prevent dead-lettering a record of the maximum size.

import * as opentelemetry from '@opentelemetry/api'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { incompressibleBytes } from '../../../wire/bytes/incompressible.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { useOpenTelemetry } from '../tracing/open-telemetry.ts'

const { broker, client } = useMemoryBroker()
useOpenTelemetry()
const config = { 'max.message.bytes': '2000' }

/** The largest record that the topic accepts, with one header of its own. */
async function largest(one: Client, topic: string): Promise<string> {
  const producer = one.producer({ lingerMs: 0 })
  const headers = { own: 'kept' }
  for (let length = 2000; ; length--) {
    const value = 'x'.repeat(length)
    const sent = await producer.send(topic, { key: 'k', value, headers }).then(
      () => true,
      () => false,
    )
    if (sent) return value
  }
}

async function letters(one: Client) {
  const found = []
  for await (const { value, headers } of one.read('dead', { from: 'beginning', until: 'end' }))
    found.push([value, headers.map(([name]) => name)])
  return found
}

const failing = (): never => {
  throw new Error('no'.repeat(50))
}

it('dead letters keep their origin by compression, and later records are still handled', async () => {
  const one = await client()
  for (const name of ['t', 'dead']) await one.admin().createTopic(name, { config })
  const value = await largest(one, 't')
  const producer = one.producer()
  // Small enough to leave space for some of the headers.
  const smaller = value.slice(200)
  await producer.send('t', { key: 'k', value: smaller, headers: { own: 'kept' } })
  await producer.send('t', { key: 'k', value: 'last', headers: { own: 'kept' } })
  const origins = ['topic', 'partition', 'offset'].map(name => `__dlq.errors.${name}`)
  const expected = [
    [value, expect.arrayContaining(['own', ...origins])],
    [smaller, ['own', ...origins, '__dlq.errors.group', '__dlq.errors.timestamp']],
    ['last', expect.arrayContaining(['own', '__dlq.errors.message'])],
  ]
  const consumer = one.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
  const running = consumer.run(failing, { deadLetter: 'dead' })
  await expect.poll(() => letters(one)).toEqual(expected)
  await consumer.close()
  await running
  const queue = one.queue({
    group: 'q',
    topics: 't',
    autoOffsetReset: 'earliest',
    deliveryCountLimit: 1,
    deadLetter: 'dead',
  })
  const working = queue.run(failing)
  await expect
    .poll(async () => (await letters(one)).slice(3))
    .toMatchObject([
      [value, expect.arrayContaining(['own', ...origins])],
      [smaller, expect.arrayContaining(['own', ...origins])],
      ['last', expect.arrayContaining(['own', '__dlq.errors.message'])],
    ])
  await queue.close()
  await working
})

it.each([
  ['has a warning if it cannot have its origin', true],
  ['can be replayed from a topic that the SDK has created', false],
])('the dead letter of the largest incompressible record %s', async (_, exists) => {
  const one = await client()
  for (const name of exists ? ['t', 'dead'] : ['t']) await one.admin().createTopic(name, { config })
  const { length } = await largest(one, 't')
  const value = incompressibleBytes(length)
  await one.producer().send('t', { key: 'k', value, headers: { own: 'kept' } })
  await one.admin().deleteRecords('t', 0, 1)
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const traced = await connect(broker().url, { tracing: { api: opentelemetry } })
  const consumer = traced.consumer({
    groupId: 'g',
    topics: 't',
    autoOffsetReset: 'earliest',
    as: 'bytes',
  })
  const seen: unknown[] = []
  const running = consumer.run(record => (record.replayed ? seen.push(record.value) : failing()), {
    deadLetter: 'dead',
  })
  await expect.poll(async () => (await letters(one)).length).toBe(1)
  if (exists) {
    expect(await letters(one)).toEqual([[expect.anything(), ['own']]])
    await expect
      .poll(() => warn.mock.calls.map(([text]) => String(text)).join())
      .toContain('t[0] 1 has no room for its origin')
  } else {
    await one.admin().replayDeadLetters('dead')
    await expect.poll(() => seen).toEqual([value])
  }
  await consumer.close()
  await running
  await traced.close()
})
