// The client's connection, which reconnects automatically until it is closed.
//
// It has at most one link (an open socket) at a time. After a disconnect it tries the next URL, and backs off with full
// jitter once all have failed. A non-retriable rejection (close code 1008, unsupported protocol) closes the connection
// with that error. keep-alive.ts detects an unresponsive broker. Producers and readers register a callback for new
// links and resend their own pending work. A move for balance (move.ts) replaces the link without a disconnect.

import { type Backoff, fullJitterMs } from '../../wire/async/backoff.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { retryAfterOf } from '../../wire/failure-kind.ts'
import { type Frame, LogloomError, onAbort, type RequestChannel, warn } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { type ClientClock, sleep, timerMsMax } from '../base/clock.ts'
import { asLogloomError, closedError, isTransient, notSentError } from '../base/failures.ts'
import { loadChunk } from '../base/load-chunk.ts'
import type { WriteTracker } from '../base/pending-writes.ts'
import type { Tracing } from '../tracing/tracing.ts'
import { BrokerSearch } from './broker-search.ts'
import { BrowserProbe } from './browser-probe.ts'
import { Credential, type TokenSource } from './credential.ts'
import { KeepAlive, type KeepAliveOptions } from './keep-alive.ts'
import {
  type BrokerLimits,
  type Link,
  type LinkOptions,
  openLink,
  policyError,
  type Route,
} from './link.ts'
import { RetryBudget } from './retry-budget.ts'
import { StatusFeed } from './status.ts'
import { type DenialHandler, TokenRefresh } from './token-refresh.ts'

export interface ConnectionOptions extends KeepAliveOptions {
  readonly urls: readonly string[]
  readonly clientId: string
  /** Whether brokers may move this client to another of its URLs. */
  readonly balance?: boolean
  readonly rack?: string | undefined
  readonly token?: TokenSource | undefined
  readonly ca?: string | readonly string[] | undefined
  /** Timeout of one connection attempt, in ms. */
  readonly dialTimeoutMs: number
  readonly requestTimeoutMs: number
  readonly backoff: Backoff
  /** Undefined if tracing is off. */
  readonly tracing?: Tracing | undefined
}

/** Options of an idempotent request. */
export interface CallOptions {
  readonly signal?: AbortSignal | undefined
  /** Timeout of the whole call in ms, including reconnects. Default: `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Do not retry LOG_UNAVAILABLE, since the broker has already waited before responding. */
  readonly failFast?: boolean | undefined
  /** Transient errors that the caller retries itself. */
  readonly failOn?: readonly string[] | undefined
  readonly route?: Route | undefined
  /** Replaces the refresh of the token after a denial. */
  readonly onDenial?: DenialHandler | undefined
}

/** Called with each new link, and with `undefined` when the connection is permanently closed. */
export type LinkListener = (link: Link | undefined) => void

interface Waiter {
  resolve(link: Link): void
  reject(error: Error): void
}

const fatalCodes: ReadonlySet<string> = new Set([
  'UNSUPPORTED_PROTOCOL',
  'FORBIDDEN_HOST',
  'FORBIDDEN_ORIGIN',
  'WRONG_PORT',
  'TOKEN_IN_URL',
  'AUTHENTICATION_REQUIRED',
])

