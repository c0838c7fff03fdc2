// The jobs of a queue in one state. Only the page that is shown is loaded, so the size of the queue does not matter.

import type { JobEntry, ListedState, ListJobsOptions } from '../../../client/index.ts'
import { actionsColumn, type Column, numberColumn, table } from '../data-table.ts'
import { badge, type Child, card, h, note, panel, refill } from '../dom.ts'
import { count, sum } from '../format.ts'
import { refresh, repeat } from '../view.ts'
import { cancelButton, type QueueContext, resolveButton, runButton } from './actions.ts'
import { openJob } from './job-dialog.ts'
import { deniedText, jobName, jobTime, repeatText, shortText, valueText } from './job-text.ts'

/** Scheduled jobs are shown in two lists. */
type ListKind = Exclude<ListedState, 'scheduled'> | 'repeating' | 'delayed'

interface ListOptions {
  readonly title?: string
  /** Shown beside the paging buttons. */
  readonly actions?: Child
  readonly intervalMs?: number | undefined
}

interface JobPage {
  readonly jobs: readonly JobEntry[]
  /** The cursor of the next page. */
  readonly cursor: string | undefined
}

const pageJobsMax = 50
const pageBytesMax = 1 << 20
/** A response has the jobs of one partition. */
const pageRequestsMax = 50
const valueLengthMax = 100
const errorLengthMax = 300

/** To find the repeating jobs, the broker reads the delayed ones too. Beyond this many, it is asked less often. */
const scannedJobsMax = 5000

const selections: Readonly<Record<ListKind, ListJobsOptions>> = {
  repeating: { state: 'scheduled', repeats: true },
  delayed: { state: 'scheduled', repeats: false },
  waiting: { state: 'waiting' },
  running: { state: 'running' },
  failed: { state: 'failed', reverse: true },
}

const notes: Readonly<Record<ListKind, string>> = {
  repeating: 'Each run is added to the queue as a separate job.',
  delayed: 'The next job comes first. Only a job with an id can be run now or cancelled.',
  waiting:
    'By partition, oldest first, including jobs between two attempts. Only a job with an id can be cancelled.',
  running: 'Includes jobs that a worker has fetched but not started yet.',
  failed: 'The newest failure comes first. Select a job to see its stack.',
}

/** The repeating and the delayed jobs of a queue that has `scheduled` jobs in total. */
export function scheduledLists(context: QueueContext, scheduled: number): HTMLElement {
  const intervalMs = scheduled > scannedJobsMax ? 30_000 : undefined
  return h(
    'div',
    {},
    jobList(context, 'repeating', { title: 'Repeating jobs', intervalMs }),
    jobList(context, 'delayed', { title: 'Delayed jobs', intervalMs }),
  )
}

export function jobList(
  context: QueueContext,
  kind: ListKind,
  { title, actions, intervalMs = 2000 }: ListOptions,
): HTMLElement {
  const errors = h('div', {}, h('p', { class: 'dim' }, 'Loading…'))
  const list = h('div', { class: 'jobs' })
  const position = h('span', { class: 'dim position', 'aria-live': 'polite' })
  const columns = columnsOf(context, kind)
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
  const parts = [controls, list, note(notes[kind])]
  const content = title === undefined ? panel(...parts) : card(title, ...parts)
  content.hidden = true
  repeat(context, intervalMs, errors, async () => {
    const requested = cursors
    const { jobs, cursor } = await readPage(context, selections[kind], requested.at(-1))
    if (requested !== cursors) return
    const isFirst = cursors.length === 0
    nextCursor = cursor
    previous.disabled = isFirst
    next.disabled = cursor === undefined
    const isOnlyPage = isFirst && cursor === undefined
    for (const each of [previous, next]) each.hidden = isOnlyPage
    refill(position, !isOnlyPage && `Page ${count(cursors.length + 1)}`)
    const empty = `No ${kind} jobs${isOnlyPage ? '' : ' on this page'}.`
    refill(list, table(title ?? 'Jobs', columns, jobs, empty))
    content.hidden = false
  })
  return h('div', {}, errors, content)
}

async function readPage(
  { client, topic }: QueueContext,
  selection: ListJobsOptions,
  from: string | undefined,
): Promise<JobPage> {
  const jobs: JobEntry[] = []
  let cursor = from
  for (let requests = 0; requests < pageRequestsMax; requests++) {
    const limit = pageJobsMax - jobs.length
    const page = await client.admin().listJobs(topic, { ...selection, cursor, limit })
    jobs.push(...page.jobs)
    cursor = page.cursor
    const bytes = sum(jobs, ({ value }) => value?.length ?? 0)
    if (cursor === undefined || jobs.length >= pageJobsMax || bytes >= pageBytesMax) break
  }
  return { jobs, cursor }
}

function columnsOf(context: QueueContext, kind: ListKind): readonly Column<JobEntry>[] {
  const { state } = selections[kind]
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
  const withId =
    (button: typeof cancelButton) =>
    ({ id, repeat }: JobEntry): Child =>
      id !== undefined && button(context, id, repeat !== undefined)
  const cancel = actionsColumn(withId(cancelButton))
  const runOrCancel = actionsColumn(withId(runButton), withId(cancelButton))
  const resolve = actionsColumn<JobEntry>(
    job => resolveButton(context, 'retry', job),
    job => resolveButton(context, 'discard', job),
  )
  return {
    repeating: [name, { title: 'Repeats', cell: repeatCell }, time('Next run'), value, runOrCancel],
    delayed: [name, time('Due'), value, runOrCancel],
    waiting: [name, time('Queued'), attempts, value, cancel],
    running: [name, time('Queued'), attempts, value],
    failed: [name, { title: 'Error', cell: errorCell }, value, time('Failed'), attempts, resolve],
  }[kind]
}

function repeatCell(job: JobEntry): HTMLElement {
  const denied = job.denied && h('div', {}, badge('denied', 'bad'), ` ${deniedText}`)
  return h('div', { class: 'text' }, repeatText(job) ?? '–', denied)
}

const errorCell = ({ error }: JobEntry): HTMLElement =>
  h('div', { class: 'text bad' }, shortText(error?.message ?? '', errorLengthMax))
