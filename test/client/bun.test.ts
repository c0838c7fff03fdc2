// Bun replaces the package ws with its own implementation, in which the response of the event `upgrade` has no socket.

import { expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { startBroker } from '../../broker/index.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { client } = useMemoryBroker()

it('does not start a broker', async () => {
  process.versions['bun'] = '1.5.0'
  const starting = startBroker({ loglet: 'memory', port: 0 })
  delete process.versions['bun']
  await expect(starting).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: 'the broker cannot run in Bun 1.5.0: it needs Node',
  })
})

it('connects and writes without access to the socket', async () => {
  const { emit } = Object.getPrototypeOf(WebSocket.prototype) as { emit: WebSocket['emit'] }
  const spy = vi.spyOn(WebSocket.prototype, 'emit').mockImplementation(function (
    this: WebSocket,
    name,
    ...rest
  ) {
    return emit.call(this, name, ...(name === 'upgrade' ? [{ socket: null }] : rest))
  })
  onTestFinished(() => spy.mockRestore())
  expect(await (await client()).producer().send('t', { value: 'a' })).toMatchObject({ offset: 0 })
})
