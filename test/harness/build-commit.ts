// Builds another commit of this repository with the packages that are installed here.

import { type ExecFileSyncOptions, execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'

export interface BuiltCommit {
  /** Contains the built `dist/` and `broker/cli/logloom.cjs`. */
  readonly folder: string
  readonly remove: () => void
}

/** @throws if the commit does not exist or the current compiler cannot build it */
export function buildCommit(revision: string): BuiltCommit {
  const run = (
    command: string,
    args: readonly string[],
    options: ExecFileSyncOptions = {},
  ): Buffer => execFileSync(command, args, { maxBuffer: 1 << 30, ...options }) as Buffer
  const root = run('git', ['rev-parse', '--show-toplevel']).toString().trim()
  const commit = run('git', ['rev-parse', '--verify', `${revision}^{commit}`])
    .toString()
    .trim()
  // Under dist/ the build finds the installed packages and other tools ignore it. Under node_modules the compiler would
  // not resolve `#platform`.
  const folder = mkdtempSync(join(root, 'dist', `commit-${commit.slice(0, 8)}-`))
  const remove = (): void => rmSync(folder, { recursive: true, force: true })
  process.once('exit', remove)
  run('tar', ['-x'], { cwd: folder, input: run('git', ['archive', commit], { cwd: root }) })
  const compiler = join(root, 'node_modules/typescript/bin/tsc')
  run(process.execPath, [compiler, '-b', '--noCheck', 'broker/cli'], {
    cwd: folder,
    stdio: 'inherit',
  })
  // Up to 0.23.0, the script was in broker/, and early commits have none.
  const bundler = ['scripts', 'broker']
    .map(each => join(folder, each, 'bundle.mjs'))
    .find(existsSync)
  if (bundler !== undefined) run(process.execPath, [bundler], { stdio: 'inherit' })
  return { folder, remove }
}
