// Opens the part of a broker that needs no clients: its cluster node, log and state. open-gateway.ts adds the gateway.

import { randomInt } from 'node:crypto'
import type { Sequencing } from '../../loglets/block/sequencing.ts'
import type { CachePool } from '../../loglets/cache/cache-pool.ts'
import type { Chain } from '../../loglets/chain.ts'
import { annotationOf } from '../../loglets/chain-annotation.ts'
import type { FileSorter } from '../../loglets/file/sorted/file-sorter.ts'
import { isUnusable } from '../../loglets/native/faulty-disks.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { redactSpec } from '../../loglets/spec.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { abortable } from '../../wire/async/abortable.ts'
import type { LogDirStatus } from '../../wire/responses/log.ts'
import { applications as registered } from '../applications/index.ts'
import { Broker } from '../broker.ts'
import { ClusterNode, type ClusterNodeOptions, checkpointsDir } from '../cluster/cluster-node.ts'
import type { ClusterConfig } from '../cluster/cluster-settings.ts'
import { serveCordon } from '../cluster/cordon.ts'
import { metaStoreKindOf, openDetachedMetaStore } from '../cluster/metastore-kind.ts'
import { machinePorts } from '../cluster/node-ports.ts'
import { openLogDirs } from '../cluster/open-log-dirs.ts'
import { createStandaloneLog } from '../cluster/standalone-log.ts'
import type { LogletModules } from '../core/backends/loglet-modules.ts'
import type { OpenBackends } from '../core/backends/open-backends.ts'
import type { Settings } from '../core/config/settings.ts'
import type { BrokerOptions } from '../core/engine/broker-options.ts'
import type { Task } from '../core/host/background-tasks.ts'
import { BootClock } from '../core/host/boot-clock.ts'
import { annotations } from '../core/host/chain-annotations.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import { diskFindings } from '../core/host/disk-space.ts'
import { ephemeralDisk } from '../core/host/ephemeral-disk.ts'
import type { Finding } from '../core/host/health.ts'
import type { LogDirManager } from '../core/host/log-dir-manager.ts'
import { describeLogDirs, logDirFindings } from '../core/host/log-dir-status.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { packageVersion } from '../core/host/package-version.ts'
import type { MemoryBudget } from '../core/load/memory-budget.ts'
import { createSorter } from '../core/maintenance/sorting/create-sorter.ts'
import { type AdminToken, reconcileNewToken } from '../core/security/admin-token.ts'
import type { StateApplication } from '../core/state/application.ts'
import { MemoryStore } from '../core/state/store/memory-store.ts'
import type { StateStore } from '../core/state/store/store.ts'
import { GatewayStats } from '../core/stats/stats.ts'
import type { Application } from '../gateway/application.ts'
import { LogStats } from '../metrics/log-stats.ts'
import { createLogObserver, type LogObserver } from './log-observer.ts'
import type { OpenLog, OpenLogOptions } from './open-log.ts'
import {
  mirrorPeersOf,
  openMirrorMetaStore,
  openReadOnlyLoglets,
  removeMirror,
} from './open-mirror.ts'
import {
  hasState,
  inspectState,
  openScratchStore,
  openStore,
  removeScratchStore,
  shrinkStoreIfFull,
} from './open-store.ts'
import type { FlagListener, ObjectCheck } from './plan/facts.ts'
import { describeOtherMirror } from './plan/flag-effects.ts'
import { establishOwnership } from './remote-ownership.ts'
import type { ResourceStack } from './resource-stack.ts'
import { directoryCopyIdOf, restoreOptionsOf } from './restore-options.ts'

/** What differs between the ways in which a broker starts. */
export interface CoreSteps extends Pick<ClusterNodeOptions, 'onLogMoved'> {
  /** The cluster node to start. A standalone or read-only broker has none. */
  readonly config?: ClusterConfig | undefined
  /** The chain of the standalone log that the node imports. */
  readonly imported?: Chain | undefined
  /** What the plan has found, if no step has changed the log since. */
  readonly objects?: ObjectCheck
  readonly openLog: (options: OpenLogOptions, backends: OpenBackends) => Promise<OpenLog>
  readonly beforeBroker?: (log: VirtualLog, options: CoreOptions) => Promise<void>
  readonly openBroker: (options: BrokerOptions, logger: BrokerLogger) => Promise<Broker>
  /** It runs before clients are served. */
  readonly finish?: (core: Core, options: CoreOptions) => Promise<void>
}

