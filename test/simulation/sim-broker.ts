// Opens a broker on a node of a SimCluster, with strict checks of its log lines and background errors.

import { applications } from '../../broker/applications/index.ts'
import { Broker } from '../../broker/broker.ts'
import { CheckpointExchange } from '../../broker/cluster/checkpoint-exchange.ts'
import type { BrokerOptions } from '../../broker/core/engine/broker-options.ts'
import { majority } from '../../loglets/majority.ts'
import { brokerErrors } from './broker-errors.ts'
import { expectBackgroundErrors } from './expected-errors.ts'
import type { SimCluster, Started } from './sim-cluster.ts'
import { tinyCheckpointSizes } from './sim-store.ts'
import type { Strict } from './strict.ts'

export const checkpointsDir = 'state/checkpoints'

/** Short intervals and small entries, so that a run of a few seconds reaches everything. */
const simulatedSettings = {
  stateCommitIntervalMs: 40,
  appendsInFlightMax: 4,
  entryBytesMax: 2000,
  shared: true,
  stampEveryMs: 100,
  sessionTimeoutMs: 700,
  groupSweepIntervalMs: 50,
  // A run is far shorter than the default window, which would keep the cleaner from trimming.
  historyMs: 0,
}

/** Makes retention, compaction and relocation run all the time. */
export const cleaningSettings = {
  retentionCheckIntervalMs: 60,
  logCleanerBackoffMs: 60,
  logCleanerTailBytes: 0,
  reclaimBytesMin: 2000,
  logSizeTargetPercent: 120,
}

export function exchangeCheckpoints(
  { nodes }: SimCluster,
  { node, net, disk }: Started,
): CheckpointExchange {
  return new CheckpointExchange({
    net,
    disk,
    dir: checkpointsDir,
    others: () => nodes.flatMap(other => (other === node || !other.process.alive ? [] : other.id)),
    replicasNeeded: () => majority(nodes.length),
    // A lost request delays a start for this long, so it must be below the bound for progress.
    makeTimeoutMs: 10_000,
  })
}

/** Retries until enough of the cluster responds. `hasExited` may end the process instead, for the error. */
export async function openBroker(
  strict: Strict,
  { node, process, log, disk, fail }: Started,
  options: Partial<BrokerOptions> & Pick<BrokerOptions, 'random' | 'store'>,
  hasExited?: (error: unknown) => boolean,
): Promise<Broker> {
  for (;;) {
    const open = (): Promise<Broker> =>
      Broker.open({
        disk,
        clock: process,
        defer: process.defer,
        log,
        applications: applications.flatMap(({ state }) => state ?? []),
        checkpointsDir,
        checkpointSizes: tinyCheckpointSizes,
        nodeId: node.id,
        onFatal: fail,
        ...options,
        settings: { ...simulatedSettings, ...options.settings },
      })
    const openUnlessExited = (): Promise<Broker | undefined> =>
      open().catch(error => (hasExited?.(error) ? undefined : Promise.reject(error)))
    const broker = await strict.call(
      'open the broker',
      brokerErrors.open,
      hasExited ? openUnlessExited : open,
    )
    if (broker !== undefined) {
      expectBackgroundErrors(strict, brokerErrors.background, broker)
      return broker
    }
    await process.sleep(20)
  }
}
