// The buttons that change a job queue: retry, discard, run, cancel, clear, remove finished ids, pause and resume.

import type { JobEntry, JobQueueListing } from '../../../client/index.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  previewClear,
  previewDiscardAll,
  previewRemoveFinished,
} from '../../../wire/text/previews/job-previews.ts'
import { type Child, fill, h } from '../dom.ts'
import { counted } from '../format.ts'
import { actionButton, type DialogAction } from '../forms.ts'
import { previewBox, undoBox } from '../preview.ts'
import { href } from '../route.ts'
import type { ViewContext } from '../view.ts'
import { jobName, shortText } from './job-text.ts'

export interface QueueContext extends ViewContext {
  readonly topic: string
}

const resolutions = {
  retry: { label: 'Retry', done: 'Retried', effect: 'back to the queue, with all attempts.' },
  discard: { label: 'Discard', done: 'Discarded', effect: 'from the list.' },
} as const
type Resolution = keyof typeof resolutions

/** Retries or discards one failed job. */
export function resolveButton(context: QueueContext, verb: Resolution, job: JobEntry): HTMLElement {
  const { label, done } = resolutions[verb]
  const name = jobName('failed', job)
  const describe = (): DialogAction => ({
    title: `${label} the job?`,
    submit: label,
    body: [effectOf(verb, h('code', {}, shortText(name))), verb === 'discard' && undoBox(context)],
    run: async () => {
      const { client, topic } = context
      const page =
        job.id === undefined ? href('jobs', topic, 'waiting') : href('jobs', topic, 'find', job.id)
      const link = verb === 'retry' ? [' ', h('a', { href: page }, 'Show it')] : []
      if ((await client.jobs(topic)[verb](job)) > 0) return [`${done} 1 job.`, ...link]
      throw new Error(
        'This job is no longer listed as failed, or would overlap another run, so nothing has changed.',
      )
    },
  })
  return actionButton(context, label, describe, { subject: name })
}

/** Retry all and Discard all, if there are failed jobs. They spare the jobs that fail while the dialog is open. */
export function failedJobsButtons(
  context: QueueContext,
  { failed }: JobQueueListing,
): readonly HTMLElement[] {
  const { client, topic } = context
  const describe = (verb: Resolution): DialogAction => {
    const { label, done } = resolutions[verb]
    const effect = h('div', { class: 'preview' })
    let to = 0
    return {
      title: `${label} all failed jobs?`,
      submit: `${label} all`,
      body: [effect],
      ...(verb === 'discard' && { typed: topic }),
      prepare: async () => {
        const newest = { state: 'failed', reverse: true, limit: 1 } as const
        to = ((await client.admin().listJobs(topic, newest)).jobs[0]?.offset ?? -1) + 1
        const queue = await currentQueue(context)
        fill(
          effect,
          verb === 'discard'
            ? previewBox(context, () => previewDiscardAll(queue))
            : effectOf(verb, counted(queue.failed, 'failed job')),
        )
      },
      run: async () => {
        let total = 0
        for (let from: unknown = 0; from !== undefined; ) {
          const response = await call(context, `${verb}Jobs`, { from, to })
          total += Number(response['count'])
          from = response['from']
        }
        return `${done} ${counted(total, 'job')}.`
      },
    }
  }
  const button = (verb: Resolution): HTMLElement =>
    actionButton(context, `${resolutions[verb].label} all`, () => describe(verb))
  return failed === 0 ? [] : [button('retry'), button('discard')]
}

export function cancelButton(context: QueueContext, id: string, repeats: boolean): HTMLElement {
  const describe = (): DialogAction => ({
    title: 'Cancel the job?',
    submit: 'Cancel the job',
    body: [
      h('p', {}, h('code', {}, shortText(id)), ' will not run, unless it is added again.'),
      undoBox(context),
    ],
    run: async () => {
      if (await context.client.jobs(context.topic).cancel(id)) return 'Cancelled 1 job.'
      if (repeats) return 'This job no longer repeats. A worker may still have its last run.'
      throw new Error('This job has started, finished or been cancelled, so nothing has changed.')
    },
  })
  return actionButton(context, 'Cancel', describe, { subject: id })
}

