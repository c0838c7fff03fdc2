// One seed of the model test of queues and jobs.
//
//   calls, with faults at random moments ── the queues drain ── (a backlog fills the log, and drains) ── final checks

import { Rng } from '../../world.ts'
import { simulate } from '../simulation.ts'
import { Application } from './application.ts'
import { add, addMany, type Call, jobCalls, queueCalls, whilePaused } from './calls.ts'
import { controlCalls } from './control-calls.ts'
import { faults } from './faults.ts'
import { Model, type ModelQueue } from './model.ts'
import { drawPlan, subset } from './plan.ts'
import { monitorProgress } from './progress.ts'
import { verifyCosts, verifyOutcomes } from './verify.ts'
import { Worker } from './worker.ts'

/** The queues must be empty once no handler has started for this long. It exceeds the timeouts of isolation. */
const drainIdleMsMax = 120_000

/** @throws an error that lists the violated rules, the plan and the history */
export async function runSeed(seed: number): Promise<void> {
  const plan = drawPlan(new Rng(-seed))
  await simulate(seed, plan.settings, async simulation => {
    const model = new Model(simulation, plan)
    await run(model).catch((error: Error) => model.check('the run ends', false, () => error.stack))
    if (model.violations.size === 0) return
    const violations = [...model.violations].map(([rule, detail]) => `violated: ${rule}, ${detail}`)
    const summary = JSON.stringify({ seed, ...plan, queues: plan.queues.length })
    throw new Error([...violations, summary, model.history.join('; ')].join('\n'))
  })
}

async function run(model: Model): Promise<void> {
  const { simulation, plan } = model
  const application = new Application(model, await simulation.spawn().connect(plan.clientOptions))
  const startMs = simulation.rng.pick([0, 5000])
  const workers = Array.from({ length: plan.workers }, () => new Worker(model, startMs))
  void monitorProgress(model)
  await makeCalls(application, injectFaults(application, workers))
  await drain(model)
  if (plan.limit === 'log') await fillLog(application, simulation.rng.pick(model.queues))
  for (const queue of model.queues) {
    if (queue.jobs.length > 0) await verifyOutcomes(application, queue)
  }
  verifyCosts(model)
}

async function makeCalls(application: Application, until: Promise<void>): Promise<void> {
  const { simulation, queues } = application.model
  const { rng } = simulation
  const common: [string, Call][] = [['add', add], ...subset(rng, Object.entries(queueCalls), 0.3)]
  const all = [
    ...common,
    ...subset(rng, Object.entries(jobCalls), 0.6),
    ...subset(rng, Object.entries(controlCalls), 0.3),
  ]
  const state = { hasEnded: false }
  const ended = until.finally(() => {
    state.hasEnded = true
  })
  while (!state.hasEnded) {
    const queue = rng.pick(rng.chance(0.7) ? queues.slice(0, 3) : queues)
    const [name, call] = rng.pick(queue.plan.api === 'jobs' ? all : common)
    const isBacklogged =
      queue.plan.speed === 'verySlow' &&
      queue.jobs.filter(job => job.needsAttempt).length > 5 * queue.plan.concurrency
    if (!isBacklogged) application.start(name, queue, () => call(application, queue))
    await Promise.race([ended, simulation.sleep(rng.int(rng.pick([20, 2000])))])
  }
  await application.whenIdle()
}

async function injectFaults(application: Application, workers: readonly Worker[]): Promise<void> {
  const { model } = application
  const { simulation } = model
  const { rng } = simulation
  await simulation.sleep(6000)
  for (let left = rng.pick([0, 1, 1, 2, 4]); left > 0; left--) {
    await simulation.sleep(rng.int(5000))
    const queue = rng.pick(model.queues)
    application.start('addMany', queue, () => addMany(application, queue))
    // Within the round trips of the delivery, or while the handlers run.
    await simulation.sleep(rng.next() * rng.pick([5 + 4 * model.plan.latencyMs, 2000]))
    const [name, inject] = rng.pick(Object.entries(faults))
    const worker = rng.pick(workers)
    model.log(`FAULT ${name} ${worker.process.host}`)
    await inject({ model, application, workers, worker })
  }
  // Calls continue until the interrupted jobs have been redelivered.
  const dueAt = Math.max(simulation.now, ...model.jobs.map(job => job.dueAt))
  await simulation.sleep(dueAt - simulation.now + 8000)
}

async function drain(model: Model): Promise<void> {
  const { simulation, queues, received } = model
  const findUnfinished = () => queues.find(queue => !isDrained(model, queue))
  let [attempts, activeAt] = [received.length, simulation.now]
  while (findUnfinished() !== undefined && simulation.now - activeAt < drainIdleMsMax) {
    await simulation.sleep(1000)
    if (received.length > attempts) [attempts, activeAt] = [received.length, simulation.now]
  }
  const unfinished = findUnfinished()
  model.check('the queues drain', unfinished === undefined, () => JSON.stringify(unfinished?.plan))
}

function isDrained({ simulation }: Model, { plan, jobs }: ModelQueue): boolean {
  if (jobs.some(job => job.isRunning || job.dueAt + 1000 > simulation.now)) return false
  const broker = simulation.broker.node?.broker
  const shares = [...(broker?.shareGroup(`${plan.name}.workers`)?.partitions.values() ?? [])]
  return (broker?.topicByName(plan.name)?.partitions ?? []).every(
    ({ topicId, partition, start, next }) => {
      const share = shares.find(each => each.topicId === topicId && each.partition === partition)
      return Math.max(start, share?.start ?? 0) === next
    },
  )
}

/** A backlog fills the log, and some of its jobs fail. Working it off must free the space. */
async function fillLog(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const { simulation } = model
  const failingRatio = simulation.rng.pick([0, 0.05, 0.3])
  const tryAdd = async (isFailing: boolean): Promise<boolean> => {
    const job = model.newJob(queue, 100_000)
    job.behavior = isFailing ? 'throw' : 'return'
    job.durationMs = Math.min(job.durationMs, 100)
    // A dead letter that has to wait for space may be retried by running its job again.
    if (isFailing) job.interruptions++
    return (await application.add(job, {}, ['STORAGE_FULL'])) === true
  }
  model.log(`FAULT fill the log with ${queue.plan.name}, of which ${failingRatio} fail`)
  model.disruptedUntil = Infinity
  await whilePaused(application, queue, async () => {
    let hasSpace = await tryAdd(true)
    while (hasSpace) hasSpace = await tryAdd(simulation.rng.chance(failingRatio))
  })
  await drain(model)
  await simulation.sleep(30_000)
  model.check('a drained log accepts jobs again', await tryAdd(false), () => queue.plan.name)
  await drain(model)
}
