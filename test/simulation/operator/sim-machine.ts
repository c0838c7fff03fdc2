// A machine with a small disk that runs a whole cluster node: ClusterNode, log, broker and gateway, with the production
// timeouts. Like systemd, it restarts a process that has failed.

import { applications } from '../../../broker/applications/index.ts'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { ClusterNode, checkpointsDir } from '../../../broker/cluster/cluster-node.ts'
import { type ClusterConfig, clusterConfigOf } from '../../../broker/cluster/cluster-settings.ts'
import { metaStoreKindOf } from '../../../broker/cluster/metastore-kind.ts'
import type { Settings } from '../../../broker/core/config/settings.ts'
import { localStatePosition } from '../../../broker/core/engine/checkpoints/load-state.ts'
import {
  advanceClockState,
  type ClockState,
  type ClockStore,
} from '../../../broker/core/host/boot-clock.ts'
import type { BrokerLogger } from '../../../broker/core/host/logger.ts'
import { previousRelease } from '../../../broker/core/host/release-level.ts'
import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import { openNode } from '../../../broker/start/core-steps.ts'
import { clusterOptionsOf } from '../../../broker/start/open-core.ts'
import { openLog } from '../../../broker/start/open-log.ts'
import { directoryCopyIdOf, restoreOptionsOf } from '../../../broker/start/restore-options.ts'
import { stopBroker } from '../../../broker/start/stop-broker.ts'
import { dataDirId, LogDir } from '../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../loglets/file/log-dirs.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { crashDisk } from '../crash.ts'
import { ServiceNode } from '../service/service-node.ts'
import { SimDevice } from '../sim-device.ts'
import type { SimDisk } from '../sim-disk.ts'
import { startSorter } from '../sim-sorter.ts'
import { SimStore } from '../sim-store.ts'
import type { Strict } from '../strict.ts'
import { Process, type World } from '../world.ts'
import { announceLevel, newerLevelError } from './older-release.ts'
import { emptyDirectory, type SimDirectory } from './sim-directory.ts'
import type { SimPeers } from './sim-peers.ts'

export { peerUrlOf } from '../network/sim-transport.ts'

export const diskBytes = 2 << 20
/** What may end a process: a trim past its state, or a start on a disk that another program has filled. */
export const fatalErrors = ['STATE_BEHIND', 'ENOSPC', 'STORAGE_FULL']
const restartMs = 500
const probeTimeoutMs = 700

export interface MachineOptions {
  readonly name: string
  readonly world: World
  readonly peers: SimPeers
  readonly strict: Strict
  readonly logger: BrokerLogger
  /** How far its system clock is ahead of the simulation's. */
  readonly wallMs?: () => number
  /** The same for its uptime. */
  readonly uptimeMs?: () => number
  readonly diskBytes?: number | undefined
  readonly flags: Partial<Settings>
  /** Read at each start. */
  readonly startFlags?: () => Partial<Settings>
  /** Called with the error that ends a process. By default, only `fatalErrors` are allowed. */
  readonly onFailure?: (error: unknown) => void
  /** Whether the broker with this URL would report that it serves. */
  readonly isServing: (url: string) => boolean
}

export class SimMachine {
  directory: SimDirectory
  /** The highest feature level of the installed release. Read at each start. */
  releaseLevel: number = featureLevel
  /** The factor for the disk's latency. */
  diskSlowdown = 1
  isDiskHung = false
  /** The speed of the disk's syncs. */
  readonly device: SimDevice
  /** Whether its latest process has stopped because the node was removed. */
  isRemoved = false
  /** Set while it accepts clients. */
  node: ServiceNode | undefined
  /** The log of its latest process. */
  log: VirtualLog | undefined
  private readonly options: MachineOptions
  private readonly settings: Settings
  private readonly diskMs: number
  private boot = 0
  private savedClock:
    | { readonly boot: number; readonly at: number; readonly state: ClockState }
    | undefined
  private process: Process | undefined
  private shutDown: (() => Promise<void>) | undefined
  private onExit = (): void => {}

  constructor(options: MachineOptions) {
    const { flags, name, world } = options
    this.options = options
    this.directory = emptyDirectory(world.rng, options.diskBytes ?? diskBytes)
    this.device = new SimDevice(world)
    this.diskMs = world.rng.pick([0.5, 2, 10])
    const fixed = { node: name, clusterSecret: 's'.repeat(32), memoryBudgetBytes: 1 << 30 }
    this.settings = resolveSettings({ flags: { ...flags, ...fixed } })
  }

  get disk(): SimDisk {
    return this.directory.disk
  }

  start(delayMs = 0): void {
    if (this.process !== undefined) return
    const process = new Process(this.options.world, this.options.wallMs)
    this.process = process
    this.isRemoved = false
    const { strict, onFailure = strict.handler('the process ended with', fatalErrors) } =
      this.options
    const fail = (error: unknown): void => {
      if (!process.alive) return
      onFailure(error)
      this.exit()
      this.start(restartMs)
    }
    process
      .sleep(delayMs)
      .then(() => this.run(process, fail))
      .catch(fail)
  }

  /** SIGKILL may also be a power failure. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (signal === 'SIGTERM') await this.shutDown?.()
    this.exit()
    if (signal === 'SIGKILL' && crashDisk(this.disk, this.options.world.rng) !== 'process only')
      this.boot++
  }

  /** The process MUST have stopped. */
  reboot(losesSavedTime = false): void {
    this.boot++
    if (losesSavedTime) this.savedClock = undefined
  }

  /** Returns a function that rolls the disk back to this moment, once the process has stopped. */
  snapshot({ keepsState = false } = {}): () => Promise<void> {
    const disk = this.disk.fork()
    return async () => {
      this.directory = { ...this.directory, disk }
      if (!keepsState) await this.directory.state.clear()
    }
  }

