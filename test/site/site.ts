// Builds the site in a copy of the repository, with the packages from setup.sh, and serves it like any static host.

import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, symlinkSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname, join } from 'node:path'
import { rootDirectory } from '../repo/sources.ts'
import { toolsDirectory } from '../support/tools-directory.ts'

const packages = join(toolsDirectory, 'site/packages/node_modules')

/** False until setup.sh has run. */
export const hasSitePackages = toolsDirectory !== '' && existsSync(packages)

export interface Outcome {
  readonly isOk: boolean
  readonly output: string
}

export interface StaticServer {
  /** The site's address, which ends with the base path. */
  readonly url: string
  close(): Promise<void>
}

const contentTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.css': 'text/css',
  '.svg': 'image/svg+xml',
}

/** Copies the files that git does not ignore, so that a test can add pages, and installs the site's packages. */
export function copyRepository(directory: string): void {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard']
  const files = execFileSync('git', args, { cwd: rootDirectory, encoding: 'utf8' }).split('\0')
  for (const file of files) {
    const path = join(rootDirectory, file)
    if (file !== '' && existsSync(path)) cpSync(path, join(directory, file))
  }
  symlinkSync(packages, join(directory, 'site/node_modules'))
}

/** Runs a command in the `site/` of a copy. */
export function runInSite(directory: string, command: string, ...args: string[]): Promise<Outcome> {
  // Vite takes vitest's NODE_ENV for a development build.
  const options = { cwd: join(directory, 'site'), env: { ...process.env, NODE_ENV: undefined } }
  return new Promise(resolve => {
    execFile(command, args, options, (error, stdout, stderr) =>
      resolve({ isOk: error === null, output: stdout + stderr }),
    )
  })
}

/** Serves the files of `directory` under `base` on loopback, and nothing else. */
export async function serveFiles(directory: string, base: string): Promise<StaticServer> {
  const server = createServer((request, response) => {
    const path = new URL(request.url ?? '', 'http://127.0.0.1').pathname.replace(
      /\/$/,
      '/index.html',
    )
    const notFound = (): unknown => response.writeHead(404).end()
    if (!path.startsWith(base)) return void notFound()
    const type = contentTypes[extname(path)] ?? 'application/octet-stream'
    readFile(join(directory, path.slice(base.length))).then(
      body => response.writeHead(200, { 'content-type': type }).end(body),
      notFound,
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${base}`,
    close: () => server[Symbol.asyncDispose](),
  }
}
