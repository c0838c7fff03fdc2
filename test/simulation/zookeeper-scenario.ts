// One seeded run of a log and its metastore on a ZooKeeper ensemble. Nodes crash, pause and are partitioned from it;
// leaders fail; servers lag; connections and sessions end with writes in flight; and the quota runs out. The clients
// and the checks are those of the cluster scenario.

import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import type { NoteStore } from '../../loglets/metastore/metastore.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { ZooKeeperMetaStore } from '../../loglets/zookeeper/zookeeper-metastore.ts'
import { ZooKeeperLogletProvider } from '../../loglets/zookeeper/zookeeper-provider.ts'
import {
  ClusterRun,
  healMs,
  type LogCluster,
  type LogClusterOptions,
  type LogNode,
  type OpenedLog,
} from './cluster-scenario.ts'
import { chainChangeErrors } from './expected-errors.ts'
import { InvariantError, type LogModel } from './log-model.ts'
import type { RunResult } from './log-scenario.ts'
import { type SimConnection, SimZooKeeper } from './sim-zookeeper.ts'
import { Strict } from './strict.ts'
import { Process, type Rng, World } from './world.ts'

const runMs = 120_000
/** Segment copies per process. */
const copiesMax = 5
const specs: readonly string[] = [
  'zookeeper://zk1,zk2,zk3/logs',
  'zookeeper://zk1,zk2,zk3/logs',
  'striped:2:zookeeper://zk1,zk2,zk3/striped/logs',
]
const faultKinds = [
  'crash',
  'pause',
  'cut off',
  'no leader',
  'connections lost',
  'connections lost',
  'sessions expired',
  'servers behind',
  'quota',
] as const

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export async function zookeeperScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const run = new ClusterRun<ZooKeeperNode>(
    world,
    options => new ZooKeeperCluster(options),
    (opened, model, strict) => copySegments(opened, model, strict, world.rng),
  )
  await world.run(() => run.main(), runMs + healMs)
  const { states } = run.model
  // ZooKeeper never loses acked entries, so a gap could only come from reading a lagging server.
  if (states.has('gap lost')) throw new InvariantError('entries read as lost')
  for (const [state, count] of states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states }
}

/** Moves sealed segments to other loglets while the log is used. */
async function copySegments(
  { process, log }: OpenedLog<ZooKeeperNode>,
  model: LogModel,
  strict: Strict,
  rng: Rng,
): Promise<void> {
  for (let copies = 0; copies < copiesMax; copies++) {
    await process.sleep(rng.next() * 600)
    const sealed = log.chain.segments.filter(({ end }) => end !== undefined)
    if (sealed.length === 0) continue
    await strict.call('copy', chainChangeErrors, async () => {
      const { installed } = await log.modify(rng.pick(sealed).index, rng.pick(specs))
      model.reached(installed ? 'copied a segment' : 'a copy came too late')
    })
  }
}

interface ZooKeeperNode extends LogNode {
  process: Process
  log: VirtualLog | undefined
  connections: SimConnection[]
  isCutOff: boolean
  /** Stored on the node's disk. */
  readonly notes: NoteStore
}

class ZooKeeperCluster implements LogCluster<ZooKeeperNode> {
  readonly nodes: readonly ZooKeeperNode[]
  readonly specs = specs
  private readonly ensemble: SimZooKeeper
  private readonly options: LogClusterOptions<ZooKeeperNode>
  private readonly lagMs: number

  constructor(options: LogClusterOptions<ZooKeeperNode>) {
    this.options = options
    const { world, reached } = options
    const { rng } = world
    this.lagMs = rng.pick([1, 10, 100])
    const latencyMs = rng.pick([0.5, 2, 10])
    this.ensemble = new SimZooKeeper({ time: world, latencyMs, lagMs: this.lagMs }, reached)
    this.nodes = Array.from({ length: 3 }, () => ({
      process: new Process(world),
      log: undefined,
      connections: [],
      isCutOff: false,
      notes: new MemoryMetaStore().notes,
    }))
  }

