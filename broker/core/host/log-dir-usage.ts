// Measures how much space the log's files take in a log directory.
//
// It scans in the background, so that reports never wait for a disk. Appends add to the figure at once
// (`LogDir.onSynced`), and deletions show after the next scan.

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type LogDir, logletsRoot } from '../../../loglets/file/log-dir.ts'
import type { LogDirs } from '../../../loglets/file/log-dirs.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { sleepUntilTick } from '../../../loglets/ports/ticks.ts'

const pauseMsMin = 5000
const pauseMsMax = 600_000
/** The pause after a scan, as a multiple of its duration: a large log is scanned less often. */
const pauseFactor = 50

/** Updates `dir.usedBytes` until the directory leaves `dirs` or the signal is aborted. Never rejects. */
export async function monitorUsage(
  dirs: LogDirs,
  dir: LogDir,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted && dirs.all.includes(dir)) {
    const start = clock.now()
    // If the disk has failed, the directory's state says why.
    dir.usedBytes = await sizeOf(join(dir.path, logletsRoot), signal).catch(() => undefined)
    const pauseMs = Math.max(pauseMsMin, (clock.now() - start) * pauseFactor)
    await sleepUntilTick(clock, Math.min(pauseMs, pauseMsMax), signal)
  }
}

/** Total size of the files below a directory. One call at a time, so that it takes only one thread from the pool. */
async function sizeOf(directory: string, signal: AbortSignal): Promise<number> {
  let total = 0
  for (const entry of (await readdir(directory, { withFileTypes: true }).catch(ifDeleted)) ?? []) {
    signal.throwIfAborted()
    const path = join(directory, entry.name)
    if (entry.isDirectory()) total += await sizeOf(path, signal)
    else total += (await stat(path).catch(ifDeleted))?.size ?? 0
  }
  return total
}

/** Trims delete files during a scan. */
function ifDeleted(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error
  return undefined
}
