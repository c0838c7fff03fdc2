// Tables: a plain one, and one with a filter, sorting and paging for lists of any length.

import { type Child, h, refill } from './dom.ts'
import { count } from './format.ts'
import { withoutSeparators } from './typed-values.ts'

/** Null and undefined are shown as a dash. */
type Value = string | number | null | undefined

/** Missing keys come first, then numbers, then text. */
export type SortKey = Value | bigint

export interface Column<T> {
  readonly title: string
  /** What the column is sorted and filtered by. */
  readonly value?: (row: T) => Value
  /** Default: the value. */
  readonly cell?: (row: T) => Child
  readonly isNumber?: boolean
  /** Default: the value. */
  readonly sortKey?: (row: T) => SortKey
  /** What the cell shows, if the value is not that. */
  readonly text?: (row: T) => string
}

const pageRowsMax = 50
const collator = new Intl.Collator('en', { numeric: true })

export const textColumn = <T>(title: string, value: (row: T) => Value): Column<T> => ({
  title,
  value,
})

export function numberColumn<T>(
  title: string,
  value: (row: T) => number | null | undefined,
  format: (value: number) => string = count,
): Column<T> {
  const cell = (row: T): string => {
    const number = value(row)
    return number === null || number === undefined ? '–' : format(number)
  }
  return { title, value, cell, text: cell, isNumber: true }
}

export const actionsColumn = <T>(...buttons: readonly ((row: T) => Child)[]): Column<T> => ({
  title: 'Actions',
  cell: row => h('div', { class: 'actions' }, ...buttons.map(button => button(row))),
})

/** Renders a table, with the message `empty` if there are no rows. `header` renders a column's header cell. */
export function table<T>(
  caption: string,
  columns: readonly Column<T>[],
  rows: readonly T[],
  empty = 'Nothing here yet.',
  header: (column: Column<T>) => Child = ({ title }) => title,
): HTMLElement {
  const alignment = ({ isNumber }: Column<T>): string => (isNumber === true ? 'number' : '')
  const head = columns.map(column =>
    h('th', { scope: 'col', class: alignment(column) }, header(column)),
  )
  const body = rows.map(row => {
    const cells = columns.map(column => {
      const content = column.cell === undefined ? column.value?.(row) || '–' : column.cell(row)
      return h('td', { class: alignment(column) }, content)
    })
    const element = h('tr', {}, ...cells)
    // Lets `refill` recognize the row when its position changes.
    const label = element.querySelector('[aria-label]')?.getAttribute('aria-label')
    element.dataset['key'] = label ?? cells[0]?.textContent ?? ''
    return element
  })
  const element = h(
    'table',
    { 'aria-label': caption },
    h('thead', {}, h('tr', {}, ...head)),
    h('tbody', {}, ...body),
  )
  const none = rows.length === 0 && h('p', { class: 'dim empty' }, empty)
  // Focusable, so that the keyboard can scroll it.
  return h('div', { class: 'scroll', tabindex: 0 }, element, none)
}

export interface PagedTable<T> {
  readonly element: HTMLElement
  /** Replaces the rows, and keeps the filter, the order and the page. */
  readonly show: (rows: readonly T[]) => void
}

/** See {@link matching} for its filter. */
export function pagedTable<T>(
  caption: string,
  columns: readonly Column<T>[],
  empty: string,
  ...actions: readonly Child[]
): PagedTable<T> {
  let rows: readonly T[] = []
  let page = 0
  let order: { readonly column: Column<T>; readonly sign: number } | undefined
  const goTo = (to: number): void => {
    page = to
    render()
  }
  const label = `Filter ${caption}`
  const filter = h('input', { type: 'search', 'aria-label': label, placeholder: 'Filter' })
  filter.addEventListener('input', () => goTo(0))
  const previous = h('button', { type: 'button', onclick: () => goTo(page - 1) }, 'Previous')
  const next = h('button', { type: 'button', onclick: () => goTo(page + 1) }, 'Next')
  const position = h('span', { class: 'dim position' })
  const body = h('div')
  const header = (column: Column<T>): Child => {
    if (column.value === undefined) return column.title
    const sign = order?.column === column ? order.sign : undefined
    const onclick = (): void => {
      order = { column, sign: -(sign ?? (column.isNumber === true ? 1 : -1)) }
      goTo(0)
    }
    const arrow = sign !== undefined && (sign > 0 ? ' ↑' : ' ↓')
    return h('button', { type: 'button', class: 'sort', onclick }, column.title, arrow)
  }
  const render = (): void => {
    const matches = matching(rows, columns, filter.value)
    const found = order === undefined ? matches : sorted(matches, order.column, order.sign)
    const lastPage = Math.max(0, Math.ceil(found.length / pageRowsMax) - 1)
    page = Math.min(page, lastPage)
    const start = page * pageRowsMax
    const shown = found.slice(start, start + pageRowsMax)
    filter.hidden = rows.length < 2 && filter.value === ''
    previous.disabled = page === 0
    next.disabled = page === lastPage
    for (const button of [previous, next]) button.hidden = lastPage === 0
    const range = `${count(start + 1)}–${count(start + shown.length)} of ${count(found.length)}`
    refill(position, found.length > 0 && !filter.hidden && range)
    const message = rows.length === 0 ? empty : `Nothing matches ${filter.value}.`
    refill(body, table(caption, columns, shown, message, header))
  }
  const controls = h(
    'div',
    { class: 'controls pager' },
    filter,
    position,
    previous,
    next,
    ...actions,
  )
  return {
    element: h('div', {}, controls, body),
    show: all => {
      rows = all
      render()
    },
  }
}

/**
 * The rows that have each word of the filter: within a text, or as a whole number that is given as text or is in the
 * first column. If there are none, it selects those that show each word anywhere.
 */
function matching<T>(
  rows: readonly T[],
  columns: readonly Column<T>[],
  filter: string,
): readonly T[] {
  const words = filter.toLowerCase().match(/\S+/g) ?? []
  const select = (has: (column: Column<T>, row: T, word: string) => boolean): readonly T[] =>
    rows.filter(row => words.every(word => columns.some(column => has(column, row, word))))
  const exact = select((column, row, word) => {
    const value = column.value?.(row)
    if (typeof value === 'string' && column.isNumber !== true)
      return value.toLowerCase().includes(word)
    const isCompared = typeof value === 'string' || column === columns[0]
    return isCompared && String(value).toLowerCase() === withoutSeparators(word)
  })
  if (exact.length > 0) return exact
  return select(({ text, value }, row, word) =>
    [text?.(row), value?.(row)].some(each =>
      String(each ?? '')
        .toLowerCase()
        .includes(word),
    ),
  )
}

function sorted<T>(rows: readonly T[], { sortKey, value }: Column<T>, sign: number): readonly T[] {
  return rows
    .map(row => ({ row, key: (sortKey ?? value)?.(row) }))
    .sort((a, b) => sign * compare(a.key, b.key))
    .map(({ row }) => row)
}

function compare(a: SortKey, b: SortKey): number {
  if (typeof a === 'string' && typeof b === 'string') return collator.compare(a, b)
  if (isNumeric(a) && isNumeric(b)) return Number(a > b) - Number(a < b)
  return rankOf(a) - rankOf(b)
}

const isNumeric = (key: SortKey): key is number | bigint =>
  typeof key === 'bigint' || (typeof key === 'number' && !Number.isNaN(key))

const rankOf = (key: SortKey): number => (typeof key === 'string' ? 2 : Number(isNumeric(key)))
