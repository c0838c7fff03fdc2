// Finds the log's tail and waits until it is applied, which makes the reads that follow linearizable. If the last
// segment is unavailable, it has the log reconfigured.

import type { Lsn } from '../../../loglets/contract.ts'
import { MetaStoreUnavailableError } from '../../../loglets/metastore/metastore.ts'
import { ForeignSealError } from '../../../loglets/virtual-log/foreign-seal.ts'
import { NotOwnerError } from '../../../loglets/virtual-log/ownership.ts'
import { errorTable, LogloomError } from '../../../wire/errors.ts'
import { LogThrottle } from '../host/log-throttle.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { Applier } from './applier.ts'
import type { BrokerOptions } from './broker-options.ts'
import { Healer, isUnavailable } from './healer.ts'
import { TailTimeout } from './tail-timeout.ts'

/** Longer than a failover takes. */
export const tailTimeoutMs = 3000
const unavailableRetryMs = 50

interface BarrierHost {
  readonly options: Pick<BrokerOptions, 'log' | 'clock' | 'random' | 'logger' | 'preVote'>
  readonly applier: Applier
  readonly machine: Pick<StateMachine, 'applied' | 'history'>
  readonly stopping: AbortController
  readonly failure: Error | undefined
  readonly isOpen: boolean
  fail(error: Error): void
}

export class ReadBarrier {
  readonly healer: Healer
  private readonly host: BarrierHost
  private readonly tailTimeout: TailTimeout
  private readonly unavailableThrottle: LogThrottle
  private readonly refreshThrottle: LogThrottle
  /** When the running tail check began. */
  private tailCheckAt: number | undefined
  private runningSync: Promise<void> | undefined
  private queuedSync: Promise<void> | undefined

  constructor(host: BarrierHost) {
    const { log, clock, random, preVote } = host.options
    const onError = (error: Error, index: number): void => this.logUnavailable(index, error)
    this.host = host
    this.unavailableThrottle = new LogThrottle(clock)
    this.refreshThrottle = new LogThrottle(clock)
    this.healer = new Healer({ log, clock, random, preVote, onError })
    this.tailTimeout = new TailTimeout({
      clock,
      timeoutMs: tailTimeoutMs,
      problem: () => this.healer.problem,
      signal: host.stopping.signal,
    })
  }

  get tailCheckMs(): number {
    return this.tailCheckAt === undefined ? 0 : this.host.options.clock.now() - this.tailCheckAt
  }

  /** A read barrier: checks the log's tail and waits until it is applied. Concurrent callers share one check. */
  sync(): Promise<void> {
    // A check in flight may have started before a write that the caller has seen, so join the next one.
    // The callers of the running check get its error.
    this.queuedSync ??= (this.runningSync ?? Promise.resolve())
      .catch(() => {})
      .then(() => {
        this.queuedSync = undefined
        this.runningSync = this.syncOnce()
        return this.runningSync
      })
    return this.queuedSync
  }

  /** Like {@link sync}, for client requests. @throws LOG_UNAVAILABLE on timeout, if reconfiguring does not help */
  fresh(): Promise<void> {
    return this.tailTimeout.wait(this.sync())
  }

  /** Returns the log's tail. Reconfigures the log if its last segment is unavailable. */
  async checkTail(): Promise<Lsn> {
    const { log } = this.host.options
    for (;;) {
      const index = log.chain.segments.at(-1)?.index ?? 0
      try {
        const tail = await log.checkTail(this.host.stopping.signal)
        this.onLogAvailable()
        return tail
      } catch (error) {
        // Another broker has taken over the log, so this one is fenced.
        if (error instanceof ForeignSealError || error instanceof NotOwnerError)
          this.host.fail(error)
        if (!isUnavailable(error) || this.host.stopping.signal.aborted) throw error
        // A broker that fails during its start is not closed until this returns.
        if (this.host.failure !== undefined && !this.host.isOpen) throw error
        await this.healer.heal(index, (error as Error).message)
      }
    }
  }

  /** Backs off and refreshes the chain, because another broker may have trimmed the unavailable segment. */
  async backOffAndRefresh(applied: number, error: Error): Promise<void> {
    const { clock, log, logger } = this.host.options
    this.logUnavailable(log.chain.segments.findLast(s => s.start <= applied)?.index ?? 0, error)
    await clock.sleep(unavailableRetryMs, this.host.stopping.signal)
    await log.refresh().catch((cause: Error) => {
      // If the metastore is down too, the applier's next retry calls this again.
      if (cause instanceof MetaStoreUnavailableError || this.host.stopping.signal.aborted) return
      if (this.refreshThrottle.isDue)
        logger?.warn({ error: cause.message }, 'cannot read the chain')
    })
  }

  onLogAvailable(): void {
    if (this.healer.problem === undefined) return
    this.healer.onSuccess()
    this.unavailableThrottle.reset()
  }

  private logUnavailable(index: number, error: Error): void {
    if (!this.unavailableThrottle.isDue) return
    const code = 'LOG_UNAVAILABLE'
    const { hint } = errorTable[code]
    this.host.options.logger?.error(
      { code, index, error: error.message, hint },
      'the log is unavailable; retrying',
    )
  }

  private async syncOnce(): Promise<void> {
    const { failure } = this.host
    if (failure !== undefined) throw new LogloomError('SHUTTING_DOWN', failure.message)
    this.tailCheckAt = this.host.options.clock.now()
    let tail: Lsn
    try {
      tail = await this.checkTail()
    } finally {
      this.tailCheckAt = undefined
    }
    this.host.applier.advance(tail)
    await this.host.applier.appliedUpTo(tail)
    // Until the next session has made the offsets jump, a reader that was ahead would be out of range.
    const { applier, machine } = this.host
    while (machine.history.pendingLosses.length > 0) await applier.appliedUpTo(machine.applied + 1)
  }
}
