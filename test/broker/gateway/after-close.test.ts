// After the broker has closed a connection, for any reason, it parses nothing from the client but the close frame.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { WebSocket } from 'ws'
import { eventSubprotocol } from '../../../broker/gateway/cloud-events/event-request.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { RawSocket, webSocketFrame } from '../../support/raw-socket.ts'

let broker: RunningBroker
let port = 0
const emit = vi.spyOn(WebSocket.prototype, 'emit')
const seen = (event: string): number => emit.mock.calls.filter(([name]) => name === event).length

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, drainMs: 5000 })
  port = Number(new URL(broker.url).port)
})

afterEach(async () => {
  await broker.close()
})

const pong = webSocketFrame(new Uint8Array(), { opcode: 10 })
const pongs = Buffer.concat(Array.from({ length: 20_000 }, () => pong))
const closeFrame = webSocketFrame(Buffer.from([3, 232]), { opcode: 8 })

/** Waits for the broker to close, then sends many frames and the close frame. */
async function flood(raw: RawSocket): Promise<void> {
  expect(await raw.until(() => raw.isRejected)).toBe(true)
  expect(raw.isClosed).toBe(false)
  emit.mockClear()
  raw.write(pongs)
  raw.write(closeFrame)
  expect(await raw.ends()).toBe(true)
  await expect.poll(() => seen('close')).toBeGreaterThan(0)
  expect(emit.mock.calls.find(([name]) => name === 'close')?.[1]).toBe(1000)
  expect(seen('pong')).toBe(0)
}

it('a client that received goaway', async () => {
  const raw = await RawSocket.afterHandshake(port)
  const stopped = broker.close()
  await flood(raw)
  await stopped
})

it('a CloudEvents client that sent a message', async () => {
  const raw = await RawSocket.upgrade(
    port,
    `Sec-WebSocket-Protocol: ${eventSubprotocol}\r\n`,
    '/topics/none/events',
  )
  raw.frame(Buffer.from('a message'), { opcode: 1 })
  await flood(raw)
})
