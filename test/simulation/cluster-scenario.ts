// One seeded run of a multi-node log on native loglets, with a log server and a client on every node. The network
// drops, duplicates and reorders messages and is partitioned; processes are killed and paused; one, most or all nodes
// crash and lose unsynced data; disks fail, fill up and slow down; operators and failing clients reconfigure the log.
// Then the faults end, and the log must make progress.

import { Healer, isUnavailable } from '../../broker/core/engine/healer.ts'
import { LogletSealedError, type Lsn } from '../../loglets/contract.ts'
import { VirtualLog, type VirtualLogEvent } from '../../loglets/virtual-log/virtual-log.ts'
import {
  appendErrors,
  chainChangeErrors,
  expectAppendError,
  expectEvent,
  unavailable,
} from './expected-errors.ts'
import { InvariantError, LogModel } from './log-model.ts'
import type { RunResult } from './log-scenario.ts'
import { SimCluster, type SimNode } from './sim-cluster.ts'
import { Strict } from './strict.ts'
import { Process, World } from './world.ts'

export const healMs = 30_000
const runMs = 120_000
const text = new TextEncoder()

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export function clusterScenario(seed: number): Promise<RunResult> {
  return runCluster(seed, options => new SimCluster(options))
}

/** The same on any cluster. */
export async function runCluster(
  seed: number,
  makeCluster: (options: LogClusterOptions<SimNode>) => LogCluster<SimNode>,
): Promise<RunResult> {
  const world = new World(seed)
  const run = new ClusterRun(world, makeCluster)
  await world.run(() => run.main(), runMs + healMs)
  for (const [state, count] of run.model.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.model.states }
}

/** The coverage state that a VirtualLog event counts as. */
export function stateOfEvent(event: VirtualLogEvent): string {
  if (event.type === 'cas') return `cas ${event.outcome}`
  if (event.type !== 'reconfigured') return event.type
  return `reconfigured ${event.outcome} ${event.reason.split(':')[0]}`
}

/** Invariant 10: `work` finishes within `healMs`, unless more disks were lost than the log tolerates. */
export async function expectProgress(
  strict: Strict,
  cluster: Pick<LogCluster<LogNode>, 'isBeyondAssumption'>,
  work: Promise<void>,
): Promise<void> {
  try {
    await strict.within('progress after the faults', healMs, work)
  } catch (error) {
    if (!cluster.isBeyondAssumption()) throw error
    strict.expect('quorum lost', ['StalledError'], error)
  }
}

/** A node, as far as its log is concerned. */
export interface LogNode {
  readonly process: Process
  readonly log: VirtualLog | undefined
}

/** One incarnation of a node whose log is open. */
export interface OpenedLog<N extends LogNode> {
  readonly node: N
  readonly process: Process
  readonly log: VirtualLog
  /** Reports an error that stops the node: either an injected fault or a bug. */
  readonly fail: (error: unknown) => void
}

export interface LogClusterOptions<N extends LogNode> {
  readonly world: World
  readonly driver: Process
  readonly reached: (state: string) => void
  readonly onEvent: (event: VirtualLogEvent) => void
  readonly onStarted: (opened: OpenedLog<N>) => Promise<void>
  readonly onCrash: (node: N) => void
}

/** Nodes that share a log, and their faults. */
export interface LogCluster<N extends LogNode> {
  readonly nodes: readonly N[]
  /** The specs that the log is switched between. */
  readonly specs: readonly string[]
  /** Some nodes stay down after the faults, and are not in `nodes`. */
  readonly hasDeadNodes?: boolean
  startAll(): Promise<void>
  /** Injects one fault, and ends it some time later. */
  injectFault(): Promise<void>
  /** Ends all faults. */
  heal(): void
  /** Whether more was lost than the log can tolerate. */
  isBeyondAssumption(): boolean
}

/** An extra workload on a node's log. */
export type Work<N extends LogNode> = (
  opened: OpenedLog<N>,
  model: LogModel,
  strict: Strict,
) => Promise<void>

export class ClusterRun<N extends LogNode> {
  readonly model = new LogModel()
  private readonly world: World
  private readonly strict: Strict
  private readonly driver: Process
  private readonly cluster: LogCluster<N>
  private readonly healers = new Map<N, Healer>()
  private readonly work: Work<N> | undefined
  private chaotic = true
  private payloads = 0

