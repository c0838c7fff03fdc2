// One seeded run of a broker on a simulated log: idempotent producers that pipeline and retry, atomic and conditional
// publishes, log switches, and crashes that lose unsynced data. Checks invariants 1, 2, 6, 7, 8 and 10 of
// docs/internals/architecture.md section 9.

import { Broker } from '../../broker/broker.ts'
import type { Command } from '../../broker/core/state/commands.ts'
import { MemoryStore } from '../../broker/core/state/store/memory-store.ts'
import type { StateStore } from '../../broker/core/state/store/store.ts'
import { FileLogletProvider } from '../../loglets/file/file-provider.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { BrokerClients } from './broker-clients.ts'
import { crashDisk } from './crash.ts'
import { expectBackgroundErrors, expectEvent } from './expected-errors.ts'
import { type Chaos, flakyErrors, SharedFlakyProvider } from './flaky.ts'
import { type Attempt, FullDiskClients, toDecision } from './full-disk-clients.ts'
import { InvariantError } from './log-model.ts'
import type { RunResult } from './log-scenario.ts'
import { chainLimitErrors } from './lowered-limits.ts'
import { SimDisk } from './sim-disk.ts'
import { sortedBy } from './sim-sorter.ts'
import { SimStore, tinyCheckpointSizes } from './sim-store.ts'
import { type Codes, type LogLines, Strict } from './strict.ts'
import { Process, World } from './world.ts'

const durableSpecs = [
  'file',
  'striped:2:file',
  'striped:3:file',
  'striped:2:striped:2:file',
] as const
/** Specs that ack before they sync: a power failure loses some acked entries, and the state must not reflect them. */
const intervalSpecs = [
  'file,sync=30ms',
  'striped:2:file,sync=80ms',
  'striped:3:file,sync=20ms,segment.bytes=4096',
  'file',
] as const
const runMs = 120_000
const healMs = 20_000

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export function brokerScenario(seed: number): Promise<RunResult> {
  return runBroker(seed)
}

/** The same on loglets that sync at an interval. */
export function intervalScenario(seed: number): Promise<RunResult> {
  return runBroker(seed, intervalSpecs)
}

/** The same on a disk that is repeatedly full, for the log and the state store, also across restarts. */
export function fullDiskScenario(seed: number): Promise<RunResult> {
  return runBroker(seed, durableSpecs, true)
}

async function runBroker(
  seed: number,
  specs?: readonly string[],
  fillsDisk = false,
): Promise<RunResult> {
  const world = new World(seed)
  const run = new BrokerRun(world, specs, fillsDisk)
  await world.run(() => run.main(), runMs)
  for (const [state, count] of run.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.states }
}

export class BrokerRun {
  readonly states = new Map<string, number>()
  private readonly world: World
  private readonly strict: Strict
  private readonly disk = new SimDisk()
  private readonly store = new MemoryStore()
  private readonly driver: Process
  private readonly clients: BrokerClients
  private readonly fullDisk: FullDiskClients | undefined
  /** What the injected faults may cause below the broker, and for its clients. */
  private readonly storageErrors: Codes
  private readonly clientErrors: Codes
  private readonly specs: readonly string[]
  private readonly chaos: Chaos
  private readonly hashes = new Map<number, string>()
  private process: Process
  private broker: Broker | undefined
  /** The machine's boot id; changes after each power failure. */
  private boot = 1
  private isClosing = false
  private died: Promise<'died'> = Promise.resolve('died')
  private die: () => void = () => {}

