// An undecodable record ends `consumer.run` when its own partition reaches it, whatever the other partitions do.

import { expect, it } from 'vitest'
import { type Simulation, simulate } from '../simulation.ts'

/** Runs a consumer of two topics, whose handler takes as many ms as the record's value. */
async function start(simulation: Simulation) {
  const process = simulation.spawn()
  const client = await process.connect()
  const topics = ['bad', 'other']
  for (const topic of topics) await client.admin().createTopic(topic)
  const consumer = client.consumer({
    groupId: 'g',
    topics,
    autoOffsetReset: 'earliest',
    as: 'json',
    maxBytes: 1 << 18,
  })
  const result = { bad: 0, other: 0, error: undefined as unknown }
  consumer
    .run(
      async ({ topic, value }) => {
        await process.sleep(Number(value))
        result[topic as 'bad' | 'other']++
      },
      { concurrency: 2 },
    )
    .catch((error: unknown) => {
      result.error = error
    })
  /** Writes records, and lets the consumer run for a second. */
  const write = async (topic: string, values: readonly string[]): Promise<void> => {
    await client.producer().sendBatch(values.map(value => ({ topic, value })))
    await process.sleep(1000)
  }
  return { process, consumer, result, write }
}

const backlog = Array.from({ length: 100 }, () => '100')

it.each(['paused', 'slow'])('a %s partition does not delay the decode error of another', state =>
  simulate(1, {}, async simulation => {
    const { consumer, result, write } = await start(simulation)
    await write('other', backlog)
    if (state === 'paused') consumer.pause('other')
    await write('bad', ['100', '100', 'x', '100'])
    expect(result).toMatchObject({ bad: 2, error: { details: { topic: 'bad', offset: 2 } } })
  }),
)

it.each(['paused', 'slow'])(
  'others continue until a %s partition reaches its decode error',
  state =>
    simulate(1, {}, async simulation => {
      const { process, consumer, result, write } = await start(simulation)
      await write('bad', [...backlog, 'x'])
      if (state === 'paused') consumer.pause('bad')
      // These exceed the shared window.
      await write(
        'bad',
        backlog.map(value => value.padEnd(10_000)),
      )
      await write('other', ['0', '0'])
      expect(result).toMatchObject({ other: 2, error: undefined })
      consumer.resume('bad')
      await process.sleep(10_000)
      expect(result).toMatchObject({ bad: 100, error: { details: { offset: 100 } } })
    }),
)

it('continues after a seek past an undecodable record that was not reached', () =>
  simulate(1, {}, async simulation => {
    const { process, consumer, result, write } = await start(simulation)
    await write('bad', ['1500', 'x', '0'])
    consumer.seek('bad', 0, 2)
    await process.sleep(1000)
    expect(result).toEqual({ bad: 2, other: 0, error: undefined })
  }))
