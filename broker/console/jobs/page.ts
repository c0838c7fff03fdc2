// The Jobs view: the job queues with their workers and counts, and one queue with a tab for each state and a search.

import type { JobQueueListing, ListedState } from '../../../client/index.ts'
import { listedStates, workersGroupName } from '../../../wire/jobs.ts'
import { formatLimit } from '../../../wire/text/job-limit.ts'
import { type Column, numberColumn, pagedTable } from '../data-table.ts'
import {
  badge,
  type Child,
  fill,
  h,
  heading,
  notice,
  panel,
  refill,
  type Tile,
  tiles,
} from '../dom.ts'
import { count } from '../format.ts'
import { href, linkColumn, type Tab, tabs } from '../route.ts'
import { polled, repeat, type View, type ViewContext } from '../view.ts'
import { groupFailures } from '../views/group-failures.ts'
import { failedJobsButtons, pauseButton, type QueueContext, removeButtons } from './actions.ts'
import { jobList, scheduledLists } from './job-list.ts'
import { jobSearch } from './job-search.ts'

const titles: Readonly<Record<ListedState, string>> = {
  scheduled: 'Scheduled',
  waiting: 'Waiting',
  running: 'Running',
  failed: 'Failed',
}

export const jobsView: View = (context, [topic, tab, id]) => {
  if (topic === undefined) return fill(context.main, heading(['Jobs']), queueList(context))
  queueView(
    { ...context, topic },
    [...listedStates, 'find'].find(each => each === tab) ?? 'failed',
    id,
  )
}

function queueList(context: ViewContext): HTMLElement {
  const list = pagedTable<JobQueueListing>(
    'Job queues',
    [
      linkColumn('Queue', 'jobs', queue => queue.topic),
      {
        title: 'State',
        value: queue => stateOf(queue)[0],
        cell: queue => badge(...stateOf(queue)),
      },
      numberColumn('Workers', queue => queue.workers),
      ...listedStates.map(countColumn),
    ],
    'No job queues yet. An application creates one with client.jobs(topic).' +
      (context.stats.health?.caller === undefined
        ? ''
        : ' You see only queues whose topic you may describe.'),
  )
  return polled(context, () => listQueues(context), list.show, panel(list.element))
}

const listQueues = ({ client }: ViewContext): Promise<readonly JobQueueListing[]> =>
  client.admin().listJobQueues({ workers: true })

/** Without a worker, the jobs that count as running are those of a crashed one. */
const isUnattended = ({ workers, waiting, running }: JobQueueListing): boolean =>
  workers === 0 && waiting + running > 0

function stateOf(queue: JobQueueListing): Parameters<typeof badge> {
  const { paused, limit, workers } = queue
  if (paused) return ['paused', 'warn']
  if (workers === undefined) return ['workers unknown', 'dim']
  if (workers === 0) return ['no worker', isUnattended(queue) ? 'bad' : 'dim']
  return [limit ? `limited to ${formatLimit(limit)}` : 'active', 'good']
}

function countColumn(state: ListedState): Column<JobQueueListing> {
  const cell = ({ topic, [state]: jobs }: JobQueueListing): Child => {
    if (jobs === 0) return '0'
    const attributes = { href: href('jobs', topic, state), class: state === 'failed' && 'bad' }
    return h('a', attributes, count(jobs))
  }
  return { title: titles[state], isNumber: true, value: queue => queue[state], cell }
}

function queueView(context: QueueContext, selected: string, id: string | undefined): void {
  const { client, main, topic } = context
  const errors = h('div', {}, h('p', { class: 'dim' }, 'Loading…'))
  const [actions, summary, body] = [h('div', { class: 'queue-actions' }), h('div'), h('div')]
  const bulkActions = h('div', { class: 'controls' })
  const allTabs = ({ scheduled }: JobQueueListing): Readonly<Record<string, Tab>> => {
    const tab = (state: ListedState): Tab => ({
      title: titles[state],
      render: () =>
        state === 'scheduled'
          ? scheduledLists(context, scheduled)
          : jobList(context, state, { actions: bulkActions }),
    })
    return {
      ...Object.fromEntries(listedStates.map(state => [state, tab(state)])),
      find: { title: 'Find by id', render: () => jobSearch(context, id) },
    }
  }
  fill(
    main,
    heading(
      ['Job queue ', h('code', {}, topic)],
      h('a', { href: href('topics', topic) }, 'Topic'),
      h('a', { href: href('groups', workersGroupName(topic)) }, 'Share group'),
      actions,
    ),
    errors,
    summary,
    groupFailures(context, workersGroupName(topic), { omitsFinished: true }),
    body,
  )
  repeat(context, 2000, errors, async () => {
    const queue = (await listQueues(context)).find(each => each.topic === topic)
    // Pausing would create a missing topic, so the buttons need an existing queue.
    refill(actions, ...(queue ? [pauseButton(context, queue), ...removeButtons(context)] : []))
    refill(
      bulkActions,
      ...(queue && selected === 'failed' ? failedJobsButtons(context, queue) : []),
    )
    refill(summary, ...(queue ? summaryOf(queue) : []))
    body.hidden = queue === undefined
    if (queue === undefined) {
      // Throws if the topic is missing, or if the user may not describe it.
      await client.admin().describeTopic(topic)
      throw new Error(`${topic} is not a job queue. A topic becomes one with its first worker.`)
    }
    if (!body.hasChildNodes()) fill(body, ...tabs(['jobs', topic], selected, allTabs(queue)))
  })
}

function summaryOf(queue: JobQueueListing): readonly Child[] {
  const { workers } = queue
  const value = workers === undefined ? 'unknown' : count(workers)
  const workersTile: Tile = isUnattended(queue) ? ['Workers', value, 'bad'] : ['Workers', value]
  return [
    isUnattended(queue) &&
      notice(
        'No worker is connected, so no job runs. Start one with ',
        h('code', {}, 'jobs.work(handler)'),
        '.',
      ),
    queue.paused && notice('This queue is paused: workers get no further jobs.'),
    queue.limit && notice(`Jobs are limited to ${formatLimit(queue.limit)}, across all workers.`),
    tiles([
      workersTile,
      ...listedStates.map((state): Tile => [titles[state], count(queue[state])]),
    ]),
  ]
}
