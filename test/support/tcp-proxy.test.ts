// The faults of the proxy that other tests rely on. If one had no effect, those tests could pass without meeting it.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import { TcpProxy, type TcpProxyOptions } from './tcp-proxy.ts'
import { until } from './until.ts'

interface Endpoint {
  readonly socket: Socket
  received: string
}

let targetPort: number
/** The target's side of each connection. */
let accepted: Endpoint[]

beforeEach(async () => {
  accepted = []
  const server = createServer(socket => accepted.push(record(socket)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  targetPort = (server.address() as AddressInfo).port
  onTestFinished(() => void server.close())
})

function record(socket: Socket): Endpoint {
  const endpoint = { socket, received: '' }
  socket.on('data', chunk => (endpoint.received += String(chunk))).on('error', () => {})
  onTestFinished(() => void socket.destroy())
  return endpoint
}

async function start(options?: TcpProxyOptions): Promise<TcpProxy> {
  const proxy = await TcpProxy.start(targetPort, options)
  onTestFinished(() => proxy.close())
  return proxy
}

async function open(proxy: TcpProxy): Promise<{ client: Endpoint; target: Endpoint }> {
  const index = accepted.length
  const client = record(connect(proxy.port, '127.0.0.1'))
  await until(() => accepted.length > index)
  return { client, target: accepted[index] as Endpoint }
}

/** By the end of these round trips through another proxy, earlier data and closes would have arrived. */
async function settle(): Promise<void> {
  const { client, target } = await open(await start())
  for (const { socket } of [client, target]) socket.write('x')
  await until(() => client.received + target.received === 'xx')
}

it('forwards both directions and a close, and counts', async () => {
  const proxy = await start()
  const { client, target } = await open(proxy)
  client.socket.write('ping')
  await until(() => target.received === 'ping')
  target.socket.end('pong')
  await until(() => client.socket.closed && proxy.connections.size === 0)
  expect(client.received).toBe('pong')
  expect(proxy).toMatchObject({ accepted: 1, refused: 0, bytes: 8 })
})

it('closes current and new connections while it is cut', async () => {
  const proxy = await start()
  const { client, target } = await open(proxy)
  proxy.cut()
  const late = record(connect(proxy.port, '127.0.0.1'))
  await until(() => [client, target, late].every(({ socket }) => socket.closed))
  proxy.restore()
  await open(proxy)
  expect(proxy).toMatchObject({ accepted: 2, refused: 1 })
})

it.each([
  { outage: 'freeze', bytes: 0 },
  { outage: 'blackhole', bytes: 4 },
] as const)('forwards nothing after $outage, and reads $bytes bytes', async ({ outage, bytes }) => {
  const proxy = await start()
  const current = await open(proxy)
  proxy[outage]()
  const endpoints = [current, await open(proxy)].flatMap(({ client, target }) => [client, target])
  for (const { socket } of endpoints) socket.write('x')
  await settle()
  expect(proxy.bytes).toBe(bytes)
  expect(endpoints.filter(({ socket }) => socket.closed)).toEqual([])
  proxy.restore()
  await until(() => endpoints.every(({ socket }) => socket.closed))
  expect(endpoints.map(({ received }) => received).join('')).toBe('')
})

it('hides a close in a black hole', async () => {
  const proxy = await start()
  const { client, target } = await open(proxy)
  proxy.blackhole()
  client.socket.destroy()
  await settle()
  expect(target.socket.readableEnded).toBe(false)
})

it('drops only the responses of current connections', async () => {
  const proxy = await start()
  const current = await open(proxy)
  proxy.dropResponses()
  const later = await open(proxy)
  for (const { socket } of [current.client, current.target, later.target]) socket.write('x')
  await until(() => proxy.bytes === 3 && current.target.received + later.client.received === 'xx')
  expect(current.client.received).toBe('')
})

it.each<[string, (proxy: TcpProxy) => void]>([
  ['a delay', proxy => proxy.delay(100)],
  [
    'a rate limit',
    ({ connections }) => connections.forEach(each => void (each.requests.bytesPerMs = 60)),
  ],
])('delivers everything later with %s', async (_, slowDown) => {
  const proxy = await start()
  const { client, target } = await open(proxy)
  slowDown(proxy)
  const [text, startMs] = ['0123456789'.repeat(600), performance.now()]
  client.socket.write(text)
  await until(() => target.received === text)
  expect(performance.now() - startMs).toBeGreaterThan(80)
})

it.each([true, false])(
  'with backpressure: %s, loses nothing for a slow receiver',
  async backpressure => {
    const proxy = await start({ backpressure })
    const { client, target } = await open(proxy)
    const [connection] = proxy.connections
    // More than the kernel's buffers hold.
    const bytes = 32 << 20
    target.socket.pause()
    client.socket.write(Buffer.alloc(bytes))
    await until(() => (backpressure ? connection?.requests.from.isPaused() : proxy.bytes === bytes))
    target.socket.resume()
    await until(() => target.received.length === bytes)
  },
)

it('delivers exactly the bytes before a cut, counting both directions', async () => {
  const proxy = await TcpProxy.startCutting(targetPort, () => 6)
  onTestFinished(() => proxy.close())
  const { client, target } = await open(proxy)
  client.socket.write('ping')
  await until(() => target.received === 'ping')
  target.socket.write('pong')
  await until(() => client.socket.closed && target.socket.closed)
  expect([client.received, proxy.cuts]).toEqual(['po', 1])
})
