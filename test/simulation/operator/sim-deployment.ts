// The `operator` scenario: test/support/operator/operator.ts works on simulated machines while a producer writes. The
// oracle reads the disks after each step and every few seconds. SIMULATION_LOG=1 prints the steps and the nodes' logs.

import type { ClockGuard } from '../../../broker/core/engine/time/clock-guard.ts'
import type { BrokerLogger } from '../../../broker/core/host/logger.ts'
import type { Commands, Deployment } from '../../support/operator/deployment.ts'
import { checkDisks } from '../../support/operator/disk-oracle.ts'
import { Operator, type Task, tasks } from '../../support/operator/operator.ts'
import { brokerLogLines } from '../broker-errors.ts'
import type { RunResult } from '../log-scenario.ts'
import { check } from '../service/checks.ts'
import { runServices } from '../service/service-cluster.ts'
import { type LogLines, Strict } from '../strict.ts'
import { Process, type Rng, World } from '../world.ts'
import { SimClient } from './sim-client.ts'
import { SimClocks } from './sim-clocks.ts'
import { simCommands } from './sim-commands.ts'
import { SimLoad } from './sim-load.ts'
import { type MachineOptions, peerUrlOf, SimMachine } from './sim-machine.ts'
import { SimPeers } from './sim-peers.ts'

const replicatedSpecs = ['native', 'native,replicas=3', 'striped:auto:native', 'striped:2:native']
/** Without a tail cache, reads go to the replicas. */
const defaultFlags = { retentionCheckIntervalMs: 2000, tailCacheBytes: 0 }
const requestTimeoutMs = 30_000
/** For a client that, unlike the SDK, waits until the broker disconnects it. */
const failoverMsMax = 10_000

const peerRejections = ['PEER_UNKNOWN', 'PEER_DUPLICATE']
const logLines: LogLines = {
  ...brokerLogLines(false),
  'waiting for a cluster quorum': ['LOG_UNAVAILABLE'],
  'waiting for a node with a recent checkpoint': ['STATE_BEHIND'],
  'waiting for the': [],
  'a repeating job was late': [],
  'this broker cannot write': ['LOG_UNAVAILABLE'],
  'the disk is full': [],
  'the cleanup of removed replicas failed': ['ENOSPC'],
  'the metastore members could not be changed': [],
  'a segment could not be relocated': [],
  'a reconfiguration is stuck': [],
  'cannot get a checkpoint from a node': [],
  'replicas could not be repaired': [],
  'a replica could not be repaired': [],
  'cannot store the racks and labels': [],
  // A broker may lose its links between the apply and this read.
  'could not read the original of a retried batch': [],
  'cannot reach a node': [undefined, ...peerRejections],
  // BAD_FRAME is for a handshake that times out.
  'rejected a node': ['BAD_FRAME', 'SHUTTING_DOWN', ...peerRejections],
}

export async function operatorScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const deployment = new SimDeployment(world)
  // Consecutive seeds cover each pair of tasks. A few do more.
  const pair = [seed, 2 * seed + Math.floor(seed / tasks.length)]
  const chosen = pair.map(n => tasks[n % tasks.length] as Task)
  while (world.rng.chance(0.1)) chosen.push(world.rng.pick(tasks))
  await runServices(world, () => deployment.run(chosen))
  return { digest: world.digest(), events: world.events, states: deployment.states }
}

/** Only reboots and clock faults, also on a single node. It calls `observe` at random moments. */
export async function clocksScenario(
  seed: number,
  observe?: (guard: ClockGuard) => void,
): Promise<RunResult> {
  const world = new World(seed)
  const deployment = new SimDeployment(world, seed % 3 === 0 ? (seed % 4 === 0 ? 5 : 3) : 1)
  if (observe) deployment.observeClocks(observe).catch(error => world.fail(error))
  await runServices(world, () => deployment.run(['changeClocks', 'changeClocks']))
  return { digest: world.digest(), events: world.events, states: deployment.states }
}

/** For a cluster with its own racks, labels or settings. */
export interface Layout extends Partial<Pick<MachineOptions, 'flags' | 'diskBytes'>> {
  readonly specs: readonly string[]
  readonly topologyOf: (name: string) => ReturnType<NonNullable<MachineOptions['startFlags']>>
}

export class SimDeployment implements Deployment {
  readonly world: World
  readonly rng: Rng
  readonly clock: Process
  readonly strict: Strict
  readonly commands: Commands
  readonly specs: readonly string[]
  readonly operator: Operator
  readonly peers: SimPeers
  readonly connect: SimClient['connect']
  readonly request: SimClient['request']
  readonly load = new SimLoad(this)
  readonly states = new Map<string, number>()
  private readonly clocks = new SimClocks(this)
  private readonly machines = new Map<string, SimMachine>()
  private readonly founders: readonly string[]
  private readonly initialSpec: string
  private readonly layout: Layout | undefined

  constructor(world: World, size?: number, layout?: Layout) {
    const { rng } = world
    this.world = world
    this.rng = rng
    this.clock = new Process(world)
    this.strict = new Strict(world, state => this.count(state))
    this.peers = new SimPeers(world)
    const client = new SimClient({
      world,
      clock: this.clock,
      requestTimeoutMs,
      nodeOf: name => this.machines.get(name)?.node,
      print: line => this.print(line),
    })
    this.connect = client.connect
    this.request = client.request
    this.layout = layout
    this.specs =
      layout?.specs ?? (rng.chance(0.15) ? ['native,replicas=1', 'native'] : replicatedSpecs)
    this.initialSpec =
      size === undefined || layout !== undefined ? rng.pick(this.specs) : `native,replicas=${size}`
    this.operator = new Operator(this, size ?? rng.pick([3, 3, 3, 4, 5]))
    this.founders = this.operator.nodes
    this.commands = simCommands(this)
  }

