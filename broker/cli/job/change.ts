// Implements `logloom job retry`, `discard`, `cancel`, `run`, `clear`, `remove-finished`, `pause` and `resume`.
//
// Guarantees: a command that names one job fails unless it has changed that job.

import { type Jobs, LogloomError } from '../../../client/index.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import {
  previewClear,
  previewDiscardAll,
  previewRemoveFinished,
} from '../../../wire/text/previews/job-previews.ts'
import {
  ifAvailable,
  type Preview,
  type PreviewSource,
} from '../../../wire/text/previews/preview.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { canPrompt } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { type GuardedChange, type GuardOptions, guard } from '../preview/guard.ts'
import { formatSelection, type OneJob, selectOne, unknownJob, withQueue } from './selection.ts'

export interface RemoveFinishedOptions extends GuardOptions {
  /** In ms. */
  readonly olderThan?: number
  readonly all?: boolean
}

export interface ResolveOptions extends GuardOptions {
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
  return withQueue(o.url, topic, async (client, queue, source) => {
    const jobs = client.jobs(topic)
    if (verb === 'discard') {
      const failed = `all failed jobs of ${topic} (currently ${queue.failed})`
      const mayStart = await (selected === 'all'
        ? guardAll(source, o, { verb: 'Discard', jobs: failed, preview: previewDiscardAll(queue) })
        : guard(source, o, changeOfOne('discards', jobs, selected)))
      if (!mayStart) return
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
export function cancel(topic: string, id: string, o: GuardOptions): Promise<void> {
  return withQueue(o.url, topic, async (client, _queue, source) => {
    const jobs = client.jobs(topic)
    if (!(await guard(source, o, changeOfOne('cancels', jobs, { id })))) return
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

export function clear(topic: string, o: GuardOptions): Promise<void> {
  return withQueue(o.url, topic, async (client, queue, source) => {
    const { waiting, scheduled } = queue
    const jobs = `the waiting and scheduled jobs of ${topic} (currently up to ${waiting + scheduled})`
    if (!(await guardAll(source, o, { verb: 'Remove', jobs, preview: previewClear(queue) }))) return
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
  return withQueue(o.url, topic, async (client, _queue, source) => {
    const jobs = client.jobs(topic)
    const age = o.olderThan ? ` that finished at least ${formatDuration(o.olderThan)} ago` : ''
    const mayStart = await (id === undefined
      ? guardAll(source, o, {
          verb: 'Remove',
          jobs: `ids and results of finished jobs of ${topic}`,
          preview: previewRemoveFinished(topic, age),
        })
      : guard(source, o, changeOfOne('deletes the id and the result of', jobs, { id })))
    if (!mayStart) return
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

/** For a change of many jobs, which a script must confirm with `--yes`. @returns false after a dry run */
function guardAll(
  source: PreviewSource,
  o: GuardOptions,
  {
    verb,
    jobs,
    preview,
  }: { readonly verb: string; readonly jobs: string; readonly preview: Preview },
): Promise<boolean> {
  if (o.yes !== true && o.dryRun !== true && !canPrompt())
    throw new UsageError(`this would ${verb.toLowerCase()} ${jobs}`, 'pass --yes to confirm')
  return guard(source, o, { question: `${verb} ${jobs}?`, preview: () => preview })
}

/** `action` is followed by "the job". Changing a job needs no permission to read it. */
function changeOfOne(action: string, jobs: Jobs, job: OneJob): GuardedChange {
  const { name: topic } = jobs
  const preview = async (): Promise<Preview> => {
    const state =
      'id' in job
        ? await ifAvailable(jobs.get(job.id).then(found => found?.state ?? 'not found'))
        : undefined
    return {
      fields: { topic, ...job, ...(state !== undefined && { state }) },
      effects: [
        `This ${action} the job ${formatSelection(job)} of ${topic}${state ? ` (${state})` : ''}.`,
      ],
      recovery: 'time',
    }
  }
  return { question: 'Continue?', preview }
}

/** Distinguishes a job in another state from one that does not exist. */
async function explainUnchanged(jobs: Jobs, job: OneJob, hint: string): Promise<LogloomError> {
  const { name: topic } = jobs
  const state = 'id' in job ? (await jobs.get(job.id))?.state : undefined
  if (state === undefined) return unknownJob(topic, job)
  const message = `the job ${formatSelection(job)} of ${topic} has the state ${state}`
  return new LogloomError('CONFLICT', message, { topic, ...job, state }, { hint })
}