export interface CoreOptions {
  readonly settings: Settings
  /** It receives each resource that is opened. */
  readonly resources: ResourceStack
  /** Undefined for a broker that keeps nothing on disk. */
  readonly directory: DataDirectory | undefined
  readonly backends: OpenBackends
  /** The pool of the backends' caches, which those of the log and the broker join. */
  readonly caches?: CachePool
  readonly modules?: LogletModules
  /** By default, the registered ones. */
  readonly applications?: readonly Application[]
  /** The admin token, if all nodes are expected to share it. */
  readonly sharedToken?: AdminToken | undefined
  readonly onFlagChecked?: FlagListener
  /** See the same option of `ClusterNodeOptions`. */
  readonly previousIncarnation?: string | undefined
  /** See the same option of `StartBrokerOptions`. */
  readonly randomTopicIds?: boolean
  /** Additional findings for `health`. */
  readonly findings?: () => readonly Finding[]
  /** Called before the broker waits for its log. */
  readonly beforeLog?: (cluster: ClusterNode | undefined) => Promise<void>
  readonly logger: BrokerLogger
  readonly onFatal: (error: Error) => void
}

/** The parts that are opened before the log. */
interface Host {
  readonly cluster: ClusterNode | undefined
  readonly nodeId: string
  readonly disk: Disk
  readonly logDirs: LogDirManager | undefined
  readonly logDirStatus: () => readonly LogDirStatus[]
  /** It does not run yet. */
  readonly sorter: FileSorter | undefined
  /** The position of the stored state. It does not change until the broker opens. */
  readonly storedPosition: number
  readonly logStats: LogStats
  readonly gatewayStats: GatewayStats
  readonly observer: LogObserver
}

interface CheckedLog extends OpenLog {
  /** The running broker must finish the check for missing objects. */
  readonly needsStoreCheck: boolean
}

export interface Core extends Omit<Host, 'disk' | 'storedPosition' | 'observer'> {
  readonly broker: Broker
  readonly log: VirtualLog
  readonly cordon: OpenLog['cordon']
  readonly monitor: OpenLog['monitor']
}

/** Sealed segments of a volatile loglet are copied to a loglet of this spec. */
const durableSpec = 'file'
const backendCheckMs = 1000

export async function openCore(steps: CoreSteps, options: CoreOptions): Promise<Core> {
  const { directory, backends, modules, resources, sharedToken, logger } = options
  const isNew = directory !== undefined && !hasState(directory)
  const host = await openHost(steps, options)
  const { cluster, logDirs } = host
  await options.beforeLog?.(cluster)
  const opened = await openCheckedLog(steps, host, options)
  const { log } = opened
  if (opened.readOnly === undefined) await prepareForWrites(opened, options)
  await steps.beforeBroker?.(log, options)
  // A node that has run before keeps a token that it had to regenerate.
  if (sharedToken?.created === true) {
    reconcileNewToken(sharedToken, isNew ? nodesWithOtherToken(cluster, sharedToken) : [], logger)
  }
  const store = resources.use(logDirs ? await openStore(logDirs.dirs.data) : new MemoryStore())
  const broker = await steps.openBroker(
    createBrokerOptions(steps, host, opened, store, options),
    logger,
  )
  resources.transfer([log, store], broker)
  for (const each of modules?.monitors ?? []) broker.startTask(each.task(() => log.chain))
  if (cluster !== undefined) {
    broker.startTask(backendCheck(broker, backends))
    await cluster.finishImport(broker)
    await cluster.membership.finishJoin(cluster.roster, cluster.ports.clock)
    void cluster.membership.endDeadSessions(broker, cluster.roster)
  }
  const { nodeId, logDirStatus, logStats, gatewayStats, sorter } = host
  const { cordon, monitor } = opened
  const core = {
    broker,
    log,
    cordon,
    monitor,
    cluster,
    nodeId,
    logDirs,
    logDirStatus,
    logStats,
    gatewayStats,
    sorter,
  }
  await steps.finish?.(core, options)
  return core
}

