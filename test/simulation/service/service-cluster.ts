// Runs a workload against several brokers on one log, each with its gateway, request pipeline and applications.
//
//   set up ── faults: those of SimCluster, log switches, a full log ── heal ── clients end ── verify ── equal states
//
// Everything after the heal must finish within a bound. An internal error, or any unlisted warning, fails the seed.

import { applications } from '../../../broker/applications/index.ts'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import type { Settings } from '../../../broker/core/config/settings.ts'
import type { BrokerSettings } from '../../../broker/core/engine/broker-options.ts'
import type { SpaceSource } from '../../../broker/core/host/log-space.ts'
import { MemoryStore } from '../../../broker/core/state/store/memory-store.ts'
import type { Application } from '../../../broker/gateway/application.ts'
import type { ServiceContext } from '../../../broker/service/context.ts'
import { brokerErrors, brokerLogLines } from '../broker-errors.ts'
import { healMs } from '../cluster-scenario.ts'
import { chainChangeErrors, expectEvent } from '../expected-errors.ts'
import { InvariantError } from '../log-model.ts'
import type { RunResult } from '../log-scenario.ts'
import { exchangeCheckpoints, openBroker } from '../sim-broker.ts'
import { SimCluster, type SimClusterOptions, type SimNode, type Started } from '../sim-cluster.ts'
import { SimStore } from '../sim-store.ts'
import { withStoppedSlices } from '../stopped-slices.ts'
import { type LogLines, Strict } from '../strict.ts'
import { Process, type Rng, StalledError, World } from '../world.ts'
import { ServiceNode } from './service-node.ts'
import { recordVerdicts } from './switch-verdicts.ts'

const runMsMax = 1_000_000
/** On a network that drops many messages, the setup may last until the heal. */
const setUpWaitMs = 3000
const lagMsMax = 100

export interface Workload {
  /** Called for each incarnation of a broker, before clients can pick it. */
  onStart?(node: ServiceNode): void
  /** Runs before the clients. It must tolerate faults too. */
  setUp?(): Promise<void>
  /** They run concurrently, and must end once `isHealed` is set. */
  readonly clients: readonly (() => Promise<void>)[]
  /** Replaces the default, which is a few calls of `injectFault`. */
  faults?(): Promise<void>
  /** Runs after the clients have ended, once all brokers are up. */
  verify(): Promise<void>
  /** The bound for `verify`, if it waits for long timeouts. */
  readonly verifyMs?: number
}

export interface ServiceOptions {
  /** For the gateway and the core. They are not validated, so intervals may be shorter than in production. */
  readonly settings?: Partial<Settings & BrokerSettings>
  readonly applications?: readonly Application[]
  /** Warnings that the workload causes. */
  readonly logLines?: LogLines
  readonly directory?: ServiceContext['directory']
  /** Replaces what the seed chooses for the nodes and their log. */
  readonly machines?: (world: World) => Pick<SimClusterOptions, 'size' | 'specs' | 'providers'>
  readonly space?: SpaceSource
  /** Makes one broker read the log slowly, so that its state is often stale. */
  readonly hasLaggingBroker?: boolean
  readonly workload: (cluster: ServiceCluster) => Workload
}

/** Runs one seed. @throws InvariantError, StalledError */
export async function simulateServices(seed: number, options: ServiceOptions): Promise<RunResult> {
  const world = new World(seed)
  const cluster = new ServiceCluster(world, options)
  await runServices(world, () => cluster.run())
  return { digest: world.digest(), events: world.events, states: cluster.states }
}

/** Runs a world that has gateways, whose time slices would otherwise follow the real time. */
export async function runServices(world: World, main: () => Promise<void>): Promise<void> {
  try {
    await withStoppedSlices(() => world.run(main, runMsMax))
  } finally {
    world.release()
  }
}

export class ServiceCluster {
  readonly world: World
  readonly rng: Rng
  /** For clients. It never crashes, pauses or jumps. */
  readonly clock: Process
  readonly strict: Strict
  /** The disks, the network and the log below the brokers. */
  readonly machines: SimCluster
  readonly states = new Map<string, number>()
  /** Whether the faults have stopped. */
  isHealed = false
  private readonly options: ServiceOptions
  private readonly settings: Settings
  private readonly workload: Workload
  private readonly running = new Map<SimNode, ServiceNode>()
  private readonly stores = new Map<SimNode, MemoryStore>()
  private readonly hashes = new Map<number, string>()

  constructor(world: World, options: ServiceOptions) {
    this.world = world
    this.rng = world.rng
    this.options = options
    // The default budget depends on the machine.
    this.settings = { ...resolveSettings(), memoryBudgetBytes: 1 << 30, ...options.settings }
    this.clock = new Process(world)
    this.strict = new Strict(world, this.count)
    this.machines = new SimCluster({
      ...options.machines?.(world),
      world,
      driver: this.clock,
      reached: this.count,
      onEvent: event => expectEvent(this.strict, chainChangeErrors, event),
      onStarted: started => this.start(started),
      onCrash: machine => {
        this.running.get(machine)?.onCrash()
        this.running.delete(machine)
      },
      onWiped: machine => this.stores.delete(machine),
    })
    this.workload = options.workload(this)
  }

  /** The brokers that are up. They may be paused or partitioned. */
  get nodes(): readonly ServiceNode[] {
    return [...this.running.values()]
  }

  /** Counts a reached state, and adds it to the trace. */
  readonly count = (state: string): void => {
    this.states.set(state, (this.states.get(state) ?? 0) + 1)
    this.world.trace(`${this.world.now} ${state}`)
  }

