// Tables: a plain one, and one with a filter, sorting and paging for lists of any length.

import { type Child, h, refill } from './dom.ts'
import { count } from './format.ts'

/** Null and undefined are shown as a dash. */
type Value = string | number | null | undefined

export interface Column<T> {
  readonly title: string
  /** What the column is sorted and filtered by. */
  readonly value?: (row: T) => Value
  /** Default: the value. */
  readonly cell?: (row: T) => Child
  readonly isNumber?: boolean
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
  return { title, value, cell, isNumber: true }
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

/** The filter selects the rows that have each of its words in a text column, or as the whole first column. */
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
    const found = matching(rows, columns, filter.value)
    const { column, sign = 1 } = order ?? {}
    if (column !== undefined)
      found.sort((a, b) => sign * compare(column.value?.(a), column.value?.(b)))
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

function matching<T>(rows: readonly T[], columns: readonly Column<T>[], filter: string): T[] {
  const words = filter.toLowerCase().match(/\S+/g) ?? []
  const has = (row: T, word: string): boolean =>
    columns.some((column, i) => {
      const value = column.value?.(row)
      if (typeof value === 'string') return value.toLowerCase().includes(word)
      return i === 0 && String(value) === word
    })
  return rows.filter(row => words.every(word => has(row, word)))
}

/** Missing values come first. */
function compare(a: Value, b: Value): number {
  if (typeof a === 'number' && typeof b === 'number') return a - b
  return collator.compare(String(a ?? ''), String(b ?? ''))
}
