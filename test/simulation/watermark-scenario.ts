// One broker whose producers fill its disks, with live records before and between those that will be deleted. While the
// log is full, commits, reads and a restart must work. Deleting records must then restore writes and health.

import { Broker } from '../../broker/broker.ts'
import { standaloneSpace } from '../../broker/host/log-space.ts'
import type { Command } from '../../broker/state/commands.ts'
import { MemoryStore } from '../../broker/state/store/memory-store.ts'
import { dataDirId, LogDir, logletsRoot } from '../../loglets/file/log-dir.ts'
import { LogDirs } from '../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../loglets/file/log-dirs-provider.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { crashDisk } from './crash.ts'
import { produce } from './full-disk-clients.ts'
import { readAll } from './group-clients.ts'
import { InvariantError } from './log-model.ts'
import type { RunResult } from './log-scenario.ts'
import { RetryingClient } from './retrying-client.ts'
import { checkpointsDir } from './sim-broker.ts'
import { SimDisk } from './sim-disk.ts'
import { SimStore } from './sim-store.ts'
import { Strict } from './strict.ts'
import { Process, World } from './world.ts'

const diskBytes = 2 << 20
/** Shorter than the default interval of retention and the cleaner. */
const recoveryMs = 20_000

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export async function watermarkScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const run = new WatermarkRun(world)
  await world.run(() => run.main(), 600_000)
  for (const [state, count] of run.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.states }
}

class WatermarkRun {
  readonly states = new Map<string, number>()
  private readonly world: World
  private readonly strict: Strict
  /** The first one has the data directory. */
  private readonly disks: readonly SimDisk[]
  private readonly isDataListed: boolean
  private readonly store = new MemoryStore()
  private readonly driver: Process
  /** An error of its commands fails the seed. */
  private readonly admin: RetryingClient
  /** The acked values of the topic that stays, by offset. */
  private readonly kept: string[] = []
  private keptId = -1
  private process: Process
  private broker!: Broker

  constructor(world: World) {
    this.world = world
    this.strict = new Strict(world, state => this.reached(state))
    this.disks = Array.from({ length: world.rng.pick([1, 1, 2, 4]) }, () => new SimDisk(diskBytes))
    this.isDataListed = this.disks.length === 1 || world.rng.chance(0.5)
    this.driver = new Process(world)
    this.process = new Process(world)
    this.admin = new RetryingClient(command => this.broker.propose(command), this.driver)
  }

  async main(): Promise<void> {
    const { admin, driver, strict } = this
    const { rng } = this.world
    this.reached(this.disks.length === 1 ? 'one directory' : 'several directories')
    await this.start()
    this.keptId = await admin.createTopic('kept', 1)
    for (let n = rng.pick([0, 60]); n > 0; n--) await this.write(this.keptId)
    for (const topic of ['first', 'second']) {
      const topicId = await admin.createTopic(topic, 1)
      await this.fill(topicId)
      if (rng.chance(0.5)) await this.restart()
      await admin.accepted({ type: 'resetOffsets', group: 'g', offsets: [[this.keptId, 0, 0]] })
      await this.readBack()
      const before = this.broker.topicById(topicId)?.partitions[0]?.next ?? 0
      await admin.accepted(
        rng.pick<Command>([
          { type: 'deleteTopic', topicId },
          { type: 'alterTopic', topicId, config: { 'retention.bytes': '1' } },
          { type: 'deleteRecords', topicId, partition: 0, before },
        ]),
      )
      await driver.latency(2000)
      if (rng.chance(0.3)) await this.restart()
      await strict.until('freeing space', recoveryMs, () => this.broker.health().status === 'ok')
      if (this.broker.cleaning.relocatedBatches > 0) this.reached('relocated')
    }
    await this.readBack()
  }

  /** Writes until the log stays full. */
  private async fill(topicId: number): Promise<void> {
    const { rng } = this.world
    const keptShare = rng.pick([0, 0.05, 0.3])
    const write = (): Promise<void> => this.write(rng.chance(keptShare) ? this.keptId : topicId)
    while (!this.broker.isFull) {
      while (!this.broker.isFull) await Promise.all(Array.from({ length: 1 + rng.int(8) }, write))
      await write()
      await this.driver.sleep(recoveryMs)
    }
    const disks = this.disks.slice(this.isDataListed ? 0 : 1)
    if (disks.some(({ freeBytes }) => freeBytes > diskBytes / 5)) {
      throw new InvariantError('producers are rejected although a disk is under 80% full')
    }
    if (this.broker.health().status !== 'unavailable' || !this.broker.isReady) {
      throw new InvariantError('a full broker must be unavailable, but ready')
    }
  }

  private async write(topicId: number): Promise<void> {
    const { rng } = this.world
    await this.driver.latency(2)
    const value = rng.hex(4).padEnd(rng.int(24_000), 'x')
    const decision = await this.strict.call('produce', ['STORAGE_FULL'], () =>
      this.admin.accepted(produce(topicId, value)),
    )
    const offset = decision?.offsets?.[0]?.offset
    if (offset !== undefined && topicId === this.keptId) this.kept[offset] = value
  }

  private async readBack(): Promise<void> {
    const found = await readAll(this.broker, this.keptId, 0)
    if (found.length !== this.kept.length || found.some(r => this.kept[r.offset] !== r.value)) {
      throw new InvariantError(`${found.length} records differ from the ${this.kept.length} acked`)
    }
  }

  private async restart(): Promise<void> {
    this.reached(this.broker.isFull ? 'restart while full' : 'restart')
    this.process.kill()
    for (const disk of this.disks) crashDisk(disk, this.world.rng)
    this.process = new Process(this.world)
    await this.start()
  }

  private async start(): Promise<void> {
    const { process: clock, world } = this
    const dirs = await this.openDirs()
    const { disk } = dirs.data
    const ports = { clock, random: world.rng, onFatal: (error: Error) => world.fail(error) }
    await disk.mkdir('metastore')
    const log = await VirtualLog.open({
      ...ports,
      metaStore: new FileMetaStore({ disk, dir: 'metastore' }),
      registry: new LogletRegistry([new LogDirsProvider({ ...ports, dirs })]),
      initialSpec: world.rng.pick(['file', 'striped:auto:file']),
    })
    this.broker = await Broker.open({
      ...ports,
      disk,
      defer: clock.defer,
      log,
      store: new SimStore(this.store, clock),
      checkpointsDir,
      nodeId: 'n1',
      space: standaloneSpace(dirs),
      logger: this.strict.logger({ 'writes are rejected': ['STORAGE_FULL'] }),
      settings: { durableSpec: 'file', entryBytesMax: 16_000 },
    })
  }

  private async openDirs(): Promise<LogDirs> {
    const { process: clock } = this
    const [data, ...others] = this.disks.map((disk, i) => {
      const id = i === 0 ? dataDirId : `disk${i}`
      return new LogDir({ id, path: `/${id}`, disk: clock.disk(disk, () => 1), clock })
    })
    const dirs = new LogDirs(data as LogDir)
    dirs.data.isCordoned = !this.isDataListed
    for (const dir of others) dirs.add(dir)
    for (const { disk } of dirs.all) await disk.mkdir(logletsRoot)
    await dirs.refresh()
    const monitor = async (): Promise<void> => {
      for (;;) await clock.sleep(1000).then(() => dirs.refresh())
    }
    void monitor()
    return dirs
  }

  private reached(state: string): void {
    this.states.set(state, (this.states.get(state) ?? 0) + 1)
  }
}
