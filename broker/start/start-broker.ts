// Assembles and starts a broker: data directory, log, state and gateway. `logloom start` calls it, and applications can
// embed it in their tests: `startBroker({ loglet: 'memory', port: 0 })` needs no directory and loads neither LMDB nor
// pino.

import { randomBytes } from 'node:crypto'
import type { Engines } from '../../loglets/backends.ts'
import { isStoreFull, releaseBallast } from '../../loglets/block/ballast.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { applications as registered } from '../applications/index.ts'
import { resolveSettings } from '../applications/settings.ts'
import { LogletModules } from '../backends/loglet-modules.ts'
import { type OpenBackends, openBackends } from '../backends/open-backends.ts'
import { Broker } from '../broker.ts'
import { type ClusterConfig, clusterConfigOf } from '../cluster/cluster-settings.ts'
import { findLogDirLosses } from '../cluster/decommission/log-dir-losses.ts'
import { NodeNameTakenError } from '../cluster/discovery.ts'
import { socketUrlOf } from '../cluster/rpc/socket-url.ts'
import { invalidConfig } from '../config/setting-value.ts'
import type { Settings } from '../config/settings.ts'
import { routableAddress } from '../config/storage-defaults.ts'
import type { Application } from '../gateway/application.ts'
import { Gateway } from '../gateway/gateway.ts'
import { reservePorts } from '../gateway/listen-on.ts'
import { type Membership, noCluster, readOnlyOwner } from '../host/cluster-file.ts'
import { type DataDirectory, openDataDirectory } from '../host/data-directory.ts'
import type { LogDirSettings } from '../host/log-dir-manager.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { packageCommit, packageVersion } from '../host/package-version.ts'
import { LoadHistory } from '../load/history/load-history.ts'
import { CanaryStats, runCanary } from '../metrics/canary.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { Authenticator } from '../security/authenticator.ts'
import { checkBind } from '../security/bind.ts'
import type { Certificate } from '../security/certificate.ts'
import { openCertificate, openSecrets } from '../security/open-security.ts'
import { leaveStorage } from './leave-storage.ts'
import { prepareStorage } from './move-to-storage.ts'
import { withoutOldLog } from './old-deployment.ts'
import { hasState, openCore } from './open-core.ts'
import { resetReadOnlyDirectory } from './read-only-log.ts'
import { startWithRestarts } from './restart.ts'
import { retryReadErrors, toLogloomError } from './startup-errors.ts'
import { stopBroker } from './stop-broker.ts'
import { storeNodeIds } from './store-node-ids.ts'
import { warnOfUnknownOptions } from './unknown-options.ts'

export interface StartBrokerOptions extends Partial<Settings> {
  readonly logger?: BrokerLogger
  /** Custom storage backends: additional kinds of loglets and metastores. */
  readonly engines?: Engines
  /** Called when storage has failed and no write can be acknowledged any more. The default ends the process. */
  readonly onFatal?: (error: Error) => void
  /** Called when the broker has stopped because its node was removed from the cluster. */
  readonly onRemoved?: () => void
  /** Receives `reloadCertificates` as soon as the certificates are loaded: a node may wait long for its cluster. */
  readonly onCertificates?: (reload: () => void) => void
  /**
   * Starts a new log's topic ids at a random number, as `logloom start` does, so that older SDKs and HTTP clients can
   * tell its topics from those of an earlier log. By default they start at 1, which tests may rely on.
   */
  readonly randomTopicIds?: boolean
}

const otherOptions: Record<Exclude<keyof StartBrokerOptions, keyof Settings>, true> = {
  logger: true,
  engines: true,
  onFatal: true,
  onRemoved: true,
  onCertificates: true,
  randomTopicIds: true,
}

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

const silent: BrokerLogger = { info: () => {}, warn: () => {}, error: () => {} }

