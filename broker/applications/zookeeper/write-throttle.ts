// Passes one connection's runs of writes through admission control and the load meter.
//
// Clients do not retry a rejected write, so it is delayed instead. Pings queue behind it, and a client disconnects
// after 2/3 of its session timeout without a response. The delay is therefore limited to 1/6 of that timeout. The limit
// also lets the queues drain when they are what fills the memory budget.

import { runAfter } from '../../../loglets/ports/timers.ts'
import { Account } from '../../core/load/account.ts'
import { beginWrite, endWrite } from '../../core/load/client-writes.ts'
import type { HandlerContext } from '../../service/context.ts'

export class WriteThrottle {
  /** True from a rejection until `onRetry`. */
  isDelaying = false
  private readonly context: HandlerContext
  private readonly onRetry: () => void
  /** Quotas do not apply, so each connection gets its own share of the admission window. */
  private readonly account = new Account('zookeeper')
  /** When the delayed run must be admitted. */
  private deadline: number | undefined
  private receivedAt = 0
  /** The size of the admitted run; 0 if there is none. */
  private writes = 0
  private bytes = 0

  constructor(context: HandlerContext, onRetry: () => void) {
    this.context = context
    this.onRetry = onRetry
  }

  /** Whether the run may be proposed now. If so, {@link end} must be called before the next one is offered. */
  admit(writes: number, bytes: number, receivedAt: number, sessionTimeoutMs: number): boolean {
    const { context, deadline } = this
    const now = context.broker.clock.now()
    const isOverdue = deadline !== undefined && now + 1 > deadline
    const rejection = beginWrite(context, this.account, bytes, now, isOverdue)
    if (rejection !== undefined) {
      this.delay(Number(rejection.details.retryAfterMs), sessionTimeoutMs)
      return false
    }
    this.deadline = undefined
    this.receivedAt = receivedAt
    this.writes = writes
    this.bytes = bytes
    return true
  }

  /** Ends the admitted run, if there is one. A response such as NodeExists counts as applied. */
  end(outcome: 'applied' | 'rejected', now: number): void {
    const { context, writes, bytes } = this
    if (writes === 0) return
    this.writes = 0
    endWrite(context, this.account, bytes, this.receivedAt, now, outcome)
    if (outcome === 'rejected') return
    context.stats.meter.records += writes
    context.stats.meter.bytes += bytes
  }

  private delay(retryAfterMs: number, sessionTimeoutMs: number): void {
    const { clock } = this.context.broker
    const now = clock.now()
    this.deadline ??= now + sessionTimeoutMs / 6
    this.isDelaying = true
    const retry = (): void => {
      this.isDelaying = false
      this.onRetry()
    }
    runAfter(clock, Math.max(1, Math.min(retryAfterMs, this.deadline - now)), retry, {
      unref: true,
    })
  }
}
