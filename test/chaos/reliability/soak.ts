// `npm run test:soak -- [NAME…] [--list]`: runs the long reliability programs one at a time
// (docs/internals/reliability.md). Exits with 1 if any of them fails.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { type Program, programs, programsNamed } from './programs.ts'

/** This module runs from dist/test/chaos/reliability. */
const root = fileURLToPath(new URL('../../../../', import.meta.url))

const names = process.argv.slice(2).filter(each => each !== '--list')
const selected = names.length === 0 ? programs : names.flatMap(find)
const failed: string[] = []

for (const { name, command } of selected) {
  const [module, ...args] = command
  const argv = [`dist/test/${module}`, ...args]
  console.log(`${name}: node ${argv.join(' ')}`)
  if (process.argv.includes('--list')) continue
  const { status, error } = spawnSync(process.execPath, argv, { cwd: root, stdio: 'inherit' })
  if (error !== undefined) throw error
  if (status !== 0) failed.push(name)
}

if (failed.length > 0) {
  console.error(`failed: ${failed.join(', ')}`)
  process.exitCode = 1
}

function find(name: string): readonly Program[] {
  const found = programsNamed(name)
  if (found.length === 0) throw new Error(`unknown program ${name}; --list shows the names`)
  return found
}
