// The last part of a start: the broker listens, runs its background work, and arranges its shutdown.

import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { Broker } from '../broker.ts'
import { findLogDirLosses } from '../cluster/decommission/log-dir-losses.ts'
import { socketUrlOf } from '../cluster/rpc/socket-url.ts'
import { routableAddress } from '../core/config/storage-defaults.ts'
import type { LogDirSettings } from '../core/host/log-dir-manager.ts'
import { packageCommit, packageVersion } from '../core/host/package-version.ts'
import { BottleneckMonitor } from '../core/load/bottleneck/monitor.ts'
import { startUsageMeter } from '../core/load/bottleneck/usage-meter.ts'
import { LoadHistory } from '../core/load/history/load-history.ts'
import { Gateway } from '../gateway/gateway.ts'
import { runCanary } from '../metrics/canary.ts'
import type { Core } from './open-core.ts'
import type { GatewayParts } from './open-gateway.ts'
import { requireNoDiskSettings } from './plan/directory-rules.ts'
import type { ResourceStack } from './resource-stack.ts'
import { stopBroker } from './stop-broker.ts'
import { storeNodeIds } from './store-node-ids.ts'
import { switchStoreOf } from './switch-store.ts'

export interface RunningBroker {
  readonly url: string
  readonly port: number
  /** Set if the broker serves ZooKeeper clients. */
  readonly zookeeperPort?: number
  readonly pid: number
  /** Absolute path, or `memory`. */
  readonly data: string
  /** Spec of the open segment. */
  readonly loglet: string
  readonly broker: Broker
  /** Reloads the certificates now, a node's after a trial handshake. The log and `health` report problems. */
  reloadCertificates(): void
  /**
   * Adds and removes log directories while the broker runs. Pass the same settings at the next start.
   * @throws LogloomError: INVALID_CONFIG, DATA_DIR_*, LOG_LOST, UNSUPPORTED_VERSION
   */
  reloadLogDirs(settings: LogDirSettings): Promise<void>
  /** Drains and stops. Idempotent. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface RunOptions
  extends Pick<
    GatewayParts,
    'settings' | 'config' | 'directory' | 'certificate' | 'canary' | 'logger'
  > {
  readonly resources: ResourceStack
  readonly reloadCertificates: () => void
  readonly onFatal: (error: Error) => void
  readonly onRemoved: () => void
}

/** @throws PORT_IN_USE, INVALID_CONFIG */
export async function runBroker(
  core: Core,
  gateway: Gateway,
  options: RunOptions,
): Promise<RunningBroker> {
  const { broker, cluster, nodeId, logDirs } = core
  const { settings, directory, certificate, resources, reloadCertificates, logger } = options
  const port = await gateway.listen()
  const stopping = new AbortController()
  const monitoring = runBackgroundWork(core, options, stopping.signal)
  resources.defer(async () => {
    stopping.abort()
    await stopBroker({ broker, gateway, cluster }, settings.drainMs)
    await monitoring
  })
  const close = arrangeShutdown(core, options)
  const urlOn = (host: string): string => socketUrlOf(host, port, certificate !== undefined)
  const url = urlOn(settings.host)
  const routableUrl = settings.storage === '' ? url : urlOn(routableAddress(settings.host))
  cluster?.announce(settings.advertisedUrl || routableUrl, broker, gateway)
  const data = directory?.path ?? 'memory'
  const { loglet } = broker.health()
  const node = {
    version: packageVersion(),
    commit: packageCommit(),
    nodeVersion: process.version,
    nodeId,
  }
  logger.info({ ...node, url, ...gateway.ports, data, loglet }, 'the broker has started')
  return {
    url,
    port,
    ...gateway.ports,
    pid: process.pid,
    data,
    loglet,
    broker,
    reloadCertificates,
    reloadLogDirs: async next =>
      logDirs === undefined
        ? requireNoDiskSettings({ logDirs: next.logDirs })
        : logDirs.configure(
            next,
            cluster && (ids => findLogDirLosses(cluster, logDirs.dirs.data.disk, ids)),
          ),
    close,
    [Symbol.asyncDispose]: close,
  }
}

/** Resolves once the work that uses the log directories has ended. */
async function runBackgroundWork(
  core: Core,
  { settings, config, canary, logger }: RunOptions,
  signal: AbortSignal,
): Promise<void> {
  const { broker, log, cluster, nodeId, gatewayStats } = core
  const monitor = new BottleneckMonitor({
    self: nodeId,
    log,
    report: startUsageMeter({ dirs: core.logDirs?.dirs, stats: gatewayStats, cluster }),
    cluster: cluster && { polls: cluster.polls, others: () => cluster.roster.runningPeers() },
  })
  const history = new LoadHistory(
    gatewayStats.meter,
    { chain: log.chain, store: switchStoreOf(broker, logger), cluster, monitor },
    broker.clock,
  )
  gatewayStats.history = history
  log.onChain(chain => history.onChain(chain))
  void history.run(signal)
  if (config?.listen !== undefined) void storeNodeIds(core, logger, signal)
  const { canaryIntervalMs: intervalMs } = settings
  if (intervalMs > 0 && !settings.readOnly) {
    void runCanary({ broker, logger, clock: nodeClock, nodeId, intervalMs, stats: canary }, signal)
  }
  await Promise.all([core.monitor?.(signal), core.sorter?.run(signal)])
}

/** Returns the function that stops the broker. A node also stops when it is removed or fenced. */
function arrangeShutdown(
  { cluster, gatewayStats }: Core,
  { resources, logger, onFatal, onRemoved }: RunOptions,
): () => Promise<void> {
  const fence = cluster?.fence
  const stop = async (): Promise<void> => {
    logger.info({ connections: gatewayStats.connections }, 'the broker is stopping')
    await resources.close()
    logger.info({}, 'the broker has stopped')
  }
  let closing: Promise<void> | undefined
  const close = (): Promise<void> => (closing ??= stop())
  cluster?.membership.removed.then(close).then(onRemoved, onFatal)
  const stopFenced = (): void => {
    if (closing === undefined) void close().finally(() => onFatal(fence?.signal.reason as Error))
  }
  if (fence?.signal.aborted === true) stopFenced()
  fence?.signal.addEventListener('abort', stopFenced)
  return close
}
