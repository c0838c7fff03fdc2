// A wire-level ZooKeeper client for tests: one connection, no retries and no validation of requests. It is strict about
// responses: one that is out of order, truncated or too long closes the connection and rejects the pending requests.
//
//   request    length, xid, type, body
//   response   length, xid, zxid, error, body (only if error is 0)

import { connect as connectTcp, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectTls } from 'node:tls'
import { JuteWriter } from '../../../../../wire/zookeeper/jute.ts'
import { errorName, op, type Request, ResponseReader } from './requests.ts'

export interface Endpoint {
  /** On 127.0.0.1. */
  readonly port: number
  readonly tls?: ConnectionOptions
}

export interface Session {
  readonly id: bigint
  readonly password: Uint8Array
}

export interface ConnectOptions extends Endpoint {
  /** The requested session timeout; 30 s by default. */
  readonly timeoutMs?: number
  /** Resumes this session instead of creating one. */
  readonly session?: Session
  readonly lastZxid?: bigint
  /** False turns off the automatic pings, which are sent five times per session timeout. */
  readonly pings?: boolean
}

export interface Response<T = unknown> {
  readonly xid: number
  readonly zxid: bigint
  /** `Ok`, `NoNode`, …; `ConnectionLoss` if the connection closed first. */
  readonly error: string
  readonly value?: T
}

export interface WatchEvent {
  /** `NodeCreated`, `NodeDeleted`, `NodeDataChanged`, `NodeChildrenChanged`, or the number. */
  readonly event: string
  readonly state: number
  readonly path: string
  readonly zxid: bigint
}

/** An error response. The message starts with `code`. */
export class KeeperError extends Error {
  readonly code: string

  constructor(code: string, context: string) {
    super(`${code} (${context})`)
    this.code = code
  }
}

interface Pending {
  readonly xid: number
  readonly request: Request
  readonly resolve: (response: Response) => void
  readonly reject: (error: unknown) => void
}

const eventXid = -1
const eventNames = ['None', 'NodeCreated', 'NodeDeleted', 'NodeDataChanged', 'NodeChildrenChanged']

export class ZooKeeperClient {
  readonly socket: Socket
  /** Resolves when the connection has closed. */
  readonly closed: Promise<void>
  /** Responses and watch events in arrival order, without the responses to pings. Tests may empty it. */
  readonly received: (Response | WatchEvent)[] = []
  session: Session = { id: 0n, password: new Uint8Array(16) }
  /** The negotiated session timeout. */
  timeoutMs = 0
  /** The highest zxid in a response. */
  lastZxid = 0n
  isClosed = false
  onEvent: (event: WatchEvent) => void = () => {}
  #pending: Pending[] = []
  #onHandshake: ((reader: ResponseReader) => void) | undefined
  #input: Buffer = Buffer.alloc(0)
  #xid = 0
  #pingTimer: NodeJS.Timeout | undefined
  #protocolError: unknown

  /** @throws {KeeperError} `SessionExpired` for a timeout of 0, `ConnectionLoss` if the server does not respond */
  static connect(options: ConnectOptions): Promise<ZooKeeperClient> {
    return ZooKeeperClient.handshake(openSocket(options), options)
  }

