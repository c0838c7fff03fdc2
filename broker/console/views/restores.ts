// The restores on the History page, whoever has started them: their progress, and then their report or their error.

import type { RestoreDescription, RestoredTopic, RestoreProgress } from '../../../client/index.ts'
import { formatProgress, restoreNotes, restoreWarnings } from '../../../wire/text/restores.ts'
import { describeKind } from '../../../wire/topic-kind.ts'
import { actionsColumn, numberColumn, table, textColumn } from '../data-table.ts'
import { badge, type Child, card, h } from '../dom.ts'
import { bytes, counted, dateTime } from '../format.ts'
import { actionButton, type DialogAction } from '../forms.ts'
import type { ViewContext } from '../view.ts'

/** The events below must stay in view. */
const endedMax = 3

const tones = {
  running: 'warn',
  restored: 'good',
  'already restored': 'good',
  'dry run': 'dim',
  failed: 'bad',
  cancelled: 'dim',
} as const

/** `restores` has the newest first. */
export function restoresCard(context: ViewContext, restores: readonly RestoreDescription[]): Child {
  const isRunning = ({ outcome }: RestoreDescription): boolean => outcome === 'running'
  const ended = restores.filter(each => !isRunning(each)).slice(0, endedMax)
  const rows = [...restores.filter(isRunning), ...ended]
  const cancelButton = (restore: RestoreDescription): Child =>
    isRunning(restore) &&
    actionButton(context, 'Cancel', () => cancel(context, restore), {
      subject: `restore ${restore.id}`,
    })
  const element = table<RestoreDescription>(
    'Restores',
    [
      numberColumn('Restore', r => r.id, String),
      { title: 'Started', cell: r => h('span', { class: 'nowrap' }, dateTime(r.startedAt)) },
      textColumn('Principal', r => r.principal),
      textColumn('Subject', r => r.subject),
      { title: 'Status', cell: r => badge(r.outcome, tones[r.outcome]) },
      { title: 'Details', cell: r => h('div', { class: 'change report' }, ...details(r)) },
      actionsColumn(cancelButton),
    ],
    rows,
  )
  return rows.length > 0 && card('Restores', element)
}

export function progressLine(progress: RestoreProgress): HTMLElement {
  const { done: value, total: max } = progress
  const bar = h('progress', { 'aria-label': 'Restore progress', ...(max > 0 && { value, max }) })
  const tone = progress.reason === undefined ? 'dim' : 'warn'
  return h('p', { class: tone }, bar, ' ', formatProgress(progress))
}

/** What returns, and the warnings. */
export function reportLines(restore: RestoreDescription): readonly HTMLElement[] {
  const { topics = [], groups = [] } = restore
  const lines = [
    ...topics.flatMap(describeTopic),
    ...groups.map(({ group, partitions }) => {
      return `Group ${group} has its offsets in ${counted(partitions, 'partition')} again.`
    }),
    ...restoreNotes(restore),
  ]
  return [
    ...lines.map(line => h('p', {}, line)),
    ...restoreWarnings(restore).map(line => h('p', { class: 'warn' }, `Warning: ${line}`)),
  ]
}

function describeTopic(restored: RestoredTopic): readonly string[] {
  const { topic, from, kind, records, paused, settings } = restored
  const name = describeKind({ name: topic, kind })
  const amount = `${counted(records, kind === 'table' ? 'row' : 'record')} (${bytes(restored.bytes)})`
  const text =
    from === topic
      ? `The ${name} has ${amount} back.`
      : `The ${name} is a copy of ${from}, with ${amount}.`
  return [
    ...(records > 0 || settings === undefined ? [text] : []),
    ...(paused ? ['It is paused, because work that was finished since then would run again.'] : []),
  ]
}

function details(restore: RestoreDescription): readonly Child[] {
  const { outcome, progress, error } = restore
  if (progress !== undefined) return [progressLine(progress)]
  if (error !== undefined)
    return [
      h('p', { class: 'bad' }, `${error.code}: ${error.message}`),
      h('p', { class: 'dim' }, error.hint),
    ]
  return outcome === 'restored' ? reportLines(restore) : ['–']
}

function cancel({ client }: ViewContext, { id, subject }: RestoreDescription): DialogAction {
  return {
    title: `Cancel restore ${id}?`,
    submit: 'Stop the restore',
    body: [
      h('p', {}, `This stops the restore of ${subject}.`),
      h('p', {}, 'Settings, records and rows that have already returned stay.'),
    ],
    run: async () => {
      const { outcome } = await client.admin().cancelRestore(id)
      return outcome === 'cancelled'
        ? `Cancelled restore ${id}.`
        : `Restore ${id} had already ended: ${outcome}.`
    },
  }
}
