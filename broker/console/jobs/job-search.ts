// Finds a job by its id, in any state, and follows it. The id is part of the URL, so that it can be shared.

import type { JobEntry, JobState, JobStatus } from '../../../client/index.ts'
import { listedStates } from '../../../wire/jobs.ts'
import { badge, type Child, field, form, h, note, panel, refill } from '../dom.ts'
import { counted } from '../format.ts'
import { input } from '../forms.ts'
import { href } from '../route.ts'
import { isDenial, polled, refresh } from '../view.ts'
import { cancelButton, type QueueContext, resolveButton, runButton } from './actions.ts'
import { jobSections } from './job-dialog.ts'
import { jobTime, repeatText, shortText } from './job-text.ts'

interface FoundJob {
  readonly status: JobStatus
  /** Has the value, the attempts and the stack. A job that has left the lists has none. */
  readonly entry: JobEntry | undefined
  /** Why the entry is missing, if the user may not read it. */
  readonly denial?: string
}

const states: Readonly<Record<JobState, readonly [Parameters<typeof badge>[1], string]>> = {
  scheduled: ['dim', 'It is not in the queue yet.'],
  waiting: ['warn', 'It is waiting for a worker, or for its next attempt.'],
  running: ['good', 'A worker has started it.'],
  completed: ['good', 'Its handler has returned.'],
  failed: ['bad', 'It gets no further attempt unless you retry it.'],
  cancelled: ['dim', 'It was cancelled before it could complete.'],
  discarded: ['dim', 'It had failed, and was removed from the failed jobs.'],
  dropped: ['bad', 'Retention, a group reset or another kind of consumer has removed it.'],
}

export function jobSearch(context: QueueContext, id: string | undefined): HTMLElement {
  const control = input('id', { value: id ?? '', required: true, class: 'mono' })
  const search = async (): Promise<void> => {
    location.hash = href('jobs', context.topic, 'find', control.value)
    refresh()
  }
  const result = h('div', { class: 'job-details' })
  const follow = (wanted: string): HTMLElement =>
    polled(
      context,
      () => findJob(context, wanted),
      job => refill(result, ...(job ? describeJob(context, wanted, job) : explainMissing(wanted))),
      result,
    )
  return panel(
    form(search, field('Job id', control, true), h('button', { class: 'main' }, 'Find')),
    id ? follow(id) : note('Enter the id that the job was added with.'),
  )
}

async function findJob({ client, topic }: QueueContext, id: string): Promise<FoundJob | undefined> {
  const status = await client.jobs(topic).get(id)
  if (status === undefined) return undefined
  // A prefetched job is listed as running before it has started.
  const lists = listedStates.filter(
    state => state === status.state || (state === 'running' && status.state === 'waiting'),
  )
  try {
    for (const state of lists) {
      const [entry] = (await client.admin().listJobs(topic, { state, id, limit: 1 })).jobs
      if (entry?.id === id) return { status, entry }
    }
  } catch (error) {
    if (!isDenial(error)) throw error
    return { status, entry: undefined, denial: (error as Error).message }
  }
  return { status, entry: undefined }
}

function describeJob(
  context: QueueContext,
  id: string,
  { status, entry, denial }: FoundJob,
): readonly Child[] {
  const { state, dueAt, finishedAt, repeats = false } = status
  const [tone, meaning] = states[state]
  const isQueued = state === 'waiting' || state === 'running'
  const facts = [
    dueAt !== undefined && `${repeats ? 'Next run' : 'Due'} at ${jobTime(dueAt)}`,
    finishedAt !== undefined && `Finished at ${jobTime(finishedAt)}`,
    isQueued && entry && `Queued at ${jobTime(entry.time)}`,
    entry?.attempts !== undefined && counted(entry.attempts, 'attempt'),
    entry && repeatText(entry),
  ]
  const buttons = [
    state === 'scheduled' && runButton(context, id, repeats),
    (state === 'scheduled' || state === 'waiting') && cancelButton(context, id, repeats),
    ...(state === 'failed' && entry
      ? [resolveButton(context, 'retry', entry), resolveButton(context, 'discard', entry)]
      : []),
  ]
  return [
    h(
      'p',
      { role: 'status' },
      badge(repeats ? 'repeating' : state, tone),
      ` ${repeats ? 'Each run is a separate job without an id.' : meaning}`,
    ),
    h('p', { class: 'dim' }, facts.filter(Boolean).join(', ')),
    h('div', { class: 'actions' }, ...buttons),
    ...jobSections(entry, status),
    denial !== undefined && note(`The value and the stack are hidden: ${denial}.`),
  ]
}

function explainMissing(id: string): readonly Child[] {
  return [
    h('p', { role: 'status' }, 'No job has the id ', h('code', {}, shortText(id)), '.'),
    id !== id.trim() && h('p', { class: 'warn' }, 'This id starts or ends with white space.'),
    note("A finished job's id is kept for one day, unless it was added with another keepMs."),
  ]
}
