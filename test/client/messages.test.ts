// Error messages: the missing permission, a wrong server at the address, and plurals.

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it } from 'vitest'
import { connect, LogloomError } from '../../client/index.ts'
import { pluralize } from '../../wire/text/plural.ts'
import { SecureBroker } from '../support/broker/core/security/secure-broker.ts'

it('a client without permissions is told what it needs, not just what the SDK requested first', async () => {
  const broker = await SecureBroker.start({ drainMs: 100 })
  const root = await broker.connect()
  await root.admin().createTopic('t')
  const { token } = await root.admin().createToken({ principal: 'User:alice' })
  const alice = await connect(broker.url, { token })
  const denied = {
    code: 'AUTHORIZATION_FAILED',
    message: 'User:alice may not describe topic t or use it',
    hint: expect.stringContaining('to produce, replace `describe` with `write`'),
  }
  const producer = alice.producer()
  await expect(producer.send('t', { value: 'a' })).rejects.toMatchObject(denied)
  await expect(alice.read('t').opened()).rejects.toMatchObject(denied)
  await expect(alice.admin().describeTopic('t')).rejects.toMatchObject(denied)
  await alice.close()
  await broker.close()
})

it.each([
  [200, /no Logloom broker at ws:.* HTTP 200 OK/],
  [404, /no Logloom broker at ws:.* HTTP 404/],
  // A proxy whose broker is down.
  [502, /: HTTP 502/],
])('a server that responds with %i is distinguished from a broker', async (status, message) => {
  const server = createServer()
  server.on('upgrade', (_, socket) => {
    const text = status === 200 ? 'OK' : 'No'
    socket.end(`HTTP/1.1 ${status} ${text}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n`)
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const url = `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
  const failure = await connect(url, { connectTimeoutMs: 300 }).catch((error: Error) => error)
  expect((failure as Error).message).toMatch(message)
  server.close()
})

it('an error serialized as JSON includes its message', () => {
  const error = new LogloomError('TIMEOUT', 'too late', { limit: 1 })
  expect(JSON.parse(JSON.stringify(error))).toMatchObject({
    name: 'LogloomError',
    code: 'TIMEOUT',
    message: 'too late',
    details: { limit: 1 },
  })
})

it('a count of one is singular', () => {
  const texts = [0, 1, 2].map(count => pluralize(count, 'partition'))
  expect(texts).toEqual(['0 partitions', '1 partition', '2 partitions'])
  expect(pluralize(1, 'copy', 'copies')).toBe('1 copy')
})
