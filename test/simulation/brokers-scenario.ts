// One seeded run of a whole cluster: log servers, sequencers, the metastore and a broker on every node. Producers fail
// over between brokers and die with requests in flight, any node switches and trims the log, and all SimCluster faults
// occur. Checks invariants 1, 2, 6, 7, 8 and 10 of docs/internals/architecture.md section 9, and that every broker ends
// in the same state.

import type { Broker } from '../../broker/broker.ts'
import type { CheckpointExchange } from '../../broker/cluster/checkpoint-exchange.ts'
import type { Command, Decision } from '../../broker/core/state/commands.ts'
import { allKeys, changeLogHeadKey, metaKey } from '../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../broker/core/state/store/memory-store.ts'
import type { Chain } from '../../loglets/chain.ts'
import { headLength } from '../../loglets/entry-head.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { BrokerClients } from './broker-clients.ts'
import { brokerErrors, brokerLogLines } from './broker-errors.ts'
import { auditBucket } from './bucket-auditor.ts'
import { CheckpointChecker } from './checkpoint-checker.ts'
import { expectProgress, healMs, stateOfEvent } from './cluster-scenario.ts'
import { chainChangeErrors, expectEvent, proposeErrors } from './expected-errors.ts'
import { GroupClients, type GroupClientsOptions } from './group-clients.ts'
import { KeyedClient, moveOne } from './keyed-client.ts'
import { InvariantError } from './log-model.ts'
import type { RunResult } from './log-scenario.ts'
import { chainLimitErrors } from './lowered-limits.ts'
import { RollingUpgrade } from './rolling-upgrade.ts'
import { ShareClients } from './share-clients.ts'
import type { SimBlockStore } from './sim-block-store.ts'
import { checkpointsDir, cleaningSettings, exchangeCheckpoints, openBroker } from './sim-broker.ts'
import { SimCluster, type SimClusterOptions, type SimNode, type Started } from './sim-cluster.ts'
import { SimStore } from './sim-store.ts'
import { type Codes, Strict } from './strict.ts'
import { TableClients } from './table-clients.ts'
import { Process, World } from './world.ts'

const runMs = 180_000
/** A client fails over if its broker does not respond within this time. */
const responseTimeoutMs = 400
/** A client number in addition to those of BrokerClients. */
const keyedClient = 4
const groupClient = 5
const shareClient = 20
const tableClient = 40
const upgradeClient = 60

/** Specs that ack before they sync: a simultaneous power failure on most nodes loses some acked entries. */
const intervalSpecs = [
  'native,sync=30ms',
  'native,segment.bytes=4096,sync=100ms',
  'striped:2,servers=shared:native,sync=50ms',
  'striped:auto:native,sync=50ms',
  'native',
] as const

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export function brokersScenario(seed: number): Promise<RunResult> {
  return runBrokers(new World(seed))
}

/** The same on loglets that sync at an interval, with clients that tolerate losses. */
export function brokersIntervalScenario(seed: number): Promise<RunResult> {
  return runBrokers(new World(seed), { specs: intervalSpecs, isVolatile: true })
}

/** The same while the feature level rises to the current one. */
export function upgradeScenario(seed: number): Promise<RunResult> {
  return runBrokers(new World(seed), { isUpgrading: true })
}

export interface BrokersOptions
  extends Pick<SimClusterOptions, 'specs' | 'providers' | 'isDiskless' | 'onHeal'> {
  /** Acked entries may be lost. */
  readonly isVolatile?: boolean
  /** See rolling-upgrade.ts. */
  readonly isUpgrading?: boolean
  /** Table clients replace those of groups and of the compacted topic. */
  readonly hasTables?: boolean
  /** For a log on a storage backend: whether that holds loglets that the chain does not need. */
  readonly hasGarbage?: (chain: Chain) => boolean
  /** That backend, for bucket-auditor.ts. */
  readonly bucket?: SimBlockStore
}

