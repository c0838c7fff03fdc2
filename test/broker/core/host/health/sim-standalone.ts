// A simulated standalone broker with one topic, a small disk, and a bucket for tiering or a mirror.

import { expect } from 'vitest'
import { applications } from '../../../../../broker/applications/index.ts'
import { Broker } from '../../../../../broker/broker.ts'
import { type BrokerOptions } from '../../../../../broker/core/engine/broker-options.ts'
import { standaloneSpace } from '../../../../../broker/core/host/log-space.ts'
import { MemoryStore } from '../../../../../broker/core/state/store/memory-store.ts'
import type { LogletProvider } from '../../../../../loglets/contract.ts'
import { dataDirId, LogDir, logletsRoot } from '../../../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../../../../loglets/file/log-dirs-provider.ts'
import { MemoryLogletProvider } from '../../../../../loglets/memory/memory-provider.ts'
import { LogletRegistry } from '../../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../../loglets/virtual-log/virtual-log.ts'
import { produce } from '../../../../simulation/full-disk-clients.ts'
import {
  bucketProvider,
  SimBucket,
  SimMetaStore,
} from '../../../../simulation/mirror/sim-bucket.ts'
import { checkpointsDir } from '../../../../simulation/sim-broker.ts'
import { SimDisk } from '../../../../simulation/sim-disk.ts'
import { SimStore } from '../../../../simulation/sim-store.ts'
import { Process, World } from '../../../../simulation/world.ts'
import { type Provocation } from './provocation.ts'
import { type Simulated, simulated } from './simulated.ts'

type EngineSettings = BrokerOptions['settings']

export function onStandalone(
  provoke: (setup: SimStandalone) => unknown,
  settings: EngineSettings = {},
  runMsMax?: number,
): Provocation {
  return simulated(world => new SimStandalone(world, settings), provoke, runMsMax)
}

export class SimStandalone implements Simulated {
  readonly disk: SimDisk
  readonly bucket: SimBucket
  readonly clock: Process
  readonly dirs: LogDirs
  diskLatencyMs = 1
  onCommit = (): void => {}
  broker!: Broker
  log!: VirtualLog
  private readonly metaStore = new SimMetaStore()
  private readonly world: World
  private readonly settings: EngineSettings

  constructor(world: World, settings: EngineSettings, diskBytes = 8 << 20) {
    this.world = world
    this.disk = new SimDisk(diskBytes)
    this.settings = settings
    this.clock = new Process(world)
    this.bucket = new SimBucket(world, 'bucket')
    this.bucket.heal()
    const disk = this.clock.disk(this.disk, () => this.diskLatencyMs)
    this.dirs = new LogDirs(new LogDir({ id: dataDirId, path: '/data', disk, clock: this.clock }))
  }

  get observed(): Broker {
    return this.broker
  }

  async start(): Promise<void> {
    await this.disk.mkdir(logletsRoot)
    await this.dirs.refresh()
    await this.openBroker(await this.openLog())
    await this.broker.propose({
      type: 'createTopic',
      topic: 't',
      partitions: 1,
      config: {},
      ifNotExists: false,
    })
  }

  /** A further call opens the log as another process would. */
  openLog(...modules: readonly LogletProvider[]): Promise<VirtualLog> {
    const { bucket, clock, dirs, metaStore, world } = this
    const ports = { clock, random: world.rng, onFatal: (error: Error) => world.fail(error) }
    const registry = new LogletRegistry([
      new LogDirsProvider({ ...ports, dirs }),
      new MemoryLogletProvider(),
      bucketProvider(world, clock, new Map([[bucket.spec, bucket]])),
      ...modules,
    ])
    return VirtualLog.open({ ...ports, registry, metaStore, initialSpec: 'file' })
  }

  private async openBroker(log: VirtualLog): Promise<void> {
    const { bucket, clock, dirs, world } = this
    this.log = log
    this.broker = await Broker.open({
      clock,
      random: world.rng,
      // The process outlives a fatal error, as it can with an embedded broker.
      onFatal: () => {},
      disk: dirs.data.disk,
      defer: clock.defer,
      log,
      store: new SimStore(new MemoryStore(), clock, () => this.onCommit()),
      applications: applications.flatMap(({ state }) => state ?? []),
      checkpointsDir,
      nodeId: 'n1',
      dataDir: dirs.data,
      space: standaloneSpace(dirs),
      mirror: { openMetaStore: () => bucket.openMetaStore(clock) },
      settings: { durableSpec: 'file', ...this.settings },
    })
  }

  async write(value = 'a'): Promise<void> {
    expect(await this.broker.propose(produce(1, value))).toMatchObject({ ok: true })
  }

  /** Resolves once the mirror has caught up. */
  async startMirror(acks: 'primary' | 'both'): Promise<void> {
    await this.broker.changeMirror({ action: 'start', spec: this.bucket.spec, acks })
    const state = acks === 'both' ? 'synchronous' : 'asynchronous'
    while (this.broker.describeMirror()?.state !== state) await this.clock.sleep(10)
  }
}
