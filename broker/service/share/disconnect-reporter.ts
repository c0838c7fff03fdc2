// Reports the workers that disconnect while they have locks, and those that reconnect, to disconnected-workers.ts on
// all brokers. The disconnects of one event loop iteration are checked together, with one pass over a group's locks.

import { runSoon } from '../../../loglets/ports/timers.ts'
import { parseProcessTag } from '../../../wire/transport/process-tag.ts'
import type { BrokerCore } from '../../core/api.ts'
import { holdersIn, type ShareGroup } from '../../core/state/share/share-group.ts'
import type { DisconnectNotice } from '../groups/disconnect-notice.ts'
import { callBrokers, type Peers } from './call-brokers.ts'
import { DisconnectedWorkers, type WorkerOrigin, type WorkerRef } from './disconnected-workers.ts'
import type { ShareWorkers, WorkerListener } from './share-workers.ts'

interface Dependencies extends Peers {
  readonly broker: Pick<BrokerCore, 'clock' | 'now' | 'shareGroup'>
  readonly workers: Pick<ShareWorkers, 'isConnected' | 'listener'>
}

/** Has an `origin` for a disconnect, and none for a reconnect. */
type ConnectionChange = WorkerRef & { readonly origin?: WorkerOrigin }

const verb = 'share.workerConnection'

export class DisconnectReporter implements WorkerListener {
  private readonly dependencies: Dependencies
  private readonly disconnected: DisconnectedWorkers
  /** The disconnects that have not been checked for locks, by group and member id. */
  private readonly pending = new Map<string, Map<string, WorkerOrigin>>()
  private readonly adopted = new WeakSet<ShareGroup>()
  private readonly stopServing: (() => void) | undefined

  constructor(dependencies: Dependencies) {
    const { broker, cluster, workers } = dependencies
    this.dependencies = dependencies
    this.disconnected = new DisconnectedWorkers(broker)
    workers.listener = this
    this.stopServing = cluster?.net.handle(verb, async (_, message) => {
      const { origin, ...worker } = message as ConnectionChange
      if (origin === undefined) this.disconnected.remove(worker)
      else if (workers.isConnected(worker)) this.broadcast(worker)
      else if (!this.disconnected.has(worker)) this.disconnected.add(worker, origin)
      return {}
    })
  }

  onRequest(worker: WorkerRef): boolean {
    const wasPending = this.pending.get(worker.group)?.delete(worker.memberId) === true
    const wasReported = this.disconnected.remove(worker)
    if (wasReported) this.broadcast(worker)
    return wasPending || wasReported
  }

  onDisconnect({ group, memberId }: WorkerRef, origin: WorkerOrigin): void {
    if (this.pending.size === 0) runSoon(this.dependencies.broker.clock, () => this.reportPending())
    this.pending.getOrInsertComputed(group, () => new Map()).set(memberId, origin)
  }

  /** See {@link DisconnectedWorkers.notify}. */
  notify(worker: WorkerRef, address: string, isIdle: boolean): DisconnectNotice | undefined {
    this.reportPending()
    this.adoptHolders(worker.group)
    return this.disconnected.notify(worker, address, isIdle)
  }

  close(): void {
    this.reportPending()
    this.dependencies.workers.listener = undefined
    this.stopServing?.()
  }

  private reportPending(): void {
    for (const [name, origins] of this.pending) {
      const group = this.dependencies.broker.shareGroup(name)
      const holders = group && holdersIn(group)
      for (const [memberId, origin] of origins) {
        if (holders?.has(memberId) === true) this.report({ group: name, memberId }, origin)
      }
    }
    this.pending.clear()
  }

  /** A group's holders may have disconnected before this broker started. */
  private adoptHolders(name: string): void {
    const { broker, workers } = this.dependencies
    const group = broker.shareGroup(name)
    if (group === undefined || this.adopted.has(group)) return
    this.adopted.add(group)
    for (const memberId of holdersIn(group).keys()) {
      const worker = { group: name, memberId }
      // Only the tag shows that it is a worker of the SDK, and stays connected.
      const isPersistent = parseProcessTag(memberId).scope !== undefined
      if (!isPersistent || workers.isConnected(worker) || this.disconnected.has(worker)) continue
      this.report(worker, {})
    }
  }

  private report(worker: WorkerRef, origin: WorkerOrigin): void {
    this.disconnected.add(worker, origin)
    this.broadcast({ ...worker, origin })
  }

  /** A broker that is down has no workers to notify, so failures do not matter. */
  private broadcast(change: ConnectionChange): void {
    void callBrokers(this.dependencies, verb, change)
  }
}
