// The size and free space of a file system. Linux counts blocks in `f_frsize`; `f_bsize` is only the preferred transfer
// size, and 256 times as large on virtiofs.

import { promises, type StatsFs, statfsSync } from 'node:fs'
import type { DiskSpace } from './ports.ts'

/** The space of the file system that holds `path`. Some report a total of 0. */
export async function readDiskSpace(path: string): Promise<DiskSpace> {
  return toBytes(await promises.statfs(path))
}

/** Like {@link readDiskSpace}, but blocks on a hung disk. */
export function readDiskSpaceSync(path: string): DiskSpace {
  return toBytes(statfsSync(path))
}

function toBytes({ bavail, blocks, bsize, frsize }: StatsFs): DiskSpace {
  const blockBytes = process.platform === 'linux' ? frsize : bsize
  return { free: bavail * blockBytes, total: blocks * blockBytes }
}
