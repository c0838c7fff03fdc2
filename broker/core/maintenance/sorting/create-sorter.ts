// The sorter of a broker or log server process (loglets/file/sorted/file-sorter.ts), with its thread, its share of the
// memory budget, and the conditions under which it runs.

import type { LogDirs } from '../../../../loglets/file/log-dirs.ts'
import { FileSorter } from '../../../../loglets/file/sorted/file-sorter.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import type { Settings } from '../../config/settings.ts'
import type { DataDirectory } from '../../host/data-directory.ts'
import type { BrokerLogger } from '../../host/logger.ts'
import { budgetBytes, type MemoryBudget } from '../../load/memory-budget.ts'
import { splitByPartition } from '../../state/entry/entry-pieces.ts'
import { minimumLevel } from '../../state/feature-level.ts'
import { SortThread } from './sort-thread.ts'

export interface SorterOptions {
  readonly dirs: LogDirs
  readonly directory: Pick<DataDirectory, 'level'>
  readonly settings: Pick<Settings, 'sortFiles' | 'readOnly' | 'memoryBudgetBytes'>
  /** Undefined on a log server, which has no clients. */
  readonly budget?: () => MemoryBudget | undefined
  readonly logger: BrokerLogger
}

/** Enough for a file of the default size with small batches. */
const windowBytesMax = 80 << 20
const windowShare = 1 / 8
/** The thread also holds buffers that its garbage collector has yet to free. */
const memoryPerWindowByte = 2
/** The main thread is busy above this utilization, which is measured over at least `sampleMs`. */
const utilizationMax = 0.6
const sampleMs = 250

export function createSorter(options: SorterOptions): FileSorter {
  const { dirs, directory, settings, logger } = options
  const thread = new SortThread()
  const isMainThreadBusy = watchMainThread()
  return new FileSorter({
    dirs,
    clock: nodeClock,
    split: splitByPartition,
    windowBytes: Math.min(windowBytesMax, budgetBytes(settings.memoryBudgetBytes) * windowShare),
    // An older release's files stay as they are until the upgrade is certain.
    isEnabled: () => settings.sortFiles && !settings.readOnly && directory.level() >= minimumLevel,
    isBusy: () => isMainThreadBusy() || options.budget?.()?.isOverSoftLimit === true,
    sortFile: async (source, target, request, signal) => {
      const [budget, bytes] = [options.budget?.(), memoryPerWindowByte * request.windowBytes]
      budget?.add('sorting', bytes)
      try {
        return await thread.sort(source, target, request, signal)
      } finally {
        budget?.add('sorting', -bytes)
      }
    },
    onIdle: () => thread.stop(),
    onError: (path, { message }) =>
      logger.warn(
        { path, error: message },
        'a log file could not be sorted, and stays as it is; retrying',
      ),
  })
}

function watchMainThread(): () => boolean {
  let last = performance.eventLoopUtilization()
  let isBusy = false
  return () => {
    const now = performance.eventLoopUtilization()
    const { active, idle, utilization } = performance.eventLoopUtilization(now, last)
    if (active + idle >= sampleMs) [last, isBusy] = [now, utilization > utilizationMax]
    return isBusy
  }
}
