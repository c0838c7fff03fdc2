// The limits shared by all connections: memory, write admission, principal quotas and new sockets
// (docs/operate/capacity.md, "Under load").

import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { runEvery } from '../../../loglets/ports/ticks.ts'
import { type CancelTimer, OnDemandInterval } from '../../../loglets/ports/timers.ts'
import type { Settings } from '../config/settings.ts'
import { KernelSendQueues } from '../host/kernel-send-queues.ts'
import { Accounts, type QuotaSource } from './accounts.ts'
import { Admission, loadTickMs } from './admission.ts'
import { type ClientQuotaSource, ClientThrottle } from './client-throttle.ts'
import { ConnectionLimiter } from './connection-limiter.ts'
import { LargeRecordGate } from './large-record-gate.ts'
import { MemoryBudget } from './memory-budget.ts'
import { SubscriptionLimiter } from './subscription-limiter.ts'

const sweepMs = 1000
const loginCheckMs = 100

export class LoadControl {
  readonly budget: MemoryBudget
  readonly largeRecords: LargeRecordGate
  readonly sendQueues: KernelSendQueues
  readonly subscriptions: SubscriptionLimiter
  readonly admission: Admission
  readonly accounts: Accounts
  readonly clients: ClientThrottle
  readonly connectionLimiter: ConnectionLimiter
  private readonly intervals: CancelTimer[]

  /** `rejected` counts rejected sockets by code. */
  constructor(
    settings: Settings,
    quotas: QuotaSource & ClientQuotaSource,
    caches: CachePool,
    rejected: Map<string, number>,
    clock: Clock,
    onError: (error: unknown) => void,
  ) {
    this.budget = new MemoryBudget(settings.memoryBudgetBytes, clock, caches)
    this.largeRecords = new LargeRecordGate(this.budget, clock)
    this.sendQueues = new KernelSendQueues(() => clock.now(), onError)
    this.subscriptions = new SubscriptionLimiter(this.budget.hardBytes)
    this.admission = new Admission({
      budget: this.budget,
      queueTimeTargetMs: settings.queueTimeTargetMs,
      windowBytesMax: settings.backlogBytesMax,
      now: clock.now(),
    })
    this.accounts = new Accounts(settings, quotas, clock)
    this.clients = new ClientThrottle(quotas)
    this.connectionLimiter = new ConnectionLimiter(settings, rejected, clock)
    const logins = new OnDemandInterval(clock, loginCheckMs, () =>
      this.connectionLimiter.limitInput(this.budget.shareBytes / 2),
    )
    const samples = new OnDemandInterval(clock, loadTickMs, () => this.admission.tick(clock.now()))
    this.connectionLimiter.onPending = () => logins.wake()
    this.admission.onWake = () => {
      this.admission.resume(clock.now())
      samples.wake()
    }
    this.intervals = [
      () => logins.close(),
      () => samples.close(),
      runEvery(clock, sweepMs, () => this.sweep(clock.now()), { unref: true }),
    ]
  }

  close(): void {
    for (const cancel of this.intervals) cancel()
  }

  private sweep(now: number): void {
    this.budget.sweep()
    this.accounts.sweep(now)
    this.clients.sweep(now)
    this.connectionLimiter.sweep(now)
  }
}
