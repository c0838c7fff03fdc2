// Makes VitePress read the pages as plain Markdown, with GitHub's heading anchors.
//
// Guarantees: `<name>`, `{{ name }}`, `{ name }` and `:name:` stay text. By default, VitePress takes them for a Vue
// component, an expression, attributes and an emoji.

import type { MarkdownOptions, MarkdownRenderer } from 'vitepress'
import { rewriteLinks } from './links.ts'

export const markdown: MarkdownOptions = {
  html: false,
  attrs: { disable: true },
  anchor: { slugify: anchorOf },
  config: md => {
    md.disable('emoji').use(hideComments).use(escapeExpressions).use(rewriteLinks)
  },
}

/** The anchor that GitHub generates for a heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-')
}

/** Skips an HTML comment that has its lines to itself, which `html: false` would show. */
function hideComments(md: MarkdownRenderer): void {
  md.block.ruler.before(
    'html_block',
    'comment',
    (state, start, end, isLookahead) => {
      const lineAt = (line: number): string => state.getLines(line, line + 1, 0, false).trim()
      if (!lineAt(start).startsWith('<!--')) return false
      let last = start
      while (last < end && !lineAt(last).includes('-->')) last++
      if (last === end || !lineAt(last).endsWith('-->')) return false
      if (!isLookahead) state.line = last + 1
      return true
    },
    { alt: ['paragraph', 'reference', 'blockquote'] },
  )
}

/** Vue decodes entities only after it has looked for expressions. VitePress already protects fenced code. */
function escapeExpressions({ renderer: { rules } }: MarkdownRenderer): void {
  for (const type of ['text', 'code_inline', 'code_block']) {
    const render = rules[type]
    if (render) rules[type] = (...args) => render(...args).replaceAll('{{', '&#123;&#123;')
  }
}
