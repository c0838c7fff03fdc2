// A seek ends the retries and dead letters of the records that were delivered before it.

import { expect, it } from 'vitest'
import { type Simulation, simulate } from '../simulation.ts'

const group = { groupId: 'g', topics: 't', autoOffsetReset: 'earliest', as: 'json' } as const
const hourMs = 3_600_000

async function setUp(simulation: Simulation, values = ['0', '1', '2']) {
  const process = simulation.spawn()
  const client = await process.connect({ requestTimeoutMs: 1000, deliveryTimeoutMs: 1000 })
  await client.admin().createTopic('dead')
  await client.producer().sendBatch(values.map(value => ({ topic: 't', value })))
  return { process, client }
}

it.each([
  { during: 'a backoff', handlerMs: 0, maxRetries: 5 },
  { during: 'the first attempt', handlerMs: 1000, maxRetries: 5 },
  { during: 'the last attempt', handlerMs: 1000, maxRetries: 0 },
])(
  'neither retries nor dead-letters a record after a seek during $during',
  ({ handlerMs, maxRetries }) =>
    simulate(1, {}, async simulation => {
      const { process, client } = await setUp(simulation)
      const consumer = client.consumer(group)
      const calls: unknown[] = []
      void consumer.run(
        async ({ offset }) => {
          calls.push(offset)
          if (offset > 0) return
          await process.sleep(handlerMs)
          throw new Error('failed')
        },
        {
          retry: { maxRetries, backoffMs: hourMs, maxBackoffMs: hourMs },
          deadLetter: () => calls.push('dead letter'),
        },
      )
      await process.sleep(500)
      consumer.seek('t', 0, 2)
      await process.sleep(1000)
      expect(calls).toEqual([0, 2])
    }),
)

it('rejects without deadLetter if the last attempt seeks and throws', () =>
  simulate(1, {}, async simulation => {
    const { client } = await setUp(simulation)
    const consumer = client.consumer(group)
    const running = consumer.run(({ offset }) => {
      consumer.seek('t', 0, offset)
      throw new Error('failed')
    })
    await expect(running).rejects.toThrow('failed')
  }))

it.each([
  { record: 'a failed record', value: '0', options: {} },
  { record: 'an undecodable record', value: 'x', options: {} },
  { record: 'onInvalid', value: 'x', options: { onInvalid: { deadLetter: 'dead' } } },
])('stops retrying the dead letter of $record after a seek', ({ value, options }) =>
  simulate(1, {}, async simulation => {
    const { process, client } = await setUp(simulation, [value, '1'])
    const consumer = client.consumer({ ...group, ...options })
    await consumer.join()
    await process.sleep(100)
    const outage = simulation.outage(10_000)
    await process.sleep(100)
    let isHandled = false
    void consumer.run(
      ({ offset }) => {
        if (offset === 0) throw new Error('failed')
        isHandled = true
      },
      { deadLetter: 'dead' },
    )
    await process.sleep(3000)
    consumer.seek('t', 0, 1)
    await outage
    await process.sleep(20_000)
    expect(isHandled).toBe(true)
    const letters = client.read('dead', { from: 'beginning', until: 'end' })
    expect((await letters[Symbol.asyncIterator]().next()).done).toBe(true)
  }),
)

it('does not call onInvalid for the rest of a batch after a seek', () =>
  simulate(1, {}, async simulation => {
    const { process, client } = await setUp(simulation, ['x', 'x', '2'])
    const calls: number[] = []
    const consumer = client.consumer({
      ...group,
      onInvalid: ({ offset }) => {
        calls.push(offset)
        return process.sleep(1000)
      },
    })
    void consumer.run(({ offset }) => calls.push(offset))
    await process.sleep(500)
    consumer.seek('t', 0, 2)
    await process.sleep(3000)
    expect(calls).toEqual([0, 2])
  }))

it('commits a backward seek that was made while a commit was in flight', () =>
  simulate(1, {}, async simulation => {
    const { process, client } = await setUp(simulation)
    const consumer = client.consumer(group)
    void consumer.run(() => process.sleep(50))
    await process.sleep(500)
    process.stall(200)
    const committing = consumer.commit()
    await process.sleep(100)
    consumer.pause('t')
    consumer.seek('t', 0, 1)
    await committing
    expect((await client.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 3 }])
    await consumer.close()
    expect((await client.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 1 }])
  }))
