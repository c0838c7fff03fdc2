// Runs the broker's periodic tasks and makes their failures visible: each one is counted, logged at growing intervals,
// and reported in `health` until the task succeeds again.
//
// While the log stands still, the tasks run on shared ticks, and those without work sleep until it moves.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runAtTick } from '../../../loglets/ports/ticks.ts'
import { type CancelTimer, runAfter } from '../../../loglets/ports/timers.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import { onAbort } from '../../../wire/async/on-abort.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { type Finding, finding } from './health.ts'
import { LogThrottle } from './log-throttle.ts'
import type { BrokerLogger } from './logger.ts'

/** Each task, with the impact of its failure. The names are metric label values. */
const consequences = {
  retention: 'expired records are not deleted',
  cleaning: 'disk space is not reclaimed and topics are not compacted',
  'space-check': 'a full bucket may have no headroom for deletions',
  'state-space': 'the state store and its checkpoints do not return unused space',
  'store-check': 'missing objects of sealed segments are not detected',
  'checkpoint-scrub': 'a corrupt checkpoint is not replaced',
  'checkpoint-upload': 'the log cannot be trimmed, and a new broker replays more of it',
  'checkpoint-cleanup': 'replaced checkpoints and segments stay on the storage backend',
  'mirror-maintenance': 'the mirror may stay incomplete or asynchronous, and is not trimmed',
  history: 'restores replay more of the log, and the history window does not free space',
  'producer-expiry': 'idle producers are not removed',
  'group-sweep': 'group members and queue locks do not expire',
  'restore-sweep': 'abandoned restores and imports are not dropped',
  'token-sweep': 'expired API keys are not removed',
  'transaction-timeouts': 'overdue transactions block their readers',
  'orphan-cleanup': 'replaced segments are not deleted',
  'ownership-check': 'a takeover of the remote storage would go unnoticed',
  'tier-seal': 'new records do not move to tiered storage',
  'tier-cleanup': 'unneeded segments stay in tiered storage',
  'block-merge': 'small objects on S3 stay slow and expensive to read',
  'volatile-copy': 'sealed segments stay in memory',
  'session-watch': 'failed brokers are not detected',
  'leader-check': 'a broker with a hung or full disk may remain the maintenance leader',
  'clock-check': 'a wrong clock may go unnoticed, and log time may stop advancing',
  'feature-level': 'the features of this release stay disabled',
} as const

export type TaskName = keyof typeof consequences

/** A periodic task of an application. */
export interface Task {
  /** A metric label value. */
  readonly name: string
  /** The impact of its failure, for `health`. */
  readonly consequence: string
  /** The longest time between the end of one run and the start of the next, unless the result is {@link Idle}. */
  readonly intervalMs: number
  /** The longest backoff after a failure. Default: `intervalMs`. */
  readonly retryMsMax?: number
  /** `signal` is aborted when the broker stops, which waits for the result. */
  run(signal: AbortSignal): Promise<unknown>
}

/** The result of a task that need not run again. */
export const taskDone: unique symbol = Symbol('task done')

/** The result of a task that has nothing to do until the log moves, or until `idleMs` have passed. */
export interface Idle {
  readonly idleMs: number
}

/** The condition must follow from the replicated state and the chain alone, unless `idleMs` bounds the wait. */
export function idleIf(isIdle: boolean, idleMs = Infinity): Idle | undefined {
  return isIdle ? { idleMs } : undefined
}

/** For a task that runs its own loop. */
export interface TaskReporter {
  readonly succeeded: () => void
  readonly failed: (error: Error) => void
}

interface FailureState {
  readonly error: Error
  /** Consecutive failures. */
  readonly count: number
  readonly logThrottle: LogThrottle
}

/** Delay before the first retry. */
const taskRetryMs = 1000

export class BackgroundTasks {
  /** Failures of each task since the process started. */
  readonly failures = new Map(Object.keys(consequences).map(task => [task, 0]))
  private readonly consequences = new Map<string, string>(Object.entries(consequences))
  private readonly clock: Clock
  private readonly logger: BrokerLogger | undefined
  private readonly signal: AbortSignal
  private readonly failing = new Map<string, FailureState>()
  /** Each ends the wait of a task. */
  private readonly waiting = new Set<() => void>()
  /** Those of idle tasks. */
  private readonly idle = new Set<() => void>()
  private logMoves = 0

