// The jobs that run at a fixed interval on every broker.

import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import type { BackgroundJobs } from '../host/background-jobs.ts'
import { downtimeMs } from './job-context.ts'
import {
  abortOverdueOnce,
  type GroupSweepOptions,
  sweepGroupsOnce,
  sweepProducersOnce,
  sweepShareGroupsOnce,
  sweepTokensOnce,
} from './sweeps.ts'

export interface PeriodicJobsOptions extends GroupSweepOptions {
  readonly log: VirtualLog
  /** Interval between group sweeps. */
  readonly intervalMs: number
  /** Producers that are idle for this long are removed. */
  readonly idleMs: number
}

const sweepMs = 10 * 60_000
const transactionCheckMs = 1000

/** Resolves when `jobs` is stopped. Never rejects. */
export async function runPeriodicJobs(
  jobs: BackgroundJobs,
  options: PeriodicJobsOptions,
): Promise<void> {
  const { log, idleMs, intervalMs } = options
  await Promise.all([
    jobs.every('producer-expiry', sweepMs, () =>
      sweepProducersOnce(options, idleMs + downtimeMs(options)),
    ),
    jobs.every('group-sweep', intervalMs, async () => {
      await sweepGroupsOnce(options)
      await sweepShareGroupsOnce(options)
    }),
    jobs.every('token-sweep', sweepMs, () => sweepTokensOnce(options)),
    jobs.every('transaction-timeouts', transactionCheckMs, () => abortOverdueOnce(options)),
    // Deletes replaced or trimmed loglets that were left behind because their storage backend was down.
    jobs.every('orphan-cleanup', sweepMs, () => log.collectOrphans()),
    jobs.every('ownership-check', sweepMs, () => log.checkOwnership(), 0),
  ])
}
