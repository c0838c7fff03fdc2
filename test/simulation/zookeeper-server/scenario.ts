// ZooKeeper sessions on the brokers' own ZooKeeper server. They hold ephemeral nodes, compete for a lock, increment and
// watch a counter, move between brokers, fall silent and vanish. Brokers are overloaded at times.
//
// Checks, besides those of session.ts: a lock has one holder; an ephemeral node lives exactly as long as its session;
// each version of the counter is acked once; emptied containers are deleted; a restored tree equals its snapshot.

import type { Socket } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { Stats } from '../../../broker/applications/zookeeper/metrics.ts'
import { restorePage } from '../../../broker/applications/zookeeper/restore.ts'
import { Server } from '../../../broker/applications/zookeeper/server.ts'
import { zookeeperState } from '../../../broker/applications/zookeeper/state/machine.ts'
import { proposeOrThrow } from '../../../broker/service/propose.ts'
import { createModes, op } from '../../support/broker/applications/zookeeper/requests.ts'
import { proposeErrors } from '../expected-errors.ts'
import { InvariantError } from '../log-model.ts'
import type { RunResult } from '../log-scenario.ts'
import { type ServiceCluster, simulateServices, type Workload } from '../service/service-cluster.ts'
import type { ServiceNode } from '../service/service-node.ts'
import { counterPath, SimSession } from './session.ts'
import { socketPair } from './socket-pair.ts'

const ephemeral = { mode: createModes.ephemeral }
/** A session timeout, another after a change of the maintenance leader, and the backoff of the jobs. */
const expiryMsMax = 10_000

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export function zookeeperServerScenario(seed: number): Promise<RunResult> {
  return simulateServices(seed, {
    settings: {
      zookeeperPort: 0,
      zookeeperContainerCheckMs: 300,
      stampEveryMs: 400,
      sessionTimeoutMs: 1500,
      groupSweepIntervalMs: 1000,
    },
    logLines: {
      'closed a ZooKeeper connection: the log has not accepted the renewal': [],
      'closed a ZooKeeper connection': [...proposeErrors, 'LOG_UNAVAILABLE'],
    },
    workload: cluster => new ZooKeeperWorkload(cluster),
  })
}

