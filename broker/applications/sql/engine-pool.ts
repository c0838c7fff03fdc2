// The broker's engine processes. Each runs one execution at a time, and only ever for one principal, so that nothing
// left in its memory reaches another. They start on demand and end when idle.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { type CancelTimer, runAfter } from '../../../loglets/ports/timers.ts'
import { linkSignals, onFirstAbort } from '../../../wire/async/abortable.ts'
import { WeightedSemaphore } from '../../../wire/async/weighted-semaphore.ts'
import { count } from '../../../wire/count.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Settings } from '../../core/config/settings.ts'
import type { MetricRegistry } from '../../core/stats/metric-registry.ts'
import { EngineProcess } from './session/engine-process.ts'
import { sqlError } from './session/errors.ts'
import type { Execution, ExecutionResult, ParentCalls, ResultEvent } from './session/messages.ts'

export const sqlEnginesMax = 4
export const sqlQueuedMax = 64
export const sqlEngineIdleMs = 60_000

type PoolSettings = Pick<Settings, 'sqlTimeoutMs' | 'sqlMemoryBytes'>

export class EnginePool {
  private readonly settings: PoolSettings
  private readonly clock: Clock
  private readonly frameBytes: () => number
  private frameMemory: WeightedSemaphore | undefined
  private readonly busy = new Set<EngineProcess>()
  /** The least recently used first. */
  private readonly idle = new Map<EngineProcess, { principal: string; cancelTimer: CancelTimer }>()
  /** The oldest first. Each takes an engine when it is called. */
  private readonly queue = new Set<() => void>()
  private readonly results = new Map(['ok', 'error', 'timeout', 'rejected'].map(key => [key, 0]))

  /** `frameBytes` is the memory for the large rows that are being received from all engines. */
  constructor(settings: PoolSettings, clock: Clock, frameBytes = () => Number.POSITIVE_INFINITY) {
    this.frameBytes = frameBytes
    this.clock = clock
    this.settings = settings
  }

  /** Like `Engine.run`. @throws THROTTLED if no engine becomes free, SQL_ERROR after `sqlTimeoutMs` */
  async *run(
    principal: string,
    execution: Execution,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): AsyncGenerator<ResultEvent, ExecutionResult> {
    const engine = await this.acquire(principal, signal)
    const timeout = new AbortController()
    const cancelTimer = runAfter(this.clock, this.settings.sqlTimeoutMs, () =>
      timeout.abort(this.timedOut()),
    )
    const limited = linkSignals(signal, timeout.signal)
    let isReleased = false
    const release = (result: string): void => {
      if (isReleased) return
      isReleased = true
      cancelTimer()
      limited.release()
      count(this.results, result)
      this.release(engine, principal)
    }
    // The generator is suspended for as long as its client does not read, so `finally` may come too late.
    const unsubscribe = onFirstAbort([limited.signal], () => {
      engine.close()
      release(timeout.signal.aborted ? 'timeout' : 'error')
    })
    try {
      const result = yield* engine.run(execution, calls, limited.signal)
      release('ok')
      return result
    } finally {
      unsubscribe()
      release('error')
    }
  }

  close(): void {
    for (const engine of [...this.idle.keys(), ...this.busy]) this.end(engine)
  }

  metrics(registry: MetricRegistry): void {
    registry.gauge('logloom_sql_engines', 'SQL engine processes: busy or idle', ['state'], () =>
      (['busy', 'idle'] as const).map(state => [{ state }, this[state].size]),
    )
    registry.scalarGauge(
      'logloom_sql_queued',
      'SQL statements waiting for an engine',
      () => this.queue.size,
    )
    registry.counterBy(
      'logloom_sql_executions_total',
      'Executions of SQL statements: ok, error, timeout, or rejected if no engine was free',
      'result',
      () => this.results,
    )
  }

  private async acquire(principal: string, signal?: AbortSignal): Promise<EngineProcess> {
    signal?.throwIfAborted()
    if (this.busy.size < sqlEnginesMax) return this.take(principal)
    if (this.queue.size >= sqlQueuedMax)
      throw this.rejected(`${sqlQueuedMax} statements are waiting (sqlQueuedMax)`)
    const { sqlTimeoutMs } = this.settings
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.queue.delete(grant)
        cancelTimer()
        unsubscribe()
      }
      const grant = (): void => {
        leave()
        resolve(this.take(principal))
      }
      const fail = (error: Error): void => {
        leave()
        reject(error)
      }
      const cancelTimer = runAfter(this.clock, sqlTimeoutMs, () =>
        fail(this.rejected(`none became free within ${sqlTimeoutMs} ms (sqlTimeoutMs)`)),
      )
      const unsubscribe = onFirstAbort([signal], fail)
      this.queue.add(grant)
    })
  }

  private take(principal: string): EngineProcess {
    this.frameMemory ??= new WeightedSemaphore(this.frameBytes())
    const engine =
      [...this.idle].findLast(([, idle]) => idle.principal === principal)?.[0] ??
      new EngineProcess(
        { isConfined: true, memoryBytes: this.settings.sqlMemoryBytes },
        this.frameMemory,
      )
    this.removeIdle(engine)
    this.busy.add(engine)
    const [oldest] = this.idle.keys()
    if (oldest !== undefined && this.busy.size + this.idle.size > sqlEnginesMax) this.end(oldest)
    return engine
  }

  private release(engine: EngineProcess, principal: string): void {
    this.busy.delete(engine)
    if (engine.isRunning) {
      const cancelTimer = runAfter(this.clock, sqlEngineIdleMs, () => this.end(engine), {
        unref: true,
      })
      this.idle.set(engine, { principal, cancelTimer })
    }
    const [grant] = this.queue
    grant?.()
  }

  private end(engine: EngineProcess): void {
    this.removeIdle(engine)
    engine.close()
  }

  private removeIdle(engine: EngineProcess): void {
    this.idle.get(engine)?.cancelTimer()
    this.idle.delete(engine)
  }

  private rejected(reason: string): LogloomError {
    count(this.results, 'rejected')
    const message = `all ${sqlEnginesMax} SQL engines are busy (sqlEnginesMax), and ${reason}`
    return new LogloomError('THROTTLED', message)
  }

  private timedOut(): LogloomError {
    return sqlError(
      'queryCanceled',
      `the statement took more than ${this.settings.sqlTimeoutMs} ms (sqlTimeoutMs)`,
      'read less, raise sqlTimeoutMs, or use `logloom sql`, which has no time limit',
    )
  }
}
