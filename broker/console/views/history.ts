// The History view: how far back the log and its mirror can be restored, and the destructive changes with the commands
// that undo them.

import type {
  HistoryDescription,
  HistoryWindow,
  ListedEvent,
} from '../../../wire/responses/history.ts'
import { formatChange } from '../../../wire/text/history.ts'
import { query } from '../../../wire/text/previews/preview.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { copyText } from '../clipboard.ts'
import { numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { card, fill, h, heading, note, refill, tiles } from '../dom.ts'
import { bytes, count, dateTime } from '../format.ts'
import { toast } from '../submission.ts'
import { clusterDenial, polled, showError, type View } from '../view.ts'

const eventsMax = 1000

export const historyView: View = context => {
  const windows = h('div')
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
    ],
    'No events. Deletions, trims, resets and changes of settings are listed here.',
  )
  const render = (history: HistoryDescription): void => {
    const { mirror, events } = history
    refill(
      windows,
      windowCard('Log', history, 'logloom history set 24h'),
      mirror && windowCard('Mirror', mirror, 'logloom history set 7d --mirror'),
    )
    list.show(events.map(event => ({ ...event, summary: formatChange(event, history) })))
  }
  fill(
    context.main,
    heading(['History']),
    clusterDenial(context, 'the history') ??
      polled(
        context,
        () => query(context.connection, 'describeHistory', { limit: eventsMax }),
        render,
        windows,
        card(
          'Events',
          list.element,
          note('To undo a change, run its commands in a terminal, in order.'),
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

function changeCell({ id, summary, undo }: ListedEvent): HTMLElement {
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
  return h('div', { class: 'change' }, summary, ...commands)
}

async function copy(command: string): Promise<void> {
  try {
    await copyText(command)
    fill(toast(), h('p', { class: 'good' }, 'Copied the command.'))
  } catch (error) {
    showError(toast(), error)
  }
}
