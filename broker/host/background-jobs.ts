// Runs the broker's periodic jobs and makes their failures visible: each one is counted, logged at growing intervals,
// and reported in `health` until the job succeeds again.

import type { Clock } from '../../loglets/ports/ports.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import { pluralize } from '../../wire/text/plural.ts'
import { degraded, type Finding } from './health.ts'
import { LogThrottle } from './log-throttle.ts'
import type { BrokerLogger } from './logger.ts'

/** Each job, with the impact of its failure. The names are metric label values. */
const consequences = {
  retention: 'expired records are not deleted',
  cleaning: 'disk space is not reclaimed and topics are not compacted',
  'space-check': 'a full bucket may have no headroom for deletions',
  'state-space': 'the state store and its checkpoints do not return unused space',
  'store-check': 'missing objects of sealed segments are not detected',
  'checkpoint-scrub': 'a corrupt checkpoint is not replaced',
  'checkpoint-upload': 'the log cannot be trimmed, and a new broker replays more of it',
  'checkpoint-cleanup': 'replaced checkpoints and segments stay on the storage backend',
  'producer-expiry': 'idle producers are not removed',
  'group-sweep': 'group members and queue locks do not expire',
  'token-sweep': 'expired API keys are not removed',
  'transaction-timeouts': 'overdue transactions block their readers',
  'orphan-cleanup': 'replaced segments are not deleted',
  'ownership-check': 'a takeover of the remote storage would go unnoticed',
  'tier-seal': 'new records do not move to tiered storage',
  'tier-cleanup': 'unneeded segments stay in tiered storage',
  'block-merge': 'small objects on S3 stay slow and expensive to read',
  'volatile-copy': 'sealed segments stay in memory',
  'session-watch': 'failed brokers are not detected',
  'clock-check': 'a wrong clock may go unnoticed, and log time may stop advancing',
  'feature-level': 'the features of this release stay disabled',
} as const

export type JobName = keyof typeof consequences

/** A periodic job of an application. */
export interface Job {
  /** A metric label value. */
  readonly name: string
  /** The impact of its failure, for `health`. */
  readonly consequence: string
  /** The time between the end of one run and the start of the next. */
  readonly intervalMs: number
  /** The longest backoff after a failure. Default: `intervalMs`. */
  readonly retryMsMax?: number
  /** `signal` is aborted when the broker stops, which waits for the result. */
  run(signal: AbortSignal): Promise<unknown>
}

/** The result of a job that need not run again. */
export const jobDone: unique symbol = Symbol('job done')

/** For a job that runs its own loop. */
export interface JobReporter {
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
const jobRetryMs = 1000

export class BackgroundJobs {
  /** Failures of each job since the process started. */
  readonly failures = new Map(Object.keys(consequences).map(job => [job, 0]))
  private readonly consequences = new Map<string, string>(Object.entries(consequences))
  private readonly clock: Clock
  private readonly logger: BrokerLogger | undefined
  private readonly signal: AbortSignal
  private readonly failing = new Map<string, FailureState>()

  /** `signal` stops all jobs. Later errors are caused by the shutdown and are not reported. */
  constructor(clock: Clock, logger: BrokerLogger | undefined, signal: AbortSignal) {
    this.clock = clock
    this.logger = logger
    this.signal = signal
  }

  /** Runs the job as {@link every} does. */
  add(job: Job): Promise<void> {
    this.consequences.set(job.name, job.consequence)
    this.failures.set(job.name, 0)
    const { name, intervalMs, retryMsMax } = job
    return this.every(
      name as JobName,
      intervalMs,
      () => job.run(this.signal),
      intervalMs,
      retryMsMax,
    )
  }

  /**
   * Calls `run` after `firstMs`, then `intervalMs` after each call ends, or with backoff up to `retryMsMax` after a
   * failure. Stops when `run` resolves with {@link jobDone}. Never rejects.
   */
  async every(
    job: JobName,
    intervalMs: number,
    run: () => Promise<unknown>,
    firstMs = intervalMs,
    retryMsMax = intervalMs,
  ): Promise<void> {
    for (let waitMs = firstMs; ; ) {
      await sleepUnless(this.clock, waitMs, this.signal)
      if (this.signal.aborted) return
      try {
        const result = await run()
        this.succeeded(job)
        if (result === jobDone) return
        waitMs = intervalMs
      } catch (error) {
        const failures = this.failing.get(job)?.count ?? 0
        waitMs = backoffMs({ baseMs: jobRetryMs, maxMs: retryMsMax }, failures)
        this.failed(job, error as Error)
      }
    }
  }

  reporterOf(job: JobName): JobReporter {
    return { succeeded: () => this.succeeded(job), failed: error => this.failed(job, error) }
  }

  findings(): readonly Finding[] {
    return [...this.failing].map(([job, { error, count }]) =>
      degraded(
        `${this.consequences.get(job)}: the maintenance task ${job} ` +
          `failed ${pluralize(count, 'time')} in a row (${error.message})`,
      ),
    )
  }

  private succeeded(job: JobName): void {
    if (this.failing.delete(job)) this.logger?.info({ job }, 'a maintenance task has recovered')
  }

  private failed(job: JobName, error: Error): void {
    if (this.signal.aborted) return
    const { count = 0, logThrottle = new LogThrottle(this.clock) } = this.failing.get(job) ?? {}
    this.failing.set(job, { error, count: count + 1, logThrottle })
    this.failures.set(job, (this.failures.get(job) ?? 0) + 1)
    if (!logThrottle.isDue) return
    const { code } = error as { readonly code?: unknown }
    this.logger?.warn(
      { job, code, error: error.message, failures: count + 1 },
      'a maintenance task failed and will be retried',
    )
  }
}
