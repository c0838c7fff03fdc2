// A seek meets retries, dead letters and commits that are in flight.

import { expect, it } from 'vitest'
import { type Simulation, simulate } from '../simulation.ts'

const group = { groupId: 'g', topics: 't', autoOffsetReset: 'earliest', as: 'json' } as const

async function setUp(simulation: Simulation) {
  const process = simulation.spawn()
  const client = await process.connect({ requestTimeoutMs: 1000, deliveryTimeoutMs: 1000 })
  await client.producer().sendBatch(['0', '1', '2'].map(value => ({ topic: 't', value })))
  return { process, client }
}

it.each([
  { during: 'a backoff', handlerMs: 0, maxRetries: 5 },
  { during: 'the first attempt', handlerMs: 1000, maxRetries: 5 },
  { during: 'the last attempt', handlerMs: 1000, maxRetries: 0 },
])(
  'still retries and dead-letters a record after a seek during $during',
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
          retry: { maxRetries, backoffMs: 2000, maxBackoffMs: 2000 },
          deadLetter: () => calls.push('dead letter'),
        },
      )
      await process.sleep(500)
      consumer.seek('t', 0, 2)
      await process.sleep(20_000)
      expect(calls).toEqual([...Array(maxRetries + 1).fill(0), 'dead letter', 2])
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
