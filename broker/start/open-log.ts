// Opens the broker's log. A standalone broker keeps it on disk or in memory, and a cluster replicates it across its
// nodes. Either can use a storage backend instead.

import { StoreError } from '../../loglets/block/block-store.ts'
import { type Chain, decodeChain, type Segment } from '../../loglets/chain.ts'
import { type LogletProvider, LogletUnavailableError } from '../../loglets/contract.ts'
import { logletsRoot } from '../../loglets/file/log-dir.ts'
import { dirIdsOf, type LogDirs } from '../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../loglets/file/log-dirs-provider.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { isNative } from '../../loglets/native/placement.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import type { LogletRegistry } from '../../loglets/registry.ts'
import { locationOf } from '../../loglets/s3/s3-address.ts'
import type { Loss } from '../../loglets/virtual-log/accept-loss.ts'
import { NotOwnerError } from '../../loglets/virtual-log/ownership.ts'
import { VirtualLog, type VirtualLogOptions } from '../../loglets/virtual-log/virtual-log.ts'
import { retry } from '../../wire/async/backoff.ts'
import { LogloomError } from '../../wire/errors.ts'
import { checkBackendOnAllBrokers, serveBackendChecks } from '../cluster/backend-check.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { cordonOnNode } from '../cluster/cordon.ts'
import { requireLabeledServers } from '../cluster/labeled-servers.ts'
import { machinePorts } from '../cluster/node-ports.ts'
import { findCommitPoint } from '../cluster/restore/commit-point.ts'
import { surveyLoss } from '../cluster/restore/loss-survey.ts'
import { isOverloaded } from '../core/backends/await-backend.ts'
import type { Settings } from '../core/config/settings.ts'
import { checkStore } from '../core/engine/check-store.ts'
import type { ReadOnlyMode } from '../core/engine/read-only.ts'
import { asUnavailable } from '../core/engine/unavailable.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'
import { openSegmentFiles } from '../core/host/file-limit.ts'
import type { LogDirManager } from '../core/host/log-dir-manager.ts'
import { memorySpace, type SpaceSource, standaloneSpace } from '../core/host/log-space.ts'
import { LogThrottle } from '../core/host/log-throttle.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { currentBootId } from '../core/host/process-liveness.ts'
import { minimumLevel } from '../core/host/release-level.ts'
import type { StateApplication } from '../core/state/application.ts'
import type { Cordon } from '../service/context.ts'
import { monitorLogDirs } from './log-dir-monitor.ts'
import { type LogObserver, reportEvent } from './log-observer.ts'
import { createClusterRegistry, createStandaloneRegistry, rejectLocalSpec } from './log-registry.ts'
import { requireNoOrphans } from './plan/directory-rules.ts'
import { ownershipOf } from './remote-ownership.ts'
import { planTailLoss } from './tail-loss.ts'

export interface OpenLogOptions {
  readonly settings: Settings
  /** Undefined for a broker that keeps nothing on disk. */
  readonly directory: DataDirectory | undefined
  readonly logDirs: LogDirManager | undefined
  readonly disk: Disk
  /** Undefined for a standalone broker. */
  readonly cluster: ClusterNode | undefined
  /** The loglet providers of the storage backends. */
  readonly backendLoglets: readonly LogletProvider[]
  /** The position of this broker's state. Default 0. */
  readonly applied?: number
  /** For a read-only broker that rebuilds the past. */
  readonly applications?: readonly StateApplication[]
  /** The plan has found no missing objects, so they are not checked again. */
  readonly isStoreComplete?: boolean
  /** See `CheckStoreOptions.onDeferred`. */
  readonly onCheckDeferred?: () => void
  readonly onLossAccepted?: () => void
  readonly observer: LogObserver
  readonly logger: BrokerLogger
  readonly onFatal: (error: Error) => void
}

export interface OpenLog {
  readonly log: VirtualLog
  /** Checks that a loglet spec is usable; see the same option of `BrokerOptions`. */
  readonly probe: (spec: string) => Promise<void>
  /** Absent for a broker that keeps nothing on disk. */
  readonly cordon?: Cordon
  /** Keeps a standalone log on the right log directories until the signal is aborted. Never rejects. */
  readonly monitor?: (signal: AbortSignal) => Promise<void>
  /** Present for a standalone log. */
  readonly space?: SpaceSource
  /** Present if the log is a fork (read-only-log.ts). */
  readonly readOnly?: ReadOnlyMode
}

/** See {@link checkStore}. */
type StoreCheck = () => Promise<Loss | undefined>

const openRetryMs = 100
const lossRetryMs = 1000

/** Waits, with periodic warnings, until the nodes or the backend that store the log are available. */
export function openLog(options: OpenLogOptions): Promise<OpenLog> {
  const { cluster } = options
  return cluster === undefined ? openStandaloneLog(options) : openClusterLog(options, cluster)
}

