// The error for a missing or wrong DuckDB names the command that fits the installation.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { requireDuckDb } from '../../../../broker/applications/sql/session/installation.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const logloom = { peerDependencies: { '@duckdb/node-api': '9.0.0' } }

function directoryWith(manifests: Readonly<Record<string, object>>): string {
  const directory = temporaryDirectory()
  for (const [path, manifest] of Object.entries(manifests)) {
    mkdirSync(join(directory, path), { recursive: true })
    writeFileSync(join(directory, path, 'package.json'), JSON.stringify(manifest))
  }
  return directory
}

it.each([
  ['lib/node_modules/logloom', "npm install --global --prefix 'DIR' @duckdb/node-api@9.0.0"],
  ['app/node_modules/logloom', "cd 'DIR/app' && npm install --save-exact @duckdb/node-api@9.0.0"],
  ['clone', "cd 'DIR/clone' && npm ci --include=dev"],
])('in %s: %s', (root, command) => {
  const directory = directoryWith({ [root]: logloom })
  const hint = `run \`${command.replace('DIR', directory)}\``
  expect(() => requireDuckDb(join(directory, root))).toThrow(
    expect.objectContaining({ code: 'SQL_UNAVAILABLE', hint }),
  )
})

it('accepts only the exact version', () => {
  const check = (version: string) => (): void => {
    const manifests = {
      'node_modules/logloom': logloom,
      'node_modules/@duckdb/node-api': { version },
    }
    requireDuckDb(join(directoryWith(manifests), 'node_modules/logloom'))
  }
  expect(check('9.0.0')).not.toThrow()
  expect(check('9.0.1')).toThrow('SQL needs DuckDB 9.0.0, but 9.0.1 is installed')
})
