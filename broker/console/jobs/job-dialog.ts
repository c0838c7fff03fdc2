// Shows one job in full: its error and stack, its value, and its progress.

import type { JobEntry, JobStatus, ListedState } from '../../../client/index.ts'
import { type Child, fill, h, modal } from '../dom.ts'
import { counted, pretty } from '../format.ts'
import { showError } from '../view.ts'
import type { QueueContext } from './actions.ts'
import { jobName, jobTime, repeatText, shortText, valueText } from './job-text.ts'

const textLengthMax = 100_000

export function openJob(context: QueueContext, state: ListedState, job: JobEntry): Promise<void> {
  const { id, attempts } = job
  const event = state === 'scheduled' ? 'Due' : state === 'failed' ? 'Failed' : 'Queued'
  const facts = [
    `${event} at ${jobTime(job.time)}`,
    attempts !== undefined && counted(attempts, 'attempt'),
    repeatText(job),
  ]
  const progress = h('div')
  if (id !== undefined)
    context.client
      .jobs(context.topic)
      .get(id)
      .then(
        status => fill(progress, section('Progress', jsonText(status?.progress))),
        (failure: unknown) => showError(progress, failure),
      )
  return modal('Job details', undefined, end => [
    h('p', { class: 'job-name' }, h('code', {}, shortText(jobName(state, job), textLengthMax))),
    h('p', { class: 'dim' }, facts.filter(Boolean).join(', ')),
    ...jobSections(job),
    progress,
    h(
      'div',
      { class: 'buttons' },
      h('button', { type: 'button', onclick: () => end(undefined) }, 'Close'),
    ),
  ])
}

/** The parts of a job that are known from its list entry and its status. */
export function jobSections(entry: JobEntry | undefined, status?: JobStatus): readonly Child[] {
  return [
    section('Error', entry?.error?.message ?? status?.error),
    section('Stack', entry?.error?.stack),
    section('Result', jsonText(status?.result)),
    section('Value', entry && pretty(valueText(entry), textLengthMax)),
    section('Progress', jsonText(status?.progress)),
  ]
}

const jsonText = (value: unknown): string | undefined =>
  value === undefined ? undefined : pretty(JSON.stringify(value), textLengthMax)

function section(title: string, text: string | undefined): Child {
  if (text === undefined) return undefined
  const content = h('pre', { tabindex: 0 }, shortText(text, textLengthMax))
  return h('section', {}, h('h3', {}, title), content)
}
