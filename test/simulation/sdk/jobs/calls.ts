// The public calls, each with its effect on the model. They pick their jobs at random, so they meet every state.

import type { Application } from './application.ts'
import type { ModelJob, ModelQueue } from './model.ts'

export type Call = (application: Application, queue: ModelQueue) => Promise<unknown>

/** Calls for all kinds of queues. */
export const queueCalls = { addMany, deleteTopic, resetGroup }
export const jobCalls = { addLater, addDuplicate, cancel, get, result, pause, repeat, retry }

export function add(application: Application, queue: ModelQueue): Promise<unknown> {
  return application.add(application.model.newJob(queue))
}

/** Adds several seconds of work at once, unless there is a backlog. */
export async function addMany(application: Application, queue: ModelQueue): Promise<void> {
  const { speed, concurrency } = queue.plan
  if (queue.jobs.length > 400 || queue.jobs.filter(job => job.needsAttempt).length > 10) return
  const perHandler = { instant: 100, synchronous: 200, slow: 50, verySlow: 3, uneven: 40 }[speed]
  const length = Math.min(200, perHandler * concurrency)
  await Promise.all(Array.from({ length }, () => add(application, queue)))
}

function addLater(application: Application, queue: ModelQueue): Promise<unknown> {
  const { model } = application
  return application.add(model.newJob(queue), { delayMs: model.simulation.rng.int(10_000) })
}

/** It needs no space, so it must work at `jobsBytesMax`. */
async function addDuplicate(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const original = pickWithId(application, queue)
  if (original === undefined) return
  const duplicate = model.newJob(queue)
  duplicate.id = original.id
  const result = await application.add(duplicate, {}, [])
  model.check('an id is added once', result !== true, () => original)
}

async function cancel(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const job = pickWithId(application, queue)
  if (job === undefined) return
  job.presence = 'optional'
  const result = await application.settle('cancel', application.jobs(queue).cancel(job.id))
  if (result === true) job.presence = 'absent'
  if (result !== false) return
  job.presence = 'required'
  const wasDelivered = [job, ...job.predecessors].some(each => each.holder ?? each.attempts[0])
  // The last fetch of a dead worker may have locked it without a response.
  const { now } = model.simulation
  const isDisrupted =
    now < model.disruptedUntil ||
    queue.jobs.some(each => each.interruptions > 0 && each.dueAt > now)
  model.check('a waiting job can be cancelled', wasDelivered || isDisrupted, () => job)
}

async function get(application: Application, queue: ModelQueue): Promise<void> {
  const job = pickWithId(application, queue)
  if (job === undefined) return
  const status = await application.settle('get', application.jobs(queue).get(job.id))
  if (status instanceof Error) return
  const states = ['scheduled', 'waiting', 'running']
  if (job.attempts.length > 0) states.push('completed', 'failed')
  const isPossible = states.includes(String(status?.state))
  application.model.check(
    'get returns the state',
    isPossible,
    () => `${status?.state}: ${String(job)}`,
  )
}

/** Awaits results in the background, each in a long poll of its own, which must not delay other calls. */
async function result(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  for (let i = 0; i < 10; i++) {
    const job = pickWithId(application, queue)
    if (job === undefined) return
    model.awaited.add(job)
    const call = application.jobs(queue).result(job.id)
    void application.settle('result', call, ['JOB_FAILED', 'UNKNOWN_JOB']).then(outcome => {
      model.awaited.delete(job)
      const isRight = outcome instanceof Error ? job.attempts.length > 0 : outcome === job.value.job
      model.check(
        'result returns the outcome',
        isRight || job.presence !== 'required',
        () => `${String(outcome)}: ${String(job)}`,
      )
    })
    await model.simulation.sleep(1)
  }
  const startedAt = model.simulation.now
  await application.settle('counts', application.jobs(queue).counts())
  const ms = model.simulation.now - startedAt
  const isExempt = startedAt < model.disruptedUntil || model.plan.limit === 'quotas'
  model.check('waiting for results delays no other call', isExempt || ms < 200, () => ms)
}

