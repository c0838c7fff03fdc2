// Looks for another broker after the current one has reported that it cannot write (protocol.md 1.2). The current link
// stays open meanwhile, so a client keeps its subscriptions if no broker can write.

import { backoffMs } from '../../wire/async/backoff.ts'
import type { ClientClock } from '../base/clock.ts'
import type { Link } from './link.ts'

export interface BrokerSearchOptions {
  readonly clock: ClientClock
  readonly timeoutMs: number
  /** The URLs of the other brokers. */
  readonly urls: () => readonly string[]
  readonly open: (url: string) => Promise<Link>
}

const backoff = { baseMs: 250, maxMs: 4000 }

export class BrokerSearch {
  readonly #options: BrokerSearchOptions
  #attempts = 0
  #dueAtMs = 0

  constructor(options: BrokerSearchOptions) {
    this.#options = options
  }

  /** The URL of a broker that serves. Undefined if there is none, or if the last search was too recent. */
  async find(): Promise<string | undefined> {
    const { clock, urls } = this.#options
    const overdueMs = clock.nowMs() - this.#dueAtMs
    if (overdueMs < 0) return undefined
    // The broker repeats its report, so this is a new outage.
    if (overdueMs > backoff.maxMs) this.#attempts = 0
    this.#dueAtMs = Number.POSITIVE_INFINITY
    // Whatever kept a broker from responding, it is no better than the current one.
    const found = await Promise.any(urls().map(url => this.#check(url))).catch(() => undefined)
    this.#dueAtMs = clock.nowMs() + backoffMs(backoff, this.#attempts++)
    return found
  }

  async #check(url: string): Promise<string> {
    const { open, timeoutMs } = this.#options
    const { channel } = await open(url)
    try {
      const { status, ready } = await channel.request('health', {}, { timeoutMs })
      if (status === 'unavailable' && ready !== true) throw new Error(`${url} is unavailable`)
      return url
    } finally {
      channel.close()
    }
  }
}
