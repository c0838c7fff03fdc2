// DuckDB is an optional peer dependency. This checks its version without loading it.

import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join, sep } from 'node:path'
import { LogloomError } from '../../../../wire/errors.ts'
import { packageRoot } from '../../../core/host/package-version.ts'
import { isPlugNPlay, resolveFromPackage } from '../../../core/host/plug-n-play.ts'

const duckDb = '@duckdb/node-api'

interface Manifest {
  readonly version: string
  readonly peerDependencies: Readonly<Record<string, string>>
}

/** @throws SQL_UNAVAILABLE, with the command that installs the right version for the package at `root` */
export function requireDuckDb(root = packageRoot()): void {
  const manifest = join(root, 'package.json')
  const wanted = readManifest(manifest).peerDependencies[duckDb]
  const path = findDuckDbManifest(manifest)
  const found = path === undefined ? undefined : readManifest(path).version
  if (found === wanted) return
  const problem = found === undefined ? 'which is not installed' : `but ${found} is installed`
  const hint = `run \`${installCommand(root, `${duckDb}@${wanted}`)}\``
  throw new LogloomError('SQL_UNAVAILABLE', `SQL needs DuckDB ${wanted}, ${problem}`, {}, { hint })
}

function findDuckDbManifest(parent: string): string | undefined {
  if (!isPlugNPlay) {
    return createRequire(parent)
      .resolve.paths(duckDb)
      ?.map(directory => join(directory, duckDb, 'package.json'))
      .find(each => existsSync(each))
  }
  try {
    return resolveFromPackage(`${duckDb}/package.json`)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'MODULE_NOT_FOUND') return undefined
    throw error
  }
}

function installCommand(root: string, spec: string): string {
  if (isPlugNPlay) return `yarn add --exact ${spec}`
  const quote = (path: string): string =>
    process.platform === 'win32' ? `"${path}"` : `'${path.replaceAll("'", "'\\''")}'`
  const inDirectory = (path: string): string =>
    path === process.cwd() ? '' : `cd ${quote(path)} && `
  const at = root.indexOf(`${sep}node_modules${sep}`)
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