/** Pauses the queue, adds a job, and resumes it. */
async function pause(application: Application, queue: ModelQueue): Promise<void> {
  const { simulation } = application.model
  await whilePaused(application, queue, async () => {
    await add(application, queue)
    if (simulation.rng.chance(0.5)) await cancel(application, queue)
    await simulation.sleep(simulation.rng.int(3000))
  })
}

export async function whilePaused(
  application: Application,
  queue: ModelQueue,
  work: () => Promise<void>,
): Promise<void> {
  const jobs = application.jobs(queue)
  queue.mayBePaused = true
  const error = await application.settle('pause', jobs.pause())
  if (error === undefined) queue.pausedFrom = application.model.jobs.length
  await work()
  queue.pausedFrom = Infinity
  await application.untilSuccess('resume', () => jobs.resume())
  queue.mayBePaused = false
}

/** As at each start of an application. The job is not due within the run. */
async function repeat(application: Application, queue: ModelQueue): Promise<void> {
  const call = application
    .jobs(queue)
    .repeat('daily', { job: -1, padding: '' }, { everyMs: 86_400_000 })
  const error = await application.settle(
    'repeat',
    call,
    queue.hasRepeat ? [] : application.rowErrors,
  )
  queue.hasRepeat ||= error === undefined
}

/** Retries a failed job, after fixing its cause. */
async function retry(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const jobs = application.jobs(queue)
  const first = await application.settle('list', jobs.list('failed').next())
  if (first instanceof Error || first.done) return
  const job = model.jobs[first.value.value?.job ?? -1] as ModelJob
  if (job.presence !== 'required' || job.isRunning) return
  Object.assign(job, { presence: 'optional', behavior: 'return', attempts: [] })
  const count = await application.settle('retry', jobs.retry(first.value), application.rowErrors)
  job.dueAt = Math.max(job.dueAt, model.simulation.now)
  if (count === 1) job.presence = 'required'
}

/** The next jobs get the offsets of jobs that may still be running, and fail once so that a stale ack shows. */
async function deleteTopic(application: Application, queue: ModelQueue): Promise<void> {
  const { client, model } = application
  makeOptional(queue)
  queue.hasRepeat = false
  await application.settle('deleteTopic', client.admin().deleteTopic(queue.plan.name), [
    'UNKNOWN_TOPIC',
  ])
  for (let i = 0; i < 3; i++) {
    const job = model.newJob(queue)
    job.behavior = 'throwOnce'
    await application.add(job, {}, [...application.rowErrors, 'UNKNOWN_TOPIC'])
  }
}

async function resetGroup(application: Application, queue: ModelQueue): Promise<void> {
  const { name, api } = queue.plan
  // Before the first member of a plain queue, nothing says that its group is a share group.
  if (api !== 'jobs' && queue.jobs.every(({ attempts }) => attempts.length === 0)) return
  const required = makeOptional(queue)
  const reset = application.client
    .admin()
    .resetOffsets(`${name}.workers`, { to: 'end', topics: [name] })
  const result = await application.settle('resetOffsets', reset, [
    'GROUP_NOT_EMPTY',
    'UNKNOWN_TOPIC',
  ])
  const isDisrupted = application.model.simulation.now < application.model.disruptedUntil
  if (result instanceof Error && result.code === 'GROUP_NOT_EMPTY' && !isDisrupted) {
    for (const job of required) job.presence = 'required'
  }
}

/** @returns the jobs that were required */
export function makeOptional({ jobs }: ModelQueue): readonly ModelJob[] {
  const required = jobs.filter(({ presence }) => presence === 'required')
  for (const job of required) job.presence = 'optional'
  return required
}

/** Prefers recent jobs, which are more likely to be unfinished. */
export function pickWithId({ model }: Application, queue: ModelQueue) {
  const { rng } = model.simulation
  const jobs = queue.jobs.filter(job => job.id && !job.mayHaveLostId && job.presence === 'required')
  return rng.pick(jobs.slice(-rng.pick([1, 5, 200]))) as (ModelJob & { id: string }) | undefined
}