export async function runBrokers(world: World, options: BrokersOptions = {}): Promise<RunResult> {
  const run = new BrokersRun(world, options)
  await world.run(() => run.main(), runMs + healMs)
  for (const [state, count] of run.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.states }
}

interface BrokerInstance {
  /** The broker's state store; lost with the disk. */
  store: MemoryStore
  broker: Broker | undefined
  /** Settles when the current process ends. */
  readonly died: Promise<undefined>
  readonly die: () => void
  /** Unique among all broker instances of the run. */
  readonly serial: number
}

export class BrokersRun {
  readonly states = new Map<string, number>()
  private readonly world: World
  private readonly strict: Strict
  private readonly driver: Process
  private readonly cluster: SimCluster
  private readonly clients: BrokerClients
  private readonly homes = new Map<SimNode, BrokerInstance>()
  /** Which node each client talks to. */
  private readonly chosen = new Map<number, SimNode>()
  private readonly hashes = new Map<number, string>()
  private readonly keyed: KeyedClient | undefined
  /** Set in the runs that write frequent checkpoints. */
  private readonly checker: CheckpointChecker | undefined
  private readonly tables: TableClients | undefined
  private readonly upgrade: RollingUpgrade | undefined
  /** Consumer groups and share groups, or tables. */
  private readonly groups: readonly (GroupClients | ShareClients | TableClients)[]
  private readonly hasGarbage: BrokersOptions['hasGarbage']
  private readonly bucket: SimBlockStore | undefined
  private readonly isVolatile: boolean
  private chaotic = true
  private homesMade = 0

  constructor(world: World, options: BrokersOptions = {}) {
    const { isVolatile = false, hasTables = false } = options
    this.isVolatile = isVolatile
    this.hasGarbage = options.hasGarbage
    this.bucket = options.bucket
    this.world = world
    this.strict = new Strict(world, state => this.reached(state))
    this.driver = new Process(world)
    this.cluster = new SimCluster({
      world,
      driver: this.driver,
      ...options,
      reached: state => this.reached(state),
      onEvent: event => {
        expectEvent(this.strict, chainChangeErrors, event)
        this.reached(stateOfEvent(event))
      },
      onStarted: started => this.serve(started),
      onCrash: node => this.leave(node, this.home(node).store),
      onWiped: node => this.leave(node, new MemoryStore()),
    })
    this.clients = new BrokerClients({
      world,
      driver: this.driver,
      reached: state => this.reached(state),
      submit: (client, command) => this.submit(client, command),
      end: topicId => this.anyBroker()?.topicById(topicId)?.partitions[0]?.next ?? 0,
      volatile: isVolatile,
      failover: true,
      clientCrash: world.rng.pick([0, 0.02]),
    })
    if (!isVolatile && !hasTables && world.rng.chance(0.5))
      this.keyed = new KeyedClient({
        world,
        driver: this.driver,
        reached: state => this.reached(state),
        submit: command => this.submit(keyedClient, command),
      })
    const { rng } = world
    if (hasTables) this.tables = new TableClients(this.clientsFrom(tableClient))
    this.groups = this.tables
      ? [this.tables]
      : isVolatile
        ? []
        : [
            ...(rng.chance(0.4) ? [new GroupClients(this.clientsFrom(groupClient))] : []),
            ...(rng.chance(0.4) ? [new ShareClients(this.clientsFrom(shareClient))] : []),
          ]
    if (options.isUpgrading) this.upgrade = new RollingUpgrade(this.clientsFrom(upgradeClient))
    this.checker = rng.chance(0.3) ? new CheckpointChecker() : undefined
  }

  private clientsFrom(firstClient: number): GroupClientsOptions {
    return {
      world: this.world,
      driver: this.driver,
      reached: state => this.reached(state),
      firstClient,
      submit: (client, command) => this.submit(client, command),
      strict: this.strict,
      use: (client, work) => this.use(client, work),
      home: client => this.home(this.nodeOf(client)).serial,
    }
  }

