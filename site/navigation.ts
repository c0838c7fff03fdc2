// Builds the sidebar and the navigation bar from docs/README.md, so that the manual has one list of its pages.
//
// There, a `##` heading is a part, a `###` heading is a group, and `- [Title](path): description` is an entry.
// Guarantees: each page is in the sidebar, except for the home page and the index, which the navigation bar has.

import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import type { DefaultTheme } from 'vitepress'
import { resolveLink } from './links.ts'
import { anchorOf } from './markdown.ts'
import { linkTo, pages, rootDirectory } from './pages.ts'

interface Item {
  readonly title: string
  readonly page?: string
  readonly items: Item[]
}

const indexPage = 'docs/README.md'

/** The titles of the groups for pages that the index does not list, by folder. */
const folderTitles: Readonly<Record<string, string>> = { 'docs/internals/adr': 'Decision records' }

/** @throws if the index has no parts, or one without entries */
export function buildNavigation(): Pick<DefaultTheme.Config, 'nav' | 'sidebar'> {
  const parts = parseIndex(read(indexPage))
  addUnlistedPages(parts)
  return {
    nav: parts.map(part => ({
      text: part.title,
      link: `${linkTo(indexPage)}#${anchorOf(part.title)}`,
      activeMatch: `^(?:${pagesOf(part).map(patternOf).join('|')})$`,
    })),
    sidebar: parts.map((part, index) => ({ ...toSidebarItem(part), collapsed: index > 0 })),
  }
}

function parseIndex(text: string): readonly Item[] {
  const parts: Item[] = []
  let current: Item | undefined
  for (const line of text.split('\n')) {
    const [, level, heading = ''] = /^(###?) (.+)/.exec(line) ?? []
    const [, title = '', href] = /^- \[(.+?)\]\((\S+?)\)/.exec(line) ?? []
    if (level !== undefined) {
      current = { title: heading, items: [] }
      const siblings = level === '##' ? parts : parts.at(-1)?.items
      siblings?.push(current)
    } else if (href !== undefined) {
      current?.items.push({ title, page: resolveLink(indexPage, href).target, items: [] })
    }
  }
  if (parts.length === 0 || parts.some(part => pagesOf(part).length === 0)) {
    throw new Error(`${indexPage} needs "- [Title](path)" entries under each "##" heading`)
  }
  return parts
}

/** The pages of a folder `NAME/` go below the entry `NAME.md`, or else into a group at the end of the last part. */
function addUnlistedPages(parts: readonly Item[]): void {
  const listed = new Set(['README.md', indexPage, ...parts.flatMap(pagesOf)])
  const unlisted = pages.filter(page => !listed.has(page))
  for (const [folder, inside] of Map.groupBy(unlisted, page => posix.dirname(page))) {
    const items = inside.map(page => ({ title: titleOf(page), page, items: [] }))
    const parent = parts.flatMap(flatten).find(({ page }) => page === `${folder}.md`)
    if (parent !== undefined) parent.items.push(...items)
    else parts.at(-1)?.items.push({ title: folderTitles[folder] ?? folder, items })
  }
}

/** VitePress opens the groups around the current page. */
function toSidebarItem({ title, page, items }: Item): DefaultTheme.SidebarItem {
  return {
    // VitePress inserts this as HTML.
    text: title.replaceAll('`', '').replaceAll('&', '&amp;').replaceAll('<', '&lt;'),
    ...(page !== undefined && { link: linkTo(page) }),
    ...(items.length > 0 && { items: items.map(toSidebarItem), collapsed: true }),
  }
}

const read = (page: string): string => readFileSync(join(rootDirectory, page), 'utf8')

const titleOf = (page: string): string => /^# (.+)/m.exec(read(page))?.[1] ?? page

const flatten = (item: Item): readonly Item[] => [item, ...item.items.flatMap(flatten)]

const pagesOf = (item: Item): readonly string[] => flatten(item).flatMap(({ page }) => page ?? [])

/** VitePress matches the path of the current page without its extension. */
const patternOf = (page: string): string => RegExp.escape(linkTo(page).replace(/\.html$/, ''))
