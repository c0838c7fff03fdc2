// A raw Kafka connection. It sends requests without validating them and reports the outcome.

import { connect, type Socket } from 'node:net'
import { KafkaReader } from '../../../wire/kafka/codec/reader.ts'
import type { AnyApi } from '../broker/kafka/codec/schemas.ts'
import { requestBytes } from '../broker/kafka/codec/wire.ts'

/** The response, or the reason why there was none. */
export type Outcome = { readonly answer: unknown } | { readonly none: 'closed' | 'silent' }

const apiVersionsKey = 18

interface Waiting {
  readonly api: AnyApi
  readonly version: number
  readonly settle: (outcome: Outcome) => void
}

export class RawClient {
  private readonly socket: Socket
  private readonly silentAfterMs: number
  private readonly clientId: string
  private readonly waiting = new Map<number, Waiting>()
  private received: Buffer = Buffer.alloc(0)
  /** They are joined with `received` only once a response is complete. */
  private readonly chunks: Buffer[] = []
  private missingBytes = 0
  private lastId = 0
  private isClosed = false

  private constructor(socket: Socket, silentAfterMs: number, clientId: string) {
    this.clientId = clientId
    this.silentAfterMs = silentAfterMs
    this.socket = socket
    socket.on('data', (bytes: Buffer) => this.receive(bytes))
    // An error is always followed by the close.
    socket.on('error', () => {})
    socket.on('close', () => {
      this.isClosed = true
      for (const { settle } of this.waiting.values()) settle({ none: 'closed' })
    })
  }

  /** `address`: host:port. */
  static async open(
    address: string,
    silentAfterMs = 8000,
    clientId = 'compare',
  ): Promise<RawClient> {
    const colon = address.lastIndexOf(':')
    const socket = connect(Number(address.slice(colon + 1)), address.slice(0, colon))
    socket.setNoDelay(true)
    await new Promise((resolve, reject) => socket.once('connect', resolve).once('error', reject))
    return new RawClient(socket, silentAfterMs, clientId)
  }

  /** Wraps a socket, which the caller may pause. */
  static over(socket: Socket, silentAfterMs: number): RawClient {
    return new RawClient(socket, silentAfterMs, 'raw')
  }

  /** `version` is sent as is; `readAs` is the response's version, if that differs. */
  send(api: AnyApi, version: number, request: unknown, readAs = version): Promise<Outcome> {
    const correlationId = ++this.lastId
    const header = { key: api.key, version, correlationId, clientId: this.clientId }
    const body = requestBytes(api, header, request)
    const size = Buffer.alloc(4)
    size.writeInt32BE(body.length)
    if (this.isClosed) return Promise.resolve({ none: 'closed' })
    return new Promise(resolve => {
      const timer = setTimeout(() => settle({ none: 'silent' }), this.silentAfterMs)
      const settle = (outcome: Outcome): void => {
        clearTimeout(timer)
        this.waiting.delete(correlationId)
        resolve(outcome)
      }
      this.waiting.set(correlationId, { api, version: readAs, settle })
      this.socket.write(Buffer.concat([size, body]))
    })
  }

  close(): void {
    this.socket.destroy()
  }

  private receive(bytes: Buffer): void {
    this.chunks.push(bytes)
    this.missingBytes -= bytes.length
    if (this.missingBytes > 0) return
    this.received = Buffer.concat([this.received, ...this.chunks.splice(0)])
    while (this.received.length >= 4) {
      const end = 4 + this.received.readInt32BE()
      this.missingBytes = end - this.received.length
      if (this.missingBytes > 0) return
      const message = this.received.subarray(4, end)
      this.received = this.received.subarray(end)
      const id = message.readInt32BE()
      const pending = this.waiting.get(id)
      // Responses arrive in order, so earlier requests will get none.
      for (const [earlier, { settle }] of this.waiting) if (earlier < id) settle({ none: 'silent' })
      pending?.settle({ answer: read(pending, message) })
    }
  }
}

function read({ api, version }: Waiting, message: Uint8Array): unknown {
  const reader = new KafkaReader(message, version, version >= api.flexibleFrom)
  try {
    reader.int32()
    if (reader.flexible && api.key !== apiVersionsKey) reader.uvarint()
    const value = api.response.read(reader)
    return reader.remaining === 0 ? value : { unreadable: `${reader.remaining} bytes are left` }
  } catch (error) {
    return { unreadable: (error as Error).message }
  }
}
