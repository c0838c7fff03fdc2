// What a page loads at first. test/costs/ reports the sizes.

import { expect, it } from 'vitest'
import { bundlePage, pages } from '../costs/pages.ts'
import { rootDirectory } from '../repo/sources.ts'

it.each(Object.entries(pages))('a page with %s loads one file', async (_, source) => {
  // A static import means that a chunk which is loaded on demand shares a module with the page.
  expect((await bundlePage(rootDirectory, source)).staticImports).toEqual([])
})

it('only a page that imports aggregate has its code', async () => {
  const withWindows = "export { aggregate, connect } from 'logloom/client'"
  const windowFiles = async (source: string) =>
    (await bundlePage(rootDirectory, source)).inputs.filter(path => path.includes('client/window/'))
  expect(await windowFiles(withWindows)).not.toEqual([])
  expect(await windowFiles(pages.connect)).toEqual([])
})