  constructor(world: World, specs?: readonly string[], fillsDisk = false) {
    this.world = world
    this.strict = new Strict(world, state => this.reached(state))
    this.driver = new Process(world)
    this.process = new Process(world)
    this.specs = specs ?? (world.rng.chance(0.3) ? [...durableSpecs, 'memory'] : durableSpecs)
    this.chaos = {
      enabled: true,
      createFails: world.rng.pick([0, 0.1]),
      sealFails: world.rng.pick([0, 0.1]),
      ackLost: world.rng.pick([0, 0.02]),
    }
    this.storageErrors = fillsDisk ? [...flakyErrors, 'ENOSPC', 'LOGLET_REFUSED'] : flakyErrors
    this.clientErrors = fillsDisk ? ['THROTTLED', 'STORAGE_FULL'] : ['THROTTLED']
    if (fillsDisk) {
      this.fullDisk = new FullDiskClients(world.rng, this.driver, command => this.attempt(command))
    }
    this.clients = new BrokerClients({
      world,
      driver: this.driver,
      reached: state => this.reached(state),
      submit: (_, command) => this.attempt(command).then(toDecision),
      end: topicId => this.broker?.topicById(topicId)?.partitions[0]?.next ?? 0,
      volatile: this.isVolatile,
      failover: false,
    })
  }

  async main(): Promise<void> {
    const { rng } = this.world
    await this.disk.mkdir('loglets')
    await this.disk.mkdir('metastore')
    await this.start()
    const topics = await Promise.all(['one', 'two'].map(topic => this.clients.createTopic(topic)))
    const producers = Promise.all([this.clients.run(topics), this.fullDisk?.run()])
    producers.catch(error => this.world.fail(error))
    const filling = this.fullDisk && this.fillDisk()
    const crashes = rng.int(4)
    for (let crash = 0; crash <= crashes; crash++) {
      await this.driver.sleep(30 + rng.next() * 300)
      if (crash === crashes) break
      this.crash()
      await this.driver.sleep(rng.next() * 20)
      await this.start()
    }
    await filling
    this.chaos.enabled = false
    this.fullDisk?.stop()
    this.clients.stop()
    await this.strict.within('the pending writes', healMs, producers)
    await this.strict.within('reading and rebuilding', healMs, this.finish(topics))
  }

  private async fillDisk(): Promise<void> {
    const { rng } = this.world
    for (let times = 1 + rng.int(4); times > 0; times--) {
      await this.driver.latency(150)
      this.reached('fault: full disk')
      this.disk.faults.spaceLeft = rng.int(rng.pick([1, 3000, 20_000]))
      await this.driver.latency(rng.pick([30, 300]))
      delete this.disk.faults.spaceLeft
    }
  }

  private get logLines(): LogLines {
    return {
      'a maintenance task failed': [...this.storageErrors, ...this.clientErrors],
      'the log is unavailable': ['LOG_UNAVAILABLE'],
      ...(this.isVolatile && { 'part of the log cannot be read': ['LOG_LOST'] }),
      ...(this.fullDisk && {
        'writes are rejected': ['STORAGE_FULL'],
        'cannot store the state: the disk is full': [],
      }),
    }
  }

  private reached(state: string): void {
    this.states.set(state, (this.states.get(state) ?? 0) + 1)
  }

  private get usesMemory(): boolean {
    return this.specs.includes('memory')
  }

  private get isVolatile(): boolean {
    return this.specs !== durableSpecs
  }

  private async start(): Promise<void> {
    const { process } = this
    this.died = new Promise(resolve => {
      this.die = () => resolve('died')
    })
    for (;;)
      try {
        this.broker = await this.open(process, this.store)
        break
      } catch (error) {
        this.strict.expect('open', [...this.storageErrors, ...this.clientErrors], error)
        await this.driver.sleep(5)
      }
    expectBackgroundErrors(this.strict, [...this.storageErrors, ...this.clientErrors], this.broker)
    const { replayed } = this.broker
    this.seeHash(replayed.applied, replayed.hash)
    this.switcher(process, this.broker).catch(error => {
      if (process.alive) this.world.fail(error)
    })
  }

  private seeHash(applied: number, hash: string): void {
    const known = this.hashes.get(applied)
    if (known !== undefined && known !== hash)
      throw new InvariantError(`state at ${applied} has the hashes ${known} and ${hash}`)
    this.hashes.set(applied, hash)
  }

