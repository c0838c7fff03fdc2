// The History view: how far back the log and its mirror can be restored, the destructive changes with the buttons and
// commands that undo them, and the restores.

import type {
  HistoryDescription,
  HistoryWindow,
  ListedEvent,
} from '../../../wire/responses/history.ts'
import type { RestoreDescription } from '../../../wire/responses/restores.ts'
import { formatChange } from '../../../wire/text/history.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { copyText } from '../clipboard.ts'
import { actionsColumn, numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { card, fill, h, heading, note, refill, tiles } from '../dom.ts'
import { bytes, count, dateTime } from '../format.ts'
import { toast } from '../submission.ts'
import { clusterDenial, polled, showError, type View } from '../view.ts'
import { restoresCard } from './restores.ts'
import { undoButton } from './undo-dialog.ts'

const eventsMax = 1000

type Loaded = readonly [HistoryDescription, readonly RestoreDescription[]]

export const historyView: View = context => {
  const admin = context.client.admin()
  const mayRestore = context.stats.may('alter')
  const windows = h('div')
  const restores = h('div')
  const list = pagedTable<ListedEvent>(
    'Events',
    [
      numberColumn('Event', e => e.id, String),
      {
        title: 'Time',
        value: e => dateTime(e.time),
        cell: e => h('span', { class: 'nowrap' }, dateTime(e.time)),
      },
      numberColumn('Position', e => e.position, String),
      textColumn('Principal', e => e.principal),
      { title: 'Change', value: e => e.summary, cell: changeCell },
      ...(mayRestore ? [actionsColumn<ListedEvent>(e => undoButton(context, e))] : []),
    ],
    'No events. Deletions, trims, resets and changes of settings are listed here.',
  )
  const load = (): Promise<Loaded> =>
    Promise.all([
      admin.describeHistory({ limit: eventsMax }),
      mayRestore ? admin.listRestores() : [],
    ])
  const render = ([history, latest]: Loaded): void => {
    const { mirror, events } = history
    refill(
      windows,
      windowCard('Log', history, 'logloom history set 24h'),
      mirror && windowCard('Mirror', mirror, 'logloom history set 7d --mirror'),
    )
    refill(restores, restoresCard(context, latest))
    list.show(events.map(event => ({ ...event, summary: formatChange(event, history) })))
  }
  fill(
    context.main,
    heading(['History']),
    clusterDenial(context, 'the history') ??
      polled(
        context,
        load,
        render,
        windows,
        restores,
        card(
          'Events',
          list.element,
          note(
            mayRestore
              ? 'To undo a change that has no button, run its commands in a terminal, in order.'
              : 'Undoing a change needs the alter permission on the cluster.',
          ),
        ),
      ),
  )
}

function windowCard(title: string, window: HistoryWindow, command: string): HTMLElement {
  const { windowMs, oldest, isDefault, bytesMax } = window
  const isOff = windowMs === 0
  const length = `${formatDuration(windowMs)}${isDefault ? ' (default)' : ''}`
  return card(
    title,
    tiles([
      isOff ? ['Window', 'off', 'warn'] : ['Window', length, bytesMax === 0 ? 'warn' : 'good'],
      ['Oldest restorable time', oldest === undefined ? '–' : dateTime(oldest.time)],
      ['Oldest position', oldest === undefined ? '–' : count(oldest.position)],
      ['Window size', bytes(window.bytes)],
    ]),
    isOff &&
      note(
        'Without a window, only what happens to be left can be restored. To turn it on, run ',
        h('code', {}, command),
        '.',
      ),
    bytesMax !== undefined &&
      note(
        bytesMax === 0
          ? 'There is no space for the default window, so only what happens to be left can be restored. '
          : `The default window drops its oldest part to stay within ${bytes(bytesMax)}. `,
        'For a window without that limit, run ',
        h('code', {}, command),
        '.',
      ),
  )
}

function changeCell({ id, summary, undo, obstacle, restoring }: ListedEvent): HTMLElement {
  const commands = undo.map((command, i) => {
    const label = `Copy command ${i + 1} of event ${id}`
    const onclick = (): void => void copy(command)
    return h(
      'div',
      { class: 'actions command' },
      // A terminal would act on the control characters in a pasted name.
      !/\p{Cc}/u.test(command) &&
        h('button', { type: 'button', 'aria-label': label, onclick }, 'Copy'),
      h('code', {}, command),
    )
  })
  return h(
    'div',
    { class: 'change' },
    summary,
    restoring !== undefined && h('div', { class: 'warn' }, `Restore ${restoring} is running.`),
    obstacle !== undefined && h('div', { class: 'warn' }, `Note: ${obstacle}`),
    ...commands,
  )
}

async function copy(command: string): Promise<void> {
  try {
    await copyText(command)
    fill(toast(), h('p', { class: 'good' }, 'Copied the command.'))
  } catch (error) {
    showError(toast(), error)
  }
}
