// Implements `logloom job retry`, `discard`, `cancel`, `run`, `clear`, `remove-finished`, `pause` and `resume`.
//
// Guarantees: a command that names one job fails unless it has changed that job.

import { type Jobs, LogloomError } from '../../../client/index.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { canPrompt, confirm } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { formatSelection, type OneJob, selectOne, unknownJob, withQueue } from './selection.ts'

export interface ConfirmedOptions extends GlobalOptions {
  readonly yes?: boolean
}

export interface RemoveFinishedOptions extends ConfirmedOptions {
  /** In ms. */
  readonly olderThan?: number
  readonly all?: boolean
}

export interface ResolveOptions extends ConfirmedOptions {
  readonly offset?: number
  readonly all?: boolean
}

const participles = { retry: 'retried', discard: 'discarded' } as const

/** Retries or discards failed jobs. @throws UNKNOWN_JOB, CONFLICT */
export function resolve(
  verb: keyof typeof participles,
  topic: string,
  id: string | undefined,
  o: ResolveOptions,
): Promise<void> {
  const usage = `job ${verb}: specify exactly one of an id, --offset and --all`
  if (o.all === true && (id ?? o.offset) !== undefined) throw new UsageError(usage)
  const selected = o.all === true ? 'all' : selectOne(id, o.offset, usage)
  const done = participles[verb]
  return withQueue(o.url, topic, async (client, queue) => {
    const jobs = client.jobs(topic)
    const needsConfirmation = verb === 'discard' && selected === 'all' && o.yes !== true
    if (needsConfirmation) {
      const failed = `all failed jobs of ${topic} (currently ${queue.failed})`
      await confirmChange('Discard', failed, 'They cannot be retried afterwards.')
    }
    const count = await jobs[verb](selected)
    if (count === 0 && selected !== 'all')
      throw await explainUnchanged(
        jobs,
        selected,
        `only a failed job that was not discarded can be ${done}`,
      )
    const text = `${done} ${pluralize(count, 'job')} of ${topic}\n`
    await writeResult(o.format, { topic, [done]: count }, text)
  })
}

/** @throws UNKNOWN_JOB, CONFLICT */
export function cancel(topic: string, id: string, o: GlobalOptions): Promise<void> {
  return withQueue(o.url, topic, async client => {
    const jobs = client.jobs(topic)
    const rule = 'only a scheduled, repeating or waiting job can be cancelled'
    // A repeating job ends even if `cancel` returns false. Cancelling needs no permission to read.
    const before = await jobs.get(id).catch((error: unknown) => {
      if ((error as LogloomError).code !== 'AUTHORIZATION_FAILED') throw error
    })
    const isStopped = await jobs.cancel(id)
    if (!isStopped && !before?.repeats) throw await explainUnchanged(jobs, { id }, rule)
    const text = `cancelled ${printableLine(id)}${isStopped ? '' : '; a worker still has its last run'}\n`
    await writeResult(o.format, { topic, id, cancelled: true }, text)
  })
}

/** @throws UNKNOWN_JOB, CONFLICT */
export function runNow(topic: string, id: string, o: GlobalOptions): Promise<void> {
  return withQueue(o.url, topic, async client => {
    const jobs = client.jobs(topic)
    const rule =
      'only a scheduled or repeating job can be run now; with overlap: false, its last run must have finished'
    if (!(await jobs.runNow(id))) throw await explainUnchanged(jobs, { id }, rule)
    await writeResult(o.format, { topic, id, due: true }, `${printableLine(id)} is due now\n`)
  })
}

export function setPaused(topic: string, paused: boolean, o: GlobalOptions): Promise<void> {
  return withQueue(o.url, topic, async client => {
    const jobs = client.jobs(topic)
    await (paused ? jobs.pause() : jobs.resume())
    await writeResult(o.format, { topic, paused }, `${paused ? 'paused' : 'resumed'} ${topic}\n`)
  })
}

export function clear(topic: string, o: ConfirmedOptions): Promise<void> {
  return withQueue(o.url, topic, async (client, { waiting, scheduled }) => {
    const jobs = `the waiting and scheduled jobs of ${topic} (currently up to ${waiting + scheduled})`
    if (o.yes !== true) await confirmChange('Remove', jobs, 'They will not run.')
    const removed = await client.jobs(topic).clear()
    await writeResult(
      o.format,
      { topic, removed },
      `removed ${pluralize(removed, 'job')} of ${topic}\n`,
    )
  })
}

/** @throws UNKNOWN_JOB, CONFLICT */
export function removeFinished(
  topic: string,
  id: string | undefined,
  o: RemoveFinishedOptions,
): Promise<void> {
  if ([id, o.olderThan, o.all].filter(each => each !== undefined).length !== 1) {
    throw new UsageError(
      'job remove-finished: specify exactly one of an id, --older-than and --all',
    )
  }
  return withQueue(o.url, topic, async client => {
    const jobs = client.jobs(topic)
    if (id === undefined && o.yes !== true) {
      await confirmChange(
        'Remove',
        `ids and results of finished jobs of ${topic}`,
        'The ids can then be added again.',
      )
    }
    const removed = await jobs.removeFinished(
      id === undefined ? { olderThanMs: o.olderThan ?? 0 } : { id },
    )
    if (id !== undefined && removed === 0) {
      throw await explainUnchanged(jobs, { id }, 'cancel or discard it first, or let it finish')
    }
    await writeResult(
      o.format,
      { topic, removed },
      `removed ${pluralize(removed, 'finished id')} of ${topic}\n`,
    )
  })
}

async function confirmChange(verb: string, jobs: string, effect: string): Promise<void> {
  if (!canPrompt())
    throw new UsageError(`this would ${verb.toLowerCase()} ${jobs}`, 'pass --yes to confirm')
  if (!(await confirm(`${verb} ${jobs}? ${effect}`)))
    throw new UsageError('not confirmed, so no job was changed', '')
}

/** Distinguishes a job in another state from one that does not exist. */
async function explainUnchanged(jobs: Jobs, job: OneJob, hint: string): Promise<LogloomError> {
  const { name: topic } = jobs
  const state = 'id' in job ? (await jobs.get(job.id))?.state : undefined
  if (state === undefined) return unknownJob(topic, job)
  const message = `the job ${formatSelection(job)} of ${topic} has the state ${state}`
  return new LogloomError('CONFLICT', message, { topic, ...job, state }, { hint })
}