  /** `signal` stops all tasks. Later errors are caused by the shutdown and are not reported. */
  constructor(clock: Clock, logger: BrokerLogger | undefined, signal: AbortSignal) {
    this.clock = clock
    this.logger = logger
    this.signal = signal
    onAbort(signal, () => {
      for (const wake of this.waiting) wake()
    })
  }

  /** Call it for each applied entry and each change of the chain. Idle tasks then run within their interval. */
  onLogMoved(): void {
    this.logMoves++
    if (this.idle.size > 0) for (const wake of this.idle) wake()
  }

  /** Runs the task as {@link every} does. */
  add(task: Task): Promise<void> {
    this.consequences.set(task.name, task.consequence)
    this.failures.set(task.name, 0)
    const { name, intervalMs, retryMsMax } = task
    return this.every(
      name as TaskName,
      intervalMs,
      () => task.run(this.signal),
      intervalMs,
      retryMsMax,
    )
  }

  /**
   * Calls `run` after `firstMs`, then within `intervalMs` after each call ends, or with backoff up to `retryMsMax`
   * after a failure. Stops when `run` resolves with {@link taskDone}. Never rejects.
   */
  async every(
    task: TaskName,
    intervalMs: number,
    run: () => Promise<unknown>,
    firstMs = intervalMs,
    retryMsMax = intervalMs,
  ): Promise<void> {
    await this.wait(runAfter, firstMs)
    for (let seenMoves = this.logMoves; !this.signal.aborted; ) {
      let result: unknown
      try {
        result = await run()
      } catch (error) {
        const failures = this.failing.get(task)?.count ?? 0
        this.failed(task, error as Error)
        await this.wait(runAfter, backoffMs({ baseMs: taskRetryMs, maxMs: retryMsMax }, failures))
        continue
      }
      this.succeeded(task)
      if (result === taskDone) return
      const isStill = seenMoves === this.logMoves
      seenMoves = this.logMoves
      const idleMs = (result as Partial<Idle> | null | undefined)?.idleMs
      if (isStill && idleMs !== undefined) {
        await this.wait(runAtTick, idleMs, true)
        if (seenMoves === this.logMoves) continue
      }
      // Heartbeats count on whole intervals, and the tasks of a busy broker should not all run at once.
      await this.wait(seenMoves === this.logMoves && isStill ? runAtTick : runAfter, intervalMs)
    }
  }

  reporterOf(task: TaskName): TaskReporter {
    return { succeeded: () => this.succeeded(task), failed: error => this.failed(task, error) }
  }

  findings(): readonly Finding[] {
    return [...this.failing].map(([task, { error, count }]) =>
      finding(
        'TASK_FAILING',
        `${this.consequences.get(task)}: the maintenance task ${task} ` +
          `failed ${pluralize(count, 'time')} in a row (${error.message})`,
      ),
    )
  }

  /** Resolves when the timer fires or the tasks stop, and for an idle task also when the log moves. */
  private wait(start: typeof runAfter, ms: number, isIdle = false): Promise<void> | undefined {
    if (this.signal.aborted) return undefined
    return new Promise(resolve => {
      const wake = (): void => {
        cancel?.()
        this.waiting.delete(wake)
        this.idle.delete(wake)
        resolve()
      }
      const cancel: CancelTimer | undefined =
        ms < Infinity ? start(this.clock, ms, wake) : undefined
      this.waiting.add(wake)
      if (isIdle) this.idle.add(wake)
    })
  }

  private succeeded(task: TaskName): void {
    if (this.failing.delete(task))
      this.logger?.info({ job: task }, 'a maintenance task has recovered')
  }

  private failed(task: TaskName, error: Error): void {
    if (this.signal.aborted) return
    const { count = 0, logThrottle = new LogThrottle(this.clock) } = this.failing.get(task) ?? {}
    this.failing.set(task, { error, count: count + 1, logThrottle })
    this.failures.set(task, (this.failures.get(task) ?? 0) + 1)
    if (!logThrottle.isDue) return
    const { code } = error as { readonly code?: unknown }
    this.logger?.warn(
      { job: task, code, error: error.message, failures: count + 1 },
      'a maintenance task failed and will be retried',
    )
  }
}
