// A node without a broker (`--roles logserver`). It stores loglet replicas and votes in the metastore. The Delos paper
// calls this a disaggregated deployment.

import type { Engines } from '../../loglets/backends.ts'
import { declareMemoryLimit } from '../../loglets/ports/node-memory-limit.ts'
import { LogloomError } from '../../wire/errors.ts'
import { ClusterNode } from '../cluster/cluster-node.ts'
import { clusterConfigOf } from '../cluster/cluster-settings.ts'
import { serveCordon } from '../cluster/cordon.ts'
import { metaStoreKindOf, openDetachedMetaStore } from '../cluster/metastore-kind.ts'
import { machinePorts } from '../cluster/node-ports.ts'
import { openLogDirs } from '../cluster/open-log-dirs.ts'
import { openBackends } from '../core/backends/open-backends.ts'
import { type Settings } from '../core/config/settings.ts'
import { openDataDirectory } from '../core/host/data-directory.ts'
import type { LogDirSettings } from '../core/host/log-dir-manager.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { packageCommit, packageVersion } from '../core/host/package-version.ts'
import { restrictAccess } from '../core/host/restrict-access.ts'
import { startUsageMeter } from '../core/load/bottleneck/usage-meter.ts'
import { createSorter } from '../core/maintenance/sorting/create-sorter.ts'
import { describePlan, logPlan } from './plan/describe-plan.ts'
import { inspectDirectory } from './plan/inspect-directory.ts'
import { makePlan } from './plan/make-plan.ts'
import { ResourceStack } from './resource-stack.ts'
import { restoreOptionsOf } from './restore-options.ts'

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
  readonly settings: Settings
  readonly logger: BrokerLogger
  /** Metastore providers in addition to the built-in ones. */
  readonly engines?: Engines
  readonly onFatal: (error: Error) => void
  /** Called when the server has stopped because its node was removed from the cluster. */
  readonly onRemoved?: () => void
}

/** @throws LogloomError: INVALID_CONFIG, PORT_IN_USE, DATA_DIR_* */
export async function startLogServer({
  settings,
  logger,
  engines: others,
  onFatal,
  onRemoved,
}: StartLogServerOptions): Promise<RunningLogServer> {
  const config = clusterConfigOf(settings)
  if (config === undefined)
    throw new LogloomError('INVALID_CONFIG', 'a log server needs a cluster: set node and peers', {
      key: 'roles',
    })
  const { clusterId, self: nodeId } = config
  const request = { settings, config, role: 'logserver' } as const
  const start = await makePlan(request, await inspectDirectory(settings), { logger }, 'wait')
  const resources = new ResourceStack(logger)
  resources.defer(declareMemoryLimit(settings.memoryLimitBytes))
  try {
    // A log server has only one plan, and this checks the owner again under the lock.
    const directory = await openDataDirectory(settings.data, {
      membership: { clusterId, nodeId },
      onLost: onFatal,
    })
    resources.defer(() => directory.release())
    await restrictAccess(directory.path, logger)
    logPlan(describePlan(start), logger)
    const engines = resources.use(openBackends({ settings, logger, custom: others }))
    directory.origin.updateRecord(config.metastore !== 'paxos')
    const logDirs = resources.use(await openLogDirs(settings, directory, { logger, onFatal }))
    const node = await ClusterNode.start({
      ports: machinePorts,
      config,
      metaStoreKind: metaStoreKindOf(config.metastore, engines),
      openStorage: storage => openDetachedMetaStore(storage, engines),
      disk: logDirs.dirs.data.disk,
      directory,
      ...restoreOptionsOf(settings, directory.origin),
      isLogServer: true,
      logDirs: logDirs.dirs,
      version: packageVersion(),
      logger,
      onFatal,
    })
    resources.use(node)
    await node.levels.probeOldNodes()
    serveCordon(node.net, logDirs)
    startUsageMeter({ dirs: logDirs.dirs, cluster: node })
    const stopping = new AbortController()
    const sorting = createSorter({ dirs: logDirs.dirs, directory, settings, logger }).run(
      stopping.signal,
    )
    resources.defer(() => {
      stopping.abort()
      return sorting
    })
    const url = config.peers.get(nodeId) ?? ''
    const version = packageVersion()
    logger.info({ version, commit: packageCommit(), nodeId, url }, 'the log server has started')
    const stop = async (): Promise<void> => {
      await node.withdraw()
      await resources.close()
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
    await resources.closeAfterFailure()
    throw error
  }
}
