// Runs ZooKeeper sessions on three node processes under kill -9, pauses, network partitions and log switches. Porcupine
// must accept the history of writes and synced reads, and reject it with one stale read. The recipes of
// zookeeper-workloads.ts must keep their invariants, no session or ephemeral node may be lost, and a switch must not
// even close a connection.
//
// Usage: node zookeeper-chaos.js [--seed 1] [--rounds 2] [--seconds 0]. A round injects each fault once; rounds
// continue until both limits are reached. Needs Go.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { connect } from '../../../client/index.ts'
import { Rng } from '../../simulation/world.ts'
import {
  type Response,
  ZooKeeperClient,
} from '../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../support/broker/applications/zookeeper/requests.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { option } from './options.ts'
import { illegalGroups, withStaleRead } from './porcupine.ts'
import { Tally } from './table-workload.ts'
import { Workers } from './workers.ts'
import { historyKinds, ZooKeeperHistory } from './zookeeper-history.ts'
import { FailoverSession } from './zookeeper-session.ts'
import { pipelineWrites, watchWhileMoving, ZooKeeperLock } from './zookeeper-workloads.ts'

const allFaults = ['switchLog', 'kill', 'pause', 'partition', 'switchLog'] as const

export interface ZooKeeperChaosOptions {
  readonly seed: number
  readonly rounds: number
  readonly seconds?: number
  readonly faults?: readonly (typeof allFaults)[number][]
}

const specs = ['native', 'striped:3,servers=shared:native', 'striped:auto:native']
const kinds = [...historyKinds, 'lock', 'watch', 'pipeline']
/** Successful steps of each kind before, during and after each fault. */
const phaseSteps = 10
const ephemeral = { mode: createModes.ephemeral }

/** @returns the counts, and the anomalies, of which there must be none */
export function zookeeperChaos(options: ZooKeeperChaosOptions): Promise<Tally> {
  return withDirectory(async directory => {
    const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, {
      zookeeper: true,
    })
    try {
      return await new ZooKeeperChaosRun(cluster, options.seed).main(options)
    } catch (cause) {
      const logs = cluster.names.map((name, i) => `${name}: ${cluster.stderr(i).slice(-2000)}`)
      throw new Error([String(cause), ...logs].join('\n'), { cause })
    } finally {
      await cluster.close()
    }
  })
}

class ZooKeeperChaosRun {
  private readonly cluster: ClusterOfProcesses
  /** Only for faults, so that a seed gives the same ones whatever the timing. */
  private readonly rng: Rng
  private readonly tally = new Tally()
  private readonly workers = new Workers(this.tally)
  private readonly sessions: FailoverSession[] = []
  private unusablePort: number | undefined

  constructor(cluster: ClusterOfProcesses, seed: number) {
    this.cluster = cluster
    this.rng = new Rng(seed)
  }

  async main({ rounds, seconds = 0, faults = allFaults }: ZooKeeperChaosOptions): Promise<Tally> {
    const { cluster, tally, workers, sessions } = this
    const deadline = performance.now() + seconds * 1000
    const history = new ZooKeeperHistory(tally, new Rng(this.rng.u32()))
    try {
      await workers.wait(this.startWorkloads(history))
      for (let round = 0; round < rounds || performance.now() < deadline; round++)
        for (const fault of faults) {
          // Sessions do not return to a node by themselves.
          const ports = cluster.zookeeperPorts
          await workers.wait(
            Promise.all(sessions.map((session, i) => session.move(ports[i % ports.length]))),
          )
          await this.progress(`before ${fault}`)
          await this[fault](this.rng.int(ports.length))
          await this.progress(`after ${fault}`)
          tally.count(`fault: ${fault}`)
          // A segment that was opened during the fault has two replicas, and would not survive the next one.
          await workers.until(() => cluster.isHealthy())
          await workers.wait(this.checkMembers())
        }
      await workers.stop()
    } finally {
      workers.abandon()
      await Promise.all(sessions.map(session => session.close()))
    }
    const illegal = await illegalGroups(history.calls)
    const calls = history.calls.filter(call => call.group === illegal[0])
    tally.check(illegal.length === 0, 'not linearizable', calls)
    const planted = withStaleRead(history.calls)
    tally.check((await illegalGroups(planted)).length > 0, 'stale read accepted', planted)
    return tally
  }

  private async startWorkloads(history: ZooKeeperHistory): Promise<void> {
    const { tally, workers } = this
    const lock = new ZooKeeperLock(tally)
    const moves = new Rng(this.rng.u32())
    // This one sends nothing but pings after the setup.
    await lock.setUp(await this.openSession())
    for (const _ of this.cluster.names) {
      const [a, b, c] = [
        await this.openSession(),
        await this.openSession(),
        await this.openSession(),
      ]
      workers.repeat(() => history.step(a))
      workers.repeat(() => history.step(b))
      workers.repeat(() => lock.step(c))
    }
    const [watcher, writer] = [await this.openSession(), await this.openSession()]
    workers.repeat(() => watchWhileMoving(tally, watcher, writer))
    const pipelining = await this.openSession()
    workers.repeat(() => pipelineWrites(tally, pipelining, moves.chance(0.5)))
  }

