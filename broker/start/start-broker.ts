// Assembles and starts a broker: data directory, log, state and gateway. `logloom start` calls it, and applications can
// embed it in their tests: `startBroker({ loglet: 'memory', port: 0 })` needs no directory and loads neither LMDB nor
// pino.

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import type { Engines } from '../../loglets/backends.ts'
import type { Sequencing } from '../../loglets/block/sequencing.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { retry } from '../../wire/async/backoff.ts'
import { LogloomError } from '../../wire/errors.ts'
import { type OpenBackends, openBackends } from '../backends/open-backends.ts'
import { Broker } from '../broker.ts'
import { ClusterNode, type ClusterNodeOptions, checkpointsDir } from '../cluster/cluster-node.ts'
import { type ClusterConfig, clusterConfigOf } from '../cluster/cluster-settings.ts'
import { serveCordon } from '../cluster/cordon.ts'
import { metaStoreKindOf, rejectCopyWithMetaStore } from '../cluster/metastore-kind.ts'
import { openLogDirs } from '../cluster/open-log-dirs.ts'
import { quorumLossSignal } from '../cluster/quorum-loss.ts'
import { socketUrlOf } from '../cluster/rpc/socket-url.ts'
import { findStandaloneLog } from '../cluster/standalone-log.ts'
import { claimAsCache } from '../cluster/storage-directory.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { resolveSettings, type Settings } from '../config/settings.ts'
import { routableAddress } from '../config/storage-defaults.ts'
import type { BrokerOptions } from '../engine/broker-options.ts'
import { Gateway } from '../gateway/gateway.ts'
import { checkAddress } from '../gateway/listen-on.ts'
import { BootClock } from '../host/boot-clock.ts'
import { noCluster } from '../host/cluster-file.ts'
import { type DataDirectory, openDataDirectory } from '../host/data-directory.ts'
import { diskFindings } from '../host/disk-space.ts'
import { ephemeralDisk } from '../host/ephemeral-disk.ts'
import type { LogDirManager, LogDirSettings } from '../host/log-dir-manager.ts'
import { describeLogDirs, type LogDirStatus, logDirFindings } from '../host/log-dir-status.ts'
import { LogThrottle } from '../host/log-throttle.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { makeDirectory } from '../host/make-directory.ts'
import { packageCommit, packageVersion } from '../host/package-version.ts'
import { LoadHistory } from '../load/history/load-history.ts'
import { GatewayStats } from '../load/stats.ts'
import { CanaryStats, runCanary } from '../metrics/canary.ts'
import { LogStats } from '../metrics/log-stats.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { type AdminToken, reconcileNewToken } from '../security/admin-token.ts'
import { Authenticator } from '../security/authenticator.ts'
import { checkBind } from '../security/bind.ts'
import type { Certificate } from '../security/certificate.ts'
import { openCertificate, openSecrets } from '../security/open-security.ts'
import { MemoryStore } from '../state/memory-store.ts'
import type { StateStore } from '../state/store.ts'
import { createLogObserver } from './log-observer.ts'
import { openLog } from './open-log.ts'
import { establishOwnership } from './remote-ownership.ts'
import { toLogloomError } from './startup-errors.ts'
import { applyStorageOptions } from './storage-options.ts'

export interface StartBrokerOptions extends Partial<Settings> {
  readonly logger?: BrokerLogger
  /** Custom storage backends: additional kinds of loglets and metastores. */
  readonly engines?: Engines
  /** Called when storage has failed and no write can be acknowledged any more. The default ends the process. */
  readonly onFatal?: (error: Error) => void
  /** Receives `reloadCertificates` as soon as the certificates are loaded: a node may wait long for its cluster. */
  readonly onCertificates?: (reload: () => void) => void
}

