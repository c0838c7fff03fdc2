// The site of the manual. It builds the repository's Markdown files where they are; see ../README.md.

import { fileURLToPath } from 'node:url'
import { defineConfig, type Plugin } from 'vitepress'
import { checkLinks } from '../links.ts'
import { markdown } from '../markdown.ts'
import { buildNavigation } from '../navigation.ts'
import { rewrite, rootDirectory, unpublished } from '../pages.ts'
import { search } from '../search.ts'

/** Each page becomes a module that imports Vue, but the pages are outside this package. */
const resolveVue: Plugin = {
  name: 'resolve-vue',
  enforce: 'pre',
  resolveId(id, _, { ssr }) {
    if (!/^vue(?:\/|$)/.test(id)) return null
    return ssr ? { id, external: true } : this.resolve(id, fileURLToPath(import.meta.url))
  },
}

export default defineConfig({
  title: 'Logloom',
  description: 'The manual of Logloom, a streaming broker on one shared log.',
  // Without an icon, browsers request /favicon.ico, which is outside the base path.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  srcDir: rootDirectory,
  srcExclude: [...unpublished],
  outDir: 'dist',
  rewrites: rewrite,
  // Otherwise each page has a copy of the sidebar's data.
  metaChunk: true,
  // These lead to the reader's own broker.
  ignoreDeadLinks: 'localhostLinks',
  markdown,
  themeConfig: {
    ...buildNavigation(),
    outline: [2, 3],
    search: { provider: 'local', options: search },
  },
  vite: {
    plugins: [resolveVue, checkLinks],
    // In kB. The search index is one large chunk, which is loaded on the first search.
    build: { chunkSizeWarningLimit: 4000 },
  },
})