  async startAll(): Promise<void> {
    for (const node of this.nodes) this.start(node)
  }

  async injectFault(): Promise<void> {
    const { ensemble, options } = this
    const { world, driver, reached } = options
    const { rng } = world
    const node = rng.pick(this.nodes)
    const kind = rng.pick(faultKinds)
    reached(`fault: ${kind}`)
    const forMs = rng.pick([5, 50, 500, 3000]) * rng.next()
    switch (kind) {
      case 'crash':
        this.crash(node)
        await driver.sleep(forMs)
        this.start(node)
        return
      case 'pause':
        node.process.pause()
        await driver.sleep(forMs)
        if (rng.chance(0.5)) for (const each of node.connections) each.drop('SESSION_EXPIRED')
        node.process.resume()
        return
      case 'cut off':
        node.isCutOff = true
        for (const each of node.connections) each.drop('CONNECTION_LOSS')
        await driver.sleep(forMs)
        node.isCutOff = false
        return
      case 'no leader':
        ensemble.elect(forMs)
        await driver.sleep(forMs)
        return
      case 'connections lost':
      case 'sessions expired':
        for (let times = 1 + rng.int(5); times > 0; times--) {
          if (kind === 'sessions expired') ensemble.expire(rng.next())
          else ensemble.drop(rng.next())
          await driver.sleep(rng.next() * 50)
        }
        return
      case 'servers behind':
        ensemble.lagMs = forMs
        await driver.sleep(forMs * 2)
        ensemble.lagMs = this.lagMs
        return
      case 'quota':
        ensemble.full = true
        await driver.sleep(forMs)
        ensemble.full = false
    }
  }

  heal(): void {}

  isBeyondAssumption(): boolean {
    return false
  }

  private crash(node: ZooKeeperNode): void {
    node.process.kill()
    node.log = undefined
    for (const connection of node.connections) void connection.close()
    node.connections = []
    this.options.onCrash(node)
  }

  /** Starts a process on the node, which opens the log as soon as ZooKeeper responds. */
  private start(node: ZooKeeperNode): void {
    const { world, onStarted } = this.options
    const process = new Process(world)
    node.process = process
    const fail = (error: unknown): void => {
      if (process.alive) world.fail(error)
    }
    this.open(node, process)
      .then(log => onStarted({ node, process, log, fail }))
      .catch(fail)
  }

  private async open(node: ZooKeeperNode, process: Process): Promise<VirtualLog> {
    const { world, reached, onEvent } = this.options
    const connect = (): SimConnection => {
      const connection = this.ensemble.connect(
        run => process.enter(run),
        () => !node.isCutOff,
      )
      node.connections.push(connection)
      return connection
    }
    const provider = new ZooKeeperLogletProvider({ connect, clock: process, random: world.rng })
    const metaStore = Object.assign(
      new ZooKeeperMetaStore({ zookeeper: connect(), path: '/logs/register', clock: process }),
      { notes: withLatency(process, node.notes) },
    )
    for (;;)
      try {
        const log = await VirtualLog.open({
          metaStore,
          registry: new LogletRegistry([provider]),
          clock: process,
          random: world.rng,
          initialSpec: this.specs[0] as string,
          sealTakeoverMs: 100,
          scope: 'cluster',
          onEvent: event => {
            if (process.alive) onEvent(event)
          },
        })
        node.log = log
        return log
      } catch (error) {
        new Strict(world, reached).expect('open', chainChangeErrors, error)
        await process.sleep(20)
      }
  }
}

/** Adds disk latency to the notes: a dead process neither reads nor writes them. */
function withLatency(process: Process, notes: NoteStore): NoteStore {
  const through = async <T>(work: () => Promise<T>): Promise<T> => {
    await process.latency(2)
    const result = await work()
    await process.latency(1)
    return result
  }
  return {
    list: () => through(() => notes.list()),
    put: note => through(() => notes.put(note)),
    delete: id => through(() => notes.delete(id)),
  }
}
