// Tracks and counts the workers of share groups. The log records only who has locked records, so it lacks idle workers,
// and lists crashed ones until their locks are taken over. Each broker therefore tracks the members on its own
// connections. No delivery depends on this.

import type { BrokerCore } from '../../core/api.ts'
import { holdersIn } from '../../core/state/share/share-group.ts'
import type { Caller } from '../caller.ts'
import { memberKey } from '../groups/memberships.ts'
import { callBrokers, type Peers } from './call-brokers.ts'
import type { WorkerOrigin, WorkerRef } from './disconnected-workers.ts'

export type WorkerCaller = Pick<Caller, 'address' | 'isClosing' | 'name' | 'onClosing'>

export interface WorkerListener {
  /** Called with each request of a worker. @returns whether the worker was known as disconnected */
  onRequest(worker: WorkerRef): boolean
  /** Called when the last connection of a persistent worker closes. */
  onDisconnect(worker: WorkerRef, origin: WorkerOrigin): void
}

interface Worker extends WorkerRef {
  /** Whether it keeps a connection while it has locks, unlike a client of HTTP. */
  isPersistent: boolean
  /** The topics whose replays it takes. */
  replayedTopics?: readonly string[]
  /** The ids of the topics of its latest fetch. */
  topicIds?: ReadonlySet<number>
  /** By connection, the monotonic time after which it counts only while it has locked records. */
  readonly idleAt: Map<WorkerCaller, number>
}

/** Earlier releases send no `topicIds`. */
type MembersByGroup = readonly (readonly [
  group: string,
  memberIds: readonly string[],
  topicIds: readonly number[],
])[]

interface Dependencies extends Peers {
  readonly broker: Pick<BrokerCore, 'clock' | 'shareGroup'>
}

const verb = 'share.workers'
/** Covers the pause between two fetches of a worker. */
const graceMs = 10_000
/** Beyond this, the member that was added first is no longer counted. */
const workersPerConnectionMax = 1000

