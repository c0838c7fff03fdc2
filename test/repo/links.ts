// Finds the links of Markdown pages, and those that lead nowhere.

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** The relative links of a page, as paths from `root`, with their fragments. */
export function linksOf(root: string, page: string): readonly string[] {
  const text = readFileSync(join(root, page), 'utf8')
  return [...text.matchAll(/\]\(([^)\s]+)\)|^\[\w+\]: (\S+)$/gm)]
    .map(([, inline, defined]) => inline ?? defined ?? '')
    .filter(target => !/^https?:/.test(target))
    .map(target => (target.startsWith('#') ? page + target : join(dirname(page), target)))
}

/** Whether the file of `link` exists below `root`, and has the heading that its fragment names. */
export function isAlive(root: string, link: string): boolean {
  const [path = '', anchor] = link.split('#')
  if (!existsSync(join(root, path))) return false
  if (anchor === undefined || !path.endsWith('.md')) return true
  const text = readFileSync(join(root, path), 'utf8').replace(/^ *```.*?^ *```/gms, '')
  return [...text.matchAll(/^#+ (.*)$/gm)].some(([, heading = '']) => anchorOf(heading) === anchor)
}

export function deadLinks(root: string, pages: readonly string[]): readonly string[] {
  return pages.flatMap(page =>
    linksOf(root, page)
      .filter(link => !isAlive(root, link))
      .map(link => `${page}: ${link}`),
  )
}

/** The anchor that GitHub generates for a heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-')
}
