// The jobs of a queue in one state. Only the page that is shown is loaded, so the size of the queue does not matter.

import type { JobEntry, ListedState } from '../../../client/index.ts'
import { actionsColumn, type Column, numberColumn, table } from '../data-table.ts'
import { badge, type Child, h, note, panel, refill } from '../dom.ts'
import { count, sum } from '../format.ts'
import { refresh, repeat } from '../view.ts'
import { cancelButton, type QueueContext, resolveButton } from './actions.ts'
import { openJob } from './job-dialog.ts'
import { deniedText, jobName, jobTime, repeatText, shortText, valueText } from './job-text.ts'

interface JobPage {
  readonly jobs: readonly JobEntry[]
  /** Of the next page. */
  readonly cursor: string | undefined
}

const pageJobsMax = 50
const pageBytesMax = 1 << 20
/** A response has the jobs of one partition. */
const pageRequestsMax = 50
const valueLengthMax = 100
const errorLengthMax = 300

const notes: Readonly<Record<ListedState, string>> = {
  scheduled: 'The next job comes first. Only a job with an id can be cancelled.',
  waiting:
    'By partition, oldest first, including jobs between two attempts. Only a job with an id can be cancelled.',
  running: 'Includes jobs that a worker has fetched but not started yet.',
  failed: 'The oldest failure comes first. Select a job to see its stack.',
}

/** `actions` is shown beside the paging buttons. */
export function jobList(context: QueueContext, state: ListedState, actions: Child): HTMLElement {
  const errors = h('div', {}, h('p', { class: 'dim' }, 'Loading…'))
  const list = h('div', { class: 'jobs' })
  const position = h('span', { class: 'dim position', 'aria-live': 'polite' })
  const columns = columnsOf(context, state)
  /** The cursor of each page after the first, up to the one shown. */
  let cursors: readonly string[] = []
  let nextCursor: string | undefined
  const goTo = (pages: readonly string[]): void => {
    cursors = pages
    nextCursor = undefined
    refresh()
  }
  const button = (label: string, onclick: () => void): HTMLButtonElement =>
    h('button', { type: 'button', onclick }, label)
  const previous = button('Previous', () => goTo(cursors.slice(0, -1)))
  const next = button('Next', () => nextCursor && goTo([...cursors, nextCursor]))
  const controls = h('div', { class: 'controls pager' }, previous, next, position, actions)
  const content = panel(controls, list, note(notes[state]))
  content.hidden = true
  repeat(context, 2000, errors, async () => {
    const requested = cursors
    const { jobs, cursor } = await readPage(context, state, requested.at(-1))
    if (requested !== cursors) return
    const isFirst = cursors.length === 0
    nextCursor = cursor
    previous.disabled = isFirst
    next.disabled = cursor === undefined
    refill(position, `Page ${count(cursors.length + 1)}`)
    const empty = `No ${state} jobs${isFirst && cursor === undefined ? '' : ' on this page'}.`
    refill(list, table('Jobs', columns, jobs, empty))
    content.hidden = false
  })
  return h('div', {}, errors, content)
}

async function readPage(
  { client, topic }: QueueContext,
  state: ListedState,
  from: string | undefined,
): Promise<JobPage> {
  const jobs: JobEntry[] = []
  let cursor = from
  for (let requests = 0; requests < pageRequestsMax; requests++) {
    const limit = pageJobsMax - jobs.length
    const page = await client.admin().listJobs(topic, { state, cursor, limit })
    jobs.push(...page.jobs)
    cursor = page.cursor
    const bytes = sum(jobs, ({ value }) => value?.length ?? 0)
    if (cursor === undefined || jobs.length >= pageJobsMax || bytes >= pageBytesMax) break
  }
  return { jobs, cursor }
}

function columnsOf(context: QueueContext, state: ListedState): readonly Column<JobEntry>[] {
  const open = (job: JobEntry): HTMLElement => {
    const onclick = (): void => void openJob(context, state, job)
    const style = job.id === undefined ? 'row' : 'row mono'
    return h('button', { type: 'button', class: style, onclick }, shortText(jobName(state, job)))
  }
  const name: Column<JobEntry> = { title: 'Job', cell: open }
  const time = (title: string): Column<JobEntry> => ({ title, cell: job => jobTime(job.time) })
  const attempts = numberColumn<JobEntry>('Attempts', job => job.attempts)
  const value: Column<JobEntry> = {
    title: 'Value',
    cell: job => h('code', {}, shortText(valueText(job), valueLengthMax)),
  }
  const cancel = actionsColumn<JobEntry>(
    ({ id, repeat }) => id !== undefined && cancelButton(context, id, repeat !== undefined),
  )
  const resolve = actionsColumn<JobEntry>(
    job => resolveButton(context, 'retry', job),
    job => resolveButton(context, 'discard', job),
  )
  return {
    scheduled: [name, time('Due'), { title: 'Repeats', cell: repeatCell }, value, cancel],
    waiting: [name, time('Queued'), attempts, value, cancel],
    running: [name, time('Queued'), attempts, value],
    failed: [name, { title: 'Error', cell: errorCell }, value, time('Failed'), attempts, resolve],
  }[state]
}

function repeatCell(job: JobEntry): HTMLElement {
  const denied = job.denied && h('div', {}, badge('denied', 'bad'), ` ${deniedText}`)
  return h('div', { class: 'text' }, repeatText(job) ?? '–', denied)
}

const errorCell = ({ error }: JobEntry): HTMLElement =>
  h('div', { class: 'text bad' }, shortText(error?.message ?? '', errorLengthMax))
