// A ZooKeeper client: one session, which fails over between the servers of an ensemble.
//
// The session is replaced only when a server reports that it has expired. This preserves write order: the old server
// may still forward an in-flight write, but once the session has moved, the ensemble rejects requests from the old
// server. After expiry, it rejects all requests of the old session.
//
// The last seen zxid is sent on every connect, even for a new session, so reads never go back in time. An ensemble that
// was restored to an older state therefore cannot be used until this process restarts.

import { sleepUnless } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import type { TlsFiles } from '../ports/node-frames.ts'
import type { Clock, Random } from '../ports/ports.ts'
import {
  Connection,
  type ConnectionEnd,
  type ConnectionOptions,
  noSession,
  type PendingRequest,
  type SessionKey,
} from './connection.ts'
import {
  childrenRequest,
  existsRequest,
  getRequest,
  multiRequest,
  type Request,
} from './messages.ts'
import { Watches } from './watches.ts'
import {
  nodeBytesMax,
  type Stat,
  type Write,
  type WriteResult,
  type ZooKeeper,
  ZooKeeperError,
} from './zookeeper.ts'

export interface ZooKeeperOptions {
  /** `HOST:PORT` of the servers of one ensemble. */
  readonly hosts: readonly string[]
  readonly clock: Pick<Clock, 'now' | 'sleep'>
  readonly random: Pick<Random, 'next'>
  /** The ensemble may adjust it. The client fails over if a server is silent for two thirds of it. */
  readonly sessionTimeoutMs?: number
  /**
   * Returns `user:password` for the `digest` scheme; called on each connect. New nodes are then accessible only to this
   * user. Without it, they are open to everyone.
   */
  readonly auth?: () => string | undefined
  /** Called on each connect. */
  readonly tls?: () => TlsFiles
  readonly onEvent?: (event: ZooKeeperEvent) => void
}

export interface ZooKeeperEvent {
  /** `refused`: no session could be established with this server. */
  readonly type: 'connected' | 'disconnected' | 'expired' | 'refused'
  readonly host: string
  readonly message?: string
}

export interface ZooKeeperSession extends ZooKeeper {
  readonly state: 'connecting' | 'connected' | 'closed'
  /** 0 while there is no session. */
  readonly id: bigint
  /** Waits up to 2 s for in-flight requests, then closes the session. Unsent requests fail with UNAVAILABLE. */
  close(): Promise<void>
}

/** Starts connecting immediately and keeps retrying until it is closed. */
export function openZooKeeper(options: ZooKeeperOptions): ZooKeeperSession {
  if (options.hosts.length === 0) throw new RangeError('at least one ZooKeeper host is required')
  const session = new Session(options)
  session.start()
  return session
}

/** Limit on the total size of pending requests. */
const pendingBytesMax = 64 << 20
/** The largest request that a server accepts: the default of `jute.maxbuffer`. */
const requestBytesMax = 1_048_575
/** How long a request waits for a connection. */
const connectionWaitMsMax = 3_000
const sessionCloseMsMax = 2_000
const backoff = { baseMs: 25, maxMs: 1_000 }

interface QueuedRequest extends PendingRequest {
  readonly since: number
}

class Session implements ZooKeeperSession {
  readonly #options: ZooKeeperOptions
  readonly #timeoutMs: number
  readonly #hosts: readonly string[]
  readonly #closing = new AbortController()
  readonly #watches = new Watches()
  /** The last error from each server during the current outage. */
  readonly #lastErrors = new Map<string, string>()
  #connection: Connection | undefined
  #sessionKey: SessionKey = noSession
  #zxid = 0n
  /** Requests made while disconnected, oldest first. */
  #queued: QueuedRequest[] = []
  #pendingBytes = 0
  #running: Promise<void> = Promise.resolve()
  #expiring: Promise<void> | undefined
  #closed: Promise<void> | undefined

