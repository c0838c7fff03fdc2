import { expect, it } from 'vitest'
import { connectWriter } from '../../client/index.ts'
import { freePort } from '../harness/free-port.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker } = useMemoryBroker()

it('flushes its producers when it closes, and then creates no more', async () => {
  const client = await connectWriter(broker().url)
  expect(client.currentStatus.type).toBe('open')
  const sent = client.producer({ lingerMs: 3_600_000 }).send('t', { value: 'a' })
  await client.close()
  expect(await sent).toMatchObject({ offset: 0 })
  expect((await client.status().next()).value).toEqual({ type: 'closed' })
  expect(() => client.producer()).toThrow(
    expect.objectContaining({ code: 'CONNECTION_CLOSED', details: { outcome: 'not-written' } }),
  )
})

it('lets a later close shorten the timeout', async () => {
  const client = await connectWriter(`127.0.0.1:${await freePort()}`, { lazy: true })
  const sent = client
    .producer()
    .send('t', { value: 'a' })
    .catch((error: unknown) => error)
  await Promise.all([client.close({ timeoutMs: 3_600_000 }), client.close({ timeoutMs: 0 })])
  expect(await sent).toMatchObject({ code: 'CONNECTION_CLOSED' })
})
