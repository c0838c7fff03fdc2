// The tasks that run at a fixed interval on every broker.

import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { type BackgroundTasks, idleIf } from '../host/background-tasks.ts'
import { sweepRestoresOnce } from './abandoned-restores.ts'
import {
  abortOverdueOnce,
  type GroupSweepOptions,
  sweepGroupStatusOnce,
  sweepGroupsOnce,
  sweepProducersOnce,
  sweepShareGroupsOnce,
  sweepTokensOnce,
} from './sweeps.ts'

export interface PeriodicTasksOptions extends GroupSweepOptions {
  readonly log: VirtualLog
  /** Interval between group sweeps. */
  readonly intervalMs: number
  /** Producers that are idle for this long are removed. */
  readonly producerIdleMs: () => number
  readonly eraseIntervalMs: number
}

const sweepMs = 10 * 60_000
const transactionCheckMs = 1000
const restoreCheckMs = 1000

/** Resolves when `tasks` is stopped. Never rejects. */
export async function runPeriodicTasks(
  tasks: BackgroundTasks,
  options: PeriodicTasksOptions,
): Promise<void> {
  const { log, machine, producerIdleMs, intervalMs } = options
  await Promise.all([
    tasks.every('producer-expiry', sweepMs, () => sweepProducersOnce(options, producerIdleMs())),
    tasks.every('group-sweep', intervalMs, async () => {
      await sweepGroupsOnce(options)
      await sweepShareGroupsOnce(options)
      await sweepGroupStatusOnce(options)
      return idleIf(machine.groups.registry.byName.size + machine.shares.registry.byName.size === 0)
    }),
    tasks.every('restore-sweep', restoreCheckMs, async () => {
      await sweepRestoresOnce(options, options.eraseIntervalMs)
      return idleIf(machine.topics.hidden.size === 0)
    }),
    tasks.every('token-sweep', sweepMs, () => sweepTokensOnce(options)),
    tasks.every('transaction-timeouts', transactionCheckMs, async () => {
      await abortOverdueOnce(options)
      const [open] = machine.transactions.registry.open()
      return idleIf(open === undefined)
    }),
    // Deletes replaced or trimmed loglets that were left behind because their storage backend was down.
    tasks.every('orphan-cleanup', sweepMs, () => log.collectOrphans()),
    tasks.every('ownership-check', sweepMs, () => log.checkOwnership(), 0),
  ])
}