  constructor(options: ZooKeeperOptions) {
    this.#options = options
    this.#timeoutMs = options.sessionTimeoutMs ?? 10_000
    this.#hosts = shuffled(options.hosts, options.random)
  }

  start(): void {
    this.#running = this.#run()
  }

  get id(): bigint {
    return (this.#connection?.sessionKey ?? this.#sessionKey).sessionId
  }

  get state(): ZooKeeperSession['state'] {
    if (this.#closing.signal.aborted) return 'closed'
    return this.#connection?.isReady === true ? 'connected' : 'connecting'
  }

  async multi(writes: readonly Write[]): Promise<readonly WriteResult[]> {
    const bytes = writes.reduce((sum, each) => sum + ('data' in each ? each.data.length : 0), 0)
    if (bytes > nodeBytesMax) throw tooLarge(bytes, nodeBytesMax)
    return this.#call(multiRequest(writes))
  }

  get(path: string): Promise<{ readonly data: Uint8Array; readonly stat: Stat } | undefined> {
    return orAbsent(this.#call(getRequest(path)))
  }

  exists(path: string): Promise<Stat | undefined> {
    return orAbsent(this.#call(existsRequest(path, false)))
  }

  children(path: string): Promise<readonly string[] | undefined> {
    return orAbsent(this.#call(childrenRequest(path)))
  }

  changed(path: string, signal: AbortSignal): Promise<void> {
    return this.#watches.wait(path, () => orAbsent(this.#call(existsRequest(path, true))), signal)
  }

  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#closing.abort()
    const error = new ZooKeeperError('UNAVAILABLE', 'the ZooKeeper session is closed')
    this.#rejectQueued(error)
    this.#watches.close(error)
    await this.#connection?.close(sessionCloseMsMax)
    await Promise.all([this.#running, this.#expiring])
  }

  #call<T>(request: Request<T>): Promise<T> {
    const { bytes } = request
    if (bytes > requestBytesMax) return Promise.reject(tooLarge(bytes, requestBytesMax))
    if (this.#closing.signal.aborted)
      return Promise.reject(new ZooKeeperError('UNAVAILABLE', 'the ZooKeeper session is closed'))
    if (this.#pendingBytes + bytes > pendingBytesMax)
      return Promise.reject(
        new ZooKeeperError(
          'UNAVAILABLE',
          `${this.#pendingBytes} bytes of ZooKeeper requests are already pending`,
        ),
      )
    this.#pendingBytes += bytes
    return new Promise<T>((resolve, reject) => {
      const pending: QueuedRequest = {
        request,
        since: this.#options.clock.now(),
        resolve: value => {
          this.#pendingBytes -= bytes
          resolve(value as T)
        },
        reject: error => {
          this.#pendingBytes -= bytes
          reject(error)
        },
      }
      if (this.#connection?.isReady === true) this.#connection.send(pending)
      else {
        this.#queued.push(pending)
        this.#expiring ??= this.#expireQueued()
      }
    })
  }

  /** Connects to one server after another until the session is closed. */
  async #run(): Promise<void> {
    const { clock } = this.#options
    const { signal } = this.#closing
    let failures = 0
    for (let attempt = 0; !signal.aborted; attempt++) {
      await sleepUnless(clock, this.#backoffMs(failures), signal)
      if (signal.aborted) return
      const host = this.#hosts[attempt % this.#hosts.length] ?? ''
      const since = clock.now()
      const { cause, reason, wasReady } = await this.#connect(host)
      if (signal.aborted) return
      const isNew = this.#sessionKey === noSession
      if (wasReady) this.#options.onEvent?.({ type: 'disconnected', host, message: reason })
      if (cause === 'expired' && !isNew) {
        this.#sessionKey = noSession
        this.#options.onEvent?.({ type: 'expired', host, message: reason })
        // This server is healthy, so open the new session on it.
        attempt--
        continue
      }
      this.#lastErrors.set(host, reason)
      if (!wasReady) this.#options.onEvent?.({ type: 'refused', host, message: reason })
      if (cause === 'unauthorized')
        this.#rejectQueued(new ZooKeeperError('AUTH_FAILED', `ZooKeeper ${host}: ${reason}`))
      failures = wasReady && clock.now() - since > backoff.maxMs ? 0 : failures + 1
    }
  }

  /** Resolves when the connection closes. */
  async #connect(host: string): Promise<ConnectionEnd & { readonly wasReady: boolean }> {
    const { auth, tls, clock, onEvent } = this.#options
    let wasReady = false
    let secrets: Pick<ConnectionOptions, 'credentials' | 'tls'>
    try {
      secrets = { credentials: auth?.(), tls: tls?.() }
    } catch (error) {
      return { cause: 'unauthorized', reason: (error as Error).message, wasReady }
    }
    const connection = new Connection({
      host,
      ...secrets,
      sessionKey: this.#sessionKey,
      zxid: this.#zxid,
      sessionTimeoutMs: this.#timeoutMs,
      connectTimeoutMs: Math.max(
        1_000,
        Math.round(this.#timeoutMs / Math.max(3, this.#hosts.length)),
      ),
      clock,
      onReady: () => {
        wasReady = true
        this.#lastErrors.clear()
        // Send queued requests first, so that new ones cannot overtake them.
        for (const pending of this.#queued.splice(0)) connection.send(pending)
        this.#watches.reconnected()
        onEvent?.({ type: 'connected', host })
      },
      onChange: path => this.#watches.changed(path),
    })
    this.#connection = connection
    const end = await connection.run()
    this.#sessionKey = connection.sessionKey
    this.#zxid = connection.zxid
    return { ...end, wasReady }
  }

  /** No delay until every server has been tried, then exponential backoff per round. */
  #backoffMs(failures: number): number {
    const rounds = Math.floor(failures / this.#hosts.length)
    if (rounds === 0) return 0
    return backoffMs(backoff, rounds) * (0.5 + this.#options.random.next() / 2)
  }

  async #expireQueued(): Promise<void> {
    const { clock } = this.#options
    for (let oldest = this.#queued[0]; oldest !== undefined; oldest = this.#queued[0]) {
      const waitMs = oldest.since + connectionWaitMsMax - clock.now()
      await sleepUnless(clock, waitMs, this.#closing.signal)
      const from = this.#queued.findIndex(({ since }) => since + connectionWaitMsMax > clock.now())
      const errors = this.#hosts.map(
        host => `${host} ${this.#lastErrors.get(host) ?? 'has not responded'}`,
      )
      this.#rejectQueued(
        new ZooKeeperError('UNAVAILABLE', `ZooKeeper cannot be reached: ${errors.join('; ')}`),
        from < 0 ? this.#queued.length : from,
      )
    }
    this.#expiring = undefined
  }

  /** Rejects the oldest `count` queued requests, or all of them. */
  #rejectQueued(error: ZooKeeperError, count: number = this.#queued.length): void {
    for (const { reject } of this.#queued.splice(0, count)) reject(error)
  }
}

function shuffled(hosts: readonly string[], random: Pick<Random, 'next'>): readonly string[] {
  return hosts
    .map(host => ({ host, order: random.next() }))
    .sort((a, b) => a.order - b.order)
    .map(({ host }) => host)
}

function tooLarge(bytes: number, bytesMax: number): ZooKeeperError {
  return new ZooKeeperError(
    'TOO_LARGE',
    `the request has ${bytes} bytes, ZooKeeper's limit is ${bytesMax}`,
  )
}

async function orAbsent<T>(found: Promise<T>): Promise<T | undefined> {
  try {
    return await found
  } catch (error) {
    if (error instanceof ZooKeeperError && error.code === 'NO_NODE') return undefined
    throw error
  }
}
