// A client written only from docs/internals/protocol.md, with a WebSocket and a msgpack library and no Logloom code, as
// a client in another language would be. It validates and hides nothing, so tests can send arbitrary frames.

import { crc32 } from 'node:zlib'
import { Packr, Unpackr } from 'msgpackr'
import { type ClientOptions, WebSocket } from 'ws'

export type Frame = Record<string, unknown>

export interface WireError {
  readonly code: string
  readonly message: string
  readonly retriable: boolean
  readonly hint: string
  readonly [detail: string]: unknown
}

const packr = new Packr({ useRecords: false, variableMapSize: true })
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'number' })

/** Encodes one msgpack value. */
export function pack(value: unknown): Uint8Array {
  return Uint8Array.from(packr.pack(value))
}

/** The inverse of {@link pack}. */
export function unpack(bytes: Uint8Array): Frame {
  return unpackr.unpack(bytes) as Frame
}

export class RawClient {
  /** Frames without a request: pushes, and errors with a nil id. */
  readonly pushes: Frame[] = []
  /** Request ids in response order. */
  readonly completed: number[] = []
  readonly closed: Promise<{ readonly code: number; readonly reason: string }>
  readonly ws: WebSocket
  private readonly waiting = new Map<number, (frame: Frame | Error) => void>()
  private readonly watchers = new Set<() => void>()
  private nextId = 1

  private constructor(ws: WebSocket) {
    this.ws = ws
    ws.on('message', data => {
      const frame = unpackr.unpack(data as Buffer) as Frame
      const settle = this.waiting.get(frame['id'] as number)
      if (settle === undefined) this.pushes.push(frame)
      else {
        this.waiting.delete(frame['id'] as number)
        this.completed.push(frame['id'] as number)
        settle(frame)
      }
      for (const watcher of this.watchers) watcher()
    })
    ws.on('error', () => {})
    this.closed = new Promise(resolve => {
      ws.on('close', (code, reason) => {
        resolve({ code, reason: reason.toString() })
        for (const settle of this.waiting.values())
          settle(new Error(`closed with ${code} ${reason.toString()}`))
      })
    })
  }

  /** Connects without sending a hello. */
  static async dial(url: string, options: ClientOptions = {}): Promise<RawClient> {
    const ws = new WebSocket(url, { perMessageDeflate: false, ...options })
    const client = new RawClient(ws)
    await new Promise<void>((resolve, reject) => {
      ws.once('open', () => resolve())
      ws.once('error', reject)
    })
    return client
  }

  /** Wraps an open socket. */
  static over(ws: WebSocket): RawClient {
    return new RawClient(ws)
  }

  /** Connects and completes the handshake. */
  static async connect(url: string): Promise<RawClient> {
    const client = await RawClient.dial(url)
    await client.call('hello', { protocol: 1, client: 'raw' })
    return client
  }

  /** Sends a request and resolves with its response, including an error response. */
  request(op: string, fields: Frame = {}): Promise<Frame> {
    const id = this.nextId++
    return new Promise((resolve, reject) => {
      this.waiting.set(id, response =>
        response instanceof Error ? reject(response) : resolve(response),
      )
      this.send({ op, id, ...fields })
    })
  }

  /** Sends a request. @throws the broker's error */
  async call(op: string, fields: Frame = {}): Promise<Frame> {
    const reply = await this.request(op, fields)
    if (reply['error'] !== undefined)
      throw Object.assign(new Error(JSON.stringify(reply['error'])), reply['error'])
    return reply
  }

  /** Sends a request and returns its error. @throws if it succeeds */
  async errorOf(op: string, fields: Frame = {}): Promise<WireError> {
    const reply = await this.request(op, fields)
    if (reply['error'] === undefined)
      throw new Error(`${op} was not refused: ${JSON.stringify(reply)}`)
    return reply['error'] as WireError
  }

  /** Sends everything from `write` in one socket write, so that the broker reads it all together. */
  inOneWrite<T>(write: () => T): T {
    const { _socket: socket } = this.ws as unknown as { _socket: { cork(): void; uncork(): void } }
    socket.cork()
    const result = write()
    socket.uncork()
    return result
  }

  send(frame: Frame): void {
    this.sendBytes(pack(frame))
  }

  sendBytes(bytes: Uint8Array): void {
    this.ws.send(bytes)
  }

  sendText(text: string): void {
    this.ws.send(text)
  }

  /** Resolves when the pushes so far satisfy `condition`. @throws if the connection closes first */
  async untilPushed(condition: (pushes: readonly Frame[]) => boolean): Promise<readonly Frame[]> {
    if (condition(this.pushes)) return this.pushes
    let watcher = (): void => {}
    const seen = new Promise<void>(resolve => {
      watcher = () => {
        if (condition(this.pushes)) resolve()
      }
    })
    this.watchers.add(watcher)
    const ended = this.closed.then(({ code, reason }) => {
      if (!condition(this.pushes)) throw new Error(`closed with ${code} ${reason}`)
    })
    await Promise.race([seen, ended])
    this.watchers.delete(watcher)
    return this.pushes
  }

  async close(): Promise<void> {
    this.ws.close()
    await this.closed
  }
}

export interface RawRecord {
  readonly key?: string
  readonly value: string
  readonly timestampDelta?: number
}

export interface RawBatchFields {
  readonly baseTimestamp?: number
  readonly producerId?: number
  readonly producerEpoch?: number
  readonly baseSequence?: number
}

/** Encodes a batch from the table in protocol.md 4.1. */
export function rawBatch(records: readonly RawRecord[], fields: RawBatchFields = {}): Uint8Array {
  const { baseTimestamp = 1_700_000_000_123, producerId = 0, producerEpoch = 0 } = fields
  const body = pack(
    records.map(({ key, value, timestampDelta = 0 }) => [
      key === undefined ? null : Buffer.from(key),
      Buffer.from(value),
      null,
      timestampDelta,
    ]),
  )
  const batch = Buffer.alloc(64 + body.length)
  const newest = Math.max(...records.map(r => r.timestampDelta ?? 0))
  batch[0] = 0xb1
  batch[1] = 1
  batch.writeUInt32BE(body.length, 12)
  batch.writeUInt32BE(records.length, 16)
  batch.writeUInt32BE(records.length, 20)
  batch.writeUInt32BE(body.length, 24)
  batch.writeUInt32BE(fields.baseSequence ?? 0, 28)
  batch.writeBigUInt64BE(BigInt(baseTimestamp), 32)
  batch.writeBigUInt64BE(BigInt(baseTimestamp + newest), 40)
  batch.writeBigUInt64BE(BigInt(producerId), 48)
  batch.writeUInt32BE(producerEpoch, 56)
  batch.set(body, 64)
  return withCrc(batch)
}

/** Recomputes the CRC of a batch. */
export function withCrc(batch: Uint8Array): Uint8Array {
  const bytes = Buffer.from(batch.buffer, batch.byteOffset, batch.length)
  bytes.writeUInt32BE(crc32(bytes.subarray(8)), 4)
  return batch
}

/** Decodes the record values of a batch. */
export function valuesOf(batch: unknown): string[] {
  const body = (batch as Buffer).subarray(64)
  return (unpackr.unpack(body) as [unknown, Buffer][]).map(([, value]) => value.toString())
}
