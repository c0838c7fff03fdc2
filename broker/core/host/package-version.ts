// Finds this package's directory, version and commit.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname } from 'node:path'

export function packageRoot(): string {
  return dirname(createRequire(import.meta.url).resolve('logloom/package.json'))
}

/** `unknown` if there is no manifest next to the code, as in a bundle. */
export function packageVersion(): string {
  return manifest().version ?? 'unknown'
}

/** The commit that the package was built from; `unknown` if git did not report it. */
export function packageCommit(): string {
  for (const path of ['../../../dist/commit', '../../../commit']) {
    const commit = readOptional(path)?.trim()
    if (commit !== undefined && commit !== '') return commit
  }
  return manifest().gitHead ?? 'unknown'
}

function manifest(): { readonly version?: string; readonly gitHead?: string } {
  for (const path of ['../../../package.json', '../../../../package.json']) {
    const text = readOptional(path)
    if (text !== undefined) return JSON.parse(text) as object
  }
  return {}
}

/** The sources and the build output are at different depths, so only one of each pair of paths exists. */
function readOptional(path: string): string | undefined {
  try {
    return readFileSync(new URL(path, import.meta.url), 'utf8')
  } catch {
    return undefined
  }
}
