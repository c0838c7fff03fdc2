// An absolute request target (RFC 9112, 3.2.2).

import { request } from 'node:http'
import { expect, it } from 'vitest'
import { useMemoryBroker } from '../../client/memory-broker.ts'

const { broker } = useMemoryBroker()

it.each([
  ['http://localhost/topics', 200],
  ['HTTP://127.0.0.1:1/ready?x=1', 200],
  ['http://localhost', 200],
  ['http://other.invalid/topics', 421],
])('%s gets %i, whatever the Host header', async (path, status) => {
  const options = { host: '127.0.0.1', port: broker().port, path, agent: false }
  const responded = new Promise((resolve, reject) =>
    request(options, response => resolve(response.resume().statusCode))
      .on('error', reject)
      .end(),
  )
  expect(await responded).toBe(status)
})