export class Connection {
  readonly clock: ClientClock
  readonly backoff: Backoff
  readonly requestTimeoutMs: number
  readonly tracing: Tracing | undefined
  readonly status: StatusFeed
  readonly retries: RetryBudget
  /** Set while the client has pipes, which fail unless it reconnects within seconds of a broker's restart. */
  hasPipes = false
  /** The latest HISTORY_CHANGED. Offsets, revisions and locks from before a change of this value are outdated. */
  divergence: LogloomError | undefined
  /** The number of operations in progress that would not survive a move to another broker. */
  pins = 0
  /** What expires if a move takes too long. */
  readonly expiries = new Set<{ readonly timeoutMs: number }>()
  /** Set once it has a producer without idempotence, whose writes in flight a disconnect may lose or duplicate. */
  mayDuplicate = false
  /** Set while a move leaves the client without a link for new work. Resolves to the next link, if usable. */
  moving: Promise<Link | undefined> | undefined
  /** Set by its first consumer or queue. */
  writes?: WriteTracker
  #lastChannel: RequestChannel | undefined
  readonly #options: ConnectionOptions
  readonly #stop = new AbortController()
  readonly #waiters = new Set<Waiter>()
  readonly #listeners = new Set<LinkListener>()
  readonly #run: Promise<void>
  readonly #probe: BrowserProbe
  readonly #credential: Credential
  readonly #keepAlive: KeepAlive
  /** Consecutive connection attempts that have timed out. */
  #dialTimeouts = 0
  /** URLs of other brokers of the same log, as advertised by a broker. */
  #discovered: readonly string[] = []
  readonly #search: BrokerSearch
  /** A broker that is known to serve, for the next attempt. */
  #preferredUrl: string | undefined
  /** Failover continues after this URL. */
  #lastUrl = ''
  #link: Link | undefined
  #closedBy: LogloomError | undefined
  #lastError: LogloomError | undefined
  /** Ends the latest `throttled` status and cancels its timer. */
  #endThrottle: (() => void) | undefined
  #throttledUntilMs = 0

