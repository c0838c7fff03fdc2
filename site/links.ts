// Turns the relative links of the repository's Markdown into links of the site, and finds the dead ones.
//
// Guarantees: a link to a file that the site does not publish becomes text. A link to a missing file or heading, or an
// image from another host, fails the build. VitePress's own check knows neither headings nor source files.

import { existsSync } from 'node:fs'
import { join, posix, relative, sep } from 'node:path'
import type { MarkdownEnv, MarkdownRenderer, Plugin } from 'vitepress'
import { linkTo, pages, rootDirectory } from './pages.ts'

type Token = ReturnType<MarkdownRenderer['parse']>[number]

interface Link {
  /** As the page has it. */
  readonly href: string
  /** A page, or the path of another file or folder. */
  readonly target: string
  readonly anchor: string | undefined
}

interface ParsedPage {
  readonly anchors: ReadonlySet<string>
  readonly links: readonly Link[]
  readonly foreignImages: readonly string[]
}

const parsed = new Map<string, ParsedPage>()

const isExternal = (href: string): boolean => /^(?:[a-z][a-z\d+.-]*:|\/\/)/i.test(href)

/** The markdown-it plugin. It must run after the one that gives headings their ids. */
export function rewriteLinks(md: MarkdownRenderer): void {
  md.core.ruler.push('repository-links', ({ tokens, env }) => {
    const { realPath, path } = env as MarkdownEnv
    const page = relative(rootDirectory, realPath ?? path).replaceAll(sep, '/')
    const inline = tokens.flatMap(({ children }) => children ?? [])
    parsed.set(page, {
      anchors: new Set(valuesOf(tokens, 'heading_open', 'id')),
      links: inline.flatMap((_, index) => rewriteLink(page, inline, index) ?? []),
      foreignImages: valuesOf(inline, 'image', 'src').filter(isExternal),
    })
  })
}

/** The Vite plugin that fails the build, once all pages are parsed. */
export const checkLinks: Plugin = {
  name: 'check-links',
  apply: 'build',
  buildEnd(error) {
    if (error !== undefined) return
    const problems = [...parsed].flatMap(([page, { links, foreignImages }]) => [
      ...links.filter(link => !isAlive(link)).map(({ href }) => `${page}: dead link ${href}`),
      ...foreignImages.map(src => `${page}: image from another host ${src}`),
    ])
    if (problems.length > 0) this.error(`\n${problems.sort().join('\n')}`)
  },
}

/** Resolves a relative link of `page`. A folder stands for its README, or else for its first page. */
export function resolveLink(page: string, href: string): Link {
  const [path = '', anchor] = href.split('#').map(decodeURIComponent)
  const target = path === '' ? page : posix.join(posix.dirname(page), path).replace(/\/$/, '')
  const inside = pages.filter(each => posix.dirname(each) === target)
  const index = inside.find(each => posix.basename(each) === 'README.md') ?? inside[0]
  return { href, target: index ?? target, anchor }
}

/** @returns undefined unless the token opens a relative link */
function rewriteLink(page: string, tokens: readonly Token[], index: number): Link | undefined {
  const open = tokens[index]
  const href = open?.type === 'link_open' ? open.attrGet('href') : null
  if (open === undefined || href === null || isExternal(href)) return undefined
  const link = resolveLink(page, href)
  if (!pages.includes(link.target)) {
    const close = tokens.slice(index).find(({ type }) => type === 'link_close')
    const attrs = [['title', `${link.target} in the repository`]]
    Object.assign(open, { type: 'span_open', tag: 'span', attrs })
    Object.assign(close ?? {}, { type: 'span_close', tag: 'span' })
  } else if (!href.startsWith('#')) {
    open.attrSet('href', linkTo(link.target) + (link.anchor ? `#${link.anchor}` : ''))
  }
  return link
}

function isAlive({ target, anchor }: Link): boolean {
  if (!pages.includes(target)) return existsSync(join(rootDirectory, target))
  return !anchor || parsed.get(target)?.anchors.has(anchor) === true
}

function valuesOf(tokens: readonly Token[], type: string, attribute: string): readonly string[] {
  return tokens
    .filter(token => token.type === type)
    .flatMap(token => token.attrGet(attribute) ?? [])
}
