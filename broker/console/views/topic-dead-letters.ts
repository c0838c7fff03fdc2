// The Dead letters tab of a topic: the letters that have not been replayed, and the buttons that replay them.

import type { DeadLetter, DeadLetterOptions } from '../../../client/index.ts'
import { actionsColumn, type Column, table, textColumn } from '../data-table.ts'
import { type Child, field, form, h, note, panel, refill } from '../dom.ts'
import { count, counted, dateTime, displayBytes, truncate } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { refresh, repeat } from '../view.ts'
import type { TopicContext } from './topic-context.ts'

const listedMax = 200
/** Each poll reads the topic. */
const pollIntervalMs = 10_000
const textLengthMax = 120

export function deadLettersTab(context: TopicContext): HTMLElement {
  const { client, signal, topic } = context
  const controls = { group: input('group'), key: input('key'), error: input('error') }
  let selection: DeadLetterOptions = {}
  const select = async (): Promise<void> => {
    const given = Object.entries(controls).filter(([, { value }]) => value !== '')
    selection = Object.fromEntries(given.map(([name, { value }]) => [name, value]))
    refresh()
  }
  const [errors, replayAll, list] = [h('div'), h('span'), h('div')]
  const columns: readonly Column<DeadLetter>[] = [
    textColumn('Position', l => `${l.partition}:${l.offset}`),
    textColumn('Failed at', l => dateTime(l.timestamp)),
    textColumn('Group', l => l.group),
    textColumn(
      'Origin',
      ({ origin }) => origin && `${origin.topic}[${origin.partition}]\u00a0${origin.offset}`,
    ),
    textColumn('Key', l => l.key && truncate(displayBytes(l.key), textLengthMax)),
    textColumn('Error', l => l.error && truncate(l.error, textLengthMax)),
    actionsColumn(({ offset, origin, partition }) => {
      const describe = () =>
        replayAction(context, 'this dead letter', { partition, offsets: [offset] })
      return (
        origin !== null &&
        actionButton(context, 'Replay', describe, { subject: `${partition}:${offset}` })
      )
    }),
  ]
  repeat(context, pollIntervalMs, errors, async () => {
    const [listed, letters] = [selection, [] as DeadLetter[]]
    for await (const letter of client.admin().listDeadLetters(topic, { ...listed, signal }))
      if (letters.push(letter) > listedMax) break
    const isCut = letters.length > listedMax
    const amount = isCut ? `more than ${count(listedMax)}` : count(letters.length)
    const label = Object.keys(listed).length === 0 ? 'all' : 'all selected'
    const describe = () =>
      replayAction(context, `${label} dead letters (currently ${amount})`, listed)
    const canReplay = letters.some(({ origin }) => origin !== null)
    replayAll.replaceChildren(
      ...(canReplay ? [actionButton(context, `Replay ${label}`, describe, { isMain: true })] : []),
    )
    refill(
      list,
      table('Dead letters', columns, letters.slice(0, listedMax), 'No dead letters are pending.'),
      isCut && note(`These are the first ${count(listedMax)}.`),
      letters.some(({ origin }) => origin === null) &&
        note(
          'A record without an origin is not a dead letter, or has lost its headers. It cannot be replayed.',
        ),
    )
  })
  const fields = [
    field('Group', controls.group),
    field('Key', controls.key),
    field('Error contains', controls.error),
  ]
  return panel(form(select, ...fields, h('button', {}, 'Select'), replayAll), errors, list)
}

function replayAction(
  { client, topic }: TopicContext,
  what: Child,
  selection: DeadLetterOptions,
): DialogAction {
  return {
    title: 'Replay dead letters?',
    submit: 'Replay',
    body: [
      h(
        'p',
        {},
        'This delivers ',
        what,
        ' again, to the group or queue that failed and to no other reader.',
      ),
      h(
        'p',
        {},
        'A replayed record arrives after the later records of its key that were already processed.',
      ),
    ],
    run: async () => {
      const { replayed, skipped, warnings } = await client
        .admin()
        .replayDeadLetters(topic, selection)
      const rest = skipped > 0 ? `, and skipped ${count(skipped)}` : ''
      const outcome = `Replayed ${counted(replayed, 'dead letter')}${rest}.`
      return [outcome, ...warnings.map(warning => `Warning: ${warning}.`)].join(' ')
    },
  }
}
