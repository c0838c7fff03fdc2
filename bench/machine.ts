// Describes the machine and the commit under test.

import { execFileSync } from 'node:child_process'
import { readFileSync, realpathSync, statfsSync } from 'node:fs'
import { cpus, release, totalmem } from 'node:os'
import { basename, join } from 'node:path'
import { packageVersion } from '../broker/core/host/package-version.ts'
import { thisCheckout } from '../test/harness/processes.ts'
import { benchRoot } from './context.ts'

export interface Machine {
  readonly cpu: string
  readonly memoryGb: number
  readonly system: string
  readonly node: string
  /** File system of the data directory, and whether it has a journal, which makes a sync more expensive. */
  readonly fileSystem: string
}

const ext4 = 0xef_53
const fileSystems: Readonly<Record<number, string>> = {
  0x58_46_53_42: 'xfs with a journal',
  0x91_23_68_3e: 'btrfs',
  0x01_02_19_94: 'tmpfs (in memory, so syncs are free)',
  0x79_4c_76_30: 'overlayfs',
}

export function machine(): Machine {
  const { type } = statfsSync(benchRoot())
  return {
    cpu: `${cpus().length} × ${cpus()[0]?.model.trim() ?? 'unknown'}`,
    memoryGb: Math.round(totalmem() / 2 ** 30),
    system: `${distribution()}, ${process.platform} ${release()}`,
    node: process.version,
    fileSystem:
      type === ext4 ? describeExt4(benchRoot()) : (fileSystems[type] ?? `0x${type.toString(16)}`),
  }
}

/** The current commit, with `+` if files other than benchmark output are modified; `unknown` outside a repository. */
export function commit(): string {
  try {
    const git = (...args: readonly string[]): string =>
      execFileSync('git', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim()
    const written = [
      ':!bench/results',
      ':!docs/internals/benchmarks',
      ':!docs/internals/benchmarks.md',
    ]
    const changed = git('status', '--porcelain', '--', '.', ...written)
    return git('rev-parse', '--short=8', 'HEAD') + (changed === '' ? '' : '+')
  } catch {
    return 'unknown'
  }
}

/** The package's version, with `+` if the changelog has unreleased changes. */
export function version(): string {
  const changelog = readFileSync(join(thisCheckout, 'CHANGELOG.md'), 'utf8')
  return packageVersion() + (changelog.includes('\n## [Unreleased]') ? '+' : '')
}

function describeExt4(path: string): string {
  try {
    const id = execFileSync('findmnt', ['-fno', 'MAJ:MIN', '-T', path], { encoding: 'utf8' }).trim()
    const device = basename(realpathSync(`/sys/dev/block/${id}`))
    const task = readFileSync(`/sys/fs/ext4/${device}/journal_task`, 'utf8').trim()
    return task === '<none>' ? 'ext4 without a journal' : 'ext4 with a journal'
  } catch {
    // A container may lack `findmnt`, or hide the device.
    return 'ext4 (journal unknown)'
  }
}

function distribution(): string {
  try {
    const name = /^PRETTY_NAME="(.*)"$/m.exec(readFileSync('/etc/os-release', 'utf8'))?.[1]
    return name ?? process.platform
  } catch {
    return process.platform
  }
}
