// The Markdown files of the repository that the site publishes, and their addresses. A page is named by its path from
// the root of the repository, and keeps that path on the site.

import { globSync, readdirSync } from 'node:fs'
import { sep } from 'node:path'
import { fileURLToPath } from 'node:url'

export const rootDirectory = fileURLToPath(new URL('../', import.meta.url))

const folders = ['docs', 'examples', 'grafana']
const files = ['README.md', 'UPGRADING.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md']

/** All pages, sorted. Like VitePress, this skips installed packages and build output. */
export const pages: readonly string[] = globSync(
  [...files, ...folders.map(folder => `${folder}/**/*.md`)],
  { cwd: rootDirectory, exclude: ['**/node_modules', '**/dist'] },
)
  .map(path => path.replaceAll(sep, '/'))
  .sort()

/** Globs for the rest of the repository. VitePress has no option to list its pages, only one to exclude files. */
export const unpublished: readonly string[] = readdirSync(rootDirectory)
  .filter(name => !folders.includes(name) && !files.includes(name))
  .flatMap(name => [name, `${name}/**`])

/** A README is the index of its folder, as on GitHub. */
export function rewrite(page: string): string {
  return page.replace(/(^|\/)README\.md$/, '$1index.md')
}

/** The link to a page, to which VitePress adds the base path. */
export function linkTo(page: string): string {
  return `/${rewrite(page)}`.replace(/\/index\.md$/, '/').replace(/\.md$/, '.html')
}