  private async open(process: Process, store: StateStore): Promise<Broker> {
    const { rng } = this.world
    const disk = process.disk(this.disk, () => 1)
    const fatal = (error: Error): void => {
      if (process.alive) this.world.fail(error)
    }
    const log = await VirtualLog.open({
      metaStore: new FileMetaStore({ disk, dir: 'metastore' }),
      registry: new LogletRegistry([
        new SharedFlakyProvider(
          new FileLogletProvider({
            disk,
            root: 'loglets',
            clock: process,
            boot: `boot ${this.boot}`,
            onFatal: fatal,
            ...sortedBy(this.world, process, disk),
          }),
          this.chaos,
          rng,
        ),
        new SharedFlakyProvider(new MemoryLogletProvider({ bytesMax: 1 << 22 }), this.chaos, rng),
      ]),
      clock: process,
      random: rng,
      initialSpec: this.specs[1] as string,
      sealTakeoverMs: 30,
      onEvent: event => expectEvent(this.strict, this.storageErrors, event),
    })
    const simStore = new SimStore(store, process)
    simStore.isFull = () => this.disk.faults.spaceLeft !== undefined && rng.chance(0.5)
    const opening = Broker.open({
      disk,
      clock: process,
      random: rng,
      defer: process.defer,
      log,
      store: simStore,
      checkpointsDir: 'state/checkpoints',
      checkpointSizes: tinyCheckpointSizes,
      nodeId: 'n1',
      logger: this.strict.logger(this.logLines),
      settings: {
        stateCommitIntervalMs: 40,
        durableSpec: 'file',
        appendsInFlightMax: 4,
        entryBytesMax: 2000,
        // The default window would keep the deleted records for an hour.
        historyMs: 0,
      },
      onFatal: fatal,
    })
    // The caller must close the log if the broker fails to take it over.
    opening.catch(() => log.close())
    return opening
  }

  private crash(): void {
    const { rng } = this.world
    this.process.kill()
    this.broker = undefined
    const mode = crashDisk(this.disk, rng)
    if (mode !== 'process only') this.boot++
    this.reached(`crash: ${mode}`)
    this.process = new Process(this.world)
    this.die()
  }

  private async switcher(process: Process, broker: Broker): Promise<void> {
    const { rng } = this.world
    const switchErrors = [
      'LOGLET_FLAKY',
      'LOG_UNAVAILABLE',
      'RECONFIGURE_CONFLICT',
      ...this.clientErrors,
    ]
    while (process.alive) {
      await process.sleep(10 + rng.next() * 80)
      try {
        await broker.switchLog(rng.pick(this.specs))
        this.reached('switch')
      } catch (error) {
        this.strict.expect(
          'switch',
          [
            ...switchErrors,
            ...chainLimitErrors(),
            ...(this.isClosing ? ['LOGLET_CLOSED', 'SHUTTING_DOWN'] : []),
          ],
          error,
        )
      }
    }
  }

  private async attempt(command: Command): Promise<Attempt> {
    const { broker } = this
    if (broker === undefined) return 'refused'
    const proposed = this.strict.call('propose', this.clientErrors, () => broker.propose(command))
    return (await Promise.race([proposed, this.died])) ?? 'refused'
  }

  /** Reads everything, then rebuilds the state from scratch and compares. */
  private async finish(topics: readonly number[]): Promise<void> {
    const broker = this.broker as Broker
    await broker.sync()
    await this.clients.readBack(broker, topics)
    await this.fullDisk?.readBack(broker)
    this.isClosing = true
    await broker.close()
    const applied = broker.applied
    this.process.kill()
    this.process = new Process(this.world)
    this.disk.crash(() => 'all')
    if (this.usesMemory) return
    const rebuilt = await this.open(this.process, new MemoryStore())
    if (rebuilt.replayed.applied < applied)
      throw new InvariantError(`rebuilt up to ${rebuilt.replayed.applied}, had ${applied}`)
    const { hash } = broker.stateHash()
    this.seeHash(applied, hash)
    this.seeHash(rebuilt.replayed.applied, rebuilt.replayed.hash)
    this.reached('rebuilt')
  }
}
