// The WebSocket layer of three protocols: Logloom's own, CloudEvents and the peer protocol.

import { type Frame, packFrame, unpackFrame } from '../../../../wire/frames/frame.ts'
import { webSocketFrame } from '../../../support/raw-socket.ts'
import {
  type Connection,
  type Decoder,
  errorOutcome,
  keptBytesMax,
  type Outcome,
  served,
} from '../connection.ts'
import { expandNesting } from '../shapes.ts'
import { readHttpResponse } from './http-response.ts'

const opcodes = { text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const
const messageTooBig = 1009

export function upgradeRequest(path: string, headers: readonly string[] = []): string {
  const lines = [
    `GET ${path} HTTP/1.1`,
    'host: 127.0.0.1',
    'connection: upgrade',
    'upgrade: websocket',
    'sec-websocket-version: 13',
    `sec-websocket-key: ${Buffer.alloc(16).toString('base64')}`,
    ...headers,
  ]
  return `${lines.join('\r\n')}\r\n\r\n`
}

export function encodeMessage(frame: Frame): Buffer {
  return webSocketFrame(expandNesting(packFrame(frame), 'msgpack'))
}

/** The response to the upgrade is the first outcome. Pushes are skipped, except for those of the peer handshake. */
export function* decodeWebSocket(connection: Connection): Decoder {
  const upgrade = yield* readHttpResponse()
  if (upgrade.kind !== 'served') return connection.end(upgrade)
  connection.settle(upgrade)
  for (;;) {
    const [first = 0, second = 0] = yield 2
    let length = second & 0x7f
    if (length === 126) length = (yield 2).readUInt16BE()
    else if (length === 127) length = (yield 8).readUIntBE(2, 6)
    const payload = yield length
    const opcode = first & 0x0f
    if (opcode === opcodes.close) return connection.end(closeOutcome(payload))
    if (opcode === opcodes.ping) connection.write(webSocketFrame(payload, { opcode: opcodes.pong }))
    const outcome = opcode === opcodes.binary ? responseOutcome(payload) : undefined
    if (outcome !== undefined) connection.settle(outcome)
  }
}

function closeOutcome(payload: Buffer): Outcome {
  const code = payload.length < 2 ? 0 : payload.readUInt16BE()
  const reason = code === messageTooBig ? 'message too big' : payload.toString('utf8', 2)
  return { kind: 'rejected', text: `close code ${code}: ${reason}` }
}

function responseOutcome(payload: Buffer): Outcome | undefined {
  if (payload.length === keptBytesMax) {
    const start = payload.toString('latin1', 0, 200)
    if (/^.{1,3}\xa2op/s.test(start)) return undefined
    const code = /\xa5error.{1,3}\xa4code.([A-Z_]+)/s.exec(start)?.[1]
    return code === undefined ? served : errorOutcome({ code, message: start })
  }
  const frame = unpackFrame(payload, { elementsMax: keptBytesMax })
  if (typeof frame.op === 'string' && !frame.op.startsWith('peer-')) return undefined
  return frame.error === undefined ? { ...served, body: payload } : errorOutcome(frame.error)
}