  constructor(
    world: World,
    makeCluster: (options: LogClusterOptions<N>) => LogCluster<N>,
    work?: Work<N>,
  ) {
    const { model } = this
    this.world = world
    this.strict = new Strict(world, state => model.reached(state))
    this.work = work
    this.driver = new Process(world)
    this.cluster = makeCluster({
      world,
      driver: this.driver,
      reached: state => model.reached(state),
      onEvent: event => {
        expectEvent(this.strict, chainChangeErrors, event)
        model.reached(stateOfEvent(event))
      },
      onStarted: started => this.use(started),
      onCrash: node => this.healers.delete(node),
    })
  }

  async main(): Promise<void> {
    const { rng } = this.world
    await this.cluster.startAll()
    const rounds = 1 + rng.int(5)
    for (let round = 0; round < rounds; round++) {
      await this.driver.sleep(20 + rng.next() * 250)
      await this.cluster.injectFault()
    }
    await this.heal()
  }

  /** Starts a node's clients on its log. */
  private async use(started: OpenedLog<N>): Promise<void> {
    const { node, process, log, fail } = started
    const { world, model } = this
    model.chain(log.chain)
    log.onChain(chain => {
      if (!process.alive) return
      try {
        model.chain(chain)
      } catch (error) {
        world.fail(error)
      }
    })
    const healer = new Healer({
      log,
      clock: process,
      random: world.rng,
      onError: this.strict.handler('recovery', chainChangeErrors),
    })
    this.healers.set(node, healer)
    const go = (task: Promise<void>): void => void task.catch(fail)
    go(this.appender(node, process, log))
    go(this.appender(node, process, log))
    go(this.reader(process, log))
    go(this.tailChecker(node, process, log))
    go(this.operator(process, log))
    if (world.rng.chance(0.3)) go(this.trimmer(process, log))
    if (this.work !== undefined) go(this.work(started, model, this.strict))
  }

  private async appender(node: N, process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    for (;;) {
      const payload = `p${this.payloads++}`
      const size = rng.int(rng.pick([10, 1500]))
      await this.append(node, log, payload, size)
      await process.sleep(rng.next() * 25)
    }
  }

  /** One append, sent once; its outcome goes to the model. True when it was acked. */
  private async append(node: N, log: VirtualLog, payload: string, size: number): Promise<boolean> {
    const { model } = this
    const before = model.attempt(payload)
    try {
      const { lsn, segmentIndex } = await log.append([text.encode(payload), new Uint8Array(size)])
      model.ack(payload, lsn, segmentIndex, before)
      this.world.trace(`ack ${payload} ${lsn}`)
      return true
    } catch (error) {
      expectAppendError(this.strict, appendErrors, error)
      if (error.outcome === 'refused') model.refuse(payload)
      if (error.cause instanceof LogletSealedError) await log.waitWritable(error.segmentIndex)
      else if (isUnavailable(error))
        await this.healers.get(node)?.heal(error.segmentIndex, 'append failed')
      else await node.process.sleep(10)
      return false
    }
  }

  private async reader(process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    let next: number = log.trimPoint
    for (;;) {
      const items = await this.attempt('read', process, async () => {
        const tail = await log.waitTail(next as Lsn)
        return log.readNext(next as Lsn, tail, rng.pick([1, 500, 100_000]))
      })
      for (const item of items ?? []) {
        const at = item.kind === 'entry' ? item.lsn : item.from
        if (at !== next) throw new InvariantError(`reader was given ${at}, expected ${next}`)
        if (item.kind === 'entry') {
          this.model.read(item.lsn, payloadOf(item.bytes))
          next = item.lsn + 1
        } else {
          this.model.gap(item.gap, item.from, item.to)
          next = item.to
        }
      }
      await process.sleep(rng.next() * 20)
    }
  }

  private async tailChecker(node: N, process: Process, log: VirtualLog): Promise<void> {
    for (;;) {
      const began = this.model.beginTail()
      const index = log.chain.segments.at(-1)?.index ?? 0
      const tail = await this.attempt('checkTail', process, () => log.checkTail())
      if (tail !== undefined) this.model.tail(tail, began)
      else await this.healers.get(node)?.heal(index, 'tail unknown')
      await process.sleep(this.world.rng.next() * 80)
    }
  }

