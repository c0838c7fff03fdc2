// What the applications know about each job: from their calls, their handlers, and the faults that were injected.
// "Job" includes the records of plain queues.

import type { ClientProcess } from '../client-process.ts'
import type { Simulation } from '../simulation.ts'
import { findAcquiredJobs } from './acquired-jobs.ts'
import { type Behavior, backoff, drawDurationMs, type Plan, type QueuePlan } from './plan.ts'

/** The time in which a client reconnects and repeats its requests: twice `retryBackoffMaxMs`, and some round trips. */
export const recoveryMs = 5000

export interface JobValue {
  /** The index in {@link Model.jobs}. */
  readonly job: number
  readonly padding: string
}

/** One call of a handler. */
export interface Attempt {
  readonly process: ClientProcess
  readonly startedAt: number
  /** `aborted` means that it has ended through no fault of the job. */
  outcome?: 'completed' | 'failed' | 'rejected' | 'deferred' | 'aborted'
  /** An injected fault has hit it. The broker cannot tell that from a job that crashes its worker. */
  isHitByFault?: true
}

export class ModelJob {
  readonly queue: ModelQueue
  readonly value: JobValue
  behavior: Behavior = 'return'
  durationMs = 0
  id: string | undefined
  mayHaveLostId = false
  /** `optional` jobs may or may not run, as after an unknown outcome. `absent` jobs must not. */
  presence: 'required' | 'optional' | 'absent' = 'optional'
  attempts: Attempt[] = []
  /** The jobs that it has replaced, whose attempts must end first. */
  predecessors: readonly ModelJob[] = []
  /** It stands for all runs of a repeating job without overlap. */
  repeats = false
  /** It must not start before `notBefore`, and must be available to workers from `dueAt` on. */
  notBefore = 0
  dueAt = 0
  deferredUntil = 0
  /** The process that may hold its lock, and since when that has only had to acknowledge it. */
  holder: { readonly process: ClientProcess; endedAt?: number } | undefined
  /** Upper bounds for the number of lost acknowledgments or deliveries, and of expired locks. */
  interruptions = 0
  expiredLocks = 0

  constructor(queue: ModelQueue, value: JobValue) {
    this.queue = queue
    this.value = value
  }

  get isRunning(): boolean {
    return this.count(undefined) > 0
  }

  /** A `for await` loop has the default backoff after a timeout. */
  get backoffMsMax(): number {
    return this.queue.plan.api === 'loop' ? 8000 : backoff.maxBackoffMs
  }

  /** Its handler may have settled it without knowing. */
  get settlesItself(): boolean {
    return this.behavior === 'txAck' || this.behavior === 'reject'
  }

  get countedAttempts(): number {
    return this.attempts.length - this.count('deferred')
  }

  /** False once it may have completed, or used up its attempts. */
  get needsAttempt(): boolean {
    if (this.presence !== 'required' || this.isRunning) return false
    const isSettled = this.settlesItself ? this.attempts.length > 0 : this.count('completed') > 0
    return !isSettled && this.countedAttempts < this.queue.plan.attempts
  }

  count(outcome: Attempt['outcome']): number {
    return this.attempts.reduce((sum, attempt) => sum + Number(attempt.outcome === outcome), 0)
  }

  toString(): string {
    const { value, id, behavior, attempts, expiredLocks, queue } = this
    const outcomes = attempts.map(({ outcome }) => outcome ?? 'running')
    const fields = { id, behavior, outcomes, expiredLocks }
    return `job ${value.job} ${JSON.stringify(fields)} of ${JSON.stringify(queue.plan)}`
  }
}

/** A call of `work` or `run`, or a `for await` loop, that is not closing. */
export interface Loop {
  readonly process: ClientProcess
  running: number
  /** The attempts since the last progress check. */
  started: number
  close(timeoutMs: number): Promise<void>
}

