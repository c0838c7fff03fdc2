// The size and free space of a file system. Linux counts blocks in `f_frsize`; `f_bsize` is only the preferred transfer
// size, and 256 times as large on virtiofs. Where Node does not report `frsize`, stat(1) does, once per file system.

import { spawnSync } from 'node:child_process'
import { promises, type StatsFs, statfsSync, statSync } from 'node:fs'
import type { DiskSpace } from './ports.ts'

type FileSystem = StatsFs & { readonly frsize?: number }

/** The type of FUSE file systems, including virtiofs. */
const fuseMagic = 0x65735546
const usualBlockBytes = 4096
const statTimeoutMs = 5000
const blockSizes = new Map<string, number>()

/** The space of the file system that holds `path`. Some report a total of 0. */
export async function readDiskSpace(path: string): Promise<DiskSpace> {
  const stats = await promises.statfs(path)
  const blockBytes =
    reportedBlockBytes(stats) ?? queryBlockBytes(path, (await promises.stat(path)).dev, stats)
  return toBytes(stats, blockBytes)
}

/** Like {@link readDiskSpace}, but blocks on a hung disk. */
export function readDiskSpaceSync(path: string): DiskSpace {
  const stats = statfsSync(path)
  const blockBytes = reportedBlockBytes(stats) ?? queryBlockBytes(path, statSync(path).dev, stats)
  return toBytes(stats, blockBytes)
}

function toBytes({ bavail, blocks }: FileSystem, blockBytes: number): DiskSpace {
  return { free: bavail * blockBytes, total: blocks * blockBytes }
}

function reportedBlockBytes({ bsize, frsize }: FileSystem): number | undefined {
  return process.platform === 'linux' ? frsize || undefined : bsize
}

function queryBlockBytes(path: string, device: number, { type, bsize }: FileSystem): number {
  const key = `${device}/${type}/${bsize}`
  const known = blockSizes.get(key)
  if (known !== undefined) return known
  const { stdout, stderr, error } = spawnSync('stat', ['-f', '-c', '%S', '--', path], {
    encoding: 'utf8',
    timeout: statTimeoutMs,
    env: { ...process.env, PATH: ['/usr/bin', '/bin', process.env.PATH].filter(Boolean).join(':') },
  })
  const reported = Number(stdout)
  const bytes = reported || (type === fuseMagic ? Math.min(bsize, usualBlockBytes) : bsize)
  if (!reported && bsize !== usualBlockBytes) {
    process.emitWarning(
      `assuming blocks of ${bytes} bytes for the free space of ${path}, because stat(1) failed ` +
        `(${error?.message ?? stderr.trim()}): install it, or use the latest Node 24 or newer`,
    )
  }
  blockSizes.set(key, bytes)
  return bytes
}