async function openHost(steps: CoreSteps, options: CoreOptions): Promise<Host> {
  const { settings, directory, backends, resources } = options
  const logStats = new LogStats()
  const gatewayStats = new GatewayStats(settings.metricsTopicsMax)
  const observer = createLogObserver(logStats, gatewayStats)
  const stats = { logStats, gatewayStats, observer }
  if (directory === undefined) {
    const absent = {
      cluster: undefined,
      logDirs: undefined,
      sorter: undefined,
      logDirStatus: () => [],
    }
    return { ...stats, ...absent, nodeId: 'memory', disk: ephemeralDisk(), storedPosition: 0 }
  }
  await removeScratchStore(directory)
  await shrinkStoreIfFull(directory)
  const logDirs = resources.use(await openLogDirs(settings, directory, options))
  const { disk } = logDirs.dirs.data
  const { position: storedPosition, hasRunOnCopy } = await inspectState(
    logDirs.dirs.data,
    directory.origin.copyId,
  )
  const logDirStatus = (): readonly LogDirStatus[] => describeLogDirs(logDirs.dirs)
  const budget = (): MemoryBudget | undefined => gatewayStats.load?.budget
  const sorter = createSorter({
    dirs: logDirs.dirs,
    directory,
    settings,
    budget,
    logger: options.logger,
  })
  const local = { ...stats, disk, logDirs, logDirStatus, sorter, storedPosition }
  const { config, imported, onLogMoved } = steps
  if (config === undefined) return { ...local, cluster: undefined, nodeId: directory.nodeId }
  const cluster = await ClusterNode.start({
    config,
    directory,
    disk,
    ...restoreOptionsOf(settings, directory.origin),
    hasRunOnCopy,
    storedPosition,
    caches: options.caches,
    logDirs: logDirs.dirs,
    metaStoreKind: metaStoreKindOf(config.metastore, backends),
    openStorage: storage => openDetachedMetaStore(storage, backends),
    standaloneLog: imported && createStandaloneLog(directory, disk, config, imported),
    onLogMoved,
    ports: machinePorts,
    adminToken: options.sharedToken,
    version: packageVersion(),
    previousIncarnation: options.previousIncarnation,
    logger: options.logger,
    onFatal: options.onFatal,
    onSync: report => observer.synced('native', report.ms),
    onReplicated: ms => observer.replicated('native', ms),
  })
  resources.use(cluster)
  backends.setFence(cluster.fence)
  serveCordon(cluster.net, logDirs)
  return { ...local, cluster, nodeId: cluster.self }
}

async function openCheckedLog(
  { openLog, objects }: CoreSteps,
  host: Host,
  options: CoreOptions,
): Promise<CheckedLog> {
  const { settings, directory, backends, resources, logger, onFatal } = options
  const { cluster, disk, logDirs, observer } = host
  const isStoreComplete = objects?.kind === 'complete'
  let needsStoreCheck = isStoreComplete && objects.isPartial
  let hasAcceptedLoss = false
  const logOptions: OpenLogOptions = {
    settings,
    directory,
    logDirs,
    disk,
    cluster,
    observer,
    logger,
    onFatal,
    backendLoglets: backends.createLogletProviders(cluster && sequencingIn(cluster)),
    applied: host.storedPosition,
    applications: stateApplicationsOf(options),
    isStoreComplete,
    onCheckDeferred: () => {
      needsStoreCheck = true
    },
    onLossAccepted: () => {
      hasAcceptedLoss = true
    },
  }
  const opened = await openLog(logOptions, backends)
  const log = resources.use(opened.log)
  options.onFlagChecked?.(
    'acceptLoss',
    hasAcceptedLoss ? undefined : 'the log does not have that loss',
  )
  for (const spec of new Set(await log.pendingSpecs())) {
    if (log.registry.knows(spec)) continue
    const hint = 'add its module to logletModules until they are deleted'
    logger.warn(
      { spec: redactSpec(spec), hint },
      'unused loglets remain, because their provider is not loaded',
    )
  }
  return { ...opened, needsStoreCheck }
}