  /** A function is a task of the scenario's own. */
  async run(chosen: readonly (Task | (() => Promise<void>))[]): Promise<void> {
    const { clock, load, operator, strict, world } = this
    await operator.startCluster()
    const writing = load.run()
    Promise.all([writing, this.checkRegularly()]).catch(error => world.fail(error))
    await strict.until('the first write', requestTimeoutMs, () => load.count > 0)
    for (const task of chosen) {
      await clock.latency(1500)
      const [name, done] =
        typeof task === 'string' ? [task, operator.run(task)] : [task.name, task()]
      await strict.within(`the task ${name}`, 400_000, done)
    }
    await operator.untilHealthy()
    load.isStopped = true
    await strict.within('the last write', requestTimeoutMs, writing)
    for (const node of operator.nodes) await load.readBack(node)
    this.count('read back on all nodes')
  }

  count(state: string): void {
    this.states.set(state, (this.states.get(state) ?? 0) + 1)
    this.world.trace(`${this.world.now} ${state}`)
    this.print(state)
  }

  print(line: string): void {
    if (process.env.SIMULATION_LOG === '1') console.log(Math.round(this.world.now), line)
  }

  /** The machine MUST have been started. */
  machine(name: string): SimMachine {
    return this.machines.get(name) as SimMachine
  }

  async problems(name: string): Promise<readonly string[]> {
    const { status, problems = ['it does not listen'] } =
      this.machines.get(name)?.node?.broker.health() ?? {}
    return status === 'ok' ? [] : problems.map(problem => `${name}: ${problem}`)
  }

  start(name: string, nodes: readonly string[]): void {
    this.print(`start ${name}`)
    const machine =
      this.machines.get(name) ??
      new SimMachine({
        name,
        world: this.world,
        peers: this.peers,
        strict: this.strict,
        logger: this.loggerOf(name),
        wallMs: () => this.clocks.offsetMs(name),
        uptimeMs: () => this.clocks.uptimeMs,
        diskBytes: this.layout?.diskBytes,
        flags: {
          ...(this.layout?.flags ?? defaultFlags),
          peers: nodes.map(node => `${node}=${peerUrlOf(node)}`),
          join: !this.founders.includes(name),
          loglet: this.initialSpec,
        },
        startFlags: () => this.layout?.topologyOf(name) ?? {},
        isServing: url => this.machines.get(new URL(url).hostname)?.node?.broker.isReady === true,
      })
    this.machines.set(name, machine)
    machine.start()
  }

  async stop(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.print(`${signal} ${name}`)
    await this.machines.get(name)?.stop(signal)
  }

  async powerOff(name: string, losesSavedTime = false): Promise<void> {
    await this.stop(name, this.rng.pick(['SIGTERM', 'SIGKILL']))
    this.machines.get(name)?.reboot(losesSavedTime)
  }

  async pause(name: string, ms: number): Promise<void> {
    const resume = this.machines.get(name)?.pause()
    await this.clock.sleep(ms)
    resume?.()
  }

  findingCodes(name: string): readonly string[] {
    return (
      this.machines
        .get(name)
        ?.node?.broker.health()
        .findings.map(({ code }) => code) ?? []
    )
  }

  async observeClocks(observe: (guard: ClockGuard) => void): Promise<void> {
    for (; ; await this.clock.latency(200)) {
      for (const { node } of this.machines.values()) if (node) observe(node.broker.clockGuard)
    }
  }

  changeClocks(): Promise<void> {
    return this.clocks.change()
  }

  async wipe(name: string): Promise<void> {
    this.print(`wipe ${name}`)
    this.machines.delete(name)
  }

  async fillDisk(name: string): Promise<() => Promise<void>> {
    const { disk } = this.machine(name)
    const file = await disk.open('other-program', { create: true })
    await file.write([new Uint8Array(disk.freeBytes)], 0)
    this.print(`filled ${name}`)
    return async () => {
      await disk.remove('other-program')
      await disk.syncDir('.')
    }
  }

  async isolate(name: string): Promise<void> {
    const { load } = this
    await load.moveTo(name)
    const mend = this.peers.isolate(name)
    this.print(`isolated ${name}`)
    // One write may have been in flight.
    const target = load.count + 2
    await this.strict.until('the failover', failoverMsMax, () => load.count >= target)
    check((await this.problems(name)).length > 0, `${name} is cut off, but its health is ok`)
    this.count('a client left an isolated node')
    await this.clock.latency(8000)
    mend()
  }

  /** Runs within one event, since the disks respond without a delay. */
  async checkDisks(nodes: readonly string[]): Promise<void> {
    const problems = await Promise.all(nodes.map(node => this.problems(node)))
    const checked = await checkDisks({
      disks: new Map([...this.machines].map(([name, { disk }]) => [name, disk])),
      acked: new Map(this.load.acked),
      now: this.clock.now(),
      isOk: problems.flat().length === 0,
    })
    if (checked > 0) this.count('all replicas found while health is ok')
  }

  private async checkRegularly(): Promise<void> {
    for (;;) {
      await this.clock.latency(4000)
      await this.checkDisks(this.operator.nodes)
    }
  }

  private loggerOf(name: string): BrokerLogger {
    const strict = this.strict.logger(logLines)
    const at = (level: 'info' | 'warn' | 'error') => (fields: object, message: string) => {
      this.print(`${name} ${message} ${JSON.stringify(fields)}`)
      strict[level](fields, message)
    }
    return { info: at('info'), warn: at('warn'), error: at('error') }
  }
}
