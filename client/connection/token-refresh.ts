// Replaces the token of one link with a new one from the token function: at about 80% of its lifetime, on request, and
// after a denial. While the function fails, the link keeps its token.
//
// Refreshes run one at a time, and at most one waits. A denied request needs a refresh that started after it was sent,
// so concurrent denials share one. Denials cause at most one refresh per second.

import { abortable } from '../../wire/async/abortable.ts'
import { LogloomError, warn } from '../../wire/index.ts'
import type { RequestOptions } from '../../wire/transport/channel.ts'
import { type ClientClock, sleep } from '../base/clock.ts'
import type { Credential } from './credential.ts'

export interface TokenRefreshOptions {
  readonly credential: Credential
  readonly clock: ClientClock
  /** The token that the link was opened with. */
  readonly token: string | undefined
  /** Sends a token to the broker. @returns its lifetime in ms */
  readonly authenticate: (token: string) => Promise<number | undefined>
  /** Called if the token function refuses the user. */
  readonly onRefused: (error: LogloomError) => void
}

/** Refreshes the token after a denial. Resolves with true if it is no longer the one that was denied. */
export type DenialHandler = (o?: RequestOptions) => Promise<boolean>

/** Maximum delay before a refresh. Refreshing early is harmless. */
const refreshMsMax = 86_400_000
/** With less time left than this, let the link expire. The next link starts with a new token. */
const refreshMsMin = 50
const denialIntervalMs = 1000

export const isDenial = (error: unknown): boolean =>
  error instanceof LogloomError && error.code === 'AUTHORIZATION_FAILED'

export class TokenRefresh {
  readonly #options: TokenRefreshOptions
  readonly #stop = new AbortController()
  #hasMoved = false
  /** The token that the broker has. */
  token: string | undefined
  /** The refresh that started last, and the one that waits to start. */
  #latest: Promise<void> = Promise.resolve()
  #queued: Promise<void> | undefined
  #nextDenialMs = 0
  #cancelTimer = (): void => {}

  constructor(options: TokenRefreshOptions) {
    this.#options = options
    this.token = options.token
  }

  /** Refreshes after `share` of the token's remaining lifetime. */
  schedule(lifetimeMs: number | undefined, share = 0.85): void {
    const { clock } = this.#options
    this.#cancelTimer()
    if (this.#stop.signal.aborted || lifetimeMs === undefined || lifetimeMs * share < refreshMsMin)
      return
    const waitMs = Math.min(lifetimeMs * share * (1 - clock.random() / 10), refreshMsMax)
    this.#cancelTimer = clock.schedule(waitMs, () => {
      // Keep retrying until the token expires, at which point the client reconnects.
      this.refresh().catch(() => this.schedule(lifetimeMs - waitMs, 0.5))
    })
  }

  /** Resolves once the broker has a token that the function returned after this call. */
  refresh(delayMs = 0): Promise<void> {
    const { clock } = this.#options
    const pause = delayMs > 0 && !this.#queued && sleep(clock, delayMs, this.#stop.signal)
    const queued: Promise<void> =
      this.#queued ??
      Promise.allSettled([this.#latest, pause]).then(() => {
        this.#queued = undefined
        this.#latest = queued
        return this.#replaceToken()
      })
    this.#queued = queued
    return queued
  }

  /** Call before sending a request. */
  denialHandler(): DenialHandler {
    const token = this.token
    const before = this.#latest
    return async ({ signal, timeoutMs } = {}) => {
      const { clock } = this.#options
      const refreshed = this.#latest === before ? this.#refreshAfterDenial() : this.#latest
      let cancel: (() => void) | undefined
      // The caller reports the denial if the refresh fails or takes too long.
      const settled = new Promise(resolve => {
        refreshed.then(resolve, resolve)
        if (timeoutMs !== undefined) cancel = clock.schedule(timeoutMs, () => resolve(undefined))
      })
      await abortable(settled, signal).finally(cancel)
      return this.token !== token || this.#hasMoved
    }
  }

  /** After a move, denied requests are retried, because the next link has its own token. */
  stop(hasMoved = false): void {
    this.#hasMoved ||= hasMoved
    this.#stop.abort(new LogloomError('CONNECTION_CLOSED', 'the connection has closed'))
    this.#cancelTimer()
  }

  #refreshAfterDenial(): Promise<void> {
    if (this.#queued) return this.#queued
    const nowMs = this.#options.clock.nowMs()
    const delayMs = Math.max(0, this.#nextDenialMs - nowMs)
    this.#nextDenialMs = nowMs + delayMs + denialIntervalMs
    const refreshed = this.refresh(delayMs)
    refreshed.catch(({ message }: Error) => {
      if (!this.#stop.signal.aborted)
        warn(`cannot refresh the token after a denial: ${message}`, 'LOGLOOM_CONNECTION')
    })
    return refreshed
  }

  async #replaceToken(): Promise<void> {
    const { credential, authenticate, onRefused, clock } = this.#options
    const { signal } = this.#stop
    signal.throwIfAborted()
    try {
      const token = (await credential.resolve(signal)) as string
      const sentMs = clock.nowMs()
      const lifetimeMs = await authenticate(token)
      // On a slow link, the response may have waited for most of the lifetime.
      this.schedule(lifetimeMs && Math.max(lifetimeMs - (clock.nowMs() - sentMs), lifetimeMs / 20))
      this.token = token
    } catch (error) {
      if ((error as LogloomError).code === 'AUTHENTICATION_REQUIRED') {
        this.stop()
        onRefused(error as LogloomError)
      }
      throw error
    }
  }
}
