import { expect, it } from 'vitest'
import { simulate } from './simulation.ts'

it('a non-atomic sendBatch rejects with the outcome of each record', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const producer = (await process.connect({ deliveryTimeoutMs: 2000 })).producer()
    const [valid, large] = [
      { topic: 't', value: 'v' },
      { topic: 't', value: 'v'.repeat(3 << 20) },
    ]
    await expect(producer.sendBatch([{ topic: 'a b', value: 'v' }, valid])).rejects.toMatchObject({
      code: 'INVALID_TOPIC_NAME',
      details: { written: [1], notWritten: [0], unknown: [] },
    })
    const { signal } = new AbortController()
    await expect(producer.sendBatch([valid, large, valid], { signal })).rejects.toMatchObject({
      code: 'MESSAGE_TOO_LARGE',
      details: { written: [0, 2], notWritten: [1], unknown: [] },
    })
    process.stall(10_000)
    await expect(producer.sendBatch([{ topic: 'a b', value: 'v' }, valid])).rejects.toMatchObject({
      retriable: false,
      details: { written: [], notWritten: [0], unknown: [1] },
    })
  }))
