// The Jobs view: the job queues with their counts, and one queue with a tab for each state.

import type { JobQueueListing, ListedState } from '../../../client/index.ts'
import { listedStates, workersGroupName } from '../../../wire/jobs.ts'
import { formatLimit } from '../../../wire/text/job-limit.ts'
import { type Column, pagedTable } from '../data-table.ts'
import { badge, type Child, fill, h, heading, notice, panel, refill, tiles } from '../dom.ts'
import { count } from '../format.ts'
import { href, linkColumn, type Tab, tabs } from '../route.ts'
import { polled, repeat, type View, type ViewContext } from '../view.ts'
import { failedJobsButtons, pauseButton, type QueueContext, removeButtons } from './actions.ts'
import { jobList } from './job-list.ts'

const titles: Readonly<Record<ListedState, string>> = {
  scheduled: 'Scheduled',
  waiting: 'Waiting',
  running: 'Running',
  failed: 'Failed',
}

export const jobsView: View = (context, [topic, tab]) => {
  if (topic === undefined) return fill(context.main, heading(['Jobs']), queueList(context))
  queueView({ ...context, topic }, listedStates.find(state => state === tab) ?? 'failed')
}

function queueList(context: ViewContext): HTMLElement {
  const list = pagedTable<JobQueueListing>(
    'Job queues',
    [
      linkColumn('Queue', 'jobs', queue => queue.topic),
      {
        title: 'State',
        value: stateOf,
        cell: queue => badge(stateOf(queue), queue.paused ? 'warn' : 'good'),
      },
      ...listedStates.map(countColumn),
    ],
    'No job queues yet. An application creates one with client.jobs(topic).' +
      (context.stats.health?.caller === undefined
        ? ''
        : ' You see only queues whose topic you may describe.'),
  )
  const load = (): Promise<readonly JobQueueListing[]> => context.client.admin().listJobQueues()
  return polled(context, load, list.show, panel(list.element))
}

function stateOf({ paused, limit }: JobQueueListing): string {
  if (paused) return 'paused'
  return limit ? `limited to ${formatLimit(limit)}` : 'active'
}

function countColumn(state: ListedState): Column<JobQueueListing> {
  const cell = ({ topic, [state]: jobs }: JobQueueListing): Child => {
    if (jobs === 0) return '0'
    const attributes = { href: href('jobs', topic, state), class: state === 'failed' && 'bad' }
    return h('a', attributes, count(jobs))
  }
  return { title: titles[state], isNumber: true, value: queue => queue[state], cell }
}

function queueView(context: QueueContext, state: ListedState): void {
  const { client, main, topic } = context
  const errors = h('div', {}, h('p', { class: 'dim' }, 'Loading…'))
  const [actions, summary, body] = [h('div', { class: 'queue-actions' }), h('div'), h('div')]
  const bulkActions = h('div', { class: 'controls' })
  const tab = (each: ListedState): readonly [string, Tab] => [
    each,
    { title: titles[each], render: () => jobList(context, each, bulkActions) },
  ]
  fill(
    main,
    heading(
      ['Job queue ', h('code', {}, topic)],
      h('a', { href: href('topics', topic) }, 'Topic'),
      h('a', { href: href('groups', workersGroupName(topic)) }, 'Workers'),
      actions,
    ),
    errors,
    summary,
    body,
  )
  repeat(context, 2000, errors, async () => {
    const queue = (await client.admin().listJobQueues()).find(each => each.topic === topic)
    // Pausing would create a missing topic, so the buttons need an existing queue.
    refill(actions, ...(queue ? [pauseButton(context, queue), ...removeButtons(context)] : []))
    refill(bulkActions, ...(queue && state === 'failed' ? failedJobsButtons(context, queue) : []))
    refill(summary, ...(queue ? summaryOf(queue) : []))
    body.hidden = queue === undefined
    if (queue === undefined) {
      // Throws if the topic is missing, or if the user may not describe it.
      await client.admin().describeTopic(topic)
      throw new Error(`${topic} is not a job queue. A topic becomes one with its first worker.`)
    }
    if (!body.hasChildNodes())
      fill(body, ...tabs(['jobs', topic], state, Object.fromEntries(listedStates.map(tab))))
  })
}

function summaryOf(queue: JobQueueListing): readonly Child[] {
  return [
    queue.paused && notice('This queue is paused: workers get no further jobs.'),
    queue.limit && notice(`Jobs are limited to ${formatLimit(queue.limit)}, across all workers.`),
    tiles(listedStates.map(state => [titles[state], count(queue[state])])),
  ]
}
