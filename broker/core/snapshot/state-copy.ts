// Copies the state that a snapshot needs, with apply paused. The copy is minimal, so that writes stall for only
// milliseconds. Immutable values are shared with the live state and converted for the archive later.

import type { AclBinding } from '../security/acl.ts'
import type { ApiKey } from '../security/api-key.ts'
import type { ClientQuotaEntry } from '../security/client-quota.ts'
import type { Quota } from '../security/quota.ts'
import type { ScramCredential } from '../security/scram-credential.ts'
import type { Revocation } from '../security/subject.ts'
import type { ApplicationSnapshot } from '../state/application.ts'
import type { Assignor, CommittedOffset } from '../state/groups/group.ts'
import type { SubscriptionHistory } from '../state/groups/subscription-history.ts'
import type { RestoredGroupConfig, RestoredProducer } from '../state/restore/commands.ts'
import type { ShareCounters } from '../state/share/commands.ts'
import type { SharePartition } from '../state/share/share-partition.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { Steps } from '../state/steps.ts'
import {
  lastStableOffset,
  type PartitionState,
  type TopicIdPartition,
} from '../state/topics/topics.ts'
import { copyTopics, type EndOf, type TopicCopy } from './topic-copy.ts'

export interface GroupCopy {
  readonly name: string
  readonly assignor: Assignor
  readonly history: SubscriptionHistory | undefined
  readonly offsets: readonly {
    readonly topicId: number
    readonly partitions: readonly number[]
    /** One for each partition. */
    readonly committed: readonly CommittedOffset[]
  }[]
}

export interface SharePartitionCopy extends TopicIdPartition {
  readonly end: number
  readonly counters: ShareCounters
  readonly records: readonly (readonly [offset: number, count: number])[]
  readonly suspects: readonly (readonly [offset: number, expiredLocks: number])[]
}

export interface ShareGroupCopy {
  readonly name: string
  readonly deliveryCountLimit: number
  readonly keepsDead: boolean
  readonly subscribed: readonly string[]
  readonly topics: readonly number[]
  readonly partitions: readonly SharePartitionCopy[]
}

export interface SecurityCopy {
  readonly keys: readonly ApiKey[]
  readonly bindings: readonly AclBinding[]
  readonly quotas: readonly (readonly [principal: string, quota: Quota])[]
  readonly clientQuotas: readonly ClientQuotaEntry[]
  readonly credentials: readonly ScramCredential[]
  readonly revocations: readonly Revocation[]
}

export interface StateCopy {
  readonly position: number
  /** Log time, ms. */
  readonly time: number
  readonly nextProducerId: number
  /**
   * How long the oldest open transaction has been open, ms. Nonzero only for a state from before release 0.3.0,
   * whose partitions end at their last stable offset.
   */
  readonly openForMs: number
  /** Sorted by id, so that the order is the same on all brokers. */
  readonly topics: Iterable<TopicCopy>
  readonly groups: readonly GroupCopy[]
  readonly shares: readonly ShareGroupCopy[]
  readonly groupConfigs: readonly RestoredGroupConfig[]
  readonly producers: readonly RestoredProducer[]
  readonly rights: SecurityCopy | undefined
  /** By name. They must be closed. */
  readonly applications: ReadonlyMap<string, ApplicationSnapshot>
}

/** With `security`, the copy includes API key hashes, SCRAM users, revocations, ACLs and quotas. */
export function* copyState(machine: StateMachine, security: boolean): Steps<StateCopy> {
  const { applied: position, logTime: time } = machine
  // Each partition ends where a read as of the position would. Such a read treats open transactions as aborted.
  const includesOpen = position >= machine.transactions.history.endsFrom
  const endOf: EndOf = includesOpen ? ({ next }) => next : lastStableOffset
  const topics = yield* copyTopics(machine.topics.byId.values(), endOf)
  const groups = yield* copyGroups(machine, endOf)
  const shares = yield* copyShareGroups(machine)
  const producers: RestoredProducer[] = []
  for (const { id, epoch, transactionalId } of machine.producers.all()) {
    if (transactionalId !== undefined) producers.push({ id, epoch, transactionalId })
    yield
  }
  const rights = security ? copySecurity(machine) : undefined
  // An archive's ids must be below this one.
  const nextProducerId = producers.reduce(
    (next, { id }) => Math.max(next, id + 1),
    machine.producers.nextProducerId,
  )
  const [oldest] = machine.transactions.registry.open()
  const openForMs = includesOpen || oldest === undefined ? 0 : Math.max(1, time - oldest.startedAt)
  const groupConfigs = [...machine.groupConfigs.byName]
  const rest = { topics, groups, shares, groupConfigs, producers, rights }
  return {
    position,
    time,
    nextProducerId,
    openForMs,
    ...rest,
    applications: machine.applications.snapshots(),
  }
}

