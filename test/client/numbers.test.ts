// Numeric options and start positions, in the forms that users write.

import { expect, it } from 'vitest'
import { useMemoryBroker } from './memory-broker.ts'

const { client } = useMemoryBroker()
const refused = { code: 'INVALID_REQUEST', message: expect.stringContaining('not NaN') as string }

it.each([
  { concurrency: Number.NaN },
  { retry: { attempts: Number.NaN } },
  { retry: { attempts: 1, backoffMs: Number.NaN } },
  { retry: { attempts: 1, maxBackoffMs: Number.NaN } },
])('a non-numeric option is rejected before anything runs: %o', async options => {
  const one = await client()
  const consumer = one.consumer({ groupId: 'g', topics: 't' })
  await expect(consumer.run(() => {}, options)).rejects.toMatchObject(refused)
  const queue = one.queue({ group: 'q', topics: 't' })
  const { attempts: _, ...retry } = options.retry ?? {}
  if (options.retry === undefined || Object.keys(retry).length > 0)
    await expect(queue.run(() => {}, { ...options, retry })).rejects.toMatchObject(refused)
  // Neither has been consumed.
  await consumer.join()
  expect(queue.held).toBe(0)
})

it.each([0, -1, 0.5, 2.5, Number.POSITIVE_INFINITY])(
  'a concurrency of %s is clamped to an integer ≥ 1',
  async concurrency => {
    const one = await client()
    await one.producer().send('t', { value: 'a' })
    const consumer = one.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    const queue = one.queue({ group: 'q', topics: 't', autoOffsetReset: 'earliest' })
    const seen: string[] = []
    const handler = (record: { readonly value: string | null }): void => {
      seen.push(String(record.value))
      if (seen.length === 2) for (const each of [consumer, queue]) void each.close()
    }
    await Promise.all([consumer.run(handler, { concurrency }), queue.run(handler, { concurrency })])
    expect(seen).toEqual(['a', 'a'])
  },
)

it('a non-numeric timeout is rejected by close and by admin calls', async () => {
  const one = await client()
  const timeoutMs = Number.NaN
  const producer = one.producer({ lingerMs: 20 })
  const sent = producer.send('t', { value: 'a' })
  expect(() => producer.close({ timeoutMs })).toThrow(expect.objectContaining(refused))
  await sent
  await expect(one.admin().createTopic('u', { timeoutMs })).rejects.toMatchObject(refused)
})

it('start positions accept the same aliases everywhere, and dates', async () => {
  const one = await client()
  const admin = one.admin()
  const { timestamp } = await one.producer().send('t', { value: 'a' })
  const positions = [
    ['beginning', 0],
    ['earliest', 0],
    ['end', 1],
    ['latest', 1],
    [new Date(timestamp - 60_000), 0],
    [{ timestamp: new Date(timestamp + 60_000) }, 1],
  ] as const
  for (const [place, offset] of positions) {
    expect(await admin.listOffsets('t', place)).toEqual([{ partition: 0, offset }])
    const reader = one.read('t', { from: place })
    expect(await reader.opened()).toMatchObject([{ next: offset }])
    await reader.close()
    const { offsets } = await admin.resetOffsets('g', { to: place, topics: ['t'] })
    expect(offsets).toMatchObject([{ to: offset }])
  }
  const wrong = new Date(Number.NaN)
  expect(() => one.read('t', { from: wrong })).toThrow('from: the date is invalid')
})
