// DuckDB is an optional peer dependency. This checks its version without loading it.

import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { LogloomError } from '../../../../wire/errors.ts'
import { packageRoot } from '../../../host/package-version.ts'

const duckDb = '@duckdb/node-api'

interface Manifest {
  readonly version: string
  readonly peerDependencies: Readonly<Record<string, string>>
}

/** @throws SQL_UNAVAILABLE, with the command that installs the right version for the package at `root` */
export function requireDuckDb(root = packageRoot()): void {
  const manifest = join(root, 'package.json')
  const wanted = readManifest(manifest).peerDependencies[duckDb]
  const path = createRequire(manifest)
    .resolve.paths(duckDb)
    ?.map(directory => join(directory, duckDb, 'package.json'))
    .find(each => existsSync(each))
  const found = path === undefined ? undefined : readManifest(path).version
  if (found === wanted) return
  const problem = found === undefined ? 'which is not installed' : `but ${found} is installed`
  const hint = `run \`${installCommand(root, `${duckDb}@${wanted}`)}\``
  throw new LogloomError('SQL_UNAVAILABLE', `SQL needs DuckDB ${wanted}, ${problem}`, {}, { hint })
}

function installCommand(root: string, spec: string): string {
  const quote = (path: string): string => `'${path.replaceAll("'", "'\\''")}'`
  const inDirectory = (path: string): string =>
    path === process.cwd() ? '' : `cd ${quote(path)} && `
  const at = root.indexOf('/node_modules/')
  // In a clone, it is a development dependency.
  if (at < 0) return `${inDirectory(root)}npm ci --include=dev`
  const project = root.slice(0, at) || '/'
  return basename(project) === 'lib' && !existsSync(join(project, 'package.json'))
    ? `npm install --global --prefix ${quote(dirname(project))} ${spec}`
    : `${inDirectory(project)}npm install --save-exact ${spec}`
}

function readManifest(path: string): Manifest {
  return JSON.parse(readFileSync(path, 'utf8')) as Manifest
}