async function prepareForWrites(
  { log }: OpenLog,
  { settings, directory, logger, onFlagChecked }: CoreOptions,
): Promise<void> {
  if (directory !== undefined) await establishOwnership(log, directory, settings.tierTo, logger)
  const isRemoved = await removeMirror(log, settings.removeMirror, logger)
  onFlagChecked?.('removeMirror', isRemoved ? undefined : describeOtherMirror(log.chain.mirror))
}

function createBrokerOptions(
  { config }: CoreSteps,
  { cluster, nodeId, disk, logDirs, logDirStatus, logStats, gatewayStats }: Host,
  { log, probe, readOnly, space, needsStoreCheck }: CheckedLog,
  store: StateStore,
  options: CoreOptions,
): BrokerOptions {
  const { settings, directory, backends, findings, logger, onFatal } = options
  const fence = cluster?.fence
  return {
    disk,
    caches: options.caches,
    clock: nodeClock,
    clockStore: directory && new BootClock(directory.path, disk, directory.origin.copyId),
    random: nodeRandom,
    defer: fn => setImmediate(fn),
    log,
    store,
    openScratchStore: logDirs && (() => openScratchStore(logDirs.dirs.data, store)),
    applications: stateApplicationsOf(options),
    checkpointsDir,
    ...(cluster && clusterOptionsOf(cluster)),
    ...(directory === undefined ? {} : { onLevel: directory.raiseLevel }),
    readOnly,
    nodeId,
    directoryCopyId: directoryCopyIdOf(settings, directory?.origin),
    firstTopicId: options.randomTopicIds === true ? randomInt(2 ** 14, 2 ** 20) : 1,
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
    onAssumeLossUnused: reason => options.onFlagChecked?.('assumeLoss', reason),
    mirror: {
      openMetaStore: spec => openMirrorMetaStore(spec, backends),
      openReadOnlyLoglets: () => openReadOnlyLoglets(backends),
      buckets: backends.buckets,
      directoryIds: () => [
        ...(directory === undefined ? [] : [directory.store]),
        ...(cluster?.metaStore.members ?? []).flatMap(member => member.split('@').slice(1)),
      ],
      kafkaClusterId:
        annotationOf(log.chain, annotations.kafkaClusterId) ?? config?.clusterId ?? nodeId,
      cluster: cluster && mirrorPeersOf(cluster),
    },
    prove: async spec => {
      options.modules?.rejectSecrets(spec)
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
    // run-broker.ts reports the fence, once the clients have been notified.
    onFatal: error => (fence === undefined ? onFatal(error) : void fence.report(error, onFatal)),
    logger,
  }
}

function stateApplicationsOf({ applications = registered }: CoreOptions): StateApplication[] {
  return applications.flatMap(({ state }) => state ?? [])
}

export function clusterOptionsOf(
  cluster: ClusterNode,
): Pick<
  BrokerOptions,
  | 'checkpoints'
  | 'replayStart'
  | 'members'
  | 'brokersTotal'
  | 'stateLimits'
  | 'clockSource'
  | 'isGone'
  | 'hasUnusableDisk'
  | 'preVote'
  | 'fence'
  | 'diverged'
  | 'isLossRecorded'
> {
  const { checkpoints, fence, replayStart } = cluster
  return {
    checkpoints,
    replayStart,
    members: () => cluster.levels.others(),
    brokersTotal: () => cluster.roster.brokersTotal(),
    stateLimits: () =>
      cluster
        .members()
        .flatMap(({ node, stateBytesMax: bytes }) =>
          bytes === undefined ? [] : [{ node, bytes }],
        ),
    clockSource: cluster.roster,
    isGone: node => cluster.membership.isGone(node, cluster.roster),
    hasUnusableDisk: node => isUnusable(cluster.links.disk(node)),
    preVote: segment => cluster.preVote.decide(segment),
    ...(fence && { fence }),
    diverged: cluster.diverged.signal,
    isLossRecorded: cluster.membership.recovery.isLossRecorded,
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
    // A stalled broker may have lost its access to the backend, and an impaired one would delay the others.
    members: () =>
      cluster
        .members()
        .filter(
          ({ node, broker, availability }) =>
            broker &&
            !cluster.brokers.shouldAvoid(node) &&
            (availability === undefined || node === cluster.self),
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
