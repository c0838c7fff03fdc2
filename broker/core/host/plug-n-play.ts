// Yarn's default linker, Plug'n'Play, keeps packages in zip files. Node can load them only with the hooks that Yarn
// names in NODE_OPTIONS, which our workers and confined processes do not inherit.

import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { packageRoot } from './package-version.ts'

export const isPlugNPlay = process.versions['pnp'] !== undefined

/** The flags with which another thread or process can load this package. */
export function loaderFlags(): string[] {
  if (!isPlugNPlay) return []
  const hooks = resolveFromPackage('pnpapi')
  const loader = pathToFileURL(join(dirname(hooks), '.pnp.loader.mjs')).href
  return ['--no-warnings', '--require', hooks, '--experimental-loader', loader]
}

/** Bundlers do not follow this `createRequire`. @throws MODULE_NOT_FOUND */
export function resolveFromPackage(specifier: string): string {
  const { createRequire } = process.getBuiltinModule('node:module')
  return createRequire(join(packageRoot(), 'package.json')).resolve(specifier)
}
