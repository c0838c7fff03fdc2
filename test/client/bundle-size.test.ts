// The JavaScript that a page loads at first, as esbuild bundles the built SDK. docs/reference/sdk.md and
// docs/reference/react.md state the sizes.

import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { expect, it } from 'vitest'
import { rootDirectory } from '../repo/sources.ts'

it.each([
  ['connectReader', 44_500, "for await (const { value } of client.read('t')) console.log(value)"],
  ['connectWriter', 54_000, "await client.producer().send('t', { value: 1 })"],
])('a page with %s loads one file of at most %i bytes gzipped', async (name, bytesMax, code) => {
  const contents = `import { ${name} } from 'logloom/client'; const client = await ${name}(url); ${code}`
  expect(await pageBytes(contents)).toBeLessThanOrEqual(bytesMax)
})

it.each([
  ['LogloomReaderProvider, useRecords, useStatus', 49_000],
  ['LogloomProvider, useRecords, useRows, useStatus, useClient', 120_000],
])('a page with %s loads at most %i bytes gzipped, besides React', async (names, bytesMax) => {
  expect(await pageBytes(`export { ${names} } from 'logloom/react'`)).toBeLessThanOrEqual(bytesMax)
})

async function pageBytes(contents: string): Promise<number> {
  const { metafile, outputFiles } = await build({
    stdin: { contents, resolveDir: rootDirectory },
    absWorkingDir: rootDirectory,
    outdir: '.',
    bundle: true,
    external: ['react'],
    minify: true,
    splitting: true,
    format: 'esm',
    write: false,
    metafile: true,
  })
  // A static import means that a chunk which is loaded on demand shares a module with the page.
  const imports = metafile.outputs['stdin.js']?.imports
  expect(imports?.filter(({ kind, external }) => kind !== 'dynamic-import' && !external)).toEqual(
    [],
  )
  const page = outputFiles.find(({ path }) => path.endsWith('stdin.js'))
  return gzipSync(page?.contents ?? '').length
}