  private async operator(process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    for (;;) {
      await process.sleep(rng.next() * 400)
      if (!this.chaotic) return
      const last = log.chain.segments.at(-1)
      if (last === undefined) continue
      await this.strict.call('reconfigure', chainChangeErrors, async () => {
        await log.reconfigure(last.index, rng.pick(this.cluster.specs), 'operator')
      })
    }
  }

  private async trimmer(process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    for (;;) {
      await process.sleep(300 + rng.next() * 300)
      if (!this.chaotic) return
      const tail = await this.attempt('checkTail', process, () => log.checkTail())
      if (tail === undefined) continue
      const { trimPoint } = log
      const before = Math.max(
        trimPoint,
        Math.floor(trimPoint + (tail - trimPoint) * rng.next() * 0.5),
      )
      this.model.trim(before)
      await this.strict.call('trim', chainChangeErrors, async () => {
        await log.prefixTrim(before as Lsn)
        await log.truncate()
        this.model.reached('trimmed')
      })
    }
  }

  /** Returns undefined, after a pause, if the cluster was unavailable. */
  private async attempt<T>(
    name: string,
    process: Process,
    call: () => Promise<T>,
  ): Promise<T | undefined> {
    const result = await this.strict.call(name, unavailable, call)
    if (result === undefined) await process.sleep(5)
    return result
  }

  /** Invariant 10: once the faults end, every node appends and reads everything in bounded time. */
  private async heal(): Promise<void> {
    const { cluster } = this
    this.chaotic = false
    if (this.world.rng.chance(0.3)) await this.abandonReconfiguration()
    cluster.heal()
    await expectProgress(this.strict, cluster, this.progress())
  }

  /** Seals the last loglet and installs no successor, like a process that crashes between the two steps. */
  private async abandonReconfiguration(): Promise<void> {
    const loglet = this.world.rng.pick(this.cluster.nodes).log?.['view'].last.loglet
    if (loglet === undefined) return
    this.model.reached('fault: abandoned reconfiguration')
    // The log may close the loglet meanwhile, if a newer chain has replaced it.
    await this.strict.call('seal', [...chainChangeErrors, 'LOGLET_CLOSED'], () => loglet.seal())
  }

  /** The nodes work at the same time, because the writers continue, and a slow reader would leave the next one more. */
  private async progress(): Promise<void> {
    await Promise.all(this.cluster.nodes.map(node => this.appendAndRead(node)))
  }

  private async appendAndRead(node: N): Promise<void> {
    const { driver } = this
    for (let done = 0; done < 3; ) {
      if (node.log !== undefined && (await this.append(node, node.log, `p${this.payloads++}`, 4)))
        done++
      else await driver.sleep(10)
    }
    while (!(await this.readAll(node))) await driver.sleep(10)
  }

  /**
   * False if the tail is not available yet: a message lost before the faults ended is resent only after its timeout.
   */
  private async readAll(node: N): Promise<boolean> {
    const { log } = node
    if (log === undefined) return false
    const index = log.chain.segments.at(-1)?.index ?? 0
    let tail: Lsn
    try {
      // While a server is down, only a newer chain shows that a segment was dropped. A broker refreshes it too.
      if (this.cluster.hasDeadNodes === true) await log.refresh()
      tail = await log.checkTail()
    } catch (error) {
      this.strict.expect('checkTail after the faults', unavailable, error)
      await this.healers.get(node)?.heal(index, 'tail unknown')
      return false
    }
    const readable = new Map<number, string>()
    for (let at: number = log.trimPoint; at < tail; )
      for (const item of await log.readNext(at as Lsn, tail, 1 << 20))
        if (item.kind === 'entry') {
          this.model.read(item.lsn, payloadOf(item.bytes))
          readable.set(item.lsn, payloadOf(item.bytes))
          at = item.lsn + 1
        } else {
          this.model.gap(item.gap, item.from, item.to)
          at = item.to
        }
    this.model.finish(readable, tail)
    return true
  }
}

/** Payloads are text followed by zeros. */
function payloadOf(bytes: Uint8Array): string {
  const end = bytes.indexOf(0)
  return new TextDecoder().decode(end < 0 ? bytes : bytes.subarray(0, end))
}
