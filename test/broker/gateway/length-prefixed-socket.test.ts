// Request framing on a Kafka socket.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, Socket } from 'node:net'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { LengthPrefixedSocket } from '../../../broker/gateway/length-prefixed-socket.ts'
import { until } from '../../support/until.ts'

const server = createServer()

afterEach(() => {
  server.close()
})

async function pair(): Promise<{
  readonly client: Socket
  readonly messages: LengthPrefixedSocket
}> {
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [socket] = (await once(server, 'connection')) as [Socket]
  return { client, messages: new LengthPrefixedSocket(socket, 1 << 20) }
}

it('while paused, the requests after the current one wait and are delivered in order later', async () => {
  const { client, messages } = await pair()
  const count = 2000
  const numbers = Array.from({ length: count }, (_, i) => i)
  const taken: number[] = []
  const received: number[] = []
  messages.watchBytes(bytes => received.push(bytes))
  messages.onMessage = bytes => {
    taken.push(Buffer.from(bytes).readInt32BE())
    if (taken.length % 500 === 0) messages.pause()
  }
  const requests = numbers.map(i => {
    const request = Buffer.alloc(8)
    request.writeInt32BE(4)
    request.writeInt32BE(i, 4)
    return request
  })
  client.end(Buffer.concat(requests))
  for (let wanted = 500; wanted <= count; wanted += 500) {
    await until(() => taken.length >= wanted)
    await new Promise(resolve => setImmediate(resolve))
    expect(taken).toEqual(numbers.slice(0, wanted))
    messages.resume()
  }
  await until(() => received.reduce((sum, bytes) => sum + bytes, 0) === 8 * count)
  client.destroy()
  messages.terminate()
})

it.each([
  { size: 1_000_000, chunkBytes: 65_536, buffers: [1_000_000] },
  { size: 100_000, chunkBytes: 65_536, buffers: [100_000] },
  { size: 100_000, chunkBytes: 1000, buffers: [16 << 10, 100_000] },
  { size: 1_000_000, chunkBytes: 1000, buffers: [16 << 10, 256 << 10, 1_000_000] },
  { size: 4_000_000, chunkBytes: 65_536, buffers: [3 << 20, 4_000_000] },
])(
  'a request of $size bytes in chunks of $chunkBytes gets the buffers $buffers',
  ({ size, chunkBytes, buffers }) => {
    const stream = new Socket()
    const messages = new LengthPrefixedSocket(stream, 4 << 20)
    onTestFinished(() => messages.terminate())
    const request = Buffer.alloc(4 + size, 'logloom')
    request.writeInt32BE(size)
    const received: boolean[] = []
    messages.onMessage = bytes => received.push(request.subarray(4).equals(bytes))
    const allocate = vi.spyOn(Buffer, 'allocUnsafeSlow')
    onTestFinished(() => allocate.mockRestore())
    const both = Buffer.concat([request, request])
    stream.emit('data', both.subarray(0, 10))
    // The declared length alone allocates nothing.
    expect(allocate).not.toHaveBeenCalled()
    for (let at = 10; at < both.length; at += chunkBytes)
      stream.emit('data', both.subarray(at, at + chunkBytes))
    expect(received).toEqual([true, true])
    expect(allocate.mock.calls.flat()).toEqual([...buffers, ...buffers])
  },
)

it('a half-closed client can still get responses', async () => {
  const { client, messages } = await pair()
  const atEnd = new Promise<void>(resolve => {
    messages.onEnd = resolve
  })
  client.end()
  await atEnd
  messages.send(Buffer.from('answer'))
  const [answer] = (await once(client, 'data')) as [Buffer]
  expect(answer.toString()).toBe('answer')
  messages.close()
  await once(client, 'close')
})
