// Runs a command in a container of bubblewrap, in which this build is installed as `logloom`.
//
// The container has its own root and processes. It sees this machine's /usr and this build, both read-only, and
// nothing else unless `args` mounts it.

import { existsSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { findSandboxProblem } from '../harness/lab/sandbox.ts'
import { rootDirectory } from '../repo/sources.ts'

/** Where `npm install --global` puts the package. */
export const packageDirectory = '/usr/local/lib/node_modules/logloom'
const installed = ['broker', 'dist', 'examples', 'node_modules', 'package.json']

/** CI must have what containers need, so there the tests fail instead. */
export const lacksContainers =
  process.env.CI !== 'true' && findSandboxProblem({ bwrap: 'bubblewrap' }) !== undefined

/** @returns the whole command line */
export function inContainer(args: readonly string[], command: readonly string[]): string[] {
  const links = ['/bin', '/sbin', '/lib', '/lib64'].filter(path => existsSync(path))
  return [
    ['bwrap', '--die-with-parent', '--unshare-pid', '--as-pid-1', '--unshare-ipc', '--unshare-uts'],
    ['--proc', '/proc', '--dev', '/dev', '--ro-bind', '/usr', '/usr'],
    links.flatMap(path => ['--symlink', readlinkSync(path), path]),
    ['--tmpfs', '/usr/local', '--dir', '/usr/local/bin', '--dir', packageDirectory],
    ['--ro-bind', process.execPath, '/usr/local/bin/node'],
    installed.flatMap(name => [
      '--ro-bind',
      join(rootDirectory, name),
      join(packageDirectory, name),
    ]),
    ['--symlink', `${packageDirectory}/broker/cli/logloom.cjs`, '/usr/local/bin/logloom'],
    ['--remount-ro', '/usr/local', '--chdir', '/'],
    ['--clearenv', '--setenv', 'PATH', '/usr/local/bin:/usr/sbin:/usr/bin'],
    args,
    command,
  ].flat()
}
