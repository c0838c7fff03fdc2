// Opens the part of a broker that needs no clients: its cluster node, log and state. start-broker.ts adds the gateway.

import { randomInt } from 'node:crypto'
import { existsSync } from 'node:fs'
import type { Sequencing } from '../../loglets/block/sequencing.ts'
import type { LogDir } from '../../loglets/file/log-dir.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { redactSpec } from '../../loglets/spec.ts'
import { abortable } from '../../wire/async/abortable.ts'
import { retry } from '../../wire/async/backoff.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { LogDirStatus } from '../../wire/responses/log.ts'
import { applications as registered } from '../applications/index.ts'
import { awaitBackend, isOutage } from '../backends/await-backend.ts'
import type { LogletModules } from '../backends/loglet-modules.ts'
import type { OpenBackends } from '../backends/open-backends.ts'
import { Broker } from '../broker.ts'
import { ClusterNode, type ClusterNodeOptions, checkpointsDir } from '../cluster/cluster-node.ts'
import type { ClusterConfig } from '../cluster/cluster-settings.ts'
import { serveCordon } from '../cluster/cordon.ts'
import {
  metaStoreKindOf,
  openDetachedMetaStore,
  rejectCopyWithMetaStore,
} from '../cluster/metastore-kind.ts'
import { machinePorts } from '../cluster/node-ports.ts'
import { openLogDirs } from '../cluster/open-log-dirs.ts'
import { findStandaloneLog } from '../cluster/standalone-log.ts'
import { claimAsCache } from '../cluster/storage-directory.ts'
import type { Settings } from '../config/settings.ts'
import type { BrokerOptions } from '../engine/broker-options.ts'
import { localStatePosition } from '../engine/checkpoints/load-state.ts'
import type { Application } from '../gateway/application.ts'
import type { Task } from '../host/background-tasks.ts'
import { BootClock } from '../host/boot-clock.ts'
import type { DataDirectory } from '../host/data-directory.ts'
import { diskFindings, diskSpace } from '../host/disk-space.ts'
import { ephemeralDisk } from '../host/ephemeral-disk.ts'
import type { Finding } from '../host/health.ts'
import type { LogDirManager } from '../host/log-dir-manager.ts'
import { describeLogDirs, logDirFindings } from '../host/log-dir-status.ts'
import { LogThrottle } from '../host/log-throttle.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { makeDirectory } from '../host/make-directory.ts'
import { packageVersion } from '../host/package-version.ts'
import { GatewayStats } from '../load/stats.ts'
import { LogStats } from '../metrics/log-stats.ts'
import { type AdminToken, reconcileNewToken } from '../security/admin-token.ts'
import { MemoryStore } from '../state/store/memory-store.ts'
import type { StateStore } from '../state/store/store.ts'
import { continueLocally, finishLeaving } from './continue-locally.ts'
import { createLogObserver } from './log-observer.ts'
import { type OpenLog, openLog } from './open-log.ts'
import { mirrorPeersOf, openMirrorMetaStore, removeMirror } from './open-mirror.ts'
import { rejectLateAssumeLoss } from './promote.ts'
import { openReadOnlyBroker, openReadOnlyLog } from './read-only-log.ts'
import { establishOwnership } from './remote-ownership.ts'
import { applyStorageOptions } from './storage-options.ts'

export interface CoreOptions {
  readonly settings: Settings
  /** Undefined for a standalone or read-only broker. */
  readonly config: ClusterConfig | undefined
  /** Undefined for a broker that keeps nothing on disk. */
  readonly directory: DataDirectory | undefined
  readonly backends: OpenBackends
  readonly modules?: LogletModules
  /** By default, the registered ones. */
  readonly applications?: readonly Application[]
  /** The admin token, if all nodes are expected to share it. */
  readonly sharedToken?: AdminToken | undefined
  /** See the same option of `ClusterNodeOptions`. */
  readonly isMoving?: boolean
  /** See the same option of `ClusterNodeOptions`. */
  readonly previousIncarnation?: string | undefined
  /** See the same option of `StartBrokerOptions`. */
  readonly randomTopicIds?: boolean
  /** Additional findings for `health`. */
  readonly findings?: () => readonly Finding[]
  /** Called before the node waits for its log. */
  readonly onCluster?: (cluster: ClusterNode) => Promise<void>
  readonly logger: BrokerLogger
  readonly onFatal: (error: Error) => void
}