  /** The default is an empty directory. The process MUST have stopped. */
  replaceDirectory(directory?: SimDirectory): void {
    const { options } = this
    this.directory = directory ?? emptyDirectory(options.world.rng, options.diskBytes ?? diskBytes)
    this.reboot(true)
  }

  /** Like SIGSTOP. @returns a function that resumes the process */
  pause(): () => void {
    const { process } = this
    process?.pause()
    return () => process?.resume()
  }

  /** Without `savedAt`, the uptime between two processes counts as running time, so a scenario can skip a day. */
  private clockStore(): ClockStore {
    const uptime = (): number => this.options.world.now + (this.options.uptimeMs?.() ?? 0)
    return {
      load: () => {
        const saved = this.savedClock
        if (saved?.boot === this.boot) return advanceClockState(saved.state, uptime() - saved.at)
        return saved && { ...saved.state, isRebooted: true }
      },
      save: async state => {
        this.savedClock = { boot: this.boot, at: uptime(), state }
      },
    }
  }

  private async probeBroker(process: Process, url: string): Promise<boolean | undefined> {
    const { isServing, name, peers } = this.options
    if (!peers.links.isCut(name, new URL(url).hostname)) return isServing(url)
    await process.sleep(probeTimeoutMs)
    return undefined
  }

  private exit(): void {
    this.process?.kill()
    this.onExit()
    this.process = undefined
    this.node = undefined
    this.shutDown = undefined
    this.options.peers.onExit(this.options.name)
  }

  private async run(process: Process, onFatal: (error: unknown) => void): Promise<void> {
    const { logger, name, peers, world } = this.options
    const settings = { ...this.settings, ...this.options.startFlags?.() }
    const { directory, releaseLevel } = this
    const delayed = process.disk(
      this.disk,
      () => this.diskMs * this.diskSlowdown,
      () => this.isDiskHung,
    )
    const disk = this.device.limit(delayed, process)
    const host = { disk, clock: process, random: world.rng, logger, onFatal }
    const logDirs = new LogDirs(new LogDir({ ...host, id: dataDirId, path: `/${name}` }))
    await logDirs.refresh()
    refreshRegularly(logDirs, process).catch(onFatal)
    startSorter(world, process, logDirs)
    const raiseLevel = (level: number): void => {
      if (level > releaseLevel) onFatal(newerLevelError(level, releaseLevel))
      else directory.level = Math.max(directory.level, level)
    }
    const applied = await localStatePosition(directory.state, { disk: this.disk, checkpointsDir })
    const cluster = await ClusterNode.start({
      ...host,
      ...restoreOptionsOf(settings, directory.origin),
      storedPosition: applied,
      ports: {
        ...host,
        bootId: () => `boot ${this.boot}`,
        listen: options => peers.listen(process, options),
        probeBroker: url => this.probeBroker(process, url),
      },
      config: clusterConfigOf(settings) as ClusterConfig,
      metaStoreKind: metaStoreKindOf('paxos', { registers: [] }),
      openStorage: () => {
        throw new Error('buckets are not simulated here')
      },
      directory: { store: directory.store, level: () => directory.level, raiseLevel },
      logDirs,
      version: previousRelease,
    })
    const older = releaseLevel < featureLevel && { members: announceLevel(cluster, releaseLevel) }
    const observer = { synced: () => {}, replicated: () => {}, event: () => {} }
    const unused = { directory: undefined, logDirs: undefined, backendLoglets: [], observer }
    const { log, probe } = await openLog({ ...host, ...unused, settings, cluster, applied })
    this.log = log
    const options = {
      ...host,
      ...clusterOptionsOf(cluster),
      ...older,
      defer: process.defer,
      clockStore: this.clockStore(),
      log,
      store: new SimStore(directory.state, process),
      applications: applications.flatMap(({ state }) => state ?? []),
      checkpointsDir,
      onLevel: raiseLevel,
      nodeId: name,
      directoryCopyId: directoryCopyIdOf(settings, directory.origin),
      settings: { ...settings, shared: true },
      space: cluster.space,
      prove: probe,
      findings: () => [...cluster.findings(), ...(this.node?.services.findings() ?? [])],
    }
    const broker = await openNode(options, logger).catch(async (error: unknown) => {
      // A real process closes the cluster node before it exits, which waits for this.
      await cluster.diverged.recorded
      throw error
    })
    if (!process.alive) return
    const node = new ServiceNode({
      name,
      process,
      broker,
      logger,
      settings,
      applications: applications.filter(({ state }) =>
        /^(tables|jobs|streams)$/.test(state?.name ?? ''),
      ),
      directory: undefined,
      brokers: () => cluster.brokers.live(),
      nodes: () => cluster.membership.nodes(),
      cluster,
    })
    cluster.announce(`ws://${name}`, broker, node.gateway)
    let closing: Promise<void> | undefined
    const shutDown = (): Promise<void> => {
      this.node = undefined
      closing ??= stopBroker({ broker, cluster, gateway: node.gateway }, settings.drainMs).then(
        () => cluster.close(),
      )
      return Promise.race([closing, node.died])
    }
    this.node = node
    this.shutDown = shutDown
    this.onExit = node.onCrash
    const onRemoved = (): void => {
      if (process.alive) this.isRemoved = true
    }
    cluster.membership.removed.then(shutDown).then(onRemoved, onFatal)
  }
}

async function refreshRegularly(logDirs: LogDirs, clock: Process): Promise<void> {
  for (;;) {
    await clock.sleep(1000)
    await logDirs.refresh()
  }
}