export interface RunningBroker {
  readonly url: string
  readonly port: number
  readonly pid: number
  /** Absolute path, or `memory`. */
  readonly data: string
  /** Spec of the open segment. */
  readonly loglet: string
  readonly broker: Broker
  /** Reloads the certificates now; problems are reported in the log and in `health`. */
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

const silent: BrokerLogger = { info: () => {}, warn: () => {}, error: () => {} }
/** Path of the state store in the data directory. It is created the first time the broker reaches the log. */
const storeDir = 'state/store'
/** Sealed segments of a volatile loglet are copied to a loglet of this spec. */
const durableSpec = 'file'
const stateRetryMs = 500
/** A fenced broker only has to tell its clients to reconnect. */
const fencedDrainMs = 1000

/**
 * Starts a broker and resolves once it accepts clients. With `loglet: 'memory'` and no `data`, nothing is written to
 * disk.
 * @throws LogloomError: INVALID_CONFIG, INVALID_SPEC, PORT_IN_USE, DATA_DIR_*, INSECURE_PUBLIC_BIND, LOG_LOST
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const {
    logger = silent,
    engines: custom,
    onFatal: report = throwLater,
    onCertificates = () => {},
    ...flags
  } = options
  const onFatal = (error: Error): void => report(toLogloomError(error) as Error)
  const settings = resolveSettings({ flags })
  checkBind(settings)
  const inMemory = options.data === undefined && settings.loglet.split(',')[0] === 'memory'
  if (inMemory) rejectLogDirs(settings)
  const config = clusterConfigOf(settings)
  const owner =
    config === undefined ? noCluster : { clusterId: config.clusterId, nodeId: config.self }
  const directory = inMemory
    ? undefined
    : await openDataDirectory(settings.data, {
        // A cache is not tied to a node.
        ...(config?.isDiscovered === true ? { initialOwner: owner } : { membership: owner }),
        allowStandalone: config !== undefined,
        onLost: onFatal,
      })
  const cleanups: (() => Promise<void>)[] = []
  try {
    const backends = openBackends({ settings, logger, custom, directory })
    cleanups.push(() => backends.close())
    const callbacks = { logger, onFatal, onCertificates }
    return await start(settings, config, directory, backends, callbacks, cleanups)
  } catch (error) {
    // Release the data directory last, because another process may lock it immediately.
    for (const close of cleanups.reverse()) await close().catch(() => {})
    directory?.release()
    throw toLogloomError(error)
  }
}

type Callbacks = Required<Pick<StartBrokerOptions, 'logger' | 'onFatal' | 'onCertificates'>>

async function start(
  settings: Settings,
  config: ClusterConfig | undefined,
  directory: DataDirectory | undefined,
  backends: OpenBackends,
  { logger, onFatal, onCertificates }: Callbacks,
  /** Cleanup functions to run if startup fails. */
  cleanups: (() => Promise<void>)[],
): Promise<RunningBroker> {
  const version = packageVersion()
  const logStats = new LogStats()
  const gatewayStats = new GatewayStats(settings.metricsTopicsMax)
  const observer = createLogObserver(logStats, gatewayStats)
  const certificate = openCertificate(settings, logger)
  cleanups.push(async () => certificate?.close())
  const isNew = directory !== undefined && !existsSync(`${directory.path}/${storeDir}`)
  const secrets = openSecrets({
    settings,
    cluster: config,
    directory: directory?.path,
    isJoining: isNew && config?.join === true,
    logger,
  })
  // The admin token, if all nodes are expected to share it.
  const sharedToken = config && settings.adminTokenFile !== '' ? secrets.adminToken : undefined
  if (config?.isDiscovered === true && directory !== undefined) await claimAsCache(directory)
  const logDirs = directory && (await openLogDirs(settings, directory, { logger, onFatal }))
  cleanups.push(async () => logDirs?.close())
  const logDirStatus = (): readonly LogDirStatus[] => (logDirs ? describeLogDirs(logDirs.dirs) : [])
  // Check the port first; otherwise the node would join the cluster, fail and leave on every restart.
  if (config !== undefined) await checkAddress(settings.port, settings.host)
  const cluster =
    config &&
    (await joinCluster(config, directory, logDirs, backends, {
      adminToken: sharedToken,
      version,
      logger,
      onFatal,
      onSync: report => observer.synced('native', report.ms),
      onReplicated: ms => observer.replicated('native', ms),
    }))
  if (cluster !== undefined) cleanups.push(() => cluster.close())
  const fence = cluster?.fence
  backends.setFence(fence)
  if (cluster !== undefined && logDirs !== undefined) serveCordon(cluster.net, logDirs)
  const certificates = (): readonly Certificate[] =>
    [certificate, cluster?.certificate].filter(cert => cert !== undefined)
  const reloadCertificates = (): void => {
    for (const cert of certificates()) cert.reload()
  }
  onCertificates(reloadCertificates)
  const nodeId = cluster?.self ?? directory?.nodeId ?? 'memory'
  const disk = directory === undefined ? ephemeralDisk() : nodeDisk(directory.path)
  const { log, probe, cordon, monitor } = await openLog({
    settings,
    directory,
    logDirs,
    disk,
    cluster,
    backendLoglets: backends.createLogletProviders(
      cluster === undefined ? undefined : sequencingIn(cluster),
    ),
    observer,
    logger,
    onFatal,
  })
  cleanups.push(() => log.close())
  const usage = { isStandalone: cluster === undefined, tierTo: settings.tierTo }
  if (directory !== undefined) await establishOwnership(log, directory, usage, logger)
  // A node that has run before keeps a token that it had to regenerate.
  if (sharedToken?.created === true)
    reconcileNewToken(sharedToken, isNew ? nodesWithOtherToken(cluster, sharedToken) : [], logger)
  const store = directory === undefined ? new MemoryStore() : await openStore(directory)
  cleanups.push(() => store.close())
  const bootClock = directory === undefined ? undefined : new BootClock(directory.path, disk)
  const expectedTime = bootClock?.time
  const options: BrokerOptions = {
    disk,
    clock: nodeClock,
    ...(expectedTime === undefined ? {} : { expectedTime }),
    doubtMs: bootClock?.untrustedMs ?? 0,
    random: nodeRandom,
    defer: fn => setImmediate(fn),
    log,
    store,
    checkpointsDir,
    ...(cluster === undefined
      ? {}
      : {
          checkpoints: cluster.checkpoints,
          replayStart: cluster.replayStart,
          members: () => cluster.memberLevels(),
          isGone: node => cluster.isGone(node),
          ...(fence && { fence }),
        }),
    ...(directory === undefined ? {} : { onLevel: directory.raiseLevel }),
    nodeId,
    settings: {
      ...settings,
      shared: cluster !== undefined,
      // A standalone broker copies sealed volatile segments to its disk.
      ...(directory === undefined || cluster !== undefined ? {} : { durableSpec }),
    },
    observe: {
      appended: (spec, bytes, records, ms) => logStats.appended(spec, bytes, records, ms),
      produced: (stage, ms, commands) => gatewayStats.stage(stage, ms / 1000, commands),
    },
    // In a cluster, a full disk on this node does not mean a full log.
    ...(logDirs === undefined || cluster !== undefined
      ? {}
      : { freeBytes: () => logDirs.dirs.targets()[0]?.space?.free }),
    prove: probe,
    findings: () => [
      ...backends.findings(),
      ...(cluster?.findings() ?? logDirFindings(logDirStatus())),
      ...(directory === undefined ? [] : diskFindings(directory.path)),
      ...(certificate?.findings(Date.now()) ?? []),
    ],
    // The fence is reported below, once the clients have been notified.
    onFatal: error => (fence?.signal.aborted === true ? undefined : onFatal(error)),
    logger,
  }
  const broker = await (cluster === undefined ? Broker.open(options) : openNode(options, logger))
  // Without this record, the next start is treated like a start after a reboot.
  await bootClock?.save(broker.time, broker.doubtMs).catch(() => {})
  // The broker closes its own log and store.
  cleanups.splice(-2, 2, () => broker.close())
  await cluster?.finishImport(broker)
  void cluster?.endDeadSessions(broker)
  if (config?.isDiscovered === true) await applyStorageOptions(broker, settings.storage, logger)
  const authenticator = new Authenticator({
    ...secrets,
    settings,
    keys: broker.security,
    catchUp: () => broker.sync(),
    logger,
  })
  let metrics: Metrics | undefined
  const canary = new CanaryStats()
  const gateway = new Gateway({
    broker,
    settings,
    version,
    serverId: `${nodeId}-${randomBytes(4).toString('hex')}`,
    logger,
    stats: gatewayStats,
    authenticator,
    cordon,
    logDirs: logDirStatus,
    openKafka: async context => {
      const { KafkaAdapter } = await import('../kafka/adapter.ts')
      return new KafkaAdapter(context)
    },
    ...(certificate === undefined ? {} : { certificate }),
    ...(cluster === undefined ? {} : { nodes: () => cluster.nodes(), cluster }),
    // A single broker lets clients keep the address that they connected to.
    brokers: () => (config?.listen === undefined ? [] : (cluster?.brokers() ?? [])),
    metrics: async names => {
      // Loaded at the first scrape, so that a broker without monitoring starts faster.
      const { createMetrics } = await import('../metrics/metrics.ts')
      metrics ??= createMetrics({
        version,
        commit: packageCommit(),
        nodeId,
        role: cluster === undefined ? 'broker' : [...settings.roles].sort().join(','),
        perPartition: settings.metricsPerPartition,
        ...(settings.canaryIntervalMs === 0 ? {} : { canary }),
        ...(cluster === undefined ? {} : { replicas: () => cluster.replicaCounts() }),
        broker: () => broker,
        gateway: gatewayStats,
        log: logStats,
        logDirs: logDirStatus,
        logServers: () => cluster?.members().filter(member => member.broker === false) ?? [],
        authFailures: authenticator.failures,
        silences: () => backends.unresponsiveTimes(),
        s3: backends.s3Stats,
        droppedLogLines: () => logger.dropped ?? 0,
        certificates,
        ...(directory === undefined ? {} : { dataPath: directory.path }),
      })
      return metrics.render(names)
    },
  })
  const port = await gateway.listen()
  const stopping = new AbortController()
  const history = new LoadHistory(gatewayStats.meter, { chain: log.chain, cluster })
  gatewayStats.history = history
  log.onChain(chain => history.onChain(chain))
  void history.run(stopping.signal)
  const { canaryIntervalMs: intervalMs } = settings
  if (intervalMs > 0)
    void runCanary({ broker, clock: nodeClock, nodeId, intervalMs, stats: canary }, stopping.signal)
  const monitoring = monitor?.(stopping.signal)
  let closing: Promise<void> | undefined
  const close = (): Promise<void> => {
    closing ??= (async () => {
      stopping.abort()
      logger.info({ connections: gatewayStats.connections }, 'the broker is stopping')
      await gateway.drain(fence?.signal.aborted === true ? fencedDrainMs : settings.drainMs)
      cluster?.release()
      const closed = new AbortController()
      // All clients have their responses. Only internal writes remain, so stop waiting for them if the quorum is lost.
      const hopeless =
        cluster && quorumLossSignal(() => cluster.canWrite(), nodeClock, closed.signal)
      await broker.close({ drainMs: settings.drainMs, ...(hopeless && { hopeless }) })
      closed.abort()
      await monitoring
      await cluster?.close()
      await logDirs?.close()
      await backends.close()
      certificate?.close()
      directory?.release()
      logger.info({}, 'the broker has stopped')
    })()
    return closing
  }
  const stopFenced = (): void => {
    if (closing === undefined) void close().finally(() => onFatal(fence?.signal.reason as Error))
  }
  if (fence?.signal.aborted === true) stopFenced()
  fence?.signal.addEventListener('abort', stopFenced)
  const urlOn = (host: string): string => socketUrlOf(host, port, certificate !== undefined)
  const url = urlOn(settings.host)
  const routableUrl = config?.isDiscovered === true ? urlOn(routableAddress(settings.host)) : url
  cluster?.announce(settings.advertisedUrl || routableUrl)
  cluster?.onMembers(() => gateway.announceBrokers())
  const data = directory?.path ?? 'memory'
  const { loglet } = broker.health()
  const node = { version, commit: packageCommit(), nodeVersion: process.version, nodeId }
  logger.info({ ...node, url, data, loglet }, 'the broker has started')
  return {
    url,
    port,
    pid: process.pid,
    data,
    loglet,
    broker,
    reloadCertificates,
    reloadLogDirs: async next =>
      logDirs === undefined ? rejectLogDirs(next) : logDirs.configure(next),
    close,
    [Symbol.asyncDispose]: close,
  }
}

