// URLs within the console: `#/VIEW/SEGMENT/…`. Segments are percent-encoded, so a name may contain any character.

import type { Column } from './data-table.ts'
import { h } from './dom.ts'

export function href(...path: readonly string[]): string {
  // A lone surrogate cannot be encoded.
  const encode = (segment: string): string =>
    encodeURIComponent(segment.replace(/\p{Surrogate}/gu, '\ufffd'))
  return `#/${path.map(encode).join('/')}`
}

/** A column of links to the pages of topics, tables or groups. */
export const linkColumn = <T>(
  title: string,
  view: string,
  name: (row: T) => string,
): Column<T> => ({
  title,
  value: name,
  cell: row => h('a', { href: href(view, name(row)), class: 'name' }, name(row)),
})

/** A link to the SQL page, with a statement for this topic or table. */
export const queryLink = (name: string): HTMLElement => h('a', { href: href('sql', name) }, 'Query')

/** The decoded segments of the current URL, without its query. A malformed segment is taken literally. */
export function currentPath(): readonly string[] {
  const [path = ''] = location.hash.split('?')
  const segments = path.replace(/\/$/, '').split('/').slice(1)
  return segments.map(segment => {
    try {
      return decodeURIComponent(segment)
    } catch {
      return segment
    }
  })
}

export interface Tab {
  readonly title: string
  readonly render: () => HTMLElement
}

/** Renders links to the tabs below `base`, and the selected tab. The first tab is the default. */
export function tabs(
  base: readonly string[],
  selected: string | undefined,
  all: Readonly<Record<string, Tab>>,
): readonly HTMLElement[] {
  const entries = Object.entries(all)
  const [current, tab] = entries.find(([id]) => id === selected) ?? entries[0] ?? []
  const links = entries.map(([id, { title }]) =>
    h('a', { href: href(...base, id), 'aria-current': id === current && 'page' }, title),
  )
  return [h('nav', { class: 'tabs', 'aria-label': 'Tabs' }, ...links), tab?.render() ?? h('div')]
}

/** The parameters after the `?` of the current URL's fragment. */
export const currentQuery = (): URLSearchParams =>
  new URLSearchParams(/\?.*/.exec(location.hash)?.[0])

/** The URL of a page, by default the current one, with the parameters that are not empty. */
export function withQuery(
  parameters: Readonly<Record<string, string>>,
  page = location.hash,
): string {
  const text = String(
    new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== '')),
  )
  return `${page.split('?')[0]}${text === '' ? '' : `?${text}`}`
}