/**
 * Starts a broker and resolves once it accepts clients. With `loglet: 'memory'` and no `data`, nothing is written to
 * disk. An unknown option causes a process warning.
 * @throws LogloomError: INVALID_CONFIG, INVALID_SPEC, PORT_IN_USE, DATA_DIR_*, INSECURE_PUBLIC_BIND, LOG_LOST,
 *   SQL_UNAVAILABLE
 */
export function startBroker(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  return startBrokerWith(registered, options)
}

/** Like {@link startBroker}, for tests that add an application. */
export function startBrokerWith(
  applications: readonly Application[],
  options: StartBrokerOptions,
): Promise<RunningBroker> {
  // Bun replaces the package ws with its own, which lacks the socket that the gateway needs.
  const { bun } = process.versions
  if (bun !== undefined) {
    const hint = 'run the broker with Node 20.19 or newer; the SDK, logloom/client, works in Bun'
    return Promise.reject(
      invalidConfig(`the broker cannot run in Bun ${bun}: it needs Node`, 'runtime', hint),
    )
  }
  warnOfUnknownOptions(options, Object.keys(otherOptions))
  const lastRun: LastRun = {}
  return startWithRestarts(
    (changed, onFatal) =>
      retryReadErrors(
        () => startOnce({ ...options, ...changed, onFatal }, applications, lastRun),
        options.logger ?? silent,
      ),
    options.onFatal ?? throwLater,
    options.logger ?? silent,
  )
}

/** What a restart within the process knows about the run before it. */
interface LastRun {
  incarnation?: string
  /** Replaces the default node name, which another host uses. */
  node?: string
}

async function startOnce(
  options: StartBrokerOptions & Pick<Callbacks, 'onFatal'>,
  applications: readonly Application[],
  lastRun: LastRun,
): Promise<RunningBroker> {
  const {
    logger = silent,
    engines,
    onFatal: report,
    onCertificates = () => {},
    onRemoved = () => {},
    randomTopicIds = false,
    ...flags
  } = options
  const onFatal = (error: Error): void => report(toLogloomError(error) as Error)
  const given = resolveSettings({ flags: lastRun.node ? { ...flags, node: lastRun.node } : flags })
  const settings = given.storage === '' ? given : withoutOldLog(given)
  checkBind(settings)
  for (const application of applications) application.checkSettings?.(settings)
  const inMemory = options.data === undefined && settings.loglet.split(',')[0] === 'memory'
  if (inMemory) rejectLogDirs(settings)
  const config = clusterConfigOf(settings)
  const owner = ownerOf(settings, config)
  const modules = new LogletModules(logger)
  let directory: DataDirectory | undefined
  const cleanups: (() => Promise<void>)[] = [() => modules.close()]
  let hasFreedSpace = false
  try {
    await modules.load(settings.logletModules, engines?.loglets)
    for (const spec of [settings.loglet, settings.tierTo]) modules.rejectSecrets(spec)
    const custom = {
      registers: engines?.registers ?? [],
      loglets: [...(engines?.loglets ?? []), ...modules.providers],
    }
    directory = inMemory
      ? undefined
      : await openDataDirectory(settings.data, {
          // A cache is not tied to a node.
          ...(config?.isDiscovered === true ? { initialOwner: owner } : { membership: owner }),
          allowStandalone: config !== undefined,
          onLost: onFatal,
        })
    const moduleMonitors = modules.monitors
    const backends = openBackends({ settings, logger, custom, directory, moduleMonitors })
    cleanups.push(() => backends.close())
    const prepare = async (): Promise<void> => {
      if (directory === undefined) return
      const options = { settings: given, directory, custom, logger, onFatal }
      if (settings.readOnly) await resetReadOnlyDirectory(directory)
      else if (settings.storage !== '') await prepareStorage(options)
      else if (settings.fromStorage !== '') await leaveStorage(options)
    }
    const callbacks = {
      onRemoved,
      logger,
      onFatal,
      onCertificates,
      prepare,
      applications,
      lastRun,
      randomTopicIds,
    }
    return await start(settings, config, directory, backends, modules, callbacks, cleanups).catch(
      async (error: unknown) => {
        const bucket =
          isStoreFull(error) && backends.quotaStore(settings.storage || settings.loglet)
        if (bucket) hasFreedSpace = (await releaseBallast(bucket)) > 0
        throw error
      },
    )
  } catch (error) {
    // Release the data directory last, because another process may lock it immediately.
    for (const close of cleanups.reverse()) await close().catch(() => {})
    directory?.release()
    if (hasFreedSpace) return startOnce(options, applications, lastRun)
    if (!(error instanceof NodeNameTakenError)) throw toLogloomError(error)
    logger.warn({ node: error.uniqueName }, error.message)
    lastRun.node = error.uniqueName
    delete lastRun.incarnation
    return startOnce(options, applications, lastRun)
  }
}