export interface Core extends Pick<OpenLog, 'log'> {
  readonly broker: Broker
  readonly cluster: ClusterNode | undefined
  readonly nodeId: string
  readonly logDirs: LogDirManager | undefined
  readonly logDirStatus: () => readonly LogDirStatus[]
  readonly cordon: OpenLog['cordon']
  readonly monitor: OpenLog['monitor']
  readonly logStats: LogStats
  readonly gatewayStats: GatewayStats
}

/** Path of the state store in the data directory. It is created the first time the broker reaches the log. */
const storeDir = 'state/store'
/** Sealed segments of a volatile loglet are copied to a loglet of this spec. */
const durableSpec = 'file'
const startBytesMin = 256 << 10
const stateRetryMs = 500
const backendCheckMs = 1000

/** Whether a broker on this directory has ever reached its log. */
export function hasState({ path }: Pick<DataDirectory, 'path'>): boolean {
  return existsSync(`${path}/${storeDir}`)
}

/** Adds a function to `cleanups` for each resource that it opens. They must be run in reverse order. */
export async function openCore(
  { settings, config, directory, backends, logger, onFatal, ...more }: CoreOptions,
  cleanups: (() => Promise<void>)[],
): Promise<Core> {
  const { sharedToken, isMoving, previousIncarnation, findings, onCluster } = more
  const logStats = new LogStats()
  const gatewayStats = new GatewayStats(settings.metricsTopicsMax)
  const observer = createLogObserver(logStats, gatewayStats)
  const isNew = directory !== undefined && !hasState(directory)
  if (config?.isDiscovered === true && directory !== undefined) await claimAsCache(directory)
  if (directory !== undefined) await shrinkStoreIfFull(directory)
  const logDirs = directory && (await openLogDirs(settings, directory, { logger, onFatal }))
  cleanups.push(async () => logDirs?.close())
  const logDirStatus = (): readonly LogDirStatus[] => (logDirs ? describeLogDirs(logDirs.dirs) : [])
  const cluster =
    config &&
    (await joinCluster(config, directory, logDirs, backends, {
      ports: machinePorts,
      adminToken: sharedToken,
      version: packageVersion(),
      isMoving,
      previousIncarnation,
      logger,
      onFatal,
      onSync: report => observer.synced('native', report.ms),
      onReplicated: ms => observer.replicated('native', ms),
    }))
  if (cluster !== undefined) cleanups.push(() => cluster.close())
  const fence = cluster?.fence
  backends.setFence(fence)
  if (cluster !== undefined && logDirs !== undefined) serveCordon(cluster.net, logDirs)
  if (cluster !== undefined) await onCluster?.(cluster)
  const nodeId = cluster?.self ?? directory?.nodeId ?? 'memory'
  const disk = logDirs?.dirs.data.disk ?? ephemeralDisk()
  const backendLoglets = backends.createLogletProviders(cluster && sequencingIn(cluster))
  const applied = logDirs === undefined ? 0 : await statePosition(logDirs.dirs.data)
  let needsStoreCheck = false
  const onCheckDeferred = (): void => {
    needsStoreCheck = true
  }
  const host = { settings, directory, logDirs, disk, applied, logger, onFatal }
  const { log, probe, cordon, monitor, readOnly, space } = await (settings.readOnly
    ? openReadOnlyLog(settings, backends, backendLoglets, logger, onCheckDeferred)
    : openLog({ ...host, cluster, backendLoglets, observer, onCheckDeferred }))
  cleanups.push(() => log.close())
  for (const spec of new Set(await log.pendingSpecs())) {
    if (log.registry.knows(spec)) continue
    const hint = 'add its module to logletModules until they are deleted'
    logger.warn(
      { spec: redactSpec(spec), hint },
      'unused loglets remain, because their provider is not loaded',
    )
  }
  const usage = { isStandalone: cluster === undefined, tierTo: settings.tierTo }
  if (directory !== undefined && readOnly === undefined)
    await establishOwnership(log, directory, usage, logger)
  rejectLateAssumeLoss(log.chain, settings)
  await removeMirror(log, settings.removeMirror, logger)
  const isLeaving = cluster === undefined && !settings.readOnly && log.chain.location !== undefined
  if (isLeaving) await continueLocally(log, settings.loglet, logger)
  // A node that has run before keeps a token that it had to regenerate.
  if (sharedToken?.created === true)
    reconcileNewToken(sharedToken, isNew ? nodesWithOtherToken(cluster, sharedToken) : [], logger)
  const store = logDirs === undefined ? new MemoryStore() : await openStore(logDirs.dirs.data)
  cleanups.push(() => store.close())
  const options: BrokerOptions = {
    disk,
    clock: nodeClock,
    clockStore: directory && new BootClock(directory.path, disk),
    random: nodeRandom,
    defer: fn => setImmediate(fn),
    log,
    store,
    applications: (more.applications ?? registered).flatMap(({ state }) => state ?? []),
    checkpointsDir,
    ...(cluster && clusterOptionsOf(cluster)),
    ...(directory === undefined ? {} : { onLevel: directory.raiseLevel }),
    readOnly,
    nodeId,
    // With `storage`, the directory is only a cache.
    directoryCopyId: settings.storage === '' ? directory?.origin.copyId : undefined,
    firstTopicId: more.randomTopicIds === true ? randomInt(2 ** 14, 2 ** 20) : 1,
    settings: {
      ...settings,
      shared: cluster !== undefined,
      // A standalone broker copies sealed volatile segments to its disk.
      ...(directory === undefined || cluster !== undefined || readOnly ? {} : { durableSpec }),
    },
    observe: {
      appended: (spec, bytes, records, ms) => logStats.appended(spec, bytes, records, ms),
      produced: (stage, ms, commands) => gatewayStats.stage(stage, ms / 1000, commands),
    },
    space: cluster?.space ?? space,
    dataDir: readOnly ? undefined : logDirs?.dirs.data,
    quotaStore: backends.quotaStore,
    needsStoreCheck,
    mirror: {
      openMetaStore: spec => openMirrorMetaStore(spec, backends),
      kafkaClusterId: log.chain.kafkaClusterId ?? config?.clusterId ?? nodeId,
      cluster: cluster && mirrorPeersOf(cluster),
    },
    prove: async spec => {
      more.modules?.rejectSecrets(spec)
      await probe(spec)
    },
    findings: () => [
      ...backends.findings(),
      ...(cluster?.findings() ?? logDirFindings(logDirStatus())),
      ...(directory === undefined
        ? []
        : diskFindings(
            directory.path,
            logDirs?.dirs.data.space,
            logDirs?.dirs.data.reservedBytes(),
          )),
      ...(findings?.() ?? []),
    ],
    // start-broker.ts reports the fence, once the clients have been notified.
    onFatal: error => (fence === undefined ? onFatal(error) : void fence.report(error, onFatal)),
    logger,
  }
  const broker = await (readOnly
    ? openReadOnlyBroker(options)
    : cluster
      ? openNode(options, logger)
      : awaitBackend(() => Broker.open(options), { ...options, shouldWait: isOutage }))
  // The broker closes its own log and store.
  cleanups.splice(-2, 2, () => broker.close())
  for (const each of more.modules?.monitors ?? []) broker.startJob(each.task(() => log.chain))
  if (cluster !== undefined) broker.startJob(backendCheck(broker, backends))
  await cluster?.finishImport(broker)
  if (isLeaving) await finishLeaving(log, broker, logger)
  void cluster?.membership.endDeadSessions(broker, cluster.roster)
  if (config?.isDiscovered === true) await applyStorageOptions(broker, settings.storage, logger)
  const logParts = { log, logDirs, logDirStatus, cordon, monitor }
  return { ...logParts, broker, cluster, nodeId, logStats, gatewayStats }
}

