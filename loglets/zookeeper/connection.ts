// A connection to one server: handshake, authentication, pings, and requests matched to responses by xid.
//
//   connect ─► handshake ─► authenticate ─► ready: requests, pings ─► closed
//
// A malformed or unexpected message closes the connection. Closing fails all in-flight requests; `sessionKey` and
// `zxid` then hold what the session needs to reconnect.

import { sleepUnless } from '../../wire/async/abortable.ts'
import { JuteReader } from '../../wire/zookeeper/jute.ts'
import { type Frames, openFrames, type TlsFiles } from '../ports/node-frames.ts'
import type { Clock } from '../ports/ports.ts'
import {
  authFrame,
  closeRequest,
  connectFrame,
  errorOf,
  frameOf,
  pingFrame,
  type Request,
  readConnectResponse,
  readHeader,
  readNotification,
  reservedXids,
  sessionExpired,
  sessionMoved,
} from './messages.ts'
import { ZooKeeperError } from './zookeeper.ts'

/** Lets a client resume its session on any server of the ensemble. */
export interface SessionKey {
  readonly sessionId: bigint
  readonly password: Uint8Array
}

/** Requests a new session. */
export const noSession: SessionKey = { sessionId: 0n, password: new Uint8Array(16) }

export interface PendingRequest {
  readonly request: Request<unknown>
  readonly resolve: (value: unknown) => void
  readonly reject: (error: ZooKeeperError) => void
}

export interface ConnectionOptions {
  /** `HOST:PORT` */
  readonly host: string
  readonly tls: TlsFiles | undefined
  /** `user:password` */
  readonly credentials: string | undefined
  readonly sessionKey: SessionKey
  readonly zxid: bigint
  readonly sessionTimeoutMs: number
  /** Time limit for the connection to become ready. */
  readonly connectTimeoutMs: number
  readonly clock: Pick<Clock, 'sleep'>
  /** Requests can be sent. */
  onReady(): void
  /** A watched node has changed. */
  onChange(path: string): void
}

export interface ConnectionEnd {
  readonly cause: 'lost' | 'expired' | 'unauthorized'
  /** What the server did, phrased to follow its address: "closed the connection". */
  readonly reason: string
}

/**
 * A ping is sent every second tick. A server that is silent for more than three ticks is abandoned, which leaves a
 * third of the session timeout to reconnect.
 */
const ticksPerSession = 6
const silentTicksMax = 3

const xidModulus = 2 ** 31

export class Connection {
  /** Updated once the server assigns the session. */
  sessionKey: SessionKey
  /** The newest transaction seen. */
  zxid: bigint
  readonly #options: ConnectionOptions
  readonly #ready = new AbortController()
  readonly #closed = new AbortController()
  readonly #inFlight = new Map<number, PendingRequest>()
  #frames: Frames | undefined
  #end: ConnectionEnd = { cause: 'lost', reason: '' }
  /** The connect request was sent and has no response yet. */
  #isHandshakePending = false
  #isHandshakeDone = false
  #xid = 0
  #timeoutMs: number
  #silentTicks = 0

  constructor(options: ConnectionOptions) {
    this.#options = options
    this.sessionKey = options.sessionKey
    this.zxid = options.zxid
    this.#timeoutMs = options.sessionTimeoutMs
  }

  get isReady(): boolean {
    return this.#ready.signal.aborted && !this.#closed.signal.aborted
  }