  async main(): Promise<void> {
    const { rng } = this.world
    await this.cluster.startAll()
    // On a network that loses a third of all messages, even this may not finish until the faults end.
    const creating = Promise.all(['one', 'two'].map(topic => this.clients.createTopic(topic)))
    const clients = creating.then(topics => this.clients.run(topics))
    clients.catch(error => this.world.fail(error))
    const upgrade = this.upgrade?.run()
    upgrade?.catch(error => this.world.fail(error))
    const keyed = this.keyed?.run()
    keyed?.catch(error => this.world.fail(error))
    const groups = Promise.all(this.groups.map(group => group.run()))
    groups.catch(error => this.world.fail(error))
    // Tables and upgrades need more time.
    const rounds = ((this.tables ?? this.upgrade) === undefined ? 1 : 3) + rng.int(4)
    for (let round = 0; round < rounds; round++) {
      await this.driver.sleep(50 + rng.next() * 300)
      await this.cluster.injectFault()
    }
    if (this.isVolatile && rng.chance(0.5)) this.cluster.cutPower()
    this.chaotic = false
    this.cluster.heal()
    const finish = async (): Promise<void> => {
      this.clients.stop()
      this.keyed?.stop()
      for (const group of this.groups) group.stopProducing()
      await clients
      await keyed
      for (const group of [...this.groups, ...(this.upgrade ? [this.upgrade] : [])]) {
        while (!this.everywhere(broker => group.isDone(broker))) await this.driver.sleep(20)
        group.stop()
      }
      await groups
      await upgrade
      await this.finish(await creating)
    }
    await expectProgress(this.strict, this.cluster, finish())
  }

  private reached(state: string): void {
    this.states.set(state, (this.states.get(state) ?? 0) + 1)
  }

  private home(node: SimNode): BrokerInstance {
    return this.homes.get(node) ?? this.move(node, new MemoryStore())
  }

  private move(node: SimNode, store: MemoryStore): BrokerInstance {
    let die = (): void => {}
    const died = new Promise<undefined>(resolve => {
      die = () => resolve(undefined)
    })
    const home: BrokerInstance = { store, broker: undefined, died, die, serial: this.homesMade++ }
    this.homes.set(node, home)
    return home
  }

  private leave(node: SimNode, store: MemoryStore): void {
    this.homes.get(node)?.die()
    this.move(node, store)
  }

  private anyBroker(): Broker | undefined {
    for (const { broker } of this.homes.values()) if (broker !== undefined) return broker
    return undefined
  }

  /** Starts a broker on the node's log, and a simulated operator. */
  private async serve(started: Started): Promise<void> {
    const { node, process, log, fail } = started
    const { rng } = this.world
    const home = this.home(node)
    const { store } = home
    if (store.get(metaKey) === undefined && store.range({ ...allKeys, limit: 1 }).length > 0)
      this.reached('restore broken off')
    this.countHeads(log)
    const checkpoints = exchangeCheckpoints(this.cluster, started)
    home.broker = await openBroker(this.strict, started, {
      random: rng,
      store: new SimStore(store, process, () => this.checker?.onCommit(store)),
      checkpoints,
      settings: (this.keyed ?? this.tables) === undefined ? {} : cleaningSettings,
      logger: this.strict.logger(brokerLogLines(this.isVolatile)),
      ...(this.upgrade && { members: this.upgrade.members }),
    })
    this.seeHash(home.broker.replayed.applied, home.broker.replayed.hash)
    const go = (task: Promise<void>): void => void task.catch(fail)
    go(this.operator(process, home.broker))
    go(this.observer(process, home.broker))
    const isOnBackend = this.hasGarbage !== undefined
    if (rng.chance(isOnBackend ? 0.8 : 0.3)) go(this.trimmer(process, home.broker))
    if (isOnBackend) go(this.segmentMover(process, home.broker))
    const { world, strict, bucket } = this
    if (bucket !== undefined)
      go(
        auditBucket({
          world,
          strict,
          process,
          log,
          store: bucket,
          isRunning: () => this.chaotic,
          reached: state => this.reached(state),
        }),
      )
    if (this.checker !== undefined)
      go(this.checkpointer(this.checker, process, home, checkpoints, node.disk))
    const { keyed, tables } = this
    if (keyed !== undefined) go(this.mover(() => keyed.topicId, process, home.broker))
    if (tables === undefined) return
    tables.serve(home.broker)
    go(this.mover(() => rng.pick(tables.tables)?.topicId ?? -1, process, home.broker))
    go(this.tableObserver(tables, process, home.broker))
  }

