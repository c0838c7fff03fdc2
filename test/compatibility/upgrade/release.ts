// Another build of Logloom: its CLI, and its SDK typed as this build's.

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

export interface Release {
  /** Path of its `logloom.cjs`. */
  readonly cli: string
  readonly client: typeof import('../../../client/index.ts')
  readonly openConnection: typeof import('../../../client/connection/open-connection.ts').openConnection
  readonly wire: typeof import('../../../wire/index.ts')
}

/** Imports a module of the build in `folder` from the first of `paths` that it has: modules move between releases. */
export function importFrom(folder: string, ...paths: readonly string[]): Promise<unknown> {
  const file = paths.map(path => resolve(folder, 'dist', path)).find(existsSync)
  if (file === undefined) throw new Error(`${folder}/dist has none of ${paths.join(', ')}`)
  return import(pathToFileURL(file).href)
}

/** The release that was built in `folder`. */
export async function releaseIn(folder: string): Promise<Release> {
  const load = (...paths: readonly string[]): Promise<unknown> => importFrom(folder, ...paths)
  const { openConnection } = (await load(
    'client/connection/open-connection.js',
    'client/open-connection.js',
  )) as Release
  return {
    cli: join(resolve(folder), 'broker/cli/logloom.cjs'),
    client: (await load('client/index.js')) as Release['client'],
    openConnection,
    wire: (await load('wire/index.js')) as Release['wire'],
  }
}
