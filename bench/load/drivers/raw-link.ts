// A WebSocket client with minimal cost: its frames are created in advance and written to the socket unchanged. A client
// that masks every byte in JavaScript would be as busy as the broker, and its own delays would be attributed to the
// broker.

import { randomBytes } from 'node:crypto'
import { request } from 'node:http'

const final = 0x80
const masked = 0x80
const opcodeBinary = 2
const opcodePing = 9
const opcodePong = 10

/** Encodes one message, masked as usual so that the server does the same work as for other clients. */
export function clientFrame(payload: Uint8Array): Uint8Array {
  return maskedFrame(opcodeBinary, payload)
}

function maskedFrame(opcode: number, payload: Uint8Array): Uint8Array {
  const first = final | opcode
  const { length } = payload
  const header =
    length < 126
      ? Buffer.from([first, masked | length])
      : length < 65_536
        ? Buffer.from([first, masked | 126, length >> 8, length & 255])
        : Buffer.from([first, masked | 127, 0, 0, 0, 0, ...bigEndian(length)])
  const mask = randomBytes(4)
  const body = payload.map((byte, i) => byte ^ (mask[i & 3] as number))
  return Buffer.concat([header, mask, body])
}

const bigEndian = (n: number): readonly number[] => [24, 16, 8, 0].map(by => (n >>> by) & 255)

export interface RawLink {
  /** Sends a frame built by {@link clientFrame}. */
  send(frame: Uint8Array): void
  /** Rejects if the connection ends before `close`. */
  readonly lost: Promise<never>
  close(): void
}

/** Connects to `ws://host:port`. `onMessage` receives each binary payload. Fragmented messages are not supported. */
export function rawLink(url: string, onMessage: (payload: Buffer) => void): Promise<RawLink> {
  const { hostname: host, port } = new URL(url)
  const headers = {
    Connection: 'Upgrade',
    Upgrade: 'websocket',
    'Sec-WebSocket-Version': '13',
    'Sec-WebSocket-Key': Buffer.alloc(16, 1).toString('base64'),
  }
  return new Promise((resolve, reject) => {
    const upgradeRequest = request({ host, port, headers })
    upgradeRequest.once('error', reject)
    upgradeRequest.once('response', ({ statusCode }) =>
      reject(new Error(`${url} responded with ${statusCode} instead of an upgrade`)),
    )
    upgradeRequest.once('upgrade', (_response, socket, head) => {
      const frames = new FrameReader((opcode, payload) => {
        if (opcode === opcodeBinary) onMessage(payload)
        else if (opcode === opcodePing) socket.write(maskedFrame(opcodePong, payload))
      })
      let isClosed = false
      const lost = new Promise<never>((_, fail) => {
        const onLost = (cause?: Error): void => {
          if (!isClosed) fail(new Error(`lost the connection to ${url}`, { cause }))
        }
        socket.on('error', onLost).on('end', onLost)
      })
      const close = (): void => {
        isClosed = true
        socket.destroy()
      }
      frames.push(head)
      socket.on('data', (data: Buffer) => frames.push(data))
      resolve({ send: frame => void socket.write(frame), lost, close })
    })
    upgradeRequest.end()
  })
}

type OnFrame = (opcode: number, payload: Buffer) => void

class FrameReader {
  private readonly onFrame: OnFrame
  private pending: Buffer = Buffer.alloc(0)

  constructor(onFrame: OnFrame) {
    this.onFrame = onFrame
  }

  push(data: Buffer): void {
    this.pending = this.pending.length === 0 ? data : Buffer.concat([this.pending, data])
    for (let size = this.frameSize(); size <= this.pending.length; size = this.frameSize()) {
      const frame = this.pending.subarray(0, size)
      this.pending = this.pending.subarray(size)
      this.onFrame(frame.readUInt8(0) & 15, frame.subarray(headerSize(frame)))
    }
  }

  /** Returns Infinity while the header is incomplete. */
  private frameSize(): number {
    const { pending } = this
    if (pending.length < 2 || pending.length < headerSize(pending)) return Number.POSITIVE_INFINITY
    const short = pending.readUInt8(1) & 127
    const header = headerSize(pending)
    if (short === 126) return header + pending.readUInt16BE(2)
    return header + (short === 127 ? Number(pending.readBigUInt64BE(2)) : short)
  }
}

function headerSize(frame: Buffer): number {
  const short = frame.readUInt8(1) & 127
  return short === 126 ? 4 : short === 127 ? 10 : 2
}
