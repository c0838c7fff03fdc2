// Skips a scenario whose log would not fit on the disk.

import { execFileSync } from 'node:child_process'
import { readDiskSpaceSync } from '../loglets/ports/node-disk-space.ts'
import { NotRunError } from '../test/harness/not-run-error.ts'
import { benchRoot } from './context.ts'
import { bytesText } from './report/text.ts'

/** Disk space that must stay free. */
const spareBytes = 4e9

/** @throws {NotRunError} if there is no room for a log of `length` bytes */
export function requireDiskSpace(length: number): void {
  const { free } = readDiskSpaceSync(benchRoot())
  const needed = length * 1.2 + spareBytes
  if (free < needed)
    throw new NotRunError(
      `a ${bytesText(length)} log needs ${bytesText(needed)} of disk space, ` +
        `but only ${bytesText(free)} is free (set BENCH_DIR to use another disk)`,
    )
}

/** Allocated blocks; hard links count once. */
export function diskBytesOf(path: string): number {
  return Number.parseInt(execFileSync('du', ['-sk', path], { encoding: 'utf8' }), 10) * 1024
}
