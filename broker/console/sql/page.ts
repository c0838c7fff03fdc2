// The SQL view: an editor, the topics and tables to start from, and the result.
//
// Only the user runs a statement. A URL can name a topic or table, which fills the editor, but it cannot hold SQL.

import type { TopicListing } from '../../../client/index.ts'
import { mayWrite } from '../../../wire/sql.ts'
import { pagedTable } from '../data-table.ts'
import { badge, card, field, fill, form, h, heading, note, panel } from '../dom.ts'
import { checkbox, input } from '../forms.ts'
import { detectRepeats } from '../submission.ts'
import { givenText, nonNegativeInteger } from '../typed-values.ts'
import { polled, showError, type View, type ViewContext } from '../view.ts'
import { ResultPanel } from './result.ts'

/** Keeps the editor's text while the user visits other views. */
let draft = ''

const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`
const starterFor = (name: string): string => `select * from ${quoted(name)} limit 100`
const isStarter = (text: string): boolean => /^\s*$|^select \* from "[^"]*" limit 100$/.test(text)

export const sqlView: View = (context, [name]) => {
  const editor = h('textarea', {
    name: 'sql',
    rows: 7,
    required: true,
    spellcheck: 'false',
    autocapitalize: 'off',
    placeholder: 'select count(*) from orders',
    oninput: () => {
      draft = editor.value
    },
    onkeydown: event => {
      const { key, ctrlKey, metaKey } = event as KeyboardEvent
      if (key !== 'Enter' || !(ctrlKey || metaKey)) return
      event.preventDefault()
      editor.form?.requestSubmit()
    },
  })
  editor.value = name === undefined ? draft : starterFor(name)
  const position = input('position', { placeholder: 'latest', inputmode: 'numeric', size: 10 })
  const bulk = input('bulk', { title: 'Lets a large write commit in several transactions' })
  const result = new ResultPanel(context)
  const isRepeat = detectRepeats()
  const run = async (event: Event): Promise<void> => {
    if (isRepeat(event, editor.value) && mayWrite(editor.value)) return
    await result.run(editor.value, () => ({
      asOf: givenText(position) === '' ? undefined : nonNegativeInteger(position.value),
      bulk: bulk.checked,
    }))
  }
  const choose = (topic: string): void => {
    if (isStarter(editor.value)) editor.value = starterFor(topic)
    else editor.setRangeText(quoted(topic), editor.selectionStart, editor.selectionEnd, 'end')
    draft = editor.value
    editor.focus()
  }
  const statement = form(
    run,
    field('Statement', editor, true),
    field('Log position', position),
    checkbox('Bulk mode', bulk),
    h('span', { class: 'dim shortcut' }, 'Ctrl+Enter runs'),
    result.cancelButton,
    h('button', { class: 'main', 'aria-keyshortcuts': 'Control+Enter Meta+Enter' }, 'Run'),
  )
  const page = h(
    'div',
    { class: 'sql' },
    h('div', {}, panel(statement), result.element),
    relationList(context, choose),
  )
  fill(context.main, heading(['SQL']), page)
  // An empty text runs nothing, and tells whether this user may run SQL here.
  context.client.sql('').catch((error: unknown) => {
    const { code } = error as { code?: unknown }
    if (code !== 'SQL_UNAVAILABLE' && code !== 'AUTHORIZATION_FAILED') return
    const reason = h('div')
    showError(reason, error)
    page.replaceWith(card('SQL is not available', reason))
  })
}

function relationList(context: ViewContext, choose: (name: string) => void): HTMLElement {
  const button = ({ topic }: TopicListing): HTMLElement =>
    h('button', { type: 'button', class: 'row', onclick: () => choose(topic) }, topic)
  const list = pagedTable<TopicListing>(
    'Topics and tables',
    [
      { title: 'Name', value: t => t.topic, cell: button },
      { title: 'Kind', cell: t => badge(t.table ? 'table' : 'topic') },
    ],
    'No topics or tables yet.',
  )
  return card(
    'Topics and tables',
    polled(context, () => context.client.admin().listTopics(), list.show, list.element),
    note('A click starts a query, or adds the name to yours.'),
  )
}
