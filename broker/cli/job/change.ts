// Implements `logloom job retry`, `discard`, `cancel`, `pause` and `resume`.
//
// Guarantees: a command that names one job fails unless it has changed that job.

import { type JobQueueListing, type Jobs, LogloomError } from '../../../client/index.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { canPrompt, confirm } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { formatSelection, type OneJob, selectOne, unknownJob, withQueue } from './selection.ts'

export interface ResolveOptions extends GlobalOptions {
  readonly offset?: number
  readonly all?: boolean
  readonly yes?: boolean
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
    if (needsConfirmation) await confirmDiscard(queue)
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
    if (!(await jobs.cancel(id))) throw await explainUnchanged(jobs, { id }, rule)
    await writeResult(o.format, { topic, id, cancelled: true }, `cancelled ${printableLine(id)}\n`)
  })
}

export function setPaused(topic: string, paused: boolean, o: GlobalOptions): Promise<void> {
  return withQueue(o.url, topic, async client => {
    const jobs = client.jobs(topic)
    await (paused ? jobs.pause() : jobs.resume())
    await writeResult(o.format, { topic, paused }, `${paused ? 'paused' : 'resumed'} ${topic}\n`)
  })
}

async function confirmDiscard({ topic, failed }: JobQueueListing): Promise<void> {
  const jobs = `all failed jobs of ${topic} (currently ${failed})`
  if (!canPrompt()) throw new UsageError(`this would discard ${jobs}`, 'pass --yes to confirm')
  if (!(await confirm(`Discard ${jobs}? They cannot be retried afterwards.`)))
    throw new UsageError('not confirmed, so no job was discarded', '')
}

/** Distinguishes a job in another state from one that does not exist. */
async function explainUnchanged(jobs: Jobs, job: OneJob, hint: string): Promise<LogloomError> {
  const { name: topic } = jobs
  const state = 'id' in job ? (await jobs.get(job.id))?.state : undefined
  if (state === undefined) return unknownJob(topic, job)
  const message = `the job ${formatSelection(job)} of ${topic} has the state ${state}`
  return new LogloomError('CONFLICT', message, { topic, ...job, state }, { hint })
}
