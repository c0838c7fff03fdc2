// The broker stops reading a connection while its hello is being authenticated, even across time slices, and resumes
// automatically afterward.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { isSliceOver } from '../../../../broker/core/load/request-scheduler.ts'
import { Authenticator } from '../../../../broker/core/security/authenticator.ts'
import { Connection } from '../../../../broker/gateway/connection.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'

let broker: SecureBroker
/** Lets authentication finish. */
let release: () => void
let requested: Promise<void>

beforeEach(async () => {
  broker = await SecureBroker.start({ drainMs: 100 })
  // Otherwise the sweep would resume a stuck connection after half a second and hide the bug.
  vi.spyOn(Connection.prototype, 'checkOutput').mockImplementation(() => {})
  requested = new Promise(isRequested => {
    const spy = vi.spyOn(Authenticator.prototype, 'authenticate')
    spy.mockImplementation(async function (this: Authenticator, ...args) {
      while (!isSliceOver());
      const released = new Promise<void>(resolve => {
        release = resolve
      })
      isRequested()
      await released
      spy.mockRestore()
      return this.authenticate(...args)
    })
  })
})

afterEach(async () => {
  vi.restoreAllMocks()
  await broker.close()
})

const rounds = async (): Promise<void> => {
  for (let i = 0; i < 50; i++) await new Promise(setImmediate)
}

const hello = (): Record<string, unknown> => ({
  protocol: 1,
  client: 'hasty',
  auth: { token: broker.adminToken },
})

it('excess data sent in small pieces stays in the socket', async () => {
  const client = await RawClient.dial(broker.url)
  const replies = [client.request('hello', hello())]
  await requested
  await rounds()
  for (let piece = 0; piece < 20; piece++) {
    replies.push(
      ...client.inOneWrite(() => Array.from({ length: 10 }, () => client.request('ping'))),
    )
    await rounds()
  }
  release()
  expect((await Promise.all(replies)).filter(reply => reply['error'] !== undefined)).toEqual([])
  expect(client.completed).toEqual(Array.from({ length: 201 }, (_, i) => i + 1))
  await client.close()
})

it('reading resumes after authentication without any other event', async () => {
  const client = await RawClient.dial(broker.url)
  const handshake = client.request('hello', hello())
  await requested
  await rounds()
  release()
  expect((await handshake)['error']).toBeUndefined()
  await rounds()
  expect((await client.request('ping'))['error']).toBeUndefined()
  await client.close()
})