/** For a broker that keeps nothing on disk. @throws INVALID_CONFIG */
function rejectLogDirs({ logDirs }: LogDirSettings): void {
  if (logDirs.length > 0)
    throw invalidConfig(
      'logDirs needs a data directory',
      'logDirs',
      'pass --data, or remove logDirs',
    )
}

/** The brokers that can act as sequencer on a backend where concurrent writers conflict. */
function sequencingIn(cluster: ClusterNode): Sequencing {
  const [self] = cluster.members()
  return {
    net: cluster.net,
    self: cluster.self,
    incarnation: self?.incarnation ?? '',
    members: () => cluster.members().filter(({ broker }) => broker),
  }
}

/** The nodes that already had a different token. Nodes that share a directory all have the newly generated one. */
function nodesWithOtherToken(
  cluster: ClusterNode | undefined,
  { id }: AdminToken,
): readonly string[] {
  const members = cluster?.members() ?? []
  return members
    .filter(({ adminToken = id, madeToken }) => adminToken !== id && madeToken !== true)
    .map(({ node }) => node)
}

async function joinCluster(
  config: ClusterConfig,
  directory: DataDirectory | undefined,
  manager: LogDirManager | undefined,
  backends: OpenBackends,
  options: Omit<
    ClusterNodeOptions,
    'config' | 'directory' | 'logDirs' | 'disk' | 'metaStoreKind' | 'standaloneLog'
  >,
): Promise<ClusterNode> {
  if (directory === undefined || manager === undefined)
    throw new LogloomError('INVALID_CONFIG', 'a cluster node needs a data directory', {
      key: 'data',
    })
  rejectCopyWithMetaStore(directory, config)
  const disk = nodeDisk(directory.path)
  const metaStoreKind = metaStoreKindOf(config.metastore, backends)
  const standaloneLog = config.isDiscovered
    ? undefined
    : await findStandaloneLog(directory, disk, config)
  return ClusterNode.start({
    ...options,
    config,
    directory,
    logDirs: manager.dirs,
    disk,
    metaStoreKind,
    standaloneLog,
  })
}

/** A node that was down during a trim must copy the state from another node, so it waits until one is up. */
function openNode(options: BrokerOptions, logger: BrokerLogger): Promise<Broker> {
  const logThrottle = new LogThrottle(nodeClock)
  return retry(() => Broker.open(options), {
    backoff: { baseMs: stateRetryMs, maxMs: stateRetryMs },
    sleep: ms => nodeClock.sleep(ms),
    shouldRetry: error => {
      if (!(error instanceof LogloomError) || error.code !== 'STATE_BEHIND') return false
      const fields = { code: error.code, error: error.message }
      if (logThrottle.isDue) logger.warn(fields, 'waiting for a node with a recent checkpoint')
      return true
    },
  })
}

async function openStore(directory: DataDirectory): Promise<StateStore> {
  const { openLmdbStore } = await import('../state/lmdb-store.ts')
  return openLmdbStore(makeDirectory(`${directory.path}/${storeDir}`))
}

function throwLater(error: Error): void {
  setImmediate(() => {
    throw error
  })
}