async function openStandaloneLog(options: OpenLogOptions): Promise<OpenLog> {
  const { settings, directory, logDirs, disk, backendLoglets, observer, onFatal, logger } = options
  const memory = new MemoryLogletProvider({ bytesMax: settings.memoryLogletBytesMax })
  const file =
    logDirs &&
    new LogDirsProvider({
      dirs: logDirs.dirs,
      clock: nodeClock,
      boot: currentBootId(),
      openFiles: openSegmentFiles(),
      onFatal,
      observe: report => observer.synced('file', report.ms),
    })
  if (directory !== undefined) {
    await disk.mkdir(logletsRoot)
    await disk.mkdir('metastore')
    await disk.syncDir('.')
  }
  const metaStore =
    directory === undefined ? new MemoryMetaStore() : new FileMetaStore({ disk, dir: 'metastore' })
  if (file !== undefined) await checkChainExists(file.dirs, metaStore)
  const local = file === undefined ? [memory] : [file, memory]
  const registry = createStandaloneRegistry([...local, ...backendLoglets])
  // Do not wait for a new log's backend to accept connections, because its address may be wrong.
  const exists = (await metaStore.read()).value !== undefined
  const log = await openWithRetry(
    {
      metaStore,
      registry,
      ...commonOptions(options),
      isAlone: true,
      isDeclaredLost: segment => dirIdsOf(segment).some(id => file?.dirs.lostIds.has(id)),
      onEvent: event => reportEvent(event, observer, logger),
    },
    storeCheck(options, metaStore, registry),
    options,
    'waiting for the storage backend',
    error => (exists ? error instanceof LogletUnavailableError : isOverloaded(error)),
  )
  const probe = async (spec: string): Promise<void> => {
    log.requireOwnership(spec)
    await registry.prove(spec)
  }
  if (logDirs === undefined) return { log, probe, space: memorySpace(memory) }
  const { dirs } = logDirs
  const [onDisk, inMemory] = [standaloneSpace(dirs), memorySpace(memory, dirs)]
  const space: SpaceSource = (open, bytes) => onDisk(open, bytes) ?? inMemory(open, bytes)
  const cordon: Cordon = async (dir, node) => {
    if (node !== undefined)
      throw new LogloomError(
        'INVALID_REQUEST',
        'this is a standalone broker',
        { node },
        { hint: 'omit the node' },
      )
    const { id, path } = await logDirs.cordon(dir)
    return {
      id,
      path,
      holds: segment => dirIdsOf(segment).includes(id),
      capacity: spec => dirs.capacity(registry.leaves(spec)),
    }
  }
  const monitored = { log, dirs, clock: nodeClock, logger }
  return { log, probe, cordon, space, monitor: signal => monitorLogDirs(monitored, signal) }
}

async function openClusterLog(options: OpenLogOptions, cluster: ClusterNode): Promise<OpenLog> {
  const { settings, backendLoglets, observer, logger } = options
  const { metaStore: metastore, provider } = cluster
  const registry = createClusterRegistry([provider, ...backendLoglets])
  let opened: VirtualLog | undefined
  serveBackendChecks(cluster.net, {
    prove: async spec => {
      // A probe writes to the backend.
      if (options.directory?.origin.isCopy === true) throw new NotOwnerError('copy', spec)
      await registry.prove(spec)
    },
  })
  const check = storeCheck(options, metastore, registry)
  await cluster.awaitLog(registry, check, async () => {
    const standalone = { ...options, cluster: undefined, settings: { ...settings, loglet: 'file' } }
    return (await openStandaloneLog(standalone)).log
  })
  const logOptions: VirtualLogOptions = {
    metaStore: metastore,
    registry,
    ...commonOptions(options),
    scope: 'cluster',
    onEvent: event => {
      reportEvent(event, observer, logger)
      if (opened !== undefined) cluster.chainNotifier.onLogEvent(event, opened.chain)
    },
  }
  const open = (): Promise<VirtualLog> =>
    openWithRetry(
      logOptions,
      () => findClusterLoss(options, cluster, registry, check),
      options,
      metastore.isVoted ? 'waiting for a cluster quorum' : 'waiting for the log',
      () => {
        cluster.checkStart()
        cluster.fence?.signal.throwIfAborted()
        return true
      },
    )
  let log = await open()
  while (!cluster.membership.recovery.mayServe(log.chain)) {
    await log.close()
    log = await open()
  }
  opened = log
  await cluster.serve(log).catch(async (error: unknown) => {
    await log.close()
    throw error
  })
  const probe = async (spec: string): Promise<void> => {
    rejectLocalSpec({ storage: cluster.membership.movedTo ?? settings.storage }, spec)
    registry.validate(spec)
    if (isNative(spec)) return requireLabeledServers(spec, cluster.membership.placeable())
    log.requireOwnership(spec)
    const brokers = cluster.members().filter(({ url }) => url !== undefined)
    await checkBackendOnAllBrokers(
      cluster.net,
      brokers.map(({ node }) => node),
      spec,
    )
  }
  const cordon: Cordon = async (dir, node = cluster.self) => {
    const { net, replication } = cluster
    const up = cluster.members().map(member => member.node)
    const source = await cordonOnNode(net, up, node, dir)
    return { ...source, moveOut: id => replication.moveOut(id, node, source.id) }
  }
  return { log, probe, cordon }
}