export class ShareWorkers {
  listener: WorkerListener | undefined
  private readonly dependencies: Dependencies
  /** By `memberKey`. Each has at least one connection. */
  private readonly workers = new Map<string, Worker>()
  private readonly byCaller = new Map<WorkerCaller, Set<Worker>>()
  private readonly stopServing: (() => void) | undefined

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
    const { net } = dependencies.cluster ?? {}
    this.stopServing = net?.handle(verb, async (_from, { group, topic }) =>
      group === undefined
        ? { groups: this.localMembers() }
        : { takesReplays: this.takesReplaysLocally(group, topic) },
    )
  }

  /** Notes a member's fetch, which may wait for `waitMs`, or its renewal of a lock. */
  onRequest(
    caller: WorkerCaller,
    { group, memberId }: WorkerRef,
    waitMs = 0,
    isPersistent = false,
    replayedTopics?: readonly string[],
  ): void {
    if (caller.isClosing) return
    const ofCaller = this.byCaller.getOrInsertComputed(caller, () => {
      caller.onClosing(() => this.onClose(caller))
      return new Set<Worker>()
    })
    const worker = this.workers.getOrInsertComputed(memberKey(group, memberId), () => ({
      group,
      memberId,
      isPersistent,
      idleAt: new Map(),
    }))
    const hasReconnected = this.listener?.onRequest({ group, memberId }) === true
    worker.isPersistent ||= isPersistent || hasReconnected
    if (replayedTopics !== undefined) worker.replayedTopics = replayedTopics
    worker.idleAt.set(caller, this.dependencies.broker.clock.now() + waitMs + graceMs)
    ofCaller.add(worker)
    if (ofCaller.size > workersPerConnectionMax) {
      this.detach(ofCaller.values().next().value as Worker, caller)
    }
  }

  /** Notes the topics of a fetch, after {@link onRequest}. */
  onPoll({ group, memberId }: WorkerRef, topicIds: ReadonlySet<number>): void {
    const worker = this.workers.get(memberKey(group, memberId))
    if (worker !== undefined && topicIds.size > 0) worker.topicIds = topicIds
  }

  onLeave(group: string, memberId: string): void {
    const worker = this.workers.get(memberKey(group, memberId))
    if (worker === undefined) return
    for (const caller of worker.idleAt.keys()) this.detach(worker, caller)
  }

  workersOf(caller: WorkerCaller): Iterable<WorkerRef> {
    return this.byCaller.get(caller) ?? []
  }

  /** Whether the worker has a connection to this broker. */
  isConnected({ group, memberId }: WorkerRef): boolean {
    return this.workers.has(memberKey(group, memberId))
  }

  /**
   * Queries all brokers that are up.
   * @returns the number of a group's workers; undefined instead of 0 if a broker has not responded, as an earlier
   * release does not
   */
  async count(): Promise<(group: string) => number | undefined> {
    const { groups, isComplete } = await this.allMembers()
    const members = new Map<string, Set<string>>()
    for (const [group, memberIds] of groups) {
      const known = members.getOrInsertComputed(group, () => new Set<string>())
      for (const memberId of memberIds) known.add(memberId)
    }
    return group => members.get(group)?.size ?? (isComplete ? 0 : undefined)
  }

  /** The ids of the topics that the workers of each group fetch from, on the brokers that have responded. */
  async polledTopics(): Promise<{
    readonly byGroup: ReadonlyMap<string, ReadonlySet<number>>
    readonly isComplete: boolean
  }> {
    const { groups, isComplete } = await this.allMembers()
    const byGroup = new Map<string, ReadonlySet<number>>()
    for (const [group, , topicIds = []] of groups)
      byGroup.set(group, new Set([...(byGroup.get(group) ?? []), ...topicIds]))
    return { byGroup, isComplete }
  }

  private async allMembers(): Promise<{ groups: MembersByGroup; isComplete: boolean }> {
    const responses = await callBrokers(this.dependencies, verb, {})
    const remote = responses.flatMap(response =>
      response.status === 'fulfilled' ? (response.value?.['groups'] as MembersByGroup) : [],
    )
    const isComplete = responses.every(({ status }) => status === 'fulfilled')
    return { groups: [...this.localMembers(), ...remote], isComplete }
  }

  /** Whether a connected worker of the group takes the replays of this topic. */
  async takesReplays(group: string, topic: string): Promise<boolean> {
    if (this.takesReplaysLocally(group, topic)) return true
    const responses = await callBrokers(this.dependencies, verb, { group, topic })
    return responses.some(
      each => each.status === 'fulfilled' && each.value?.['takesReplays'] === true,
    )
  }

  private takesReplaysLocally(group: unknown, topic: unknown): boolean {
    return [...this.workers.values()].some(
      worker => worker.group === group && worker.replayedTopics?.some(name => name === topic),
    )
  }

  close(): void {
    this.stopServing?.()
  }

  private onClose(caller: WorkerCaller): void {
    const origin = { client: caller.name, address: caller.address }
    for (const worker of this.byCaller.get(caller) ?? []) {
      this.detach(worker, caller)
      const { group, idleAt, isPersistent, memberId } = worker
      if (isPersistent && idleAt.size === 0)
        this.listener?.onDisconnect({ group, memberId }, origin)
    }
    this.byCaller.delete(caller)
  }

  private detach(worker: Worker, caller: WorkerCaller): void {
    this.byCaller.get(caller)?.delete(worker)
    worker.idleAt.delete(caller)
    if (worker.idleAt.size === 0) this.workers.delete(memberKey(worker.group, worker.memberId))
  }

  private localMembers(): MembersByGroup {
    const { broker } = this.dependencies
    const now = broker.clock.now()
    const holders = new Map<string, ReadonlyMap<string, number>>()
    const members = new Map<string, Worker[]>()
    for (const worker of this.workers.values()) {
      const { group: name, memberId, idleAt } = worker
      const group = broker.shareGroup(name)
      if (group === undefined) continue
      const isActive = [...idleAt.values()].some(time => now < time)
      if (isActive || holders.getOrInsertComputed(name, () => holdersIn(group)).has(memberId)) {
        members.getOrInsertComputed(name, () => []).push(worker)
      }
    }
    return [...members].map(([name, workers]) => [
      name,
      workers.map(({ memberId }) => memberId),
      [...new Set(workers.values().flatMap(({ topicIds }) => topicIds ?? []))],
    ])
  }
}
