// The replicas on a cluster node: the directories that hold them, and the log server that serves them.

import type { SyncReport } from '../../loglets/file/appender.ts'
import { type LogDir, logletsRoot } from '../../loglets/file/log-dir.ts'
import type { LogDirs } from '../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../loglets/file/log-dirs-provider.ts'
import { LogServer } from '../../loglets/native/log-server.ts'
import { ReplicaDirs } from '../../loglets/native/replica-dirs.ts'
import type { ReplicaStoreOptions } from '../../loglets/native/replica-store.ts'
import type { Sequencers } from '../../loglets/native/sequencers.ts'
import type { Net } from '../../loglets/ports/net.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import { openSegmentFiles } from '../core/host/file-limit.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import type { NodePorts } from './node-ports.ts'

export interface ReplicaDirsOptions {
  readonly ports: NodePorts
  readonly disk: Disk
  /** Where the log server keeps its replicas. */
  readonly logDirs: LogDirs
  readonly onFatal: (error: Error) => void
  readonly onSync?: (report: SyncReport, dir: LogDir) => void
}

export interface NodeLogServerOptions {
  readonly ports: NodePorts
  readonly net: Net
  readonly disk: Disk
  readonly directory: Pick<DataDirectory, 'store'>
  readonly standingOf: ReplicaStoreOptions['standingOf']
  readonly caches?: ReplicaStoreOptions['caches']
  readonly dirs: ReplicaDirs
  readonly incarnation: string
  readonly sequencers: () => Sequencers
  readonly logger: BrokerLogger
}

/** Also creates the node's folders in the data directory. */
export async function openReplicaDirs(options: ReplicaDirsOptions): Promise<ReplicaDirs> {
  const { disk, logDirs, onFatal, onSync, ports } = options
  for (const dir of [logletsRoot, 'metastore']) await disk.mkdir(dir)
  await disk.syncDir('.')
  return ReplicaDirs.open(
    new LogDirsProvider({
      dirs: logDirs,
      clock: ports.clock,
      boot: ports.bootId(),
      openFiles: openSegmentFiles(),
      onFatal,
      observe: (report, dir) => onSync?.(report, dir),
    }),
  )
}

/** A log server that logs its disk problems. */
export function createLogServer(options: NodeLogServerOptions): LogServer {
  const { net, disk, directory, dirs, logger, ports } = options
  const node = net.self
  return new LogServer({
    net,
    disk,
    clock: ports.clock,
    store: directory.store,
    standingOf: options.standingOf,
    caches: options.caches,
    root: logletsRoot,
    files: dirs.dataFiles,
    dirs,
    incarnation: options.incarnation,
    onSeal: id => options.sequencers().find(id)?.onSealed(),
    onRemove: id => options.sequencers().release(id),
    onFirstIndex: index => options.sequencers().releaseBefore(index),
    onScrubError: (loglet, { message }) =>
      logger.warn({ node, loglet, error: message }, 'a replica could not be checked; retrying'),
    onCompactionError: ({ code, message }: NodeJS.ErrnoException) =>
      logger.warn(
        { node, code, error: message },
        'the cleanup of removed replicas failed: check the data disk; retrying',
      ),
    onFull: isFull => {
      if (isFull)
        logger.error(
          { node },
          'the disk is full: this node stores no replicas of new records; free up space on its disks',
        )
      else logger.info({ node }, 'disk space is available: this node stores replicas again')
    },
    onCorrupt: loglet =>
      logger.error(
        { node, loglet },
        'a replica has a corrupt entry: reads use the other replicas; check the disk',
      ),
  })
}