  /** Like {@link connect}, on a given socket. */
  static async handshake(
    socket: Socket,
    options: Omit<ConnectOptions, 'port'>,
  ): Promise<ZooKeeperClient> {
    const client = new ZooKeeperClient(socket)
    const reader = await new Promise<ResponseReader | void>(resolve => {
      client.#onHandshake = resolve
      void client.closed.then(resolve)
      client.socket.write(connectFrame(options))
    })
    if (reader === undefined) throw new KeeperError('ConnectionLoss', 'connect')
    reader.int()
    client.timeoutMs = reader.int()
    client.session = { id: reader.long(), password: reader.buffer() }
    client.lastZxid = options.lastZxid ?? 0n
    if (client.timeoutMs === 0) {
      await client.disconnect()
      throw new KeeperError('SessionExpired', 'connect')
    }
    if (options.pings !== false && !client.isClosed)
      client.#pingTimer = setInterval(
        () => void client.send(op.ping()),
        client.timeoutMs / 5,
      ).unref()
    return client
  }

  private constructor(socket: Socket) {
    this.socket = socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    this.closed = new Promise(resolve => {
      this.socket.once('close', () => {
        this.isClosed = true
        this.stopPings()
        for (const pending of this.#pending.splice(0)) this.#fail(pending)
        resolve()
      })
    })
  }

  /** The watch events in {@link received}, such as `NodeDeleted /a`. */
  get events(): string[] {
    return this.received.flatMap(one => ('event' in one ? [`${one.event} ${one.path}`] : []))
  }

  /** Sends at once, so calls without `await` are pipelined. Rejects only if the server violates the protocol. */
  send<T>(request: Request<T>): Promise<Response<T>> {
    const xid = request.xid ?? ++this.#xid
    return new Promise((resolve, reject) => {
      const pending = { xid, request, resolve, reject } as Pending
      if (this.isClosed) return this.#fail(pending)
      this.#pending.push(pending)
      this.socket.write(requestFrame(request, xid))
    })
  }

  /** Like {@link send}, but returns the result. @throws {KeeperError} for an error response */
  async call<T>(request: Request<T>): Promise<T> {
    const { error, value } = await this.send(request)
    if (error !== 'Ok') throw new KeeperError(error, `operation ${request.type}`)
    return value as T
  }

  /** Sends the requests in one TCP write. */
  pipeline(requests: readonly Request[]): Promise<Response[]> {
    this.socket.cork()
    const responses = requests.map(request => this.send(request))
    this.socket.uncork()
    return Promise.all(responses)
  }

  stopPings(): void {
    clearInterval(this.#pingTimer)
  }

  /** Closes the connection and leaves the session open. */
  disconnect(): Promise<void> {
    this.socket.destroy()
    return this.closed
  }

  /** Closes the session, if still connected, and the connection. */
  async close(): Promise<void> {
    await this.send(op.closeSession())
    await this.disconnect()
  }

  #fail({ xid, resolve, reject }: Pending): void {
    if (this.#protocolError !== undefined) reject(this.#protocolError)
    else resolve({ xid, zxid: 0n, error: 'ConnectionLoss' })
  }

  #onData(chunk: Buffer): void {
    this.#input = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk])
    try {
      while (this.#input.length >= 4) {
        const end = 4 + this.#input.readUInt32BE(0)
        if (this.#input.length < end) return
        const reader = new ResponseReader(this.#input.subarray(4, end))
        this.#input = this.#input.subarray(end)
        if (this.#onHandshake === undefined) this.#onFrame(reader)
        else this.#onHandshake(reader)
        this.#onHandshake = undefined
      }
    } catch (error) {
      this.#protocolError = error
      this.socket.destroy()
    }
  }

  #onFrame(reader: ResponseReader): void {
    const [xid, zxid, error] = [reader.int(), reader.long(), errorName(reader.int())]
    if (xid === eventXid) {
      const [type, state, path] = [reader.int(), reader.int(), reader.string()]
      const event = { event: eventNames[type] ?? String(type), state, path, zxid }
      this.received.push(event)
      return this.onEvent(event)
    }
    // Responses to pings and auth requests may overtake others.
    const at = xid === -2 || xid === -4 ? this.#pending.findIndex(one => one.xid === xid) : 0
    const pending = this.#pending[at]
    if (pending?.xid !== xid) throw new Error(`got a response to ${xid}, expected ${pending?.xid}`)
    const response = {
      xid,
      zxid,
      error,
      ...(error === 'Ok' && { value: pending.request.read(reader) }),
    }
    if (reader.remaining > 0)
      throw new Error(
        `${reader.remaining} extra bytes in a response to operation ${pending.request.type}`,
      )
    this.#pending.splice(at, 1)
    if (zxid > this.lastZxid) this.lastZxid = zxid
    if (xid !== -2) this.received.push(response)
    pending.resolve(response)
  }
}

export function connectFrame(options: Omit<ConnectOptions, 'port'> = {}): Buffer {
  const { lastZxid = 0n, timeoutMs = 30_000, session } = options
  const out = new JuteWriter(64).int(0).long(lastZxid).int(timeoutMs)
  out.long(session?.id ?? 0n).buffer(session?.password ?? new Uint8Array(16))
  return out.bool(false).frame()
}

export function requestFrame(request: Request, xid = request.xid ?? 1): Buffer {
  const out = new JuteWriter(64).int(xid).int(request.type)
  request.write(out)
  return out.frame()
}

/** A socket without a handshake, for raw frames. Errors only close it. */
export function openSocket({ port, tls }: Endpoint): Socket {
  const address = { host: '127.0.0.1', port }
  const socket = tls === undefined ? connectTcp(address) : connectTls({ ...address, ...tls })
  return socket.setNoDelay().on('error', () => {})
}

/** Sends raw bytes on a new connection, and returns all that arrives until the server closes it. */
export function exchange(endpoint: Endpoint, bytes: Uint8Array): Promise<Buffer> {
  const chunks: Buffer[] = []
  const socket = openSocket(endpoint).on('data', (chunk: Buffer) => chunks.push(chunk))
  socket.write(bytes)
  return new Promise(resolve => socket.once('close', () => resolve(Buffer.concat(chunks))))
}

export async function fourLetterCommand(endpoint: Endpoint, command: string): Promise<string> {
  return (await exchange(endpoint, Buffer.from(command))).toString()
}