  constructor(options: ConnectionOptions) {
    this.#options = options
    this.#credential = new Credential(options.token, options.clock, options.requestTimeoutMs)
    this.#keepAlive = new KeepAlive(options)
    this.clock = options.clock
    this.backoff = options.backoff
    this.requestTimeoutMs = options.requestTimeoutMs
    this.tracing = options.tracing
    this.retries = new RetryBudget(options.backoff, options.clock)
    this.status = new StatusFeed({ type: 'connecting', url: options.urls[0] ?? '', attempt: 0 })
    this.#probe = new BrowserProbe(options.clock, this.#stop.signal)
    const { clock, brokerTimeoutMs: timeoutMs } = options
    this.#search = new BrokerSearch({
      clock,
      timeoutMs,
      urls: () => this.#candidates().filter(url => url !== this.#link?.url),
      open: url => this.#openLink(url, { timeoutMs }),
    })
    this.#run = this.#reconnectLoop()
  }

  /** The link for new work; undefined while there is none. */
  get link(): Link | undefined {
    return this.#link?.draining === false ? this.#link : undefined
  }

  /** The limits of the current broker, even if its link is draining. */
  get limits(): BrokerLimits | undefined {
    return this.#link?.limits
  }

  /** The timeline of all that it has received since the last divergence; empty if the broker has none. */
  get timeline(): string {
    return this.#lastChannel?.timeline ?? ''
  }

  /** The remaining time for which the broker has stopped reading from this connection to enforce a quota, or 0. */
  get throttledMs(): number {
    return this.wasThrottled ? Math.max(0, this.#throttledUntilMs - this.clock.nowMs()) : 0
  }

  /** True once a quota has paused the current link. */
  get wasThrottled(): boolean {
    return this.#throttledUntilMs > 0
  }

  /** The error that every later call gets once the connection is closed. */
  get closedBy(): LogloomError | undefined {
    return this.#closedBy
  }

  /** The reason for the most recent connection failure. */
  get lastError(): LogloomError | undefined {
    return this.#lastError
  }

  /** Registers a listener for each new link. @returns a function that removes it */
  onLink(listener: LinkListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Waits for a link. @throws TIMEOUT (nothing was sent), the signal's reason, or the error that closed the client */
  waitForLink(o: CallOptions = {}): Promise<Link> {
    if (this.#closedBy) return Promise.reject(this.#closedBy)
    if (o.signal?.aborted) return Promise.reject(o.signal.reason as Error)
    if (this.link) return Promise.resolve(this.link)
    const timeoutMs = o.timeoutMs ?? this.requestTimeoutMs
    return new Promise((resolve, reject) => {
      const done = (): void => {
        this.#waiters.delete(waiter)
        cancelTimer()
        o.signal?.removeEventListener('abort', abort)
      }
      const waiter: Waiter = {
        resolve: link => (done(), resolve(link)),
        reject: error => (done(), reject(error)),
      }
      const abort = (): void => waiter.reject(o.signal?.reason as Error)
      const cancelTimer = this.clock.schedule(timeoutMs, () => {
        const to = this.#options.urls.join(', ')
        const reason = this.#lastError?.message.replace(`cannot connect to ${to}: `, '')
        const message = `no connection to ${to} within ${Math.round(timeoutMs)} ms`
        waiter.reject(
          notSentError(reason === undefined ? message : `${message}: ${reason}`, this.#lastError),
        )
      })
      this.#waiters.add(waiter)
      onAbort(o.signal, abort)
    })
  }

  /** Sends an idempotent request, retrying after disconnects and transient errors until the timeout. */
  async call(op: string, fields: Frame = {}, o: CallOptions = {}): Promise<Frame> {
    const deadlineMs = this.clock.nowMs() + (o.timeoutMs ?? this.requestTimeoutMs)
    let brokerError: LogloomError | undefined
    for (let attempt = 0; ; attempt++) {
      const leftMs = (): number => Math.max(1, deadlineMs - this.clock.nowMs())
      if (this.throttledMs > 0 && !o.route)
        await sleep(this.clock, Math.min(this.throttledMs, leftMs()), this.#stop.signal, o.signal)
      const link = await this.waitForLink({ signal: o.signal, timeoutMs: leftMs() })
      try {
        const response = await link.request(op, fields, { ...o, timeoutMs: leftMs() })
        this.retries.succeeded()
        return response
      } catch (error) {
        if (this.#closedBy) throw this.#closedBy
        const { code } = asLogloomError(error)
        if (!isTransient(error) || (o.failFast === true && code === 'LOG_UNAVAILABLE')) throw error
        if (o.failOn?.includes(code) === true) throw error
        if (code !== 'TIMEOUT') brokerError = error as LogloomError
        const delayMs = this.retries.delayMs(attempt, retryAfterOf(error as LogloomError))
        const isLast = delayMs >= deadlineMs - this.clock.nowMs()
        await sleep(this.clock, Math.min(delayMs, leftMs()), this.#stop.signal, o.signal)
        // The broker's last error is more informative than a timeout.
        if (isLast && !this.#closedBy && o.signal?.aborted !== true) throw brokerError ?? error
      }
    }
  }

  /** See `Client.refreshToken`. */
  async refreshToken(): Promise<void> {
    if (!this.#credential.isFunction)
      throw invalidRequest('refreshToken: the option token is not a function', { field: 'token' })
    await this.pinned(async () => (await this.waitForLink()).tokenRefresh?.refresh())
  }

  /** Runs `work`, and begins no move meanwhile. */
  pinned<T>(work: () => Promise<T>): Promise<T> {
    this.pins++
    return work().finally(() => this.pins--)
  }

  /** Closes the connection permanently and rejects pending work with `error`. Idempotent. */
  async close(error: LogloomError = closedError('client')): Promise<void> {
    this.#terminate(error, undefined)
    await this.#run
  }

  #terminate(error: LogloomError, statusError: LogloomError | undefined): void {
    if (this.#closedBy) return
    this.#closedBy = error
    this.#stop.abort(error)
    const link = this.#link
    this.#link = undefined
    link?.channel.close()
    for (const waiter of this.#waiters) waiter.reject(error)
    for (const listener of this.#listeners) listener(undefined)
    this.status.publish({ type: 'closed', ...(statusError && { error: statusError }) })
    this.#endThrottle?.()
  }

  async #reconnectLoop(): Promise<void> {
    const { backoff, clock } = this.#options
    // Let the constructor return before the first attempt, so that the owner can register listeners.
    await Promise.resolve()
    let round = 0
    let failed = 0
    for (let attempt = 0; !this.#closedBy; attempt++) {
      const url = this.#preferredUrl ?? this.#nextUrl()
      this.#preferredUrl = undefined
      this.#lastUrl = url
      this.status.publish({ type: 'connecting', url, attempt })
      const openedMs = await this.#runLink(url)
      if (this.#closedBy) return
      // A link that lasted longer than the maximum backoff resets the backoff.
      const wasStable = openedMs !== undefined && clock.nowMs() - openedMs > backoff.maxMs
      if (wasStable) round = 0
      failed = wasStable ? 0 : failed + 1
      // Try the next broker immediately, and back off only when all have failed.
      const others = this.#candidates().length - 1
      if (others > 0 && failed <= others) continue
      failed = 0
      const retryAfterMs = openedMs === undefined ? retryAfterOf(this.#lastError) : 0
      const delayMs = retryAfterMs * (1 + clock.random()) + fullJitterMs(round++, backoff, clock)
      await sleep(clock, delayMs, this.#stop.signal)
    }
  }

  /** The configured URLs, followed by the discovered ones. */
  #candidates(): readonly string[] {
    const { urls } = this.#options
    const isSecure = urls.every(url => url.startsWith('wss:'))
    // Never downgrade a client configured for wss. Browsers also require wss on https pages.
    const discovered = this.#discovered.filter(url => !isSecure || url.startsWith('wss:'))
    return [...new Set([...urls, ...discovered])]
  }

  #nextUrl(): string {
    const all = this.#candidates()
    return all[(all.indexOf(this.#lastUrl) + 1) % all.length] ?? ''
  }

  /**
   * Connects once, unless a move has, and waits until the link and those that it moves to have closed. Resolves with
   * the time at which it opened.
   */
  async #runLink(url: string, moved?: Link): Promise<number | undefined> {
    const { dialTimeoutMs, brokerTimeoutMs, clock } = this.#options
    // If there are other brokers, do not wait long for one that accepts connections but never responds. If all of them
    // time out, the network may be slow.
    const brokers = this.#candidates().length
    const shortMs = brokerTimeoutMs * 2 ** Math.floor(this.#dialTimeouts / brokers)
    const timeoutMs = Math.min(dialTimeoutMs, brokers === 1 ? timerMsMax : shortMs)
    const startedMs = clock.nowMs()
    let link: Link
    try {
      if (!moved) await this.#probe.beforeDial(url)
      link = moved ?? (await this.#dial(url, timeoutMs))
    } catch (error) {
      // A browser does not say why an attempt has failed.
      this.#dialTimeouts = clock.nowMs() - startedMs > timeoutMs / 2 ? this.#dialTimeouts + 1 : 0
      this.#recover(url, await this.#probe.explain(url, asLogloomError(error)))
      return undefined
    }
    if (this.#closedBy) {
      link.channel.close()
      return undefined
    }
    const openedMs = clock.nowMs()
    this.#dialTimeouts = 0
    this.#link = link
    this.tracing?.connected(url)
    this.#throttledUntilMs = 0
    if (link.brokers.length > 0) this.#discovered = link.brokers
    const { serverId, version, divergence } = link
    this.#lastChannel = link.channel
    if (divergence) {
      this.divergence = divergence
      warn(`${divergence.message}; ${divergence.hint}`, 'LOGLOOM_HISTORY_CHANGED')
      this.status.publish({ type: 'recovering', url, error: divergence })
    }
    this.status.publish({ type: 'open', url, serverId, version })
    for (const waiter of this.#waiters) waiter.resolve(link)
    for (const listener of this.#listeners) listener(link)
    const stopKeepAlive = this.#keepAlive.watch(
      link,
      () => this.#candidates().length === 1,
      () => this.throttledMs > 0,
    )
    link.tokenRefresh?.schedule(link.credentialMs)
    const { code, reason } = await link.channel.closed
    stopKeepAlive()
    const next = this.moving && (await this.moving)
    // If the target has failed, it returns to this broker, since the next URL may be a standby's.
    if (this.moving) this.#preferredUrl = next ? undefined : url
    this.moving = undefined
    if (next) {
      // Failover starts over, so that it tries the earlier URLs before a standby at the end of the list.
      this.#lastUrl = next.url === this.#options.urls[0] ? next.url : ''
      return this.#runLink(next.url, next)
    }
    if (this.#link === link) this.#link = undefined
    const message = `the connection to ${url} closed with code ${code}${reason ? `: ${reason}` : ''}`
    this.#recover(
      url,
      policyError(code, reason) ??
        new LogloomError('CONNECTION_CLOSED', message, { closeCode: code }),
      code === 1008,
    )
    return openedMs
  }

  /** Opens a link for requests. `move` is the push that it follows. */
  #dial(url: string, timeoutMs: number, move?: Frame): Promise<Link> {
    const { urls, balance, rack } = this.#options
    return this.#openLink(url, {
      timeoutMs,
      previous: move ? undefined : this.#lastChannel,
      balance: balance ? { rack, discovered: !urls.includes(url), move } : undefined,
      onNotice: (link, push) => this.#onNotice(link, push),
      onThrottle: (throttleMs, isPaused) => this.#throttled(url, throttleMs, isPaused),
    })
  }

  #onNotice(link: Link, push: Frame): void {
    const { op, timeoutMs, message } = push
    if (op === 'warning' && typeof message === 'string') warnOnce(op, message, () => message)
    if (op === 'goaway') this.#drain(link)
    // The target of a move is not in use yet.
    if (link !== this.#link) return
    if (op === 'brokers') this.#discovered = link.brokers
    if (op === 'move') void this.#move(link, push)
    if (op === 'unavailable' || op === 'slow')
      void this.#failOver(link, timeoutMs as number | undefined)
  }

  async #move(link: Link, push: Frame): Promise<void> {
    const { urls, brokerTimeoutMs } = this.#options
    const loaded = await loadChunk(import('./move.ts'), 'cannot load the balancing code')
    await loaded?.move(link, push, {
      connection: this,
      urls,
      open: url => this.#dial(url, brokerTimeoutMs, push),
    })
  }

  async #openLink(
    url: string,
    o: Omit<LinkOptions, 'clientId' | 'clock' | 'signal'>,
  ): Promise<Link> {
    const { clientId, clock, ca } = this.#options
    const { signal } = this.#stop
    const credential = this.#credential
    const token = await credential.next(signal, this.hasPipes)
    const link = await openLink(url, { clientId, clock, ca, token, signal, ...o })
    if (!credential.onAccepted(token, link.principal)) {
      const message = 'the token belongs to a different principal or subject than this client'
      const error = new LogloomError(
        'AUTHENTICATION_FAILED',
        message,
        {},
        { hint: 'open a new client' },
      )
      link.channel.close()
      if (o.balance?.['move']) throw error
      this.#terminate(error, error)
    }
    if (!credential.isFunction) return link
    const refresh = new TokenRefresh({
      credential,
      token,
      clock,
      authenticate: next => link.authenticate(next, this.requestTimeoutMs),
      onRefused: error => this.#terminate(error, error),
    })
    link.tokenRefresh = refresh
    void link.channel.closed.then(() => refresh.stop())
    return link
  }

  /** Leaves a broker that cannot write or is slow, if there is a better one. */
  async #failOver(link: Link, withinMs?: number): Promise<void> {
    const url = await this.#search.find(withinMs)
    if (url === undefined || this.#link !== link) return
    this.#preferredUrl = url
    if (withinMs === undefined) return link.channel.abandon('the broker cannot reach the log')
    this.#drain(link)
    link.channel.send({ op: 'leave' })
  }

  /** Handles a quota throttle. If `isPaused`, the broker stops reading from this connection for that long. */
  #throttled(url: string, throttleMs: number, isPaused: boolean): void {
    if (isPaused)
      this.#throttledUntilMs = Math.max(
        this.#throttledUntilMs,
        this.clock.nowMs() + Math.min(throttleMs, timerMsMax),
      )
    const end = this.status.notify({ type: 'throttled', url, throttleMs })
    this.#endThrottle?.()
    const cancel = this.clock.schedule(throttleMs, end)
    this.#endThrottle = () => (cancel(), end())
  }

  #recover(url: string, error: LogloomError, policy = false): void {
    if (this.#closedBy) return
    this.#lastError = error
    if (this.#isFatal(error, policy)) {
      this.#terminate(error, error)
    } else this.status.publish({ type: 'recovering', url, error })
  }

  #isFatal({ code, retriable }: LogloomError, policy: boolean): boolean {
    // The broker may be temporarily unable to verify tokens, or the next token may be valid.
    if (code === 'AUTHENTICATION_FAILED') return !retriable && !this.#credential.onRejected()
    return fatalCodes.has(code) || (policy && code !== 'CONNECTION_CLOSED')
  }

  /** Starts no new work on the link. The broker closes it once all requests have completed, or else a timeout does. */
  #drain(link: Link): void {
    if (link.draining) return
    link.draining = true
    const cancel = this.clock.schedule(this.requestTimeoutMs, () => link.channel.close())
    void link.channel.closed.then(cancel)
  }
}
