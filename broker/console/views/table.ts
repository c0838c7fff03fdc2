// The Table view: a summary, one page of rows, and a form to add a row.
//
// The page is polled rather than watched, since a watch would load all rows of the table into the browser.

import { actionsColumn, table } from '../data-table.ts'
import { card, field, fill, h, heading, refill, tiles } from '../dom.ts'
import { bytes, count, displayBytes, truncate, utf8 } from '../format.ts'
import { actionButton } from '../forms.ts'
import { href, queryLink } from '../route.ts'
import { refresh, repeat, showError, type View, type ViewContext } from '../view.ts'
import {
  addRowForm,
  deleteRow,
  expiryOf,
  openRow,
  type RawRow,
  type RawTable,
} from './row-actions.ts'

const pageRowsMax = 50
const pageBytesMax = 1 << 20
/** How much of a key or value the list shows. */
const cellLengthMax = 120

export const tableView: View = (context, [name = '']) => {
  const { client, main } = context
  const rows = client.table(name, { as: 'bytes', keyAs: 'bytes' })
  const errors = h('div')
  const summary = h('div')
  const changelog = h('a', { href: href('topics', name) }, 'changelog topic')
  fill(
    main,
    heading(['Table ', h('code', {}, name)], queryLink(name)),
    errors,
    summary,
    h('p', {}, 'See the ', changelog, ' for its changes and settings, or to delete it.'),
    rowBrowser(context, rows),
    card('Add a row', addRowForm(context, rows)),
  )
  repeat(context, 2000, errors, async () => {
    // A token for some of the rows cannot see the table's size.
    const found = (await client.admin().listTables()).find(({ table }) => table === name)
    refill(
      summary,
      found &&
        tiles([
          ['Rows', count(found.rows)],
          ['Size', bytes(found.bytes)],
        ]),
    )
  })
}

function rowBrowser(context: ViewContext, source: RawTable): HTMLElement {
  const prefix = h('input', { type: 'search', name: 'prefix', autocomplete: 'off' })
  const from = h('input', { type: 'search', name: 'from', autocomplete: 'off' })
  const errors = h('div')
  // Only its content is replaced, so that an update keeps the scroll position.
  const list = h('div', { class: 'scroll rows' })
  const position = h('span', { class: 'dim', 'aria-live': 'polite' })
  /** The first key of each page after the first, up to the one shown. */
  let starts: readonly Uint8Array[] = []
  let nextStart: Uint8Array | undefined
  let loads = 0
  const load = async (): Promise<void> => {
    const current = ++loads
    const page = await readPage(source, utf8(prefix.value), starts.at(-1) ?? utf8(from.value))
    if (current !== loads) return
    nextStart = page.next
    previous.disabled = starts.length === 0
    next.disabled = nextStart === undefined
    refill(position, `Page ${count(starts.length + 1)}`)
    const isFiltered = prefix.value !== '' || from.value !== '' || starts.length > 0
    const empty = isFiltered ? 'No rows match.' : 'No rows yet.'
    refill(list, ...rowsTable(context, source, page.rows, empty).children)
  }
  const goTo = (pages: readonly Uint8Array[]): void => {
    starts = pages
    nextStart = undefined
    list.scrollTop = 0
    // Polling has backed off if the previous range was denied.
    load().then(refresh, error => showError(errors, error))
  }
  const button = (label: string, onclick: () => void): HTMLButtonElement =>
    h('button', { type: 'button', disabled: true, onclick }, label)
  const previous = button('Previous', () => goTo(starts.slice(0, -1)))
  const next = button('Next', () => nextStart && goTo([...starts, nextStart]))
  for (const input of [prefix, from]) input.addEventListener('input', () => goTo([]))
  repeat(context, 1000, errors, load)
  return card(
    'Rows',
    h(
      'div',
      { class: 'controls' },
      field('Key prefix', prefix),
      field('Start at key', from),
      h('div', { class: 'controls pager' }, previous, position, next),
    ),
    errors,
    list,
  )
}

/** `next` is the first key of the next page. */
async function readPage(
  source: RawTable,
  prefix: Uint8Array,
  from: Uint8Array,
): Promise<{ readonly rows: readonly RawRow[]; readonly next?: Uint8Array }> {
  const rows: RawRow[] = []
  let size = 0
  for await (const row of source.list({ prefix, from, limit: pageRowsMax + 1 })) {
    if (rows.length === pageRowsMax || size >= pageBytesMax) return { rows, next: row.key }
    rows.push(row)
    size += row.value.length
  }
  return { rows }
}

function rowsTable(
  context: ViewContext,
  source: RawTable,
  rows: readonly RawRow[],
  empty: string,
): HTMLElement {
  const short = (value: Uint8Array): string => truncate(displayBytes(value), cellLengthMax)
  const open = (row: RawRow): HTMLElement => {
    const onclick = (): void => void openRow(context, source, row)
    return h('button', { type: 'button', class: 'row mono', onclick }, short(row.key))
  }
  const remove = (row: RawRow): HTMLElement =>
    actionButton(context, 'Delete', () => deleteRow(context, source, row), {
      subject: short(row.key),
    })
  return table<RawRow>(
    'Rows',
    [
      { title: 'Key', cell: open },
      { title: 'Value', cell: row => h('code', {}, short(row.value)) },
      { title: 'Size', isNumber: true, cell: row => bytes(row.value.length) },
      { title: 'Revision', isNumber: true, cell: row => row.revision },
      { title: 'Expires', cell: expiryOf },
      actionsColumn(remove),
    ],
    rows,
    empty,
  )
}