function ownerOf({ storage, readOnly }: Settings, config: ClusterConfig | undefined): Membership {
  if (config === undefined) return noCluster
  if (readOnly) return readOnlyOwner
  return { clusterId: config.clusterId, nodeId: config.self, storage: storage || undefined }
}

interface Callbacks
  extends Required<
    Pick<
      StartBrokerOptions,
      'logger' | 'onFatal' | 'onRemoved' | 'onCertificates' | 'randomTopicIds'
    >
  > {
  /** Prepares the data directory and the bucket, once the secrets and certificates are known to be valid. */
  readonly prepare: () => Promise<void>
  readonly applications: readonly Application[]
  readonly lastRun: LastRun
}

async function start(
  settings: Settings,
  config: ClusterConfig | undefined,
  directory: DataDirectory | undefined,
  backends: OpenBackends,
  modules: LogletModules,
  {
    logger,
    onFatal,
    onRemoved,
    onCertificates,
    prepare,
    applications,
    lastRun,
    randomTopicIds,
  }: Callbacks,
  /** Cleanup functions to run if startup fails. */
  cleanups: (() => Promise<void>)[],
): Promise<RunningBroker> {
  const certificate = openCertificate(settings, logger)
  cleanups.push(async () => certificate?.close())
  const secrets = openSecrets({
    settings,
    cluster: config,
    directory: directory?.path,
    isJoining: directory !== undefined && !hasState(directory) && config?.join === true,
    logger,
  })
  // The admin token, if all nodes are expected to share it.
  const sharedToken = config && settings.adminTokenFile !== '' ? secrets.adminToken : undefined
  let peerCertificate: Certificate | undefined
  const certificates = (): readonly Certificate[] =>
    [certificate, peerCertificate].filter(cert => cert !== undefined)
  const reloadCertificates = (): void => {
    for (const cert of certificates()) cert.reload()
  }
  onCertificates(reloadCertificates)
  // A start that cannot listen must not fence a running broker, move a log or join a cluster.
  const releasePorts = await reservePorts(
    settings,
    applications.flatMap(({ ports = [] }) => ports),
  )
  cleanups.push(releasePorts)
  if (config === undefined) await releasePorts()
  await prepare()
  let services: Gateway['services'] | undefined
  const core = await openCore(
    {
      settings,
      randomTopicIds,
      config: settings.readOnly ? undefined : config,
      directory,
      backends,
      modules,
      applications,
      sharedToken,
      previousIncarnation: lastRun.incarnation,
      findings: () => [
        ...(certificate?.findings(Date.now()) ?? []),
        ...(services?.findings() ?? []),
      ],
      onCluster: async node => {
        peerCertificate = node.certificate
        lastRun.incarnation = node.incarnation
        // Such a node fences nothing, and TCP probes must fail while it waits for a quorum.
        if (config?.isDiscovered !== true) await releasePorts()
      },
      logger,
      onFatal,
    },
    cleanups,
  )
  const { broker, log, cluster, nodeId, logDirs, logDirStatus, cordon, monitor } = core
  const { logStats, gatewayStats } = core
  const fence = cluster?.fence
  const version = packageVersion()
  const authenticator = new Authenticator({
    ...secrets,
    settings,
    keys: broker.security,
    catchUp: () => broker.sync(),
    logger,
    clock: broker.clock,
    random: broker.random,
  })
  let metrics: Metrics | undefined
  const canary = new CanaryStats()
  const gateway = new Gateway({
    broker,
    applications,
    settings,
    version,
    serverId: `${nodeId}-${randomBytes(4).toString('hex')}`,
    logger,
    stats: gatewayStats,
    authenticator,
    cordon,
    directory: directory && { path: directory.path, copyId: directory.origin.copyId },
    logDirs: logDirStatus,
    kafkaClusterId: log.chain.kafkaClusterId ?? config?.clusterId,
    storageCopyId: log.chain.copyId,
    kafkaNodeIds: () => log.chain.kafkaNodeIds,
    openKafka: async context => {
      const { KafkaAdapter } = await import('../kafka/adapter.ts')
      return new KafkaAdapter(context)
    },
    ...(certificate === undefined ? {} : { certificate }),
    ...(cluster === undefined ? {} : { nodes: () => cluster.membership.nodes(), cluster }),
    // A single broker lets clients keep the address that they connected to.
    brokers: () => (config?.listen === undefined ? [] : (cluster?.brokers.live() ?? [])),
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
        ...(cluster === undefined ? {} : { replication: cluster.replication }),
        broker,
        gateway: gatewayStats,
        applications: registry => services?.metrics(registry),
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
  services = gateway.services
  await releasePorts()
  const port = await gateway.listen()
  const stopping = new AbortController()
  const history = new LoadHistory(gatewayStats.meter, { chain: log.chain, cluster }, broker.clock)
  gatewayStats.history = history
  log.onChain(chain => history.onChain(chain))
  void history.run(stopping.signal)
  if (config?.listen !== undefined) void storeNodeIds(core, logger, stopping.signal)
  const { canaryIntervalMs: intervalMs } = settings
  if (intervalMs > 0 && !settings.readOnly) {
    void runCanary(
      { broker, logger, clock: nodeClock, nodeId, intervalMs, stats: canary },
      stopping.signal,
    )
  }
  const monitoring = monitor?.(stopping.signal)
  let closing: Promise<void> | undefined
  const close = (): Promise<void> => {
    closing ??= (async () => {
      stopping.abort()
      logger.info({ connections: gatewayStats.connections }, 'the broker is stopping')
      await stopBroker({ broker, gateway, cluster }, settings.drainMs)
      await monitoring
      await cluster?.close()
      await logDirs?.close()
      await backends.close()
      await modules.close()
      certificate?.close()
      directory?.release()
      logger.info({}, 'the broker has stopped')
    })()
    return closing
  }
  cluster?.membership.removed.then(close).then(onRemoved, onFatal)
  const stopFenced = (): void => {
    if (closing === undefined) void close().finally(() => onFatal(fence?.signal.reason as Error))
  }
  if (fence?.signal.aborted === true) stopFenced()
  fence?.signal.addEventListener('abort', stopFenced)
  const urlOn = (host: string): string => socketUrlOf(host, port, certificate !== undefined)
  const url = urlOn(settings.host)
  const routableUrl = config?.isDiscovered === true ? urlOn(routableAddress(settings.host)) : url
  cluster?.announce(settings.advertisedUrl || routableUrl, broker, gateway)
  const data = directory?.path ?? 'memory'
  const { loglet } = broker.health()
  const node = { version, commit: packageCommit(), nodeVersion: process.version, nodeId }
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
        ? rejectLogDirs(next)
        : logDirs.configure(
            next,
            cluster && (ids => findLogDirLosses(cluster, logDirs.dirs.data.disk, ids)),
          ),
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

function throwLater(error: Error): void {
  setImmediate(() => {
    throw error
  })
}
