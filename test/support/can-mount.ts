// Tests that fill a disk mount a small tmpfs. CI must not skip them.

import { spawnSync } from 'node:child_process'

/** Mounting a tmpfs requires root and `mount`. */
export const canMount = process.getuid?.() === 0 && spawnSync('mount', ['-V']).status === 0
if (!canMount && process.env.CI === 'true')
  throw new Error('CI has to run as root, to mount a small disk')