  private async openSession(): Promise<FailoverSession> {
    const ports = (): number[] =>
      this.cluster.zookeeperPorts.filter(port => port !== this.unusablePort)
    const session = await FailoverSession.open(ports, ports()[0] as number)
    if (this.sessions.push(session) === 1) await session.call(op.create('/members'), 'NodeExists')
    await session.call(op.create(`/members/${session.id}`, '0', ephemeral), 'NodeExists')
    return session
  }

  private async switchLog(node: number): Promise<void> {
    const losses = (): number => this.sessions.reduce((sum, each) => sum + each.connectionLosses, 0)
    const before = losses()
    const spec = this.rng.pick(specs)
    const client = await connect(this.cluster.urls[node] as string)
    try {
      await client.admin().switchLog(spec)
    } finally {
      await client.close()
    }
    await this.progress(`after the switch to ${spec}`)
    this.tally.check(losses() === before, 'connection lost at a switch', spec)
  }

  /** A session that does not fail over must expire although its node is down. */
  private async kill(node: number): Promise<void> {
    await this.openStranded(node)
    await this.cluster.kill(node)
    await this.progress('during kill')
    await this.untilStrandedExpires()
    await this.cluster.startNode(node)
  }

  /** An isolated node must stop serving a session before that expires, or a lock would have two holders. */
  private async partition(node: number): Promise<void> {
    const { cluster, tally } = this
    const stranded = await this.openStranded(node)
    await this.failOver(node, () => {
      for (const other of cluster.names.keys()) {
        cluster.cut(node, other)
        cluster.cut(other, node)
      }
    })
    await this.progress('during partition')
    await this.untilStrandedExpires()
    const { error } = await stranded.send(op.ping())
    tally.check(error === 'ConnectionLoss', 'ping answered after expiry', error)
    cluster.mend()
    this.unusablePort = undefined
  }

  /** A paused node proposes the writes in its socket buffers long after their sessions have moved. */
  private async pause(node: number): Promise<void> {
    const { cluster, tally, workers } = this
    const ports = cluster.zookeeperPorts
    const port = ports[node] as number
    const old = await ZooKeeperClient.connect({ port, timeoutMs: 40_000 })
    const path = await old.call(op.create('/late-', '', { mode: createModes.ephemeralSequential }))
    let resume = (): void => {}
    let late = Promise.resolve<readonly Response[]>([])
    let moved: ZooKeeperClient
    try {
      await this.failOver(node, () => {
        resume = cluster.pause(node)
        late = old.pipeline([op.setData(path, 'late'), op.closeSession()])
      })
      await this.progress('during pause')
      const next = ports[(node + 1) % ports.length] as number
      moved = await ZooKeeperClient.connect({ port: next, session: old.session })
    } finally {
      resume()
      this.unusablePort = undefined
    }
    await workers.wait(late)
    const errors = (await late).map(({ error }) => error)
    const areRejected = errors.every(error => ['SessionMoved', 'ConnectionLoss'].includes(error))
    tally.check(areRejected, 'late write acknowledged', errors)
    await workers.until(() => cluster.isHealthy())
    // The resumed node proposes this attach after the late writes.
    const observer = await ZooKeeperClient.connect({ port })
    const { error, value } = await observer.send(op.exists(path))
    tally.check(value?.version === 0, 'late write applied', [error, value?.version])
    await Promise.all([old.disconnect(), moved.disconnect(), observer.close()])
  }

  /** Makes a node unresponsive and moves its sessions, as the read timeout of real clients would. */
  private async failOver(node: number, inject: () => void): Promise<void> {
    const port = this.cluster.zookeeperPorts[node]
    this.unusablePort = port
    // Connection attempts have no timeout, so those in progress must end first.
    await Promise.all(this.sessions.map(session => session.connection()))
    inject()
    await Promise.all(this.sessions.filter(each => each.port === port).map(each => each.move()))
  }

  /** Opens a session with an ephemeral node, which pings but never fails over. */
  private async openStranded(node: number): Promise<ZooKeeperClient> {
    const port = this.cluster.zookeeperPorts[node] as number
    const client = await ZooKeeperClient.connect({ port, timeoutMs: 4000 })
    await client.call(op.create('/stranded', '', ephemeral))
    return client
  }

  private async untilStrandedExpires(): Promise<void> {
    const observer = this.sessions[1] as FailoverSession
    await observer.call(op.sync())
    await this.workers.until(
      async () => (await observer.send(op.exists('/stranded'))).error === 'NoNode',
    )
  }

  /** Each node must have the ephemeral node of each session. */
  private async checkMembers(): Promise<void> {
    for (const port of this.cluster.zookeeperPorts) {
      const client = await ZooKeeperClient.connect({ port })
      for (const { id } of this.sessions) {
        const { error, value } = await client.send(op.exists(`/members/${id}`))
        this.tally.check(value?.ephemeralOwner === id, 'ephemeral node lost', { port, error })
      }
      await client.close()
    }
  }

  private progress(phase: string): Promise<void> {
    return this.workers.progress(kinds, phaseSteps, phase)
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const { counts, anomalies } = await zookeeperChaos({
    seed: option('seed', 1),
    rounds: option('rounds', 2),
    seconds: option('seconds', 0),
  })
  console.log(JSON.stringify({ counts, anomalies }, undefined, 1))
  process.exitCode = Object.keys(anomalies).length === 0 ? 0 : 1
}
