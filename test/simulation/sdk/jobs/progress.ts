// Checks that no handler is idle while a job that it may run is waiting. Since that holds for each queue by itself, no
// queue delays another.

import type { Model, ModelJob, ModelQueue } from './model.ts'

const sampleMs = 250
/** A long poll, the release of prefetched jobs, and some round trips. */
const idleMsMax = 2500
/** A quota delays the whole connection. */
const throttledIdleMsMax = 20_000
/** How long after its lock has expired a finished job may return as a suspect, if its acknowledgment was lost. */
const redeliveryMs = 20_000

/** Runs until the simulation ends. */
export async function monitorProgress(model: Model): Promise<never> {
  const { simulation, plan } = model
  const boundMs = plan.limit === 'quotas' ? throttledIdleMsMax : idleMsMax
  const idleSince = new Map<ModelQueue, number>()
  for (;;) {
    await simulation.sleep(sampleMs)
    const { now } = simulation
    forgetAcknowledged(model, now - boundMs)
    const isExempt = now < model.disruptedUntil || model.jobs.some(job => mayRunAlone(job, now))
    for (const queue of model.queues) {
      const mayStart = hasIdleHandler(queue) && !isExempt
      const waiting = mayStart ? queue.jobs.find(job => isWaiting(job, now)) : undefined
      if (waiting === undefined) idleSince.set(queue, now)
      const since = Math.max(idleSince.get(queue) ?? 0, waiting?.dueAt ?? 0)
      model.check('no handler is idle while a job waits', now - since <= boundMs, () => waiting)
    }
  }
}

/** A handler that has started a job since the last sample is not idle, however short the job was. */
function hasIdleHandler(queue: ModelQueue): boolean {
  const { loops, mayBePaused, plan } = queue
  const isBlocked = mayBePaused || mayBeAtLimit(queue)
  const isIdle = [...loops].some(({ running, started }) => running + started < plan.concurrency)
  for (const loop of loops) loop.started = 0
  return isIdle && !isBlocked
}

function mayBeAtLimit({ limit, loops, jobs }: ModelQueue): boolean {
  if (limit === undefined) return false
  if ([...loops].some(({ started }) => started > 0)) return true
  return jobs.filter(({ holder }) => holder !== undefined).length >= (limit.concurrency ?? Infinity)
}

/** After its second expired lock, a job also waits for the other suspects. */
function isWaiting(job: ModelJob, now: number): boolean {
  if (job.dueAt > now || job.expiredLocks >= 2 || !job.needsAttempt) return false
  return job.predecessors.every(({ holder, dueAt }) => holder === undefined && dueAt <= now)
}

/**
 * After its third expired lock, or its second on its last attempt, a suspect stops the other handlers of its process.
 */
function mayRunAlone(job: ModelJob, now: number): boolean {
  const { expiredLocks, attempts, queue, dueAt } = job
  if (expiredLocks < 2) return false
  if (expiredLocks < 3 && attempts.length + 1 < queue.plan.attempts) return false
  const isUnfinished = job.needsAttempt || attempts.at(-1)?.outcome === 'aborted'
  return job.isRunning || isUnfinished || now < dueAt + redeliveryMs
}

function forgetAcknowledged({ jobs, disruptedUntil }: Model, before: number): void {
  if (disruptedUntil > before) return
  for (const job of jobs) if ((job.holder?.endedAt ?? Infinity) < before) job.holder = undefined
}
