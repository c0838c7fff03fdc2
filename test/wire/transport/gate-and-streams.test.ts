// The gate on real TCP and TLS sockets. Thousands of frames are parsed across event loop iterations, the end of the
// stream comes last, and a reset closes the connection immediately.

import { once } from 'node:events'
import { createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { afterEach, describe, expect, it } from 'vitest'
import { framesPerSlice } from '../../../wire/transport/frame-gate.ts'
import { createSocketServer, type ServerSocket } from '../../../wire/transport/server.ts'
import { TestCa } from '../../support/broker/core/security/certificates.ts'
import { webSocketFrame } from '../../support/raw-socket.ts'

const authority = new TestCa()
const upgrade = [
  'GET / HTTP/1.1',
  'Host: localhost',
  'Upgrade: websocket',
  'Connection: Upgrade',
  'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==',
  'Sec-WebSocket-Version: 13',
  '\r\n',
].join('\r\n')
const pong = webSocketFrame(new Uint8Array(), { opcode: 10 })
const pongs = (times: number): Buffer => Buffer.concat(Array.from({ length: times }, () => pong))

let stop: (() => Promise<void>) | undefined
afterEach(async () => {
  await stop?.()
  stop = undefined
})

/** Starts a server that passes its sockets to `attach`, and connects a client that has sent no frames yet. */
async function open(kind: string, attach: (socket: ServerSocket) => void): Promise<Socket> {
  const issued = authority.issue({ names: ['localhost'] })
  const http = kind === 'TLS' ? createTlsServer(issued) : createServer()
  const sockets: ServerSocket[] = []
  const socketServer = createSocketServer({
    frameBytesMax: 1000,
    verify: () => ({ ok: true }),
    onSocket: socket => {
      sockets.push(socket)
      attach(socket)
    },
  })
  http.on('upgrade', (request, socket, head: Buffer) =>
    socketServer.handleUpgrade(request, socket, head),
  )
  http.listen(0, '127.0.0.1')
  await once(http, 'listening')
  const { port } = http.address() as AddressInfo
  const client =
    kind === 'TLS'
      ? connectTls({ port, host: '127.0.0.1', servername: 'localhost', ca: authority.cert })
      : connect(port, '127.0.0.1')
  client.on('error', () => {})
  client.resume()
  stop = async () => {
    client.destroy()
    for (const socket of sockets) socket.terminate()
    socketServer.close()
    http.close()
    await once(http, 'close')
  }
  await once(client, kind === 'TLS' ? 'secureConnect' : 'connect')
  return client
}

interface Observed {
  /** The most frames received in one event loop iteration. */
  framesPerIterationMax: number
  frames: number
  /** The number of frames received before the close. */
  readonly closed: Promise<number>
}

/** Lets one slice through per event loop iteration. */
function readOneSlicePerIteration(socket: ServerSocket): Observed {
  let inIteration = 0
  const observed: Observed = {
    framesPerIterationMax: 0,
    frames: 0,
    closed: new Promise(resolve => {
      socket.onClose = () => resolve(observed.frames)
    }),
  }
  socket.onPong = () => {
    observed.frames++
    observed.framesPerIterationMax = Math.max(observed.framesPerIterationMax, ++inIteration)
  }
  socket.watchBytes(() => {
    socket.pause()
    setImmediate(() => {
      inIteration = 0
      socket.resume()
    })
  })
  return observed
}

describe.each(['TCP', 'TLS'])('frames over %s directly followed by the end of the stream', kind => {
  it.each([1, framesPerSlice, framesPerSlice + 1, 20_000])(
    'are all parsed (%i) in slices before the end is reported',
    async count => {
      let observed: Observed | undefined
      const client = await open(kind, socket => {
        observed = readOneSlicePerIteration(socket)
      })
      client.end(Buffer.concat([Buffer.from(upgrade), pongs(count)]))
      await expect.poll(() => observed).toBeDefined()
      expect(await observed?.closed).toBe(count)
      expect(observed?.framesPerIterationMax).toBeLessThanOrEqual(framesPerSlice)
    },
  )

  it('wait while the socket is paused, as does the end', async () => {
    const count = 3000
    let frames = 0
    let closedAt: number | undefined
    let server: ServerSocket | undefined
    const client = await open(kind, socket => {
      server = socket
      socket.onClose = () => {
        closedAt = frames
      }
      socket.onPong = () => {
        if (frames++ === 0) socket.pause()
      }
    })
    client.end(Buffer.concat([Buffer.from(upgrade), pongs(count)]))
    await expect.poll(() => frames).toBeGreaterThan(0)
    // By then, in-flight data has either arrived or is buffered in the paused stream.
    for (let rounds = 0; rounds < 50; rounds++) await new Promise(setImmediate)
    expect(frames).toBeLessThanOrEqual(framesPerSlice)
    expect(closedAt).toBeUndefined()
    server?.resume()
    await expect.poll(() => closedAt).toBe(count)
  })
})

describe.each(['TCP', 'TLS'])('a connection over %s', kind => {
  it('that ends while paused closes immediately without parsing its last data', async () => {
    let frames = 0
    let isClosed = false
    let server: ServerSocket | undefined
    const client = await open(kind, socket => {
      server = socket
      socket.onClose = () => {
        isClosed = true
      }
      socket.onPong = () => {
        if (frames++ === 0) socket.pause()
      }
    })
    client.write(Buffer.concat([Buffer.from(upgrade), pongs(20_000)]))
    await expect.poll(() => frames).toBeGreaterThan(0)
    const before = frames
    server?.terminate()
    await expect.poll(() => isClosed).toBe(true)
    expect(frames).toBe(before)
  })
})