  /** Opens the connection and resolves when it closes. Never rejects. */
  async run(): Promise<ConnectionEnd> {
    const { host, tls, clock, connectTimeoutMs } = this.#options
    try {
      this.#frames = openFrames(host, tls, {
        opened: () => this.#sendHandshake(),
        received: frame => this.#receive(frame),
        progressed: () => {
          this.#silentTicks = 0
        },
        ended: reason => this.#finish(reason),
      })
    } catch (error) {
      // The certificates could not be loaded.
      return { cause: 'lost', reason: (error as Error).message }
    }
    await sleepUnless(clock, connectTimeoutMs, this.#ready.signal, this.#closed.signal)
    if (!this.#ready.signal.aborted)
      this.end(`did not open a session within ${connectTimeoutMs} ms`)
    for (let tick = 0; !this.#closed.signal.aborted; tick++) {
      // Count ticks rather than elapsed time, so that after a process pause the buffered responses are read first.
      if (this.#silentTicks++ === silentTicksMax)
        this.end(`was silent for more than ${Math.round(this.#timeoutMs / 2)} ms`)
      else if (tick % 2 === 0) this.#frames.send(pingFrame)
      await sleepUnless(clock, this.#timeoutMs / ticksPerSession, this.#closed.signal)
    }
    return this.#end
  }

  /** Call only while the connection is ready. */
  send(pending: PendingRequest): void {
    this.#xid = (this.#xid + 1) % xidModulus
    this.#inFlight.set(this.#xid, pending)
    this.#frames?.send(frameOf(pending.request, this.#xid, this.#options.credentials !== undefined))
  }

  /** Closes the session on the server, after in-flight requests complete, and then the connection. */
  async close(timeoutMs: number): Promise<void> {
    if (this.isReady) {
      const done = (): void => this.end('ended the session')
      this.send({ request: closeRequest, resolve: done, reject: done })
      await sleepUnless(this.#options.clock, timeoutMs, this.#closed.signal)
    }
    this.end('did not end the session in time')
  }

  /** Drops the connection at once. */
  end(reason: string, cause: ConnectionEnd['cause'] = 'lost'): void {
    if (this.#closed.signal.aborted) return
    this.#end = { cause, reason }
    this.#frames?.end(reason)
  }

  #finish(reason: string): void {
    // Servers close the connection without giving a reason.
    if (this.#end.reason === '')
      this.#end = {
        cause: 'lost',
        reason: this.#isHandshakePending ? `${reason} ${this.#likelyCauses()}` : reason,
      }
    const { cause } = this.#end
    this.#closed.abort()
    const code = cause === 'expired' ? 'SESSION_EXPIRED' : 'CONNECTION_LOSS'
    const inFlight = [...this.#inFlight.values()]
    this.#inFlight.clear()
    for (const { request, reject } of inFlight)
      reject(
        new ZooKeeperError(
          code,
          `${request.path}: no response, because ${this.#options.host} ${reason}`,
        ),
      )
  }

  #likelyCauses(): string {
    const reasons = ['has no quorum', 'is lagging', 'has too many clients']
    if (this.#options.tls === undefined) reasons.push('expects TLS')
    return `before a session began, perhaps because it ${reasons.join(' or ')}`
  }

  #sendHandshake(): void {
    const { sessionKey, zxid, sessionTimeoutMs: timeoutMs } = this.#options
    this.#isHandshakePending = true
    this.#frames?.send(connectFrame({ ...sessionKey, zxid, timeoutMs }))
  }

  #receive(frame: Buffer): void {
    this.#silentTicks = 0
    const reader = new JuteReader(frame)
    try {
      if (this.#isHandshakeDone) this.#onResponse(reader)
      else this.#onHandshakeResponse(reader)
    } catch (error) {
      this.end(`sent a malformed response: ${(error as Error).message}`)
    }
  }

  #onHandshakeResponse(reader: JuteReader): void {
    const { timeoutMs, sessionId, password, isReadOnly } = readConnectResponse(reader)
    this.#isHandshakePending = false
    if (timeoutMs <= 0) return this.end('reported that the session has expired', 'expired')
    if (isReadOnly) return this.end('is read-only, because it is partitioned from the quorum')
    this.#isHandshakeDone = true
    this.#timeoutMs = timeoutMs
    this.sessionKey = { sessionId, password }
    const { credentials } = this.#options
    if (credentials === undefined) this.#becomeReady()
    else this.#frames?.send(authFrame(credentials))
  }

  #becomeReady(): void {
    this.#ready.abort()
    this.#options.onReady()
  }

  #onResponse(onResponse: JuteReader): void {
    const { xid, zxid, error } = readHeader(onResponse)
    if (xid === reservedXids.ping) return
    if (xid === reservedXids.notification)
      return this.#options.onChange(readNotification(onResponse))
    if (xid === reservedXids.auth) {
      if (error !== 0) this.end(errorOf(error, '').message, 'unauthorized')
      else if (!this.isReady) this.#becomeReady()
      return
    }
    const pending = this.#inFlight.get(xid)
    if (pending === undefined)
      return this.end(`responded to request ${xid}, which is not in flight`)
    if (error === sessionExpired)
      return this.end('reported that the session has expired', 'expired')
    if (error === sessionMoved)
      return this.end('reported that the session has moved to another server')
    if (zxid > this.zxid) this.zxid = zxid
    const outcome = outcomeOf(pending.request, error, onResponse)
    this.#inFlight.delete(xid)
    if (outcome instanceof ZooKeeperError) pending.reject(outcome)
    else pending.resolve(outcome)
  }
}

/** @throws {JuteError} if the response is malformed */
function outcomeOf(request: Request<unknown>, error: number, reader: JuteReader): unknown {
  if (error !== 0) return errorOf(error, request.path)
  try {
    return request.read(reader)
  } catch (thrown) {
    if (thrown instanceof ZooKeeperError) return thrown
    throw thrown
  }
}
