// Browsers withhold parts of `crypto` from pages loaded over plain http.

import { afterEach, expect, it, vi } from 'vitest'
import { ce } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client } = useMemoryBroker()
afterEach(() => vi.unstubAllGlobals())

it('consumers, queues and CloudEvents work without the APIs that need a secure context', async () => {
  const real = globalThis.crypto
  const one = await client()
  await one.admin().createTopic('t')
  vi.stubGlobal('crypto', {
    getRandomValues: (bytes: Uint8Array<ArrayBuffer>) => real.getRandomValues(bytes),
  })
  const made = ce('made', '/shop', 1)
  const [, [, id]] = made.headers as readonly (readonly [string, string])[] as [
    never,
    [string, string],
  ]
  expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/)
  await one.producer().send('t', made)
  const o = { topics: 't', autoOffsetReset: 'earliest' } as const
  for await (const record of one.consumer({ groupId: 'g', ...o })) {
    expect(record.value).toBe('1')
    break
  }
  for await (const record of one.queue({ group: 'q', ...o })) {
    await record.ack()
    break
  }
})
