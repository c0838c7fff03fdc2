// Keeps renewals and acks from waiting behind the client's own data (protocol.md 1.10).
//
// A socket is a FIFO queue in both directions, and a quota pauses all of it. So a small request can wait longer than
// the lock that it renews. These requests use the main link until one is late, and a ping shows that the link is the
// cause, not the log. They then move to a second connection, until the main link responds promptly again.
//
//   main link      ── renewal ····· ping ·····
//   control link                              └─ hello ── renewal, acks, … ── closed
//
// When they move, those in flight fail as after a disconnect, and their senders retry them in order. The first attempts
// still arrive later: acks are deduplicated by their sequence numbers, and the others at worst renew a lease once more,
// or waste an ID.

import { type Frame, LogloomError, warn } from '../../wire/index.ts'
import type { RequestOptions } from '../../wire/transport/channel.ts'
import { sleep } from '../base/clock.ts'
import { asLogloomError } from '../base/failures.ts'
import { KeepAlive } from './keep-alive.ts'
import { type Link, openLink, type Route } from './link.ts'

/** A request or a ping that takes longer is late. Two of these fit well into the shortest lease. */
const lateMs = 250
/** How often an open control link checks whether it is still needed. */
const recheckMs = 30_000
const reopenMs = 2000
const keepAliveOptions = { brokerTimeoutMs: 2000, keepAliveMs: 20_000 }

const controlLinks = new WeakMap<Link, ControlLink>()

/** The route of requests that must not wait behind data. */
export const controlRoute: Route = link => {
  const control = controlLinks.get(link) ?? new ControlLink(link)
  controlLinks.set(link, control)
  return control
}

class ControlLink {
  readonly #main: Link
  /** Aborts when the main link has closed. */
  readonly #stop = new AbortController()
  /** The `reject` of each request in flight, oldest first. */
  readonly #pending = new Set<(error: Error) => void>()
  /** The latest second connection, which may have closed. */
  #second: Link | undefined
  #isMonitoring = false
  #hasWarned = false

  constructor(main: Link) {
    this.#main = main
    void main.channel.closed.then(() => {
      this.#stop.abort()
      this.#close('the main connection has closed')
      this.#mergeHistory()
    })
  }

  request(op: string, fields: Frame, options?: RequestOptions): Promise<Frame> {
    if (this.#second?.options.token !== this.#token) this.#close('the token has changed')
    const { channel } = this.#second?.channel.isClosed === false ? this.#second : this.#main
    return new Promise((resolve, reject) => {
      this.#pending.add(reject)
      channel.request(op, fields, options).then(
        response => (this.#pending.delete(reject), resolve(response)),
        (error: unknown) => (this.#pending.delete(reject), reject(error)),
      )
      if (!this.#isMonitoring) void this.#monitor()
    })
  }

  get #token(): string | undefined {
    return (this.#main.tokenRefresh ?? this.#main.options).token
  }

  async #monitor(): Promise<void> {
    this.#isMonitoring = true
    while (this.#pending.size > 0 && !this.#stop.signal.aborted) {
      const [oldest] = this.#pending
      await this.#sleep(lateMs)
      if (oldest && this.#pending.has(oldest) && (await this.#isCongested())) await this.#bypass()
    }
    this.#isMonitoring = false
  }

  /** Whether a ping on the main link is late. */
  async #isCongested(): Promise<boolean> {
    const { channel, roundTripMs } = this.#main
    const pong = new AbortController()
    // An error response proves as much as a pong.
    const onPong = (): void => pong.abort()
    channel.request('ping').then(onPong, onPong)
    await this.#sleep(lateMs + roundTripMs, pong.signal)
    return !pong.signal.aborted && !this.#stop.signal.aborted
  }

  /** Opens the second connection, and resolves when it has closed. */
  async #bypass(): Promise<void> {
    const closed = new AbortController()
    try {
      this.#second = await this.#open(closed)
    } catch (error) {
      await this.#sleep(reopenMs)
      return this.#warn(asLogloomError(error))
    }
    for (const reject of this.#pending)
      reject(new LogloomError('TIMEOUT', 'the request is waiting behind other data'))
    this.#pending.clear()
    do await this.#sleep(recheckMs, closed.signal)
    while (!closed.signal.aborted && (await this.#isCongested()))
    this.#close('it is no longer needed')
  }

  /** Aborts `closed` when the link has closed. */
  async #open(closed: AbortController): Promise<Link> {
    const { channel, options, url } = this.#main
    const { clock } = options
    let throttledUntilMs = 0
    const link = await openLink(url, {
      ...options,
      control: true,
      token: this.#token,
      signal: this.#stop.signal,
      timeoutMs: keepAliveOptions.keepAliveMs,
      previous: channel,
      balance: undefined,
      // Behind a load balancer, this may be another broker than the main link's.
      onNotice: (_, { op }) => op === 'unavailable' && this.#close('its broker is unavailable'),
      onThrottle: ms => (throttledUntilMs = clock.nowMs() + ms),
    })
    if (link.divergence) {
      link.channel.close()
      throw link.divergence
    }
    const stopKeepAlive = new KeepAlive({ ...keepAliveOptions, clock }).watch(
      link,
      () => true,
      () => clock.nowMs() < throttledUntilMs,
    )
    void link.channel.closed.then(() => (stopKeepAlive(), closed.abort()))
    return link
  }

  #close(reason: string): void {
    if (this.#second?.channel.isClosed === false) this.#second.channel.abandon(reason)
  }

  /** Makes the next handshake check what the second connection has seen too (protocol.md 1.8). */
  #mergeHistory(): void {
    const { channel } = this.#main
    const { seen, timeline } = this.#second?.channel ?? channel
    if (seen > channel.seen) Object.assign(channel, { seen, timeline })
  }

  /** If the main link has failed too, the client reports that instead. */
  #warn({ message }: LogloomError): void {
    if (this.#hasWarned || this.#stop.signal.aborted || this.#main.draining) return
    this.#hasWarned = true
    warn(
      `renewals and acks are waiting behind other data, because a second connection has failed: ${message}`,
      'LOGLOOM_CONNECTION',
    )
  }

  #sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return sleep(this.#main.options.clock, ms, this.#stop.signal, signal)
  }
}