export function clusterOptionsOf(
  cluster: ClusterNode,
): Pick<
  BrokerOptions,
  'checkpoints' | 'replayStart' | 'members' | 'clockSource' | 'isGone' | 'fence'
> {
  const { checkpoints, fence, replayStart } = cluster
  return {
    checkpoints,
    replayStart,
    members: () => cluster.levels.others(),
    clockSource: cluster.roster,
    isGone: node => cluster.membership.isGone(node),
    ...(fence && { fence }),
  }
}

/** A broker without access to the backend may still append through another one. A tail check then shows the stall. */
function backendCheck(broker: Broker, backends: OpenBackends): Task {
  return {
    name: 'backend-check',
    consequence: 'clients may stay on this broker although it cannot read the log',
    intervalMs: backendCheckMs,
    run: async signal => {
      if (backends.unresponsiveTimes().some(({ ms }) => ms >= backendCheckMs))
        await abortable(broker.sync(), signal)
    },
  }
}

/** The brokers that can act as sequencer on a backend where concurrent writers conflict. */
function sequencingIn(cluster: ClusterNode): Sequencing {
  const [self] = cluster.members()
  return {
    net: cluster.net,
    self: cluster.self,
    incarnation: self?.incarnation ?? '',
    // A stalled broker may have lost its access to the backend.
    members: () =>
      cluster
        .members()
        .filter(
          ({ node, broker, availability }) =>
            broker && (availability === undefined || node === cluster.self),
        ),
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
    'config' | 'directory' | 'logDirs' | 'disk' | 'metaStoreKind' | 'openStorage' | 'standaloneLog'
  >,
): Promise<ClusterNode> {
  if (directory === undefined || manager === undefined)
    throw new LogloomError('INVALID_CONFIG', 'a cluster node needs a data directory', {
      key: 'data',
    })
  rejectCopyWithMetaStore(directory, config)
  const { disk } = manager.dirs.data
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
    openStorage: storage => openDetachedMetaStore(storage, backends),
    standaloneLog,
  })
}

