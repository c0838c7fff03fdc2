// The JavaScript that a page loads at first, as esbuild bundles the built SDK. docs/develop/browsers.md states
// the sizes.

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import type { Cost } from './compare.ts'

/** The source of a minimal page for each client and React provider. */
export const pages = {
  connect: "export { connect } from 'logloom/client'",
  connectReader: `import { connectReader } from 'logloom/client'
    const client = await connectReader(url)
    for await (const { value } of client.read('t')) console.log(value)`,
  connectWriter: `import { connectWriter } from 'logloom/client'
    const client = await connectWriter(url)
    await client.producer().send('t', { value: 1 })`,
  LogloomProvider:
    "export { LogloomProvider, useRecords, useRows, useStatus, useClient } from 'logloom/react'",
  LogloomReaderProvider:
    "export { LogloomReaderProvider, useRecords, useStatus } from 'logloom/react'",
} as const

export interface BundledPage {
  /** The size of the entry file, without React. */
  readonly gzippedBytes: number
  /** The chunks that the entry file imports statically. */
  readonly staticImports: readonly string[]
  /** The modules in the entry file. */
  readonly inputs: readonly string[]
}

/** The size of each page with the SDK that was built in `folder`. */
export async function measurePages(folder: string): Promise<readonly Cost[]> {
  buildMissingChunks(folder)
  const costs: Cost[] = []
  for (const [name, source] of Object.entries(pages)) {
    const { gzippedBytes } = await bundlePage(folder, source)
    costs.push({ name: `kB gzipped, ${name}`, total: gzippedBytes / 1000 })
  }
  return costs
}

/** Bundles a page with the SDK that was built in `folder`. */
export async function bundlePage(folder: string, source: string): Promise<BundledPage> {
  const { metafile, outputFiles } = await build({
    stdin: { contents: source, resolveDir: folder },
    absWorkingDir: folder,
    outdir: '.',
    bundle: true,
    external: ['react'],
    minify: true,
    splitting: true,
    format: 'esm',
    write: false,
    metafile: true,
  })
  const output = metafile.outputs['stdin.js']
  const entry = outputFiles.find(({ path }) => path.endsWith('stdin.js'))
  if (output === undefined || entry === undefined) throw new Error('esbuild wrote no entry file')
  return {
    gzippedBytes: gzipSync(entry.contents).length,
    staticImports: output.imports
      .filter(({ kind, external }) => kind !== 'dynamic-import' && !external)
      .map(({ path }) => path),
    inputs: Object.keys(output.inputs),
  }
}

/** A release is built only for Node, so it lacks the chunks that browsers load on demand. */
function buildMissingChunks(folder: string): void {
  if (existsSync(join(folder, 'dist/client/queue/browser'))) return
  // Up to 0.23.0, the script was in client/package/.
  const scripts = existsSync(join(folder, 'scripts')) ? 'scripts' : 'client/package'
  execFileSync(process.execPath, [join(folder, scripts, 'bundle-chunks.mjs')])
}
