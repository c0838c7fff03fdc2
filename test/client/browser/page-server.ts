// A static web server on loopback for the test page in page/ and the SDK bundle.

import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const path = (name: string): string => fileURLToPath(new URL(`../../../${name}`, import.meta.url))

export interface PageServer {
  readonly url: string
  close(): void
}

/** Bundles the SDK from its sources. @returns `/logloom.js` and its chunks by URL path */
export async function bundleClient(): Promise<ReadonlyMap<string, Uint8Array>> {
  const { outputFiles } = await build({
    entryPoints: { logloom: path('client/index.ts') },
    outdir: path('test/client/browser/page'),
    splitting: true,
    bundle: true,
    format: 'esm',
    platform: 'browser',
    conditions: ['browser'],
    // package.json points at the build, but these tests use the sources, except for the prebundled chunks.
    alias: {
      '#hints': path('wire/hints/client-hints.ts'),
      '#platform': path('wire/transport/platform.browser.ts'),
      '#socket': path('wire/transport/socket.browser.ts'),
    },
    write: false,
  })
  return new Map(outputFiles.map(file => [`/${basename(file.path)}`, file.contents]))
}

export async function servePage(): Promise<PageServer> {
  const files = new Map<string, readonly [string, Uint8Array]>([
    ['/', ['text/html', await readFile(path('test/client/browser/page/index.html'))]],
    ['/page.js', ['text/javascript', await readFile(path('test/client/browser/page/page.js'))]],
  ])
  for (const [name, script] of await bundleClient()) files.set(name, ['text/javascript', script])
  const server = createServer((request, response) => {
    const [type, content] = files.get((request.url ?? '').split('?')[0] ?? '') ?? []
    if (type === undefined) response.writeHead(404).end()
    else response.writeHead(200, { 'content-type': type }).end(content)
  })
  await new Promise<void>(resolve => {
    server.listen(0, '127.0.0.1', () => resolve())
  })
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    close: () => {
      server.close()
      server.closeAllConnections()
    },
  }
}