  private countHeads(log: VirtualLog): void {
    const readHeads = log.readHeads.bind(log)
    log.readHeads = async (...args) => {
      const items = await readHeads(...args)
      for (const item of items)
        if (item.kind === 'entry' && headLength(item.bytes) === item.bytes.length)
          this.reached('read only a head')
      return items
    }
  }

  /** Invariant 8, whenever two brokers are seen at the same position. */
  private seeHash(applied: number, hash: string): void {
    const known = this.hashes.get(applied)
    if (known !== undefined && known !== hash)
      throw new InvariantError(`state at ${applied} has the hashes ${known} and ${hash}`)
    if (known !== undefined) this.reached('states compared')
    this.hashes.set(applied, hash)
  }

  private async observer(process: Process, broker: Broker): Promise<void> {
    for (;;) {
      await process.sleep(this.world.rng.next() * 100)
      const { applied, hash } = broker.stateHash()
      this.seeHash(applied, hash)
      for (const group of this.groups) if (group instanceof GroupClients) group.observe(broker)
    }
  }

  private async tableObserver(
    tables: TableClients,
    process: Process,
    broker: Broker,
  ): Promise<void> {
    for (;;) {
      await process.sleep(this.world.rng.next() * 200)
      await this.strict.call('read', brokerErrors.read, () => tables.observe(broker))
    }
  }

  private async operator(process: Process, broker: Broker): Promise<void> {
    const { rng } = this.world
    for (;;) {
      await process.sleep(100 + rng.next() * 500)
      if (!this.chaotic) return
      await this.strict.call(
        'switch',
        [...brokerErrors.switch, ...chainLimitErrors()],
        async () => {
          await broker.switchLog(rng.pick(this.cluster.specs))
          this.reached('switch')
        },
      )
    }
  }

  private async mover(topicId: () => number, process: Process, broker: Broker): Promise<void> {
    for (;;) {
      await process.sleep(this.world.rng.next() * 200)
      if (!this.chaotic) return
      await this.strict.call('relocate', brokerErrors.relocate, async () => {
        await moveOne(broker, topicId(), process, this.clientsFrom(keyedClient))
      })
    }
  }

  private async segmentMover(process: Process, broker: Broker): Promise<void> {
    const { rng } = this.world
    for (;;) {
      await process.sleep(rng.next() * 1000)
      if (!this.chaotic) return
      const { index } = rng.pick(broker.describeLog().segments)
      await this.strict.call('moveSegment', brokerErrors.moveSegment, async () => {
        await broker.moveSegment(index, rng.pick(this.cluster.specs))
        this.reached('segment moved')
      })
    }
  }

  /** Has the other nodes write checkpoints, often enough for incremental ones, and checks this node's. */
  private async checkpointer(
    checker: CheckpointChecker,
    process: Process,
    { broker, store }: BrokerInstance,
    checkpoints: CheckpointExchange,
    disk: SimNode['disk'],
  ): Promise<void> {
    for (;;) {
      await process.sleep(this.world.rng.next() * 100)
      if (!this.chaotic) return
      await this.strict.call('checkpoint', brokerErrors.checkpoint, async () => {
        await checkpoints.spread(broker?.applied ?? 0)
        if (store.get(changeLogHeadKey) !== undefined) this.reached('changes tracked')
        if (await checker.check(disk, checkpointsDir)) this.reached('checkpoint checked')
      })
    }
  }

