// Opens the log directories of a standalone broker or a cluster node. The chain says which of them a standalone broker
// uses, and the replicas say it for a log server.

import type { Segment } from '../../loglets/chain.ts'
import { IoMonitor } from '../../loglets/file/io-monitor.ts'
import { dirIdsOf } from '../../loglets/file/log-dirs.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { readReplicaDirs } from '../../loglets/native/replica-metadata.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import type { Settings } from '../core/config/settings.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import { LogDirManager } from '../core/host/log-dir-manager.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { ownChainOf } from './standalone-log.ts'

/** @throws as {@link LogDirManager.open} */
export function openLogDirs(
  settings: Settings,
  directory: DataDirectory,
  { logger, onFatal }: { readonly logger: BrokerLogger; readonly onFatal: (error: Error) => void },
): Promise<LogDirManager> {
  // Only for the path in its errors: the directory has no monitor yet.
  const { disk } = new IoMonitor(nodeDisk(directory.path), directory.path, nodeClock)
  const isNode = settings.node !== '' || settings.storage !== ''
  const replicaDirs = async (): Promise<readonly string[]> =>
    isNode ? [...(await readReplicaDirs(disk)).values()] : []
  return LogDirManager.open(settings, {
    directory,
    // A standalone broker that becomes a node still has the only copy of its log.
    isReplicated: isNode && directory.clusterId !== undefined,
    used: async () =>
      new Set([...(await standaloneSegments(disk)).flatMap(dirIdsOf), ...(await replicaDirs())]),
    logger,
    onFatal,
  })
}

/** The segments of the chain in the data directory; none if the log is new or belongs to a cluster. */
export async function standaloneSegments(disk: Disk): Promise<readonly Segment[]> {
  const chain = await ownChainOf(new FileMetaStore({ disk, dir: 'metastore' }))
  return chain?.segments ?? []
}
