// One broker whose producers fill its disks, with live records before and between those that will be deleted. While the
// log is full, commits, reads and a restart must work. Deleting records must then restore writes and health.
//
// A table takes a part of the data disk that depends on the seed, up to all of it, and is rewritten between the rounds.

import { leaseState } from '../../broker/applications/leases/state/lease-machine.ts'
import { tableBatch } from '../../broker/applications/tables/build-batch.ts'
import { type Row, tableState } from '../../broker/applications/tables/state/table-machine.ts'
import { tableConfig } from '../../broker/applications/tables/state/topic-rules.ts'
import { Broker } from '../../broker/broker.ts'
import { standaloneSpace } from '../../broker/core/host/log-space.ts'
import type { BrokerLogger } from '../../broker/core/host/logger.ts'
import { hasCheckpoint } from '../../broker/core/state/checkpoint.ts'
import type { Command } from '../../broker/core/state/commands.ts'
import { MemoryStore } from '../../broker/core/state/store/memory-store.ts'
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
import { SizedStore } from './sized-store.ts'
import { type Codes, Strict } from './strict.ts'
import { allRows } from './table-fold.ts'
import { Process, World } from './world.ts'

const diskBytes = 2 << 20
/** Shorter than the default interval of retention and the cleaner. */
const recoveryMs = 20_000
const lastResort = 'no space for a checkpoint'
const rowBytes = 4000
/** In proportion to the disk, like the defaults on 128 MiB. */
const checkpointSizes = { fileBytes: 64 << 10, sweepBytesMin: 16 << 10 }

/** Runs the scenario of one seed, with the default history window. @throws InvariantError, StalledError */
export function watermarkScenario(seed: number): Promise<RunResult> {
  return runWatermark(seed, -1)
}

/** The same with a history window that is longer than the run. The broker must shorten it, and report that. */
export function historyDiskScenario(seed: number): Promise<RunResult> {
  return runWatermark(seed, 86_400_000)
}

async function runWatermark(seed: number, historyMs: number): Promise<RunResult> {
  const world = new World(seed)
  const run = new WatermarkRun(world, historyMs)
  await world.run(() => run.main(), 1_200_000)
  for (const [state, count] of run.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.states }
}

class WatermarkRun {
  readonly states = new Map<string, number>()
  private readonly world: World
  private readonly historyMs: number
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
  /** Leaves space for the records that will be deleted. */
  private keptBytesLeft = 0
  private tableId = -1
  /** The acked values of the table, by key. */
  private readonly rows: string[] = []
  /** False while the broker behaves like a release that keeps no space for its state. */
  private reservesSpace: boolean
  private readonly logLines: Record<string, Codes> = { 'writes are rejected': ['STORAGE_FULL'] }
  private process: Process
  private broker!: Broker
  private log!: VirtualLog

  constructor(world: World, historyMs: number) {
    this.world = world
    this.historyMs = historyMs
    this.strict = new Strict(world, state => this.reached(state))
    // A window first fills all the disks, which takes long on four.
    const diskCount = world.rng.pick(historyMs > 0 ? [1, 1, 1, 2] : [1, 1, 2, 4])
    this.disks = Array.from({ length: diskCount }, () => new SimDisk(diskBytes))
    this.isDataListed = this.disks.length === 1 || world.rng.chance(0.5)
    this.reservesSpace = historyMs > 0 || this.disks.length > 1 || world.rng.chance(0.7)
    if (!this.reservesSpace) {
      this.logLines['cannot store the state: the disk is full'] = []
      this.logLines['a maintenance task failed'] = ['STORAGE_FULL']
      this.logLines[lastResort] = ['STORAGE_FULL']
    }
    this.driver = new Process(world)
    this.process = new Process(world)
    this.admin = new RetryingClient(command => this.broker.propose(command), this.driver)
  }

  async main(): Promise<void> {
    const { admin } = this
    const { rng } = this.world
    this.reached(this.disks.length === 1 ? 'one directory' : 'several directories')
    await this.start()
    if (this.historyMs > 0) await this.outgrowWindow()
    this.keptId = await admin.createTopic('kept', 1)
    const stateShare = rng.pick([0, 0.03, 0.08, 0.12])
    // The table is in the store, in the checkpoints, and twice in the log.
    this.keptBytesLeft = (0.7 * this.disks.length - 4.5 * stateShare) * diskBytes
    for (let n = rng.pick([0, 60]); n > 0; n--) await this.write(this.keptId)
    // That burst shortens the window only at the cleaner's next checks.
    if (this.historyMs > 0) await this.driver.sleep(recoveryMs)
    if (stateShare > 1 / 16) this.reached('state above the watermark')
    if (this.reservesSpace && rng.chance(0.4)) await this.fillWithState()
    await this.createTable()
    for (const topic of ['first', 'second']) {
      const rows = (stateShare * diskBytes) / rowBytes
      for (let key = 0; key < rows; key++) await this.put(key)
      // Without reserved space, rows that are not stored by the time the disk is full may never fit.
      if (!this.reservesSpace) await this.driver.sleep(2 * recoveryMs)
      const topicId = await admin.createTopic(topic, 1)
      await this.fill(topicId)
      if (!this.reservesSpace) this.reached('upgrade while full')
      const restarts = !this.reservesSpace || rng.chance(0.5)
      this.reservesSpace = true
      if (restarts) await this.restart()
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
      await this.strict.until(
        'the first trim',
        recoveryMs,
        () => this.log.trimPoint > 0 || !this.broker.isFull,
      )
      await this.recover()
      if (this.broker.cleaning.relocatedBatches > 0) this.reached('relocated')
    }
    await this.readBack()
  }

