// The Tables view: lists and creates tables.

import type { TableListing } from '../../../client/index.ts'
import { numberColumn, pagedTable } from '../data-table.ts'
import { field, fill, heading, panel } from '../dom.ts'
import { bytes } from '../format.ts'
import { actionButton, type DialogAction, input } from '../forms.ts'
import { linkColumn } from '../route.ts'
import { polled, type View, type ViewContext } from '../view.ts'
import { tableView } from './table.ts'

export const tablesView: View = (context, path) => {
  if (path.length > 0) return tableView(context, path)
  const list = pagedTable<TableListing>(
    'Tables',
    [
      linkColumn('Table', 'tables', t => t.table),
      numberColumn('Rows', t => t.rows),
      numberColumn('Size', t => t.bytes, bytes),
    ],
    context.stats.health?.caller === undefined
      ? 'No tables yet. A table is a key-value store whose changelog is a topic.'
      : 'There are no tables that you may describe.',
  )
  fill(
    context.main,
    heading(
      ['Tables'],
      actionButton(context, 'New table', () => createTable(context), { isMain: true }),
    ),
    polled(context, () => context.client.admin().listTables(), list.show, panel(list.element)),
  )
}

function createTable({ client }: ViewContext): DialogAction {
  const name = input('table', { required: true })
  return {
    title: 'New table',
    submit: 'Create',
    body: [field('Name', name, true)],
    run: async () => `Created ${(await client.admin().createTable(name.value.trim())).table}.`,
  }
}