export class ModelQueue {
  readonly plan: QueuePlan
  readonly jobs: ModelJob[] = []
  readonly loops = new Set<Loop>()
  mayBePaused = false
  /** While it is certainly paused, the jobs from this index on must not start. */
  pausedFrom = Infinity
  hasRepeat = false
  /** The limit that may be set. It certainly applies to the jobs from the index `from` on. */
  limit: { readonly rate?: number; readonly concurrency?: number; from: number } | undefined

  constructor(plan: QueuePlan) {
    this.plan = plan
  }
}

export class Model {
  readonly simulation: Simulation
  readonly plan: Plan
  readonly queues: readonly ModelQueue[]
  readonly jobs: ModelJob[] = []
  /** The first violation of each rule. The run continues, so that one bug does not hide another. */
  readonly violations = new Map<string, string>()
  /** The calls and faults so far, for the message of a failed seed. */
  readonly history: string[] = []
  /** The size of the messages that have delivered jobs, its limit so far, and the number of all messages. */
  readonly traffic = { bytes: 0, bytesMax: 0, messages: 0 }
  /** The values that handlers have received. */
  readonly received: { readonly process: ClientProcess; readonly value: WeakRef<JobValue> }[] = []
  /** Until then, requests may fail and handlers may be idle. */
  disruptedUntil = 0
  /** The jobs for which `result` has not returned yet. */
  readonly awaited = new Set<ModelJob>()

  constructor(simulation: Simulation, plan: Plan) {
    this.simulation = simulation
    this.plan = plan
    this.queues = plan.queues.map(queue => new ModelQueue(queue))
  }

  check(rule: string, holds: boolean, describe: () => unknown): void {
    if (holds || this.violations.has(rule)) return
    this.violations.set(rule, `at ${Math.round(this.simulation.now)} ms: ${String(describe())}`)
  }

  log(event: string): void {
    this.history.push(`${Math.round(this.simulation.now)} ${event}`)
  }

  newJob(queue: ModelQueue, paddingBytes = 175): ModelJob {
    const { rng } = this.simulation
    const job = new ModelJob(queue, { job: this.jobs.length, padding: 'x'.repeat(paddingBytes) })
    const behavior = rng.chance(0.2) ? rng.pick(this.plan.behaviors) : 'return'
    // More would make the run too long.
    const mayHang = queue.plan.maxProcessingMs < 10_000 && queue.jobs.length < 50
    if (behavior !== 'hang' || mayHang) job.behavior = behavior
    job.durationMs = drawDurationMs(rng, queue.plan)
    if (rng.chance(queue.plan.idRatio)) job.id = `id${job.value.job}`
    this.jobs.push(job)
    queue.jobs.push(job)
    return job
  }

  /** Finds the jobs in a message to a worker. */
  onBrokerSend(process: ClientProcess, message: Buffer): void {
    const acquired = findAcquiredJobs(message)
    this.traffic.messages++
    if (acquired.length > 0) this.traffic.bytes += message.length
    const downMs = process.alive ? process.network.stalledUntil - this.simulation.now : Infinity
    for (const index of acquired) {
      const job = this.jobs[index] as ModelJob
      job.holder = { process }
      if (downMs > 0) this.interrupt(job, downMs)
    }
  }

  heldBy(process: ClientProcess): readonly ModelJob[] {
    return this.jobs.filter(({ holder }) => holder?.process === process)
  }

  /** The job's holder cannot reach the broker for `downMs`, which is infinite if it has died. */
  interrupt(job: ModelJob, downMs: number): void {
    const { lockMs } = job.queue.plan
    const resumesAt = this.simulation.now + (downMs === Infinity ? 0 : downMs + recoveryMs)
    job.interruptions++
    if (downMs + recoveryMs > lockMs / 2) job.expiredLocks++
    job.dueAt = Math.max(job.dueAt, resumesAt + lockMs + job.backoffMsMax)
    this.traffic.bytesMax += deliveryBytesMax(job)
  }
}

/** 1 kB for a job of 200 B. Uneven handlers release some prefetched jobs, which are then sent again. */
export const deliveryBytesMax = ({ value }: ModelJob): number => 1.25 * value.padding.length + 780
