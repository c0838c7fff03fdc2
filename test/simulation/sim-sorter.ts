// Runs the production sorter in a simulated process, in the seeds that lower `sort.readsPerRun`. Files are small then,
// and the sorter's time passes faster, so that a run of a few seconds sorts many of them.

import { splitByPartition } from '../../broker/core/state/entry/entry-pieces.ts'
import type { DiskGuard } from '../../loglets/file/file-loglet.ts'
import { dataDirId, LogDir } from '../../loglets/file/log-dir.ts'
import { LogDirs } from '../../loglets/file/log-dirs.ts'
import { FileSorter } from '../../loglets/file/sorted/file-sorter.ts'
import { sortFile } from '../../loglets/file/sorted/sort-file.ts'
import type { SplitEntry } from '../../loglets/pieces.ts'
import type { Clock, Disk } from '../../loglets/ports/ports.ts'
import { splitAnywhere } from '../support/loglets/block/split-anywhere.ts'
import { sortOnlyGuard } from '../support/loglets/sort-only-guard.ts'
import { isLowered } from './lowered-limits.ts'
import { DiskError } from './sim-disk.ts'
import type { Process, World } from './world.ts'

const speedUp = 50
/** A sync fails by injection. A scenario may also open a loglet twice, and then remove it through the other handle. */
const expectedCodes = ['EIO', 'ENOENT']

/** The option that makes a file provider's loglets sortable; empty if this seed does not sort. */
export function sortedBy(world: World, process: Process, disk: Disk): { guard?: DiskGuard } {
  if (!isLowered('sort.readsPerRun')) return {}
  const dirs = new LogDirs(new LogDir({ id: dataDirId, path: '/data', disk, clock: process }))
  startSorter(world, process, dirs)
  const fileBytes = world.rng.pick([600, 3000])
  return { guard: { ...sortOnlyGuard(dirs.data.sortable), fileBytesMax: () => fileBytes } }
}

/** Sorts until the process dies, if this seed sorts. */
export function startSorter(world: World, process: Process, dirs: LogDirs): void {
  if (!isLowered('sort.readsPerRun')) return
  const clock: Clock = {
    now: () => process.now() * speedUp,
    wall: () => process.wall(),
    sleep: (ms, signal) => process.sleep(ms / speedUp, signal),
  }
  const sorter = new FileSorter({
    dirs,
    clock,
    windowBytes: world.rng.pick([1000, 1 << 20]),
    isEnabled: () => true,
    isBusy: () => world.rng.chance(0.02),
    split,
    sortFile: (source, target, request) => sortFile(source, target, request, split),
    onError: (_, error) => {
      if (!(error instanceof DiskError && expectedCodes.includes(error.code))) world.fail(error)
    },
  })
  sorter.run(new AbortController().signal).catch(error => world.fail(error))
}

/** The scenarios below the broker have entries without batches. */
const split: SplitEntry = entry => {
  const pieces = splitByPartition(entry)
  return pieces.length > 0 ? pieces : splitAnywhere(entry)
}
