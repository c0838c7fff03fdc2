// A PostgreSQL client for single messages. It shares no code with the broker's side.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls'
import { onTestFinished } from 'vitest'

export interface Reply {
  readonly type: string
  readonly body: Buffer
}

type Value = Buffer | string | null

export const i16 = (value: number): Buffer => Buffer.of(value >> 8, value)
export const i32 = (value: number): Buffer => Buffer.of(value >> 24, value >> 16, value >> 8, value)
const z = (text: string): Buffer => Buffer.from(`${text}\0`)
const list = (items: readonly Buffer[]): Buffer => Buffer.concat([i16(items.length), ...items])
const sized = (value: Value): Buffer =>
  value === null ? i32(-1) : Buffer.concat([i32(Buffer.byteLength(value)), Buffer.from(value)])

export function frame(type: string, ...fields: readonly Buffer[]): Buffer {
  const body = Buffer.concat(fields)
  return Buffer.concat([Buffer.from(type), i32(body.length + 4), body])
}

export const startup = (parameters: Record<string, string> = { user: 'ann' }, minor = 0): Buffer =>
  frame('', i16(3), i16(minor), ...Object.entries(parameters).flat().map(z), z(''))
export const sslRequest = frame('', i32(80_877_103))
export const gssRequest = frame('', i32(80_877_104))
export const cancelRequest = (key: Buffer): Buffer => frame('', i32(80_877_102), key)
export const password = (text: string): Buffer => frame('p', z(text))
export const query = (text: string): Buffer => frame('Q', z(text))
export const parse = (text: string, name = '', oids: readonly number[] = []): Buffer =>
  frame('P', z(name), z(text), list(oids.map(i32)))
export const describePortal = (name = ''): Buffer => frame('D', z(`P${name}`))
export const describeStatement = (name = ''): Buffer => frame('D', z(`S${name}`))
export const execute = (portal = '', rowsMax = 0): Buffer => frame('E', z(portal), i32(rowsMax))
export const closePortal = (name: string): Buffer => frame('C', z(`P${name}`))
export const flush = frame('H')
export const sync = frame('S')

/** Buffers are sent in binary format, and strings as text. */
export function bind(
  values: readonly Value[] = [],
  { portal = '', statement = '', format = 0 } = {},
): Buffer {
  const formats = list(values.map(value => i16(Buffer.isBuffer(value) ? 1 : 0)))
  return frame('B', z(portal), z(statement), formats, list(values.map(sized)), list([i16(format)]))
}

/** Parse, Bind and Execute. */
export const run = (text: string, rowsMax = 0, portal = ''): Buffer =>
  Buffer.concat([parse(text), bind([], { portal }), execute(portal, rowsMax)])

export function cellsOf({ body }: Reply): (Buffer | null)[] {
  let at = 2
  return Array.from({ length: body.readInt16BE() }, () => {
    const length = body.readInt32BE(at)
    at += 4 + Math.max(0, length)
    return length < 0 ? null : body.subarray(at - length, at)
  })
}

/** The type, and the row, command tag, SQLSTATE or transaction status. */
export function summarize(reply: Reply): string {
  const { type, body } = reply
  if (type === 'D') return `D ${cellsOf(reply).join()}`
  if (type === 'E' || type === 'N') return `${type} ${/\0C(\w{5})\0/.exec(body.toString())?.[1]}`
  return type === 'C' || type === 'Z' ? `${type} ${body.toString().replace('\0', '')}` : type
}

export class RawPostgres {
  socket: Socket
  /** From BackendKeyData. */
  key: Buffer = Buffer.alloc(0)
  private input = Buffer.alloc(0)
  private wake: () => void = () => {}

  /** Closed at the end of the test. */
  constructor(port: number) {
    this.socket = this.watch(connect({ port, host: '127.0.0.1', noDelay: true }))
    onTestFinished(() => void this.socket.destroy())
  }

  static async open(port: number, token?: string): Promise<RawPostgres> {
    const client = new RawPostgres(port)
    await client.exchange(startup(), ...(token === undefined ? [] : [password(token)]))
    return client
  }

  send(...messages: readonly Buffer[]): void {
    this.socket.write(Buffer.concat(messages))
  }

  /** Sends an encryption request. @returns S or N */
  async request(message: Buffer): Promise<string | undefined> {
    this.send(message)
    return (await this.take(1))?.toString()
  }

  async startTls(options: ConnectionOptions): Promise<TLSSocket> {
    const socket = connectTls({ ...options, host: '127.0.0.1', socket: this.socket })
    this.socket = this.watch(socket)
    await once(socket, 'secureConnect')
    return socket
  }

  /** The replies up to one of the types in `last`, or up to the end of the connection. */
  async replies(last = 'Z'): Promise<Reply[]> {
    const replies: Reply[] = []
    for (;;) {
      const head = await this.take(5)
      const body = head && (await this.take(head.readInt32BE(1) - 4))
      if (head === undefined || body === undefined) return replies
      const type = head.toString('latin1', 0, 1)
      if (type === 'K') this.key = body
      replies.push({ type, body })
      if (last.includes(type)) return replies
    }
  }

  /** Sends messages, and summarizes the replies up to ReadyForQuery without ParameterStatus. */
  async exchange(...messages: readonly Buffer[]): Promise<string[]> {
    this.send(...messages)
    return (await this.replies()).filter(({ type }) => type !== 'S').map(summarize)
  }

  private watch<S extends Socket>(socket: S): S {
    socket.on('data', (chunk: Buffer) => {
      this.input = Buffer.concat([this.input, chunk])
      this.wake()
    })
    return socket.on('error', () => {}).on('close', () => this.wake())
  }

  private async take(length: number): Promise<Buffer | undefined> {
    while (this.input.length < length) {
      if (this.socket.closed) return undefined
      await new Promise<void>(resolve => {
        this.wake = resolve
      })
    }
    const bytes = this.input.subarray(0, length)
    this.input = this.input.subarray(length)
    return bytes
  }
}