/** A node that was down during a trim must copy the state from another node, so it waits until one is up. */
export function openNode(options: BrokerOptions, logger: BrokerLogger): Promise<Broker> {
  const logThrottle = new LogThrottle(options.clock)
  return retry(() => Broker.open(options), {
    backoff: { baseMs: stateRetryMs, maxMs: stateRetryMs },
    sleep: ms => options.clock.sleep(ms),
    shouldRetry: error => {
      options.fence?.signal.throwIfAborted()
      if (!(error instanceof LogloomError) || error.code !== 'STATE_BEHIND') return false
      const fields = { code: error.code, error: error.message }
      if (logThrottle.isDue) logger.warn(fields, 'waiting for a node with a recent checkpoint')
      return true
    },
  })
}

/** Creates no state store: see {@link hasState}. */
async function statePosition(directory: LogDir): Promise<number> {
  const store = hasState(directory) ? await openStore(directory) : undefined
  try {
    return await localStatePosition(store, { disk: directory.disk, checkpointsDir })
  } finally {
    await store?.close()
  }
}

async function openStore({ path, io }: LogDir): Promise<StateStore> {
  const { openLmdbStore } = await import('../state/store/lmdb-store.ts')
  return openLmdbStore(makeDirectory(`${path}/${storeDir}`), work =>
    io.track('commit', storeDir, work),
  )
}

/** On a disk that an earlier release has filled, the store's preallocated space is all that a start can use. */
async function shrinkStoreIfFull({ path }: DataDirectory): Promise<void> {
  const { free = Infinity } = diskSpace(path) ?? {}
  if (free >= startBytesMin || !existsSync(`${path}/${storeDir}/data.mdb`)) return
  const { shrinkLmdbStore } = await import('../state/store/lmdb-store.ts')
  await shrinkLmdbStore(`${path}/${storeDir}`)
}