  private async trimmer(process: Process, broker: Broker): Promise<void> {
    const { rng } = this.world
    for (;;) {
      await process.sleep(200 + rng.next() * 300)
      if (!this.chaotic) return
      await this.strict.call('trim', brokerErrors.trim, async () => {
        const topic = broker.topicByName('one')
        if (topic !== undefined && rng.chance(0.5)) {
          const partitions = topic.partitions.map(p => [topic.id, p.partition] as const)
          const bytes = rng.int(5000)
          const decision = await broker.propose({ type: 'retain', partitions, ms: -1, bytes })
          if (!decision.ok) this.strict.expect('retain', [], decision)
          this.reached('retained')
        }
        // A forced trim also drops unread records, so a node with a new disk must fetch its state from another.
        await broker.trimLog(Math.floor(broker.applied * rng.next() * 0.5), true)
        this.reached('trimmed')
      })
    }
  }

  private nodeOf(client: number): SimNode {
    const node = this.chosen.get(client) ?? this.world.rng.pick(this.cluster.nodes)
    this.chosen.set(client, node)
    return node
  }

  private submit(client: number, command: Command): Promise<Decision | undefined> {
    return this.use(client, broker =>
      this.strict.call('propose', proposeErrors, () => broker.propose(command)),
    )
  }

  /** Runs a request on the client's current broker, and fails over if it does not respond. */
  private async use<T>(
    client: number,
    work: (broker: Broker) => T | Promise<T>,
  ): Promise<T | undefined> {
    const { driver } = this
    const node = this.nodeOf(client)
    const { broker, died } = this.home(node)
    let response: T | undefined
    if (broker === undefined) await driver.sleep(5)
    else
      response = await Promise.race([
        this.strict.call('request', [], () => work(broker)),
        died,
        driver.sleep(responseTimeoutMs).then(() => undefined),
      ])
    if (response !== undefined) return response
    if (this.chosen.get(client) === node) {
      this.chosen.set(client, this.world.rng.pick(this.cluster.nodes))
      this.reached('failover')
    }
    return undefined
  }

  private everywhere(holds: (broker: Broker) => boolean | undefined): boolean {
    return this.cluster.nodes.every(node => {
      const { broker } = this.home(node)
      return broker !== undefined && holds(broker) === true
    })
  }

  /** Every broker has everything that was acked, and all have the same state. */
  private async finish(topics: readonly number[]): Promise<void> {
    const { nodes } = this.cluster
    const readBack = (node: SimNode): Promise<void> =>
      this.through(node, async broker => {
        await broker.sync()
        await this.clients.readBack(broker, topics)
        await this.keyed?.readBack(broker)
        await this.upgrade?.readBack(broker)
        for (const group of this.groups) await group.readBack(broker)
        if (broker.cleaning.relocatedBatches > 0) this.reached('relocated')
      })
    await Promise.all(nodes.map(readBack))
    // Heartbeats keep advancing the log, so the states are compared at a position that all have passed.
    for (;;) {
      const states = await Promise.all(
        nodes.map(node =>
          this.through(node, async broker => {
            await broker.sync()
            return broker.stateHash()
          }),
        ),
      )
      for (const { applied, hash } of states) this.seeHash(applied, hash)
      if (states.every(({ applied }) => applied === states[0]?.applied)) break
      await this.driver.sleep(this.world.rng.next() * 50)
    }
    this.reached('same state everywhere')
    if (this.hasGarbage === undefined) return
    for (let log; log === undefined || this.hasGarbage(log.chain); log = this.cluster.newestLog())
      await this.driver.sleep(100)
    this.reached('no garbage')
  }

  /** Uses a node's broker, and retries on its successor if it stops. */
  private async through<T>(node: SimNode, use: (broker: Broker) => Promise<T>): Promise<T> {
    for (;;) {
      const { broker, died } = this.home(node)
      if (broker !== undefined)
        try {
          const result = await Promise.race([use(broker).then(value => ({ value })), died])
          if (result !== undefined) return result.value
        } catch (error) {
          const codes: Codes = this.home(node).broker === broker ? [] : brokerErrors.stopped
          this.strict.expect('the final read', codes, error)
        }
      await this.driver.sleep(10)
    }
  }
}
