// The calls that replace, run, limit and remove jobs; see calls.ts.

import type { Application } from './application.ts'
import { add, makeOptional, pickWithId } from './calls.ts'
import type { ModelJob, ModelQueue } from './model.ts'

const hourMs = 3_600_000

export const controlCalls = { replace, runNow, limit, repeatWithoutOverlap, clear, removeFinished }

async function replace(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const original = pickWithId(application, queue)
  if (original === undefined) return
  const job = model.newJob(queue)
  job.id = original.id
  job.predecessors = [...original.predecessors, original]
  original.presence = 'optional'
  const { rng } = model.simulation
  const delayMs = rng.pick([0, 2000])
  const hasMaxDelay = rng.chance(0.3)
  const delays = hasMaxDelay ? { delayMs: hourMs, maxDelayMs: delayMs } : { delayMs }
  const result = await application.add(job, { ifExists: 'replace', ...delays })
  model.check('a job can be replaced in any state', result !== false, () => original)
  // With `maxDelayMs`, a job that is overdue is kept.
  if (result === true && !hasMaxDelay) removeUndelivered([original])
}

/** Adds a job that only `runNow` makes due within the run. */
async function runNow(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const job = model.newJob(queue)
  const id = `id${job.value.job}`
  const jobs = application.jobs(queue)
  job.id = id
  job.notBefore = Infinity
  const adding = jobs.add(job.value, { id, delayMs: hourMs })
  if ((await application.settle('add', adding, application.rowErrors)) !== true) return
  await model.simulation.sleep(model.simulation.rng.int(1000))
  job.notBefore = model.simulation.now
  const result = await application.settle('runNow', jobs.runNow(id))
  model.check('a delayed job can be run now', result !== false, () => job)
  job.dueAt = Math.max(job.dueAt, model.simulation.now)
  if (result === true) job.presence = 'required'
}

/** Limits the queue for a while. */
async function limit(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const { simulation } = model
  const jobs = application.jobs(queue)
  const options = simulation.rng.pick([
    { rate: 3 },
    { concurrency: 2 },
    { rate: 2, concurrency: 1 },
  ])
  queue.limit = { ...options, from: Infinity }
  const error = await application.settle('limit', jobs.limit(options))
  if (error === undefined) queue.limit.from = model.jobs.length
  await Promise.all(Array.from({ length: 8 }, () => add(application, queue)))
  await simulation.sleep(simulation.rng.int(8000))
  queue.limit.from = Infinity
  await application.untilSuccess('limit', () => jobs.limit({}))
  queue.limit = undefined
}

/** Repeats a job more often than it can run, for a while. */
async function repeatWithoutOverlap(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const jobs = application.jobs(queue)
  const job = Object.assign(model.newJob(queue), { repeats: true, behavior: 'return' })
  if (queue.plan.speed !== 'synchronous') job.durationMs = 2500
  const id = `repeat${job.value.job}`
  const call = jobs.repeat(id, job.value, { everyMs: 1000, overlap: false })
  await application.settle('repeat', call, application.rowErrors)
  await model.simulation.sleep(6000)
  await application.untilSuccess('cancel', async () => {
    if (await jobs.cancel(id)) job.presence = 'absent'
  })
}

async function clear(application: Application, queue: ModelQueue): Promise<void> {
  const required = makeOptional(queue)
  const count = await application.settle('clear', application.jobs(queue).clear())
  if (!(count instanceof Error)) removeUndelivered(required)
}

/** The other jobs must keep their ids. */
async function removeFinished(application: Application, queue: ModelQueue): Promise<void> {
  await application.untilSuccess('removeFinished', () => application.jobs(queue).removeFinished())
  for (const job of queue.jobs) if (job.attempts.length > 0) job.mayHaveLostId = true
}

function removeUndelivered(jobs: readonly ModelJob[]): void {
  for (const job of jobs) {
    if (job.holder === undefined && job.interruptions === 0) job.presence = 'absent'
  }
}
