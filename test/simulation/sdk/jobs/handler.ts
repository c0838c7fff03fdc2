// The handler of all queues. It checks that the job may start, and then does what the job's behavior says.

import type { Client } from '../../../../client/index.ts'
import type { Attempt, JobValue, Loop, Model, ModelJob } from './model.ts'
import { deliveryBytesMax } from './model.ts'
import { backoff } from './plan.ts'

/** What jobs and queue records have in common. */
export interface Delivery {
  readonly value: JobValue | null
  readonly signal: AbortSignal
  readonly attempt?: number
  readonly deliveryCount?: number
  reject(error: unknown): Promise<void>
  extend(ms: number): Promise<void>
  retryLater?(ms: number): Promise<void>
  progress?(progress: unknown): Promise<void>
}

export interface HandlerContext {
  readonly model: Model
  readonly client: Client
  readonly loop: Loop
  readonly crash: () => void
}

/** The period of a rate, less the time that a delivered job may wait for its handler. */
const ratePeriodMsMin = 700

const never = (): Promise<never> => new Promise(() => {})

/** @returns the job's index, as its result */
export async function handle(context: HandlerContext, delivery: Delivery): Promise<number> {
  const { model, loop } = context
  if (!loop.process.alive) return never()
  const value = delivery.value as JobValue
  const job = model.jobs[value.job] as ModelJob
  checkStart(context, job, delivery)
  model.received.push({ process: loop.process, value: new WeakRef(value) })
  const end = startAttempt(context, job)
  delivery.signal.addEventListener('abort', () => {
    const { code } = delivery.signal.reason as { readonly code?: string }
    // A close has reached its deadline.
    if (!job.queue.loops.has(loop)) job.interruptions++
    end(code === 'TIMEOUT' ? 'failed' : 'aborted')
  })
  try {
    end(await behave(context, job, delivery))
    return value.job
  } catch (error) {
    end('failed')
    throw error
  }
}

function checkStart({ model, loop }: HandlerContext, job: ModelJob, delivery: Delivery): void {
  const { plan, pausedFrom } = job.queue
  const number = delivery.attempt ?? delivery.deliveryCount ?? 0
  const check = (rule: string, holds: boolean): void =>
    model.check(rule, holds, () => `attempt ${number} of ${String(job)}`)
  check('a cancelled or refused job does not start', job.presence !== 'absent')
  check('no job starts early', loop.process.now() >= job.notBefore - 1)
  check('a paused queue starts no new job', job.value.job < pausedFrom)
  check('a worker keeps to its concurrency', loop.running < plan.concurrency)
  check('attempts count only calls of the handler', number <= job.attempts.length + 1)
  if (job.interruptions > 0) return
  check('workers keep to the limit of their queue', isWithinLimit(job, loop.process.now()))
  check('a replacement waits for the running job', !job.predecessors.some(holdsLock))
  if (job.repeats) check('the runs of a repeating job do not overlap', !job.isRunning)
  if (job.presence !== 'required') return
  check('retryLater does not count', number <= job.countedAttempts + 1)
  check('retryLater delays the job', loop.process.now() >= job.deferredUntil - 1)
  check('only a fault repeats a job', job.needsAttempt)
  check('each failure counts as an attempt', number > job.count('failed'))
}

function holdsLock({ isRunning, interruptions, settlesItself }: ModelJob): boolean {
  return isRunning && interruptions === 0 && !settlesItself
}

function isWithinLimit({ queue, value }: ModelJob, now: number): boolean {
  const { from = Infinity, rate = Infinity, concurrency = Infinity } = queue.limit ?? {}
  if (value.job < from) return true
  const limited = queue.jobs.filter(job => job.value.job >= from && job.interruptions === 0)
  const recent = limited
    .flatMap(job => job.attempts)
    .filter(({ startedAt }) => startedAt > now - ratePeriodMsMin)
  return limited.filter(holdsLock).length < concurrency && recent.length < rate
}

/** @returns a function that ends the attempt, unless it has ended */
function startAttempt({ model, loop }: HandlerContext, job: ModelJob) {
  const { process } = loop
  const attempt: Attempt = { process, startedAt: process.now() }
  if (process.now() < model.disruptedUntil) attempt.isHitByFault = true
  job.attempts.push(attempt)
  model.traffic.bytesMax += deliveryBytesMax(job)
  loop.running++
  loop.started++
  const { holder } = job
  return (outcome: NonNullable<Attempt['outcome']>): void => {
    if (attempt.outcome !== undefined) return
    attempt.outcome = outcome
    loop.running--
    if (holder?.process === process) holder.endedAt = process.now()
    job.dueAt = Math.max(job.dueAt, process.now() + job.backoffMsMax)
  }
}

async function behave(
  { client, model, loop: { process }, crash }: HandlerContext,
  job: ModelJob,
  delivery: Delivery,
): Promise<NonNullable<Attempt['outcome']>> {
  const { behavior, durationMs } = job
  const attempt = job.attempts.at(-1) as Attempt
  if (behavior === 'progress') await reportProgress(model, job, delivery)
  // Neither a short nor a long extension may change how long the job is locked.
  const longMs = job.queue.plan.api === 'jobs' ? 3_600_000 : job.queue.plan.lockMs
  if (behavior === 'extend') await delivery.extend(job.value.job % 2 === 0 ? 1 : longMs)
  if (job.queue.plan.speed === 'synchronous') process.block(durationMs)
  else if (durationMs > 0) await process.sleep(durationMs)
  if (behavior === 'throw' || (behavior === 'throwOnce' && job.attempts.length === 1)) {
    throw new Error('the handler has failed')
  }
  if (behavior === 'crash') {
    attempt.outcome ??= 'failed'
    crash()
  }
  if (behavior === 'hang' || !process.alive) return never()
  if (behavior === 'txAck') await client.transaction(tx => tx.ack(delivery, resultOf(job)))
  if (behavior === 'retryLater' && delivery.retryLater && job.attempts.length < 3) {
    job.deferredUntil = process.now() + backoff.maxBackoffMs
    void delivery.retryLater(backoff.maxBackoffMs)
    return 'deferred'
  }
  if (behavior !== 'reject') return 'completed'
  await delivery.reject(new Error('the job is invalid'))
  return 'rejected'
}

async function reportProgress(model: Model, job: ModelJob, delivery: Delivery): Promise<void> {
  await delivery.progress?.(0.5).catch((error: unknown) => {
    // A closing client rejects it, and that attempt does not count.
    const isClosed = (error as { readonly code?: string }).code === 'CONNECTION_CLOSED'
    model.check('progress does not fail a job', isClosed, () => `${String(error)}: ${String(job)}`)
    throw error
  })
}

const resultOf = ({ id, value }: ModelJob) => (id === undefined ? {} : { result: value.job })
