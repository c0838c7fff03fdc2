// The Tables view: lists and creates tables.

import type { TableListing } from '../../../client/index.ts'
import { card, field, fill, form, h, refill, table } from '../dom.ts'
import { bytes, count } from '../format.ts'
import { repeat, showOutcome, type View, type ViewContext } from '../view.ts'
import { tableView } from './table.ts'

export const tablesView: View = (context, name) => {
  if (name === '') list(context)
  else tableView(context, name)
}

function list(context: ViewContext): void {
  const { client, main } = context
  const errors = h('div')
  const rows = h('div')
  fill(
    main,
    h('h1', {}, 'Tables'),
    errors,
    h('section', { class: 'card' }, rows),
    card('New table', createForm(context)),
  )
  repeat(context, 2000, errors, async () => {
    const tables = table<TableListing>(
      'Tables',
      [
        {
          title: 'Table',
          cell: t => h('a', { href: `#/tables/${encodeURIComponent(t.table)}` }, t.table),
        },
        { title: 'Rows', isNumber: true, cell: t => count(t.rows) },
        { title: 'Size', isNumber: true, cell: t => bytes(t.bytes) },
      ],
      await client.admin().listTables(),
      'No tables yet. A table is a key-value store whose changelog is a topic.',
    )
    refill(rows, tables)
  })
}

function createForm({ client }: ViewContext): HTMLElement {
  const name = h('input', { name: 'table', required: true, autocomplete: 'off' })
  const outcome = h('div', { 'aria-live': 'polite' })
  const create = (): Promise<void> =>
    showOutcome(outcome, async () => {
      const created = await client.admin().createTable(name.value.trim())
      name.value = ''
      return `Created ${created.table}.`
    })
  const button = h('button', { class: 'main' }, 'Create')
  return h('div', {}, form(create, field('Name', name), button), outcome)
}