export function copySecurity({ security: { registry } }: StateMachine): SecurityCopy {
  return {
    keys: [...registry.apiKeys()],
    bindings: [...registry.acls()],
    quotas: [...registry.quotas()],
    clientQuotas: [...registry.clientQuotas()],
    credentials: [...registry.scramCredentials()],
    revocations: [...registry.revocations.all()],
  }
}

/** The part of a copy that belongs to these topics. `packImage` drops the offsets and pages of the others. */
export function selectTopics(copy: StateCopy, ids: ReadonlySet<number>): StateCopy {
  const groups = copy.groups.filter(({ offsets }) => offsets.some(each => ids.has(each.topicId)))
  const shares = copy.shares.filter(({ topics }) => topics.some(id => ids.has(id)))
  const names = new Set([...groups, ...shares].map(({ name }) => name))
  const applications = new Map<string, ApplicationSnapshot>()
  for (const [name, snapshot] of copy.applications) {
    function* pages(): ApplicationSnapshot['pages'] {
      for (const page of snapshot.pages) if (page.topicId !== undefined) yield page
    }
    applications.set(name, { pages: pages(), close: () => snapshot.close() })
  }
  return {
    ...copy,
    topics: [...copy.topics].filter(({ id }) => ids.has(id)),
    groups,
    shares,
    groupConfigs: copy.groupConfigs.filter(([name]) => names.has(name)),
    producers: [],
    applications,
  }
}

function* copyGroups(machine: StateMachine, endOf: EndOf): Steps<readonly GroupCopy[]> {
  const groups: GroupCopy[] = []
  for (const { name, assignor, history, offsets: all } of machine.groups.registry.inOrder()) {
    const offsets: GroupCopy['offsets'][number][] = []
    for (const [topicId, ofTopic] of all) {
      const states = machine.topics.byId.get(topicId)?.partitions ?? []
      const partitions: number[] = []
      const committed: CommittedOffset[] = []
      for (const [partition, offset] of ofTopic) {
        // Kafka clients commit -1 to say that there is no offset.
        if (offset.offset < 0) continue
        partitions.push(partition)
        committed.push(clampToEnd(states[partition], offset, endOf))
      }
      offsets.push({ topicId, partitions, committed })
      yield
    }
    if (offsets.length > 0) groups.push({ name, assignor, history, offsets })
  }
  return groups
}

/** Clamps an offset to the partition's end. Kafka clients may commit any offset, including uncommitted ones. */
function clampToEnd(
  partition: PartitionState | undefined,
  committed: CommittedOffset,
  endOf: EndOf,
): CommittedOffset {
  if (partition === undefined) return committed
  const end = endOf(partition)
  return committed.offset > end ? { ...committed, offset: end } : committed
}

// Shared by unused partitions, which are the majority in large groups.
const zeroCounters: SharePartitionCopy['counters'] = [0, 0, 0, 0]
const noRecords: SharePartitionCopy['records'] = []

function copySharePartition(state: SharePartition): SharePartitionCopy {
  const { topicId, partition, end } = state
  const counters =
    state.delivered + state.archived + state.expired === 0 ? zeroCounters : state.counters
  if (state.records.size === 0)
    return { topicId, partition, end, counters, records: noRecords, suspects: noRecords }
  const records: [number, number][] = []
  const suspects: [number, number][] = []
  for (const [offset, { count, stage, expiredLocks }] of state.records) {
    // A restore ends the lock through no fault of the record, so that delivery does not count.
    records.push([offset, stage === undefined ? count : count - 1])
    if (expiredLocks > 0) suspects.push([offset, expiredLocks])
  }
  return { topicId, partition, end, counters, records, suspects }
}

function* copyShareGroups(machine: StateMachine): Steps<readonly ShareGroupCopy[]> {
  const groups: ShareGroupCopy[] = []
  for (const share of machine.shares.registry.inOrder()) {
    const { name, deliveryCountLimit, keepsDead, subscribed } = share
    const partitions: SharePartitionCopy[] = []
    for (const state of share.partitions.values()) {
      partitions.push(copySharePartition(state))
      yield
    }
    groups.push({
      name,
      deliveryCountLimit,
      keepsDead,
      subscribed,
      topics: [...share.topics],
      partitions,
    })
    yield
  }
  return groups
}