class ZooKeeperWorkload implements Workload {
  readonly clients = [
    () => this.overload(),
    ...Array.from({ length: 4 }, () => () => this.client()),
  ]
  private readonly cluster: ServiceCluster
  private readonly servers = new Map<ServiceNode, Server>()
  private readonly ackedVersions = new Set<number>()
  private unknownIncrements = 0
  private lockHolder: SimSession | undefined
  private members = 0

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
  }

  onStart(node: ServiceNode): void {
    this.servers.set(node, new Server(node.context, new Stats()))
  }

  async setUp(): Promise<void> {
    while (!(await this.newSession().send('create', op.create(counterPath), ['NodeExists'])));
  }

  async verify(): Promise<void> {
    const { cluster, ackedVersions } = this
    await cluster.strict.until('the expiry of all sessions and containers', expiryMsMax, () =>
      cluster.nodes.every(({ broker }) => {
        const { sessionCount, hasEmptiedContainers } = broker.machineOf(zookeeperState)
        return sessionCount === 0 && !hasEmptiedContainers
      }),
    )
    const session = this.newSession()
    const children = (await session.send('getChildren', op.getChildren('/')))?.value?.sort().join()
    if (children !== 'counter,zookeeper') throw new InvariantError(`the root has ${children}`)
    const version = (await session.readCounter()) ?? -1
    if (
      version < Math.max(0, ...ackedVersions) ||
      version > ackedVersions.size + this.unknownIncrements
    ) {
      throw new InvariantError(`the counter is ${version} after ${ackedVersions.size} increments`)
    }
    await this.restore(session)
    if (cluster.nodes.some(({ context }) => context.load.admission.admittedBytes !== 0)) {
      throw new InvariantError('an admitted write was never released')
    }
  }

  private newSession(): SimSession {
    return new SimSession(this.cluster, () => this.dial())
  }

  private async dial(): Promise<Socket> {
    const node = await this.cluster.pick()
    const [client, server] = socketPair(this.cluster.world, this.cluster.clock, node.process)
    const port = { ...node.gateway.registry, startTls: undefined }
    node.process.enter(() => this.servers.get(node)?.accept(server, port))
    void node.died.then(() => client.destroy())
    return client
  }

  /** Runs one session after another. */
  private async client(): Promise<void> {
    const { cluster } = this
    const { rng, clock } = cluster
    while (!cluster.isHealed) {
      const session = this.newSession()
      const path = `/member-${this.members++}`
      if (!(await session.send('create', op.create(path, '', ephemeral)))) continue
      while (!cluster.isHealed && !session.isExpired && rng.chance(0.97)) {
        await this.step(session, path)
        await clock.latency(rng.chance(0.02) ? 4000 : 40)
      }
      if (rng.chance(0.5)) continue
      session.validUntil = 0
      if (this.lockHolder === session) this.lockHolder = undefined
      await session.send('closeSession', op.closeSession())
    }
  }

  private step(session: SimSession, path: string): Promise<unknown> {
    const useContainer = op.multi(
      op.createContainer(`${path}-box`),
      op.create(`${path}-box/item`, '', ephemeral),
    )
    return this.cluster.rng.pick<() => Promise<unknown>>([
      () => this.increment(session),
      () => this.increment(session),
      () => this.lockOrUnlock(session),
      () => session.readCounter(),
      () => session.send('exists', op.exists(path)),
      () => session.send('multi', useContainer),
      () => session.send('ping', op.ping()),
      () => session.move(),
      () => session.disconnect(),
    ])()
  }

  private async increment(session: SimSession): Promise<void> {
    const version = await session.readCounter()
    if (version === undefined) return
    const response = await session.send('setData', op.setData(counterPath, '', version), [
      'BadVersion',
    ])
    if (response === undefined) this.unknownIncrements++
    if (response?.value === undefined) return
    if (response.value.version !== version + 1 || this.ackedVersions.has(version + 1)) {
      throw new InvariantError(`the increment of version ${version} was not atomic`)
    }
    this.ackedVersions.add(version + 1)
  }

  private async lockOrUnlock(session: SimSession): Promise<void> {
    if (this.lockHolder === session) {
      this.lockHolder = undefined
      await session.send('unlock', op.delete('/lock'))
      return
    }
    const response = await session.send('lock', op.create('/lock', '', ephemeral), ['NodeExists'])
    if (response?.error !== 'Ok') return
    if (this.cluster.clock.now() < (this.lockHolder?.validUntil ?? 0)) {
      throw new InvariantError(
        `the sessions ${session.id} and ${this.lockHolder?.id} hold the lock`,
      )
    }
    this.lockHolder = session
  }

  /** Pushes a broker over its soft memory limit at times. */
  private async overload(): Promise<void> {
    const { cluster } = this
    while (!cluster.isHealed) {
      await cluster.clock.latency(1000)
      const { budget, admission } = (await cluster.pick()).context.load
      budget.add('requests', budget.softBytes + 1)
      await cluster.clock.latency(600)
      budget.add('requests', -budget.softBytes - 1)
      if (admission.shed.memory > 0) cluster.count('write delayed')
    }
  }

  /** Deletes the counter and restores it, which must end the session. */
  private async restore(session: SimSession): Promise<void> {
    const { broker, context } = await this.cluster.pick()
    const before = await session.send('getData', op.getData(counterPath))
    const snapshot = broker.machineOf(zookeeperState).snapshot()
    const pages = [...(snapshot?.pages ?? [])]
    snapshot?.close()
    await session.send('delete', op.delete(counterPath))
    for (const page of pages) await restorePage(context, 'backup', page)
    await proposeOrThrow(context, { type: 'finishRestore', restore: 'backup', topics: 0 })
    const after = await this.newSession().send('getData', op.getData(counterPath))
    if (after === undefined || !isDeepStrictEqual(after.value, before?.value)) {
      throw new InvariantError('the restored counter differs')
    }
    session.validUntil = 0
    await session.move()
    if (!session.isExpired) throw new InvariantError('a session survived the restore')
  }
}