export function runButton(context: QueueContext, id: string, repeats: boolean): HTMLElement {
  const effect = repeats
    ? ' gets one extra run. Its schedule does not change.'
    : ' moves to the queue now, instead of at its due time.'
  const describe = (): DialogAction => ({
    title: 'Run the job now?',
    submit: 'Run now',
    body: [h('p', {}, h('code', {}, shortText(id)), effect)],
    run: async () => {
      if (await context.client.jobs(context.topic).runNow(id))
        return repeats ? 'Added 1 run to the queue.' : 'The job is due now.'
      const overlap = repeats ? ', or would overlap an unfinished run' : ''
      throw new Error(`This job is no longer scheduled${overlap}, so nothing has changed.`)
    },
  })
  return actionButton(context, 'Run now', describe, { subject: id })
}

/** Both buttons fix what they remove when their dialog opens (protocol.md 17.6). */
export function removeButtons(context: QueueContext): readonly HTMLElement[] {
  const { topic } = context
  const removeFrom = async (op: string, first: Frame, fields: Frame = {}): Promise<number> => {
    let response = first
    while (response['cursor'] !== undefined)
      response = await call(context, op, { ...fields, cursor: response['cursor'] })
    return Number(response['count'])
  }
  const clear = (): DialogAction => {
    const effect = h('div', { class: 'preview' })
    let bounds: Frame = {}
    return {
      title: `Clear ${topic}?`,
      submit: 'Clear',
      body: [effect],
      typed: topic,
      prepare: async () => {
        bounds = await call(context, 'clearJobs', { boundsOnly: true })
        const queue = await currentQueue(context)
        fill(
          effect,
          previewBox(context, () => previewClear(queue)),
        )
      },
      run: async () => {
        // This request only records the event that lets the user undo it.
        await call(context, 'clearJobs', {})
        return `Removed ${counted(await removeFrom('clearJobs', bounds), 'job')}.`
      },
    }
  }
  const removeFinished = (): DialogAction => {
    const [op, all] = ['removeFinishedJobs', { all: true }]
    let bounds: Frame = {}
    return {
      title: 'Remove the ids of finished jobs?',
      submit: 'Remove',
      body: [previewBox(context, () => previewRemoveFinished(topic, ''))],
      typed: topic,
      prepare: async () => {
        bounds = await call(context, op, all)
      },
      run: async () => `Removed ${counted(await removeFrom(op, bounds, all), 'id')}.`,
    }
  }
  return [
    actionButton(context, 'Clear', clear),
    actionButton(context, 'Remove finished ids', removeFinished),
  ]
}

export function pauseButton(
  context: QueueContext,
  { topic, paused }: JobQueueListing,
): HTMLElement {
  const label = paused ? 'Resume' : 'Pause'
  const effect = paused
    ? 'Workers will get jobs again.'
    : 'Workers will finish the jobs that they have, and get no more. Jobs can still be added.'
  return actionButton(context, label, () => ({
    title: `${label} ${topic}?`,
    submit: label,
    body: [h('p', {}, effect)],
    run: async () => {
      const jobs = context.client.jobs(topic)
      await (paused ? jobs.resume() : jobs.pause())
      return `${label}d ${topic}.`
    },
  }))
}

const call = ({ connection, topic }: QueueContext, op: string, fields: Frame): Promise<Frame> =>
  connection.call(op, { topic, ...fields }, { failFast: false })

async function currentQueue(context: QueueContext): Promise<JobQueueListing> {
  const { queues } = await call(context, 'describeJobs', {})
  return (queues as readonly [JobQueueListing])[0]
}

const effectOf = (verb: Resolution, jobs: Child): HTMLElement =>
  h(
    'p',
    {},
    verb === 'retry' ? 'This moves ' : 'This removes ',
    jobs,
    ` ${resolutions[verb].effect}`,
  )
