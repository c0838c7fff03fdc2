// Looks for another broker after the current one has reported that it cannot write (protocol.md 1.2). The current link
// stays open meanwhile, so a client keeps its subscriptions if no broker can write.

import { backoffMs } from '../../wire/async/backoff.ts'
import { LogloomError } from '../../wire/errors.ts'
import { warn } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import { isTransient } from '../base/failures.ts'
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

  /**
   * The URL of a broker that serves. With `withinMs`, it must respond that fast and have good links. Undefined if there
   * is none, or if the last search was too recent.
   */
  async find(withinMs?: number): Promise<string | undefined> {
    const { clock, urls } = this.#options
    const overdueMs = clock.nowMs() - this.#dueAtMs
    if (overdueMs < 0) return undefined
    // The broker repeats its report, so this is a new outage.
    if (overdueMs > backoff.maxMs) this.#attempts = 0
    this.#dueAtMs = Number.POSITIVE_INFINITY
    const found = await Promise.any(urls().map(url => this.#check(url, withinMs))).catch(
      reportUnexpected,
    )
    this.#dueAtMs = clock.nowMs() + backoffMs(backoff, this.#attempts++)
    return found
  }

  async #check(url: string, withinMs?: number): Promise<string> {
    const timeoutMs = withinMs ?? this.#options.timeoutMs
    const { channel } = await this.#options.open(url)
    try {
      const { status, ready, impaired } = await channel.request('health', {}, { timeoutMs })
      if ((withinMs && impaired) || (status === 'unavailable' && !ready))
        throw new LogloomError('LOG_UNAVAILABLE', `${url} is unavailable`)
      return url
    } finally {
      channel.close()
    }
  }
}

/** Brokers may be down or unavailable, and the client may be closed during a search. */
function reportUnexpected({ errors }: AggregateError): undefined {
  for (const error of errors as readonly LogloomError[]) {
    if (isTransient(error) || error.code === 'CONNECTION_CLOSED') continue
    warn(`cannot fail over to another broker: ${error.message}`, 'LOGLOOM_CONNECTION')
  }
}
