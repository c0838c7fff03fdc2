// The benchmark report as one text, for tests of its sections.

import { benchmarksReport } from '../../bench/report/page.ts'

/** `markdown` has the main page, and then those of the areas. */
export function benchmarksPage(...args: Parameters<typeof benchmarksReport>) {
  const { markdown, files } = benchmarksReport(...args)
  const pages = [...files].filter(([name]) => name.endsWith('.md')).map(([, text]) => text)
  const plots = new Map([...files].filter(([name]) => name.endsWith('.svg')))
  return { markdown: [markdown, ...pages].join('\n'), plots }
}