/** The loss that an operator has accepted, if the log has it. @throws {LogletUnavailableError} */
async function findClusterLoss(
  options: OpenLogOptions,
  cluster: ClusterNode,
  registry: LogletRegistry,
  check: StoreCheck,
): Promise<Loss | undefined> {
  const { metaStore, net } = cluster
  const { recovery } = cluster.membership
  const { acceptLoss = '', blocker, forcedRecovery } = recovery
  if (blocker !== undefined) throw new LogletUnavailableError(blocker)
  const tailOptions = {
    ...options,
    settings: { acceptLoss },
    survey: (chain: Chain, tail: number) => surveyLoss(cluster, chain, tail),
    findCommitPoint: (segment: Segment) => findCommitPoint(net, segment),
    // A copy must not seal the remote segment of its original.
    includesBackends: forcedRecovery === 'fence' && options.directory?.origin.isCopy !== true,
  }
  const loss = (await check()) ?? (await planTailLoss(tailOptions, metaStore, registry))
  return loss && recovery.complete(loss)
}

function commonOptions({
  settings,
  directory,
  cluster,
}: OpenLogOptions): Omit<VirtualLogOptions, 'metaStore' | 'registry'> {
  const { clock, random } = cluster?.ports ?? machinePorts
  return {
    clock,
    random,
    initialSpec: settings.loglet,
    location: settings.storage === '' ? undefined : locationOf(settings.storage),
    archiveSpec: settings.tierTo === '' ? undefined : settings.tierTo,
    ownership: directory === undefined ? undefined : ownershipOf(directory, cluster),
  }
}

/** Once the store was found complete, further calls do nothing. */
function storeCheck(
  options: OpenLogOptions,
  metaStore: MetaStore,
  registry: LogletRegistry,
): StoreCheck {
  const { settings, cluster, directory, applied = 0, logger, onCheckDeferred: onDeferred } = options
  const { clock } = cluster?.ports ?? machinePorts
  // A copy never writes there, and its original may have deleted segments since.
  let isComplete = options.isStoreComplete === true || directory?.origin.isCopy === true
  return async () => {
    const first = isComplete ? undefined : (await metaStore.read()).value
    if (first === undefined) return undefined
    let passes = 0
    const readChain = async (): Promise<Chain> =>
      decodeChain(passes++ === 0 ? first : ((await metaStore.read()).value ?? new Uint8Array()))
    const [{ acceptLoss }, isAlone] = [settings, cluster === undefined]
    const check = { readChain, registry, clock, applied, isAlone, acceptLoss, logger, onDeferred }
    const loss = await checkStore(check).catch(async (error: unknown) => {
      // The node that the id is meant for needs this one's vote to record the loss.
      const isVoter = cluster?.metaStore.isVoted === true && acceptLoss !== ''
      if (!isVoter || !(error instanceof LogloomError)) throw error
      await clock.sleep(lossRetryMs)
      throw new LogletUnavailableError(`${error.message}; ${error.hint}`, error)
    })
    isComplete = loss === undefined
    if (!isComplete) options.onLossAccepted?.()
    return loss
  }
}

/** Retries while the log is unavailable. `canWait` may also throw a more specific error. */
function openWithRetry(
  options: VirtualLogOptions,
  check: StoreCheck,
  { directory, logger }: OpenLogOptions,
  waitMessage: string,
  canWait: (error: unknown) => boolean,
): Promise<VirtualLog> {
  const logThrottle = new LogThrottle(options.clock)
  const open = async (): Promise<VirtualLog> => {
    const acceptedLoss = await check()
    if (directory !== undefined && directory.level() < minimumLevel) {
      // From here on, the formats are too new for the release that wrote the directory. Until the metastore responds,
      // that release may still have the quorum.
      await options.metaStore.read()
      directory.raiseLevel(minimumLevel)
    }
    return VirtualLog.open({ ...options, acceptedLoss })
  }
  return retry(open, {
    backoff: { baseMs: openRetryMs, maxMs: openRetryMs },
    sleep: ms => options.clock.sleep(ms),
    shouldRetry: error => {
      const unavailable = asUnavailable(error)
      const { cause } = error as Error
      const isUnsupported = cause instanceof StoreError && cause.reason === 'unsupported'
      if (unavailable === undefined || isUnsupported || !canWait(error)) return false
      const { code, hint, message } = unavailable
      if (logThrottle.isDue) logger.warn({ code, error: message, hint }, waitMessage)
      return true
    },
  })
}

/** The plan has checked this for the data directory, but not for the other log directories. @throws LOG_LOST */
async function checkChainExists(dirs: LogDirs, metaStore: MetaStore): Promise<void> {
  if ((await metaStore.read()).value !== undefined) return
  const ids = await Promise.all(dirs.all.map(({ disk }) => disk.list(logletsRoot)))
  requireNoOrphans(ids.flat(), (await metaStore.notes?.list()) ?? [])
}
