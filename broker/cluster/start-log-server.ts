// A node without a broker (`--roles logserver`). It stores loglet replicas and votes in the metastore. The Delos paper
// calls this a disaggregated deployment.

import type { Engines } from '../../loglets/backends.ts'
import { LogloomError } from '../../wire/errors.ts'
import { openBackends } from '../backends/open-backends.ts'
import { addedSettings, type ExportedSettings } from '../config/settings.ts'
import { openDataDirectory } from '../host/data-directory.ts'
import type { LogDirManager, LogDirSettings } from '../host/log-dir-manager.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { packageCommit, packageVersion } from '../host/package-version.ts'
import { ClusterNode } from './cluster-node.ts'
import { clusterConfigOf } from './cluster-settings.ts'
import { serveCordon } from './cordon.ts'
import {
  metaStoreKindOf,
  openDetachedMetaStore,
  rejectCopyWithMetaStore,
} from './metastore-kind.ts'
import { machinePorts } from './node-ports.ts'
import { openLogDirs } from './open-log-dirs.ts'

export interface RunningLogServer {
  /** URL of the peer listener. */
  readonly url: string
  readonly node: string
  readonly data: string
  /** Reloads the certificate now; errors are logged. */
  reloadCertificates(): void
  /** Adds and removes log directories while the server runs. Pass the same settings at the next start. */
  reloadLogDirs(settings: LogDirSettings): Promise<void>
  /** Idempotent. */
  close(): Promise<void>
}

export interface StartLogServerOptions {
  readonly settings: ExportedSettings
  readonly logger: BrokerLogger
  /** Metastore providers in addition to the built-in ones. */
  readonly engines?: Engines
  readonly onFatal: (error: Error) => void
  /** Called when the server has stopped because its node was removed from the cluster. */
  readonly onRemoved?: () => void
}

/** @throws LogloomError: INVALID_CONFIG, PORT_IN_USE, DATA_DIR_* */
export async function startLogServer({
  settings: given,
  logger,
  engines: others,
  onFatal,
  onRemoved,
}: StartLogServerOptions): Promise<RunningLogServer> {
  const settings = { ...addedSettings, ...given }
  const config = clusterConfigOf(settings)
  if (config === undefined)
    throw new LogloomError('INVALID_CONFIG', 'a log server needs a cluster: set node and peers', {
      key: 'roles',
    })
  const { clusterId, self: nodeId } = config
  const engines = openBackends({ settings, logger, custom: others })
  const directory = await openDataDirectory(settings.data, {
    membership: { clusterId, nodeId },
    onLost: onFatal,
  })
  let opened: LogDirManager | undefined
  try {
    rejectCopyWithMetaStore(directory, config)
    directory.origin.updateRecord(config.metastore !== 'paxos')
    const logDirs = await openLogDirs(settings, directory, { logger, onFatal })
    opened = logDirs
    const node = await ClusterNode.start({
      ports: machinePorts,
      config,
      metaStoreKind: metaStoreKindOf(config.metastore, engines),
      openStorage: storage => openDetachedMetaStore(storage, engines),
      disk: logDirs.dirs.data.disk,
      directory,
      logDirs: logDirs.dirs,
      version: packageVersion(),
      logger,
      onFatal,
    })
    serveCordon(node.net, logDirs)
    const url = config.peers.get(nodeId) ?? ''
    const version = packageVersion()
    logger.info({ version, commit: packageCommit(), nodeId, url }, 'the log server has started')
    const stop = async (): Promise<void> => {
      await node.close()
      await logDirs.close()
      await engines.close()
      directory.release()
      logger.info({}, 'the log server has stopped')
    }
    let closing: Promise<void> | undefined
    const close = (): Promise<void> => (closing ??= stop())
    node.membership.removed.then(close).then(onRemoved, onFatal)
    return {
      url,
      node: nodeId,
      data: directory.path,
      reloadCertificates: () => node.certificate?.reload(),
      reloadLogDirs: next => logDirs.configure(next),
      close,
    }
  } catch (error) {
    await opened?.close()
    directory.release()
    throw error
  }
}
