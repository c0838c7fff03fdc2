// Counts the workers of share groups. The log records only who has locked records, so it lacks idle workers, and lists
// crashed ones until their locks are taken over. Each broker therefore tracks the members on its own connections.
//
// The counts are for display only. Disconnects go to disconnected-workers.ts on all brokers.

import type { Message, Net } from '../../../loglets/ports/net.ts'
import { getOrInsert } from '../../../wire/get-or-insert.ts'
import type { ClusterNodeStatus } from '../../../wire/responses/log.ts'
import { parseProcessTag } from '../../../wire/transport/process-tag.ts'
import type { BrokerCore } from '../../core/api.ts'
import { holdersIn, type ShareGroup } from '../../state/share/share-group.ts'
import type { Caller } from '../caller.ts'
import { memberKey } from '../groups/memberships.ts'
import { DisconnectedWorkers, type WorkerOrigin, type WorkerRef } from './disconnected-workers.ts'

interface Worker extends WorkerRef {
  /** Whether it keeps a connection while it has locks, unlike a client of HTTP. */
  readonly isPersistent: boolean
  /** The monotonic time after which it counts only while it has locked records. */
  readonly idleAt: number
}

type MembersByGroup = readonly (readonly [group: string, memberIds: readonly string[]])[]

interface Dependencies {
  readonly broker: Pick<BrokerCore, 'clock' | 'now' | 'shareGroup'>
  /** Undefined for a standalone broker. */
  readonly cluster: { readonly net: Net } | undefined
  readonly nodes: () => readonly ClusterNodeStatus[]
}

const verb = 'share.workers'
/** Has an `origin` for a disconnect, and none for a reconnect. */
const connectionVerb = 'share.workerConnection'
const timeoutMs = 1000
/** Covers the pause between two fetches of a worker. */
const graceMs = 10_000
/** Beyond this, the member that was added first is no longer counted. */
const workersPerConnectionMax = 1000

export class ShareWorkers {
  readonly disconnected: DisconnectedWorkers
  private readonly dependencies: Dependencies
  private readonly byCaller = new Map<Caller, Map<string, Worker>>()
  private readonly adopted = new WeakSet<ShareGroup>()
  private readonly stopServing: readonly ((() => void) | undefined)[]

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
    this.disconnected = new DisconnectedWorkers(dependencies.broker)
    const { net } = dependencies.cluster ?? {}
    this.stopServing = [
      net?.handle(verb, async () => ({ groups: this.localMembers() })),
      net?.handle(connectionVerb, async (_, message) => {
        const { origin, ...worker } = message as WorkerRef & { readonly origin?: WorkerOrigin }
        if (origin === undefined) this.disconnected.remove(worker)
        else if (this.isConnected(worker)) this.broadcast(worker)
        else if (!this.disconnected.has(worker)) this.disconnected.add(worker, origin)
        return {}
      }),
    ]
  }

  /** Notes a member's fetch, which may wait for `waitMs`, or its renewal of a lock. */
  onRequest(caller: Caller, worker: WorkerRef, waitMs = 0, isPersistent = false): void {
    if (caller.isClosing) return
    const workers = getOrInsert(this.byCaller, caller, () => {
      caller.onClosing(() => this.onClose(caller))
      return new Map<string, Worker>()
    })
    const { group, memberId } = worker
    const key = memberKey(group, memberId)
    const hasReconnected = this.disconnected.remove(worker)
    if (hasReconnected) this.broadcast({ group, memberId })
    workers.set(key, {
      group,
      memberId,
      idleAt: this.dependencies.broker.clock.now() + waitMs + graceMs,
      isPersistent: isPersistent || hasReconnected || workers.get(key)?.isPersistent === true,
    })
    if (workers.size > workersPerConnectionMax) workers.delete(workers.keys().next().value ?? '')
  }

  /** Call before a group's workers are notified. Its holders may have disconnected before this broker started. */
  adoptHolders(name: string): void {
    const group = this.dependencies.broker.shareGroup(name)
    if (group === undefined || this.adopted.has(group)) return
    this.adopted.add(group)
    for (const memberId of holdersIn(group).keys()) {
      const worker = { group: name, memberId }
      // Only the tag shows that it is a worker of the SDK, and stays connected.
      const isPersistent = parseProcessTag(memberId).scope !== undefined
      if (!isPersistent || this.isConnected(worker) || this.disconnected.has(worker)) continue
      this.disconnected.add(worker, {})
      this.broadcast({ ...worker, origin: {} })
    }
  }

  private onClose(caller: Caller): void {
    const workers = this.byCaller.get(caller)?.values() ?? []
    this.byCaller.delete(caller)
    const origin = { client: caller.name, address: caller.address }
    for (const { group, memberId, isPersistent } of workers) {
      const worker = { group, memberId }
      const share = isPersistent ? this.dependencies.broker.shareGroup(group) : undefined
      if (share === undefined || !holdersIn(share).has(memberId)) continue
      const key = memberKey(group, memberId)
      const others = [...this.byCaller.values()].filter(each => each.has(key))
      // The worker's last connection reports it.
      for (const other of others) other.set(key, { ...(other.get(key) as Worker), isPersistent })
      if (others.length > 0) continue
      this.disconnected.add(worker, origin)
      this.broadcast({ ...worker, origin })
    }
  }

  private isConnected({ group, memberId }: WorkerRef): boolean {
    const key = memberKey(group, memberId)
    return [...this.byCaller.values()].some(workers => workers.has(key))
  }

  /** A broker that is down or runs an earlier release has no workers to notify, so failures do not matter. */
  private broadcast(message: WorkerRef & { readonly origin?: WorkerOrigin }): void {
    void this.callOthers(connectionVerb, message)
  }

  private callOthers(name: string, message: Message) {
    const { cluster, nodes } = this.dependencies
    return Promise.allSettled(
      nodes()
        .filter(({ self, url }) => !self && url !== undefined)
        .map(async ({ node }) => cluster?.net.call(node, name, message, { timeoutMs })),
    )
  }

  onLeave(group: string, memberId: string): void {
    const key = memberKey(group, memberId)
    for (const workers of this.byCaller.values()) workers.delete(key)
  }

  /**
   * Queries all brokers that are up.
   * @returns the number of a group's workers; undefined instead of 0 if a broker has not responded, as an earlier
   * release does not
   */
  async count(): Promise<(group: string) => number | undefined> {
    const responses = await this.callOthers(verb, {})
    const remote = responses.flatMap(response =>
      response.status === 'fulfilled' ? (response.value?.['groups'] as MembersByGroup) : [],
    )
    const members = new Map<string, Set<string>>()
    for (const [group, memberIds] of [...this.localMembers(), ...remote]) {
      const known = getOrInsert(members, group, () => new Set<string>())
      for (const memberId of memberIds) known.add(memberId)
    }
    const isComplete = responses.every(({ status }) => status === 'fulfilled')
    return group => members.get(group)?.size ?? (isComplete ? 0 : undefined)
  }

  close(): void {
    for (const stop of this.stopServing) stop?.()
  }

  private localMembers(): MembersByGroup {
    const { broker } = this.dependencies
    const now = broker.clock.now()
    const holders = new Map<string, ReadonlyMap<string, number>>()
    const members = new Map<string, string[]>()
    for (const workers of this.byCaller.values()) {
      for (const { group: name, memberId, idleAt } of workers.values()) {
        const group = broker.shareGroup(name)
        if (group === undefined) continue
        if (now < idleAt || getOrInsert(holders, name, () => holdersIn(group)).has(memberId))
          getOrInsert(members, name, () => []).push(memberId)
      }
    }
    return [...members]
  }
}
