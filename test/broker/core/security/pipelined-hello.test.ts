// Requests pipelined after a hello wait for authentication, and are then served in order.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'

let broker: SecureBroker

beforeAll(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
})

afterAll(() => broker.close())

it.each([1, 31, 32, 33, 60, 64, 65, 80, 100, 150, 200, 240])('%i requests', async count => {
  const client = await RawClient.dial(broker.url)
  const replies = client.inOneWrite(() => [
    client.request('hello', { protocol: 1, client: 'hasty', auth: { token: broker.adminToken } }),
    ...Array.from({ length: count }, () => client.request('ping')),
  ])
  expect((await Promise.all(replies)).filter(reply => reply['error'] !== undefined)).toEqual([])
  expect(client.completed).toEqual(Array.from({ length: count + 1 }, (_, i) => i + 1))
  await client.close()
})
