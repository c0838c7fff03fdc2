// A server on the loopback address that speaks just enough of ZooKeeper's protocol to misbehave on purpose.

import { createServer, type Socket } from 'node:net'
import { JuteReader, JuteWriter } from '../../../wire/zookeeper/jute.ts'

export interface FakeRequest {
  readonly xid: number
  readonly type: number
  readonly body: JuteReader
}

export interface FakeClient {
  readonly socket: Socket
  /** From the client's connect request. */
  readonly zxid: bigint
  readonly sessionId: bigint
  answer(xid: number, error?: number, write?: (out: JuteWriter) => void): void
}

export interface FakeServerOptions {
  /** Called for every request except pings and session close, which are handled automatically. */
  readonly serve: (request: FakeRequest, client: FakeClient) => void
  /** Overrides the response to a connect request. */
  readonly onConnect?: (client: FakeClient) => void
  readonly sessionTimeoutMs?: number
}

export interface FakeServer {
  readonly host: string
  /** All clients that have sent a connect request. */
  readonly clients: readonly FakeClient[]
  /** The types of all requests except pings. */
  readonly types: readonly number[]
  close(): Promise<void>
}

export const operation = {
  exists: 3,
  get: 4,
  children: 8,
  ping: 11,
  multi: 14,
  auth: 100,
  close: -11,
}

/** Responses carry consecutive zxids, starting at 101. */
export async function startFakeServer(o: FakeServerOptions): Promise<FakeServer> {
  const clients: FakeClient[] = []
  const types: number[] = []
  const sockets = new Set<Socket>()
  let zxid = 100n
  const server = createServer(socket => {
    sockets.add(socket)
    socket.on('close', () => sockets.delete(socket))
    socket.on('error', () => {})
    let client: FakeClient | undefined
    onFrames(socket, body => {
      if (client === undefined) {
        body.int()
        const seen = body.long()
        body.int()
        client = {
          socket,
          zxid: seen,
          sessionId: body.long(),
          answer: (xid, error = 0, write) => {
            const out = new JuteWriter(64).int(xid).long(++zxid).int(error)
            write?.(out)
            socket.write(out.frame())
          },
        }
        clients.push(client)
        if (o.onConnect === undefined) acceptSession(client, o.sessionTimeoutMs)
        else o.onConnect(client)
        return
      }
      const request = { xid: body.int(), type: body.int(), body }
      if (request.type === operation.ping) return client.answer(request.xid)
      types.push(request.type)
      if (request.type === operation.close) {
        client.answer(request.xid)
        socket.end()
      } else o.serve(request, client)
    })
  })
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as { port: number }
  return {
    host: `127.0.0.1:${port}`,
    clients,
    types,
    close: () => {
      for (const socket of sockets) socket.destroy()
      return new Promise(resolve => server.close(() => resolve()))
    },
  }
}

/** Opens session 7, or resumes the client's session. */
export function acceptSession(
  { socket, sessionId }: FakeClient,
  timeoutMs = 10_000,
  isReadOnly = false,
): void {
  socket.write(
    new JuteWriter(64)
      .int(0)
      .int(timeoutMs)
      .long(timeoutMs === 0 ? 0n : sessionId || 7n)
      .buffer(new Uint8Array(16))
      .bool(isReadOnly)
      .frame(),
  )
}

export function writeStat(out: JuteWriter, version = 0): void {
  for (let i = 0; i < 4; i++) out.long(0n)
  out.int(version).int(0).int(0).long(0n).int(0).int(0).long(0n)
}

function onFrames(socket: Socket, received: (body: JuteReader) => void): void {
  let bytes = Buffer.alloc(0)
  socket.on('data', (chunk: Buffer) => {
    bytes = Buffer.concat([bytes, chunk])
    while (bytes.length >= 4 && bytes.length >= 4 + bytes.readInt32BE(0)) {
      const end = 4 + bytes.readInt32BE(0)
      received(new JuteReader(bytes.subarray(4, end)))
      bytes = bytes.subarray(end)
    }
  })
}
