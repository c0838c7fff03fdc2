// Timeouts for long polls. A log server handles thousands per second and nearly all end early, so polls that start at
// about the same time share a signal: a timer and a signal for each would cost more than the rest of the request.

import { setMaxListeners } from 'node:events'
import { sleepUnless } from '../../wire/async/abortable.ts'
import type { Clock } from '../ports/ports.ts'

/** A timeout may take longer by this fraction. */
const slack = 0.25

export class SharedTimeouts {
  private readonly clock: Clock
  private readonly closing: AbortSignal
  private latest: { readonly signal: AbortSignal; readonly endsAt: number } | undefined

  constructor(clock: Clock, closing: AbortSignal) {
    this.clock = clock
    this.closing = closing
  }

  /** A signal that aborts after `ms` or a little later, and at once when `closing` does. */
  signal(ms: number): AbortSignal {
    const now = this.clock.now()
    const longestMs = ms * (1 + slack)
    const { latest } = this
    if (latest !== undefined && latest.endsAt >= now + ms && latest.endsAt <= now + longestMs)
      return latest.signal
    const controller = new AbortController()
    setMaxListeners(0, controller.signal)
    void sleepUnless(this.clock, longestMs, this.closing).then(() => controller.abort())
    this.latest = { signal: controller.signal, endsAt: now + longestMs }
    return controller.signal
  }
}
