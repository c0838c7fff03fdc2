// Takes all free space of a small file system, as another program might.

import { execFileSync } from 'node:child_process'
import { appendFileSync, rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'

export function fillDisk(mount: string): void {
  const ballast = join(mount, 'ballast')
  const { bavail, bsize } = statfsSync(mount)
  // The node keeps writing concurrently, so the last part is filled in small steps.
  const bulkBytes = Math.max(bsize, bavail * bsize - (64 << 20))
  execFileSync('fallocate', ['-l', String(bulkBytes), ballast])
  for (const bytes of [64 << 10, 4096])
    try {
      for (;;) appendFileSync(ballast, Buffer.alloc(bytes))
    } catch (error) {
      if ((error as { code?: string }).code !== 'ENOSPC') throw error
    }
}

export function emptyDisk(mount: string): void {
  rmSync(join(mount, 'ballast'), { force: true })
}