  private get dataDisk(): SimDisk {
    return this.disks[0] as SimDisk
  }

  /** Follows a deletion. A healthy broker has a checkpoint for the trimmed part of its log. */
  private async recover(): Promise<void> {
    await this.driver.latency(2000)
    if (this.world.rng.chance(0.3)) await this.restart()
    await this.strict.until('freeing space', recoveryMs, () => this.broker.health().status === 'ok')
    if (this.log.trimPoint === 0) return
    if (!(await hasCheckpoint(this.dataDisk.fork(), checkpointsDir, this.log.trimPoint))) {
      throw new InvariantError('health is ok, but no checkpoint reaches the trim point')
    }
  }

  /** Writes and deletes more than the disks hold, slowly enough for the cleaner. No write may be rejected. */
  private async outgrowWindow(): Promise<void> {
    const { admin, broker, disks, driver } = this
    const topicId = await admin.createTopic('deleted', 1)
    const value = 'x'.repeat(diskBytes / 128)
    // Otherwise the cleaner's first check would come after these disks are full.
    broker.enforceRetention()
    for (let before = 1; before * value.length < 1.2 * disks.length * diskBytes; before++) {
      await admin.accepted(produce(topicId, value))
      await admin.accepted({ type: 'deleteRecords', topicId, partition: 0, before })
      await driver.sleep(500)
    }
    await admin.accepted({ type: 'deleteTopic', topicId })
    if (!broker.health().findings.some(({ code }) => code === 'HISTORY_SHORTENED'))
      throw new InvariantError('the window has given way without a finding')
    this.reached('the window gave way')
  }

  private async createTable(): Promise<void> {
    this.rows.length = 0
    this.tableId = await this.admin.createTopic('table', 1, tableConfig)
  }

  /** Grows a table until its rows stay rejected. Deleting it must free its space in the store and the checkpoints. */
  private async fillWithState(): Promise<void> {
    const { dataDisk, driver, rows } = this
    this.reached('state fills the disk')
    await this.createTable()
    while (await this.put(rows.length)) {
      while (await this.put(rows.length));
      await driver.sleep(recoveryMs)
    }
    if (rows.length * rowBytes < diskBytes / 10 || this.broker.health().status !== 'unavailable') {
      throw new InvariantError(`row ${rows.length} is rejected too early, or health omits it`)
    }
    if (this.world.rng.chance(0.5)) await this.restart()
    await this.readBack()
    await this.admin.accepted({ type: 'deleteTopic', topicId: this.tableId })
    await this.recover()
    await this.strict.until('shrinking', recoveryMs, () => dataDisk.otherBytes < diskBytes / 32)
  }

  /** @returns whether the row was accepted */
  private async put(key: number): Promise<boolean> {
    await this.driver.latency(20)
    const value = this.world.rng.hex(4).padEnd(rowBytes, 'x')
    const write = { key: Buffer.from(String(key)), value: Buffer.from(value) }
    const decision = await this.strict.call('put', ['STORAGE_FULL'], () =>
      this.admin.accepted({ type: 'produce', ...tableBatch(this.tableId, [write], 0) }),
    )
    if (decision !== undefined) this.rows[key] = value
    return decision !== undefined
  }

  /** Writes until the log stays full. */
  private async fill(topicId: number): Promise<void> {
    const { rng } = this.world
    const keptShare = rng.pick([0, 0.05, 0.3])
    const write = (): Promise<void> => this.write(rng.chance(keptShare) ? this.keptId : topicId)
    do {
      while (!this.broker.isFull) await Promise.all(Array.from({ length: 1 + rng.int(8) }, write))
      await write()
      await this.driver.sleep(recoveryMs)
    } while (!this.broker.isFull)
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
    if (topicId === this.keptId) {
      this.keptBytesLeft -= value.length
      if (this.keptBytesLeft < 0) return
    }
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
    const stored = allRows(this.broker, this.tableId)
    const isAcked = ({ key, value }: Row): boolean =>
      this.rows[Number(Buffer.from(key))] === String(Buffer.from(value))
    if (stored.length !== Object.keys(this.rows).length || !stored.every(isAcked)) {
      throw new InvariantError(`the table's ${stored.length} rows differ from the acked ones`)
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
    this.log = await VirtualLog.open({
      ...ports,
      metaStore: new FileMetaStore({ disk, dir: 'metastore' }),
      registry: new LogletRegistry([new LogDirsProvider({ ...ports, dirs })]),
      initialSpec: world.rng.pick(['file', 'striped:auto:file']),
    })
    this.broker = await Broker.open({
      ...ports,
      disk,
      defer: clock.defer,
      log: this.log,
      store: new SizedStore(this.store, clock, this.dataDisk),
      applications: [leaseState, tableState],
      checkpointSizes,
      dataDir: this.reservesSpace ? dirs.data : undefined,
      checkpointsDir,
      nodeId: 'n1',
      space: standaloneSpace(dirs),
      logger: this.logger(),
      settings: { durableSpec: 'file', entryBytesMax: 16_000, historyMs: this.historyMs },
    })
  }

  /** The reserved space must cover the first trim. Relocation then changes the state while the disk is full. */
  private logger(): BrokerLogger {
    const logger = this.strict.logger(this.logLines)
    const warn: BrokerLogger['warn'] = (fields, message) => {
      if (this.log.trimPoint > 0) this.logLines[lastResort] = ['STORAGE_FULL']
      logger.warn(fields, message)
    }
    return { ...logger, warn }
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
