// The checks at the end of a run: every job has the outcome that its handler has caused, at a bounded cost.

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { jobState } from '../../../../broker/applications/jobs/state/machine.ts'
import type { Application } from './application.ts'
import type { JobValue, Model, ModelJob, ModelQueue } from './model.ts'

/** No handler blocks for more than 2 ms, but each of a process's handlers may run once between two yields. */
const blockedMsMax = 100
const rowBytesPerJobMax = 1000

export async function verifyOutcomes(application: Application, queue: ModelQueue): Promise<void> {
  const { model } = application
  const failed = await readFailed(application, queue)
  const awaited = queue.jobs.find(job => model.awaited.has(job))
  model.check('result returns', awaited === undefined, () => awaited)
  const required = queue.jobs.filter(({ presence }) => presence === 'required')
  for (const job of required) {
    const check = (rule: string, holds: boolean): void => model.check(rule, holds, () => job)
    const letters = failed.filter(index => index === job.value.job).length
    check('a job has at most one dead letter', letters <= 1)
    if (letters > 0) check('a job fails only through its own attempts', mayHaveFailed(job))
    else {
      const mayBeDropped = !queue.plan.hasDeadLetter && mayHaveFailed(job)
      check('no job is lost', mayHaveCompleted(job) || mayBeDropped)
    }
  }
  for (const job of required.slice(-20)) {
    if (job.id === undefined || job.mayHaveLostId) continue
    const { state, result = job.value.job } = (await application.jobs(queue).get(job.id)) ?? {}
    const expected = failed.includes(job.value.job) ? 'failed' : 'completed'
    const isRight = state === expected && result === job.value.job
    model.check('get returns the outcome', isRight, () => `${state}: ${String(job)}`)
  }
}

/** A transaction may have committed although its handler has not learned of it. */
function mayHaveCompleted(job: ModelJob): boolean {
  return job.count('completed') > 0 || (job.behavior === 'txAck' && job.attempts.length > 0)
}

/** In particular, a crash that another job has caused is no reason. */
function mayHaveFailed({ attempts, behavior, queue }: ModelJob): boolean {
  const last = attempts.at(-1)
  if (last === undefined) return false
  if (behavior === 'reject') return true
  const isCharged = last.outcome === 'failed' || last.isHitByFault === true || behavior === 'crash'
  return attempts.length >= queue.plan.attempts && isCharged
}

async function readFailed(application: Application, queue: ModelQueue): Promise<number[]> {
  const topic = `${queue.plan.name}.failed`
  if (application.model.simulation.broker.node?.broker.topicByName(topic) === undefined) return []
  const letters =
    queue.plan.api === 'jobs'
      ? application.jobs(queue).list('failed')
      : application.client.read(topic, { as: 'json', from: 'beginning', until: 'end' })
  const indexes: number[] = []
  for await (const { value } of letters) indexes.push((value as JobValue).job)
  return indexes
}

export function verifyCosts(model: Model): void {
  const { simulation, traffic, jobs, plan } = model
  const checkBound = (rule: string, actual: number, limit: number): void =>
    model.check(rule, actual <= limit, () => `${actual}, the limit is ${limit}`)
  checkBound('the bytes sent per job are bounded', traffic.bytes, traffic.bytesMax)
  const loopSeconds = (plan.workers * plan.queues.length * simulation.now) / 1000
  checkBound(
    'workers do not poll busily',
    traffic.messages,
    4 * loopSeconds + 6 * model.received.length,
  )
  const blockedMs = Math.max(...simulation.processes.map(process => process.blockedMsMax))
  checkBound('synchronous handlers yield to the event loop', blockedMs, blockedMsMax)
  const rowBytes = simulation.broker.node?.broker.machineOf(jobState).store.bytes ?? 0
  const rows =
    jobs.filter(({ id, repeats }) => id !== undefined || repeats).length + plan.queues.length
  checkBound('the state per job is bounded', rowBytes, rows * rowBytesPerJobMax)
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  const retained = model.received.filter(({ process, value }) => process.alive && value.deref())
  // A suspended loop may still refer to its last jobs.
  checkBound('workers free finished jobs', retained.length, 4 * plan.workers * plan.queues.length)
}
