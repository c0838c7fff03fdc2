// An Idempotency-Key deduplicates exactly the request that it was used for, across restarts and power failures.

import { expect, it } from 'vitest'
import { cutPower, storedBroker } from '../../support/broker/data-copies.ts'
import { postWithKey } from './post-with-key.ts'

it('is rejected for another topic, even after a restart', async () => {
  const first = await storedBroker()
  expect([await postWithKey(first, 'a'), await postWithKey(first, 'b')]).toEqual([200, 422])
  await first.close()
  const second = await storedBroker({ data: first.data })
  expect([await postWithKey(second, 'a'), await postWithKey(second, 'b')]).toEqual([
    'replayed',
    422,
  ])
})

it('survives several power failures', async () => {
  let broker = await storedBroker()
  for (const key of ['one', 'two']) {
    expect(await postWithKey(broker, 'a', key)).toBe(200)
    broker = await storedBroker({ data: await cutPower(broker) })
  }
  for (const key of ['one', 'two']) expect(await postWithKey(broker, 'a', key)).toBe('replayed')
})

it('works after the marker topic was deleted', async () => {
  const broker = await storedBroker({ loglet: 'memory' })
  await postWithKey(broker, 'a')
  await fetch(`http://127.0.0.1:${broker.port}/topics/__idempotency`, { method: 'DELETE' })
  const keys = Array.from({ length: 40 }, (_, i) => `key ${i}`)
  for (const outcome of [200, 'replayed'])
    for (const key of keys) expect(await postWithKey(broker, 'a', key)).toBe(outcome)
})
