// Steps that commit, fetch and delete a group's offsets. The brokers do not interpret those, so they are not mapped.

import {
  offsetCommit,
  offsetDelete,
  offsetFetch,
} from '../../../../../wire/kafka/messages/offsets.ts'
import type { Clients, TopicPartition } from '../clients.ts'
import { type MemberStep, memberClient } from './classic-groups.ts'

import { noteGroupState } from './group-admin.ts'

export interface Commit {
  readonly group: number
  /** Null for a client that is not a member. */
  readonly member: number | null
  readonly generation?: 'stale' | 'future'
  readonly offsets: readonly {
    readonly at: TopicPartition
    readonly offset: number
    readonly leaderEpoch: number
    /** Negative for null. */
    readonly metadataLength: number
  }[]
}

export async function commitOffsets(clients: Clients, step: Commit & { readonly version: number }) {
  const request = commitFields(clients, step)
  if (request === undefined) return undefined
  // Clients with the consumer protocol need version 9.
  const isConsumer = clients.consumerMembers.has(
    memberClient({ ...step, member: step.member ?? -1 }),
  )
  if (step.member !== null) await noteGroupState(clients, step.group)
  noteChanges(
    clients,
    step.group,
    step.offsets.map(({ at }) => at),
  )
  return clients.connections.request(offsetCommit, isConsumer ? 9 : step.version, request)
}

/** The fields that OffsetCommit and TxnOffsetCommit share. Undefined if the member has never joined. */
export function commitFields(clients: Clients, step: Commit) {
  const { generation, group, member, offsets } = step
  const sender =
    member === null
      ? { memberId: '', instanceId: null, generationOrEpoch: -1 }
      : senderOf(clients, { group, member }, generation)
  const topics = clients.byTopic(offsets, ({ leaderEpoch, metadataLength, offset }, index) => {
    const metadata = metadataLength < 0 ? null : 'm'.repeat(metadataLength)
    return { index, offset, leaderEpoch, metadata }
  })

  return sender && { ...sender, groupId: clients.groupId(group), topics }
}

function senderOf(clients: Clients, step: MemberStep, generation?: Commit['generation']) {
  const classic = clients.classicMembers.get(memberClient(step))
  const consumer = clients.consumerMembers.get(memberClient(step))
  const { instanceId = null, memberId = '' } = consumer ?? classic ?? {}
  const current = consumer?.epoch ?? classic?.generationId ?? -1
  if (memberId === '' || current <= 0) return undefined
  if (classic?.hasAssignment === false) clients.facts.add('the member has had no assignment')
  // The brokers number the epochs of a consumer group differently, but 0 is before all of them. Only a static member
  // can have partitions from epoch 0 on, which Kafka gives to those that it inherits.
  if (generation === 'stale' && consumer !== undefined && instanceId !== null) return undefined
  const stale = consumer === undefined ? current - 1 : 0
  const generationOrEpoch = { stale, future: current + 1000, current }[generation ?? 'current']
  return { memberId, instanceId, generationOrEpoch }
}

export interface OffsetsStep {
  readonly group: number
  readonly partitions: readonly TopicPartition[]
}

export interface FetchOffsets extends OffsetsStep {
  readonly version: number
  readonly requireStable: boolean
  /** A member that identifies itself, from version 9 on. */
  readonly member: number | null
  readonly generation?: 'stale' | 'future'
}

/** No `partitions` means all, from version 2 on. */
export async function fetchOffsets(clients: Clients, step: FetchOffsets) {
  const { generation, group, member, partitions, requireStable, version } = step
  const sender = member === null ? undefined : senderOf(clients, { group, member }, generation)
  const topics = partitions.length === 0 && version >= 2 ? null : topicsOf(clients, step, i => i)
  const groupId = clients.groupId(group)
  const identity = {
    memberId: sender?.memberId ?? null,
    memberEpoch: sender?.generationOrEpoch ?? -1,
  }
  const request = { groupId, topics, groups: [{ groupId, topics, ...identity }], requireStable }
  const response = await clients.connections.request(offsetFetch, version, request)
  const { errorCode, topics: found } = response.groups[0] ?? response
  const offsets = found.flatMap(({ name, partitions }) =>
    partitions.map(each => ({
      ...each,
      name: `${name}/${each.index}`,
      isContested: clients.contested.has([group, clients.topicNumber(name), each.index].join('/')),
    })),
  )
  return { errorCode, offsets }
}

export async function deleteOffsets(clients: Clients, step: OffsetsStep) {
  await noteGroupState(clients, step.group)
  noteChanges(clients, step.group, step.partitions)
  const topics = topicsOf(clients, step, index => ({ index }))
  return clients.connections.request(offsetDelete, 0, {
    groupId: clients.groupId(step.group),
    topics,
  })
}

/** Notes which of the changed offsets are pending in a transaction, other than `own`. @returns their keys */
export function noteChanges(
  clients: Clients,
  group: number,
  partitions: readonly TopicPartition[],
  own?: string,
): readonly string[] {
  const keys = partitions.map(at => [group, ...at].join('/'))
  for (const [id, { pending }] of clients.transactions) {
    for (const key of keys) if (id !== own && pending.has(key)) clients.contested.add(key)
  }
  return keys
}

function topicsOf<P>(clients: Clients, { partitions }: OffsetsStep, map: (index: number) => P) {
  return clients.byTopic(
    partitions.map(at => ({ at })),
    (_, index) => map(index),
  )
}
