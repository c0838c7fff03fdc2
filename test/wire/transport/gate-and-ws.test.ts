// ws emits the same events in the same order with and without the gate, for any frames, chunking and pauses.

import type { IncomingMessage } from 'node:http'
import { Duplex } from 'node:stream'
import { array, assert, boolean, constantFrom, integer, oneof, property, record } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { WebSocketServer } from 'ws'
import { createSocketServer } from '../../../wire/transport/server.ts'
import { webSocketFrame } from '../../support/raw-socket.ts'

const frameBytesMax = 100_000
/** The same limits as in server.ts; the ws typings lack them. */
const limits = { maxFragments: 1024, maxBufferedChunks: 16_384 }
const request = {
  method: 'GET',
  headers: {
    upgrade: 'websocket',
    connection: 'upgrade',
    'sec-websocket-key': 'AAAAAAAAAAAAAAAAAAAAAA==',
    'sec-websocket-version': '13',
  },
  socket: {},
} as unknown as IncomingMessage

/** A frame, optionally repeated. */
interface FrameSpec {
  readonly opcode: number
  readonly bytes: number
  readonly fin: boolean
  readonly reserved: number
  readonly masked: boolean
  readonly times: number
}

const usual = record<FrameSpec>({
  opcode: constantFrom(2, 2, 2, 9, 10),
  bytes: constantFrom(0, 1, 20, 125),
  fin: constantFrom(true),
  reserved: constantFrom(0),
  masked: constantFrom(true),
  times: constantFrom(1, 1, 3, 300),
})
const large = record<FrameSpec>({
  opcode: constantFrom(2),
  bytes: constantFrom(126, 20_000, 65_535, 65_536, 99_999),
  fin: constantFrom(true),
  reserved: constantFrom(0),
  masked: constantFrom(true),
  times: constantFrom(1, 2),
})
/** Fragments, text frames, close frames and protocol violations. */
const odd = record<FrameSpec>({
  opcode: constantFrom(0, 0, 1, 2, 3, 8, 9, 11),
  bytes: constantFrom(0, 1, 2, 5, 126, 100_001),
  fin: boolean(),
  reserved: constantFrom(0, 0, 0, 4),
  masked: constantFrom(true, true, true, false),
  times: constantFrom(1, 1, 2),
})
const frames = array(
  oneof(
    { weight: 6, arbitrary: usual },
    { weight: 2, arbitrary: large },
    { weight: 1, arbitrary: odd },
  ),
  { maxLength: 12 },
)
/** Chunk lengths, used cyclically. */
const cuts = array(oneof(integer({ min: 1, max: 600 }), integer({ min: 1, max: 65_536 })), {
  minLength: 1,
  maxLength: 12,
})
/** Whether to pause at each event, used cyclically. */
const stops = array(boolean(), { minLength: 1, maxLength: 7 })

function bytesOf(list: readonly FrameSpec[]): Buffer {
  let seed = 1
  return Buffer.concat(
    list.flatMap(({ opcode, bytes, times, ...shape }) =>
      // ws disconnects a peer with too many pending pongs.
      Array.from({ length: opcode === 9 ? Math.min(times, 3) : times }, () => {
        const code = opcode === 8 && bytes >= 2 ? [3, 232] : []
        const payload = Buffer.alloc(bytes, 97 + (seed++ % 26))
        payload.set(code.slice(0, bytes))
        return webSocketFrame(payload, { opcode, ...shape })
      }),
    ),
  )
}

interface Observed {
  readonly record: (event: string) => void
  readonly pause: () => void
  readonly resume: () => void
}

/**
 * Writes the bytes and ends the stream, either immediately or once all are read. Resolves with the events when the
 * socket closes.
 */
async function observe(
  bytes: Buffer,
  lengths: readonly number[],
  pauses: readonly boolean[],
  isHasty: boolean,
  attach: (
    stream: Duplex,
    head: Buffer,
    record: (event: string) => void,
  ) => Pick<Observed, 'pause' | 'resume'>,
): Promise<readonly string[]> {
  const observed: string[] = []
  const stream = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() })
  stream.on('error', () => {})
  let events = 0
  const first = lengths[0] as number
  const closed = new Promise<void>(resolve => {
    const socket = attach(stream, bytes.subarray(0, first), event => {
      observed.push(event)
      if (event.startsWith('close')) resolve()
      else if (pauses[events++ % pauses.length] === true) {
        socket.pause()
        setImmediate(() => socket.resume())
      }
    })
  })
  for (let at = first, i = 1; at < bytes.length; i++) {
    const end = at + (lengths[i % lengths.length] as number)
    stream.push(bytes.subarray(at, end))
    at = end
    if (i % 3 === 0) await new Promise(resolve => setImmediate(resolve))
  }
  for (let calm = isHasty ? 8 : 0; calm < 8 && !stream.destroyed; calm++) {
    if (stream.readableLength > 0 || stream.isPaused()) calm = 0
    await new Promise(resolve => setImmediate(resolve))
  }
  stream.push(null)
  await closed
  return observed
}

const short = (data: Uint8Array): string => `${data.length} ${data[0] ?? ''}`

function ungated(
  stream: Duplex,
  head: Buffer,
  record: (event: string) => void,
): Pick<Observed, 'pause' | 'resume'> {
  let found: Pick<Observed, 'pause' | 'resume'> | undefined
  const server = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    maxPayload: frameBytesMax,
    clientTracking: false,
    ...limits,
  })
  server.handleUpgrade(request, stream, head, ws => {
    found = ws
    ws.binaryType = 'nodebuffer'
    ws.on('message', (data, isBinary) =>
      record(isBinary ? `message ${short(data as Buffer)}` : 'text'),
    )
    ws.on('ping', () => record('ping'))
    ws.on('pong', () => record('pong'))
    ws.on('error', () => record('fault'))
    ws.on('close', code => record(`close ${code}`))
  })
  if (found === undefined) throw new Error('not upgraded')
  return found
}

function gated(
  stream: Duplex,
  head: Buffer,
  record: (event: string) => void,
): Pick<Observed, 'pause' | 'resume'> {
  let found: Pick<Observed, 'pause' | 'resume'> | undefined
  const server = createSocketServer({
    frameBytesMax,
    verify: () => ({ ok: true }),
    onSocket: socket => {
      found = socket
      socket.onMessage = data => record(`message ${short(data)}`)
      socket.onText = () => record('text')
      socket.onPing = () => record('ping')
      socket.onPong = () => record('pong')
      socket.onProtocolError = () => record('fault')
      socket.onClose = code => record(`close ${code}`)
    },
  })
  server.handleUpgrade(request, stream, head)
  if (found === undefined) throw new Error('not upgraded')
  return found
}

describe('ws behind the gate', () => {
  it('emits the same events as ws on its own', async () => {
    await assert(
      property(frames, cuts, stops, boolean(), async (list, lengths, pauses, isHasty) => {
        const bytes = bytesOf(list)
        const expected = await observe(bytes, lengths, [false], isHasty, ungated)
        expect(await observe(bytes, lengths, [false], isHasty, gated)).toEqual(expected)
        expect(await observe(bytes, lengths, pauses, isHasty, gated)).toEqual(expected)
      }),
      { numRuns: 150, seed: 20 },
    )
  })
})
