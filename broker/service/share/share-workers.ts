// Counts the workers of share groups. The log records only who has locked records, so it lacks idle workers, and lists
// crashed ones until their locks are taken over. Each broker therefore tracks the members on its own connections.
//
// The counts are for display only, and decide nothing.

import type { Net } from '../../../loglets/ports/net.ts'
import { getOrInsert } from '../../../wire/get-or-insert.ts'
import type { ClusterNodeStatus } from '../../../wire/responses/log.ts'
import type { BrokerCore } from '../../core/api.ts'
import { holdersIn } from '../../state/share/share-group.ts'
import type { Caller } from '../caller.ts'
import { memberKey } from '../groups/memberships.ts'

interface Worker {
  readonly group: string
  readonly memberId: string
  /** The monotonic time after which it counts only while it has locked records. */
  readonly idleAt: number
}

type MembersByGroup = readonly (readonly [group: string, memberIds: readonly string[]])[]

interface Dependencies {
  readonly broker: Pick<BrokerCore, 'clock' | 'shareGroup'>
  /** Undefined for a standalone broker. */
  readonly cluster: { readonly net: Net } | undefined
  readonly nodes: () => readonly ClusterNodeStatus[]
}

const verb = 'share.workers'
const timeoutMs = 1000
/** Covers the pause between two fetches of a worker. */
const graceMs = 10_000
/** Beyond this, the member that was added first is no longer counted. */
const workersPerConnectionMax = 1000

export class ShareWorkers {
  private readonly dependencies: Dependencies
  private readonly byCaller = new Map<Caller, Map<string, Worker>>()
  private readonly stopServing: (() => void) | undefined

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
    this.stopServing = dependencies.cluster?.net.handle(verb, async () => ({
      groups: this.localMembers(),
    }))
  }

  /** Notes a member's fetch, which may wait for `waitMs`, or its renewal of a lock. */
  onRequest(caller: Caller, group: string, memberId: string, waitMs = 0): void {
    if (caller.isClosing) return
    const workers = getOrInsert(this.byCaller, caller, () => {
      caller.onClosing(() => this.byCaller.delete(caller))
      return new Map<string, Worker>()
    })
    const idleAt = this.dependencies.broker.clock.now() + waitMs + graceMs
    workers.set(memberKey(group, memberId), { group, memberId, idleAt })
    if (workers.size > workersPerConnectionMax) workers.delete(workers.keys().next().value ?? '')
  }

  /** A member may have used several connections. */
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
    const { cluster, nodes } = this.dependencies
    const responses = await Promise.allSettled(
      nodes()
        .filter(({ self, url }) => !self && url !== undefined)
        .map(async ({ node }) => cluster?.net.call(node, verb, {}, { timeoutMs })),
    )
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
    this.stopServing?.()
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
