// Ties the log's ownership of remote storage to the data directory's origin, and completes a pending takeover.

import { createHash } from 'node:crypto'
import { logletsOf } from '../../loglets/chain.ts'
import { backendOf } from '../../loglets/durability.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import type { OwnershipOptions } from '../../loglets/virtual-log/ownership.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { awaitBackend, isOutage } from '../core/backends/await-backend.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import type { BrokerLogger } from '../core/host/logger.ts'

/** A standalone log is identified by its data directory, and a cluster's log by its metastore. */
export function ownershipOf(
  directory: DataDirectory,
  cluster: ClusterNode | undefined,
): OwnershipOptions {
  const identity = (): string => cluster?.metaStore.birth ?? directory.store
  return {
    logId: () => createHash('sha256').update(identity()).digest('hex').slice(0, 12),
    isCopy: () => directory.origin.isCopy,
    isTakingOver: directory.origin.isTakeoverPending,
    checkFence: async () => cluster?.fence?.check(),
  }
}

/** Call after opening the log and before the first append. @throws {NotOwnerError} if this broker may not append */
export async function establishOwnership(
  log: VirtualLog,
  directory: DataDirectory,
  tierTo: string,
  logger: BrokerLogger,
): Promise<void> {
  const { origin } = directory
  const specs = [...logletsOf(log.chain).map(({ spec }) => spec), ...(await log.pendingSpecs())]
  if (tierTo !== '') specs.push(tierTo)
  origin.updateRecord(specs.some(spec => backendOf(spec) !== undefined))
  if (!origin.isTakeoverPending) return
  const takeOver = async (): Promise<void> => {
    await log.takeOver()
    if (log.chain.mirror)
      await log.changeMirror(latest => latest && { ...latest, isRestored: true })
  }
  await awaitBackend(takeOver, { clock: nodeClock, logger, shouldWait: isOutage })
  origin.claim(false)
  logger.info({ epoch: log.chain.epoch ?? 0 }, 'this directory has taken over the remote storage')
}