  /** Adds to a total that is reported with the states. */
  add(total: string, amount: number): void {
    if (amount > 0) this.states.set(total, (this.states.get(total) ?? 0) + amount)
  }

  /** A random broker, once one is up. */
  async pick(): Promise<ServiceNode> {
    while (this.running.size === 0) await this.clock.sleep(20)
    return this.rng.pick(this.nodes)
  }

  /** Injects a random fault, and ends it some time later. */
  async injectFault(): Promise<void> {
    const { rng } = this
    if (rng.chance(0.3)) this.switchLog().catch(error => this.world.fail(error))
    if (rng.chance(0.2)) await this.fillDisks(rng.pick([100, 2000]) * rng.next())
    else await this.machines.injectFault()
  }

  /** Makes the log reject all writes for this long. */
  async fillDisks(ms: number): Promise<void> {
    this.count('fault: full log')
    for (const { disk } of this.machines.nodes) disk.faults.spaceLeft = 0
    await this.clock.sleep(ms)
    for (const { disk } of this.machines.nodes) delete disk.faults.spaceLeft
  }

  /** Restarts a broker without its state store, so that it starts from a checkpoint or the beginning of the log. */
  async rebuildState(): Promise<void> {
    const { name, broker } = await this.pick()
    const machine = this.machines.nodes.find(({ id }) => id === name) as SimNode
    this.count(`rebuilt from ${broker.describeLog().trim > 0 ? 'a checkpoint' : 'the log'}`)
    this.stores.delete(machine)
    this.machines.restart(machine)
  }

  async run(): Promise<void> {
    const { workload, machines } = this
    await machines.startAll()
    const setUp = this.pick().then(() => workload.setUp?.())
    const clients = setUp.then(() => Promise.all(workload.clients.map(client => client())))
    clients.catch(error => this.world.fail(error))
    await Promise.race([setUp, this.clock.sleep(setUpWaitMs)])
    await (workload.faults?.() ?? this.injectFaults())
    this.isHealed = true
    machines.heal()
    try {
      await this.strict.within('the clients', healMs, clients)
      await this.strict.within('the recovery', healMs, this.converge())
      await this.strict.within('the final checks', workload.verifyMs ?? healMs, workload.verify())
      await this.strict.within('equal states', healMs, this.converge())
      this.count('same state everywhere')
    } catch (error) {
      if (!(error instanceof StalledError && machines.isBeyondAssumption())) throw error
      this.count('stuck: the loglet lost its quorum')
    }
  }

  /** The default faults: a few random ones, one after another. */
  async injectFaults(): Promise<void> {
    for (let rounds = 2 + this.rng.int(4); rounds > 0; rounds--) {
      await this.clock.sleep(50 + this.rng.next() * 400)
      await this.injectFault()
    }
  }

  private async switchLog(): Promise<void> {
    const node = await this.pick()
    await this.strict.call('switch', brokerErrors.switch, async () => {
      const { opened } = await node.broker.switchLog(this.rng.pick(this.machines.specs))
      this.count('switch')
      await this.strict.call('recordSwitch', brokerErrors.background, () =>
        recordVerdicts(node.broker, opened),
      )
    })
  }

  private async start(started: Started): Promise<void> {
    const { node: machine, process } = started
    const { options, strict } = this
    const store = this.stores.get(machine) ?? new MemoryStore()
    this.stores.set(machine, store)
    if (options.hasLaggingBroker && machine === this.machines.nodes[0]) delayReads(started)
    const logger = strict.logger({
      ...brokerLogLines(false),
      // The key index is not synced, so a power failure can keep the footer of a file and lose its pages.
      ...(machine.boot > 0 && { 'rebuilding an unreadable part of the key index': [] }),
      ...options.logLines,
    })
    const broker = await openBroker(strict, started, {
      random: this.rng,
      store: new SimStore(store, process),
      checkpoints: exchangeCheckpoints(this.machines, started),
      settings: options.settings ?? {},
      space: options.space,
      logger,
    })
    if (!process.alive) return
    this.compare(broker.replayed)
    const node = new ServiceNode({
      name: machine.id,
      process,
      broker,
      logger,
      settings: this.settings,
      applications: options.applications ?? applications,
      directory: options.directory,
      disk: started.disk,
      brokers: () => this.nodes.map(({ name }) => ({ nodeId: name, url: `ws://${name}:5640` })),
    })
    this.workload.onStart?.(node)
    this.running.set(machine, node)
  }

  /** Invariant 8. */
  private compare({ applied, hash }: { readonly applied: number; readonly hash: string }): void {
    const known = this.hashes.get(applied) ?? hash
    if (known !== hash) {
      throw new InvariantError(`state at ${applied} has the hashes ${known} and ${hash}`)
    }
    this.hashes.set(applied, hash)
    this.world.trace(hash)
  }

  /** Waits until all brokers are up and at the same position, and compares their states. */
  async converge(): Promise<void> {
    for (;;) {
      const { nodes } = this
      const isUp = nodes.length === this.machines.nodes.length
      if (isUp && nodes.every(({ broker }) => broker.applied === nodes[0]?.broker.applied)) {
        for (const { broker } of nodes) this.compare(broker.stateHash())
        return
      }
      await this.clock.latency(10)
    }
  }
}

function delayReads({ log, process }: Started): void {
  const readHeads = log.readHeads.bind(log)
  log.readHeads = async (...args) => {
    await process.latency(lagMsMax)
    return readHeads(...args)
  }
}
