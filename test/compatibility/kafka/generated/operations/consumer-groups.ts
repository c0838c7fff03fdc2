// Steps of members with `group.protocol=consumer` (KIP-848). The brokers have different assignors and epochs, so the
// assignment is compared once it is stable: which partitions have an owner, and whether the group is balanced.

import {
  consumerGroupDescribe,
  consumerGroupHeartbeat,
} from '../../../../../wire/kafka/messages/consumer-groups.ts'
import { beatOf } from '../../../../support/kafka/members.ts'
import type { Clients } from '../clients.ts'
import { until } from '../connections.ts'
import { type MemberStep, memberClient } from './classic-groups.ts'
import { hasMembers } from './group-admin.ts'

type Assignment = readonly { readonly topicId: string; readonly partitions: readonly number[] }[]

export interface ConsumerMember {
  readonly group: number
  readonly memberId: string
  readonly instanceId: string | null
  readonly version: number
  readonly assignor: string | null
  epoch: number
  owned: Assignment
  /** False once it has left or was fenced. It keeps its last epoch for late requests. */
  isActive: boolean
}

export interface Subscription extends MemberStep {
  readonly topics: readonly number[]
}

export interface ConsumerJoin extends Subscription {
  readonly version: number
  readonly instance: number | null
  readonly assignor: string | null
  /** Makes the member id unique. */
  readonly incarnation: number
}

/** An active member joins again with its id, as after it was fenced. Any other starts with a new id. */
export async function consumerJoin(clients: Clients, step: ConsumerJoin) {
  const { assignor: serverAssignor, group, incarnation, instance, version } = step
  const client = memberClient(step)
  if (await hasMembers(clients, group, 'classic')) return undefined
  clients.classicMembers.delete(client)
  const before = clients.consumerMembers.get(client)
  clients.lastingFacts.add('a group has had consumer members')
  if (before?.isActive && before.instanceId !== null)
    clients.facts.add('the static member is active')
  const others = [...clients.consumerMembers.values()].filter(each => each.group === group)
  if (others.some(({ assignor }) => assignor !== serverAssignor))
    clients.lastingFacts.add('members have chosen different assignors')
  const identity = before?.isActive
    ? before
    : {
        memberId: `${client}-${incarnation}`,
        instanceId: instance === null ? null : `g${group}i${instance}`,
      }
  const member = {
    ...identity,
    group,
    version,
    assignor: serverAssignor,
    epoch: 0,
    owned: [],
    isActive: true,
  }
  clients.consumerMembers.set(client, member)
  clients.memberIdSeen(member.memberId)
  const subscribedTopicNames = step.topics.map(topic => clients.topicName(topic))
  const fields = { subscribedTopicNames, serverAssignor, rebalanceTimeoutMs: 600_000 }
  const result = await beat(clients, member, 0, fields)
  if (result.errorCode !== 0) member.isActive = false
  return result
}

export async function consumerSubscribe(clients: Clients, step: Subscription) {
  const member = clients.consumerMembers.get(memberClient(step))
  if (member?.isActive !== true) return undefined
  const subscribedTopicNames = step.topics.map(topic => clients.topicName(topic))
  return beat(clients, member, member.epoch, { subscribedTopicNames })
}

/** Also from a member that has left. */
export async function consumerHeartbeat(
  clients: Clients,
  step: MemberStep & { readonly isFuture?: true },
) {
  const member = clients.consumerMembers.get(memberClient(step))
  if (member === undefined || member.epoch === 0) return undefined
  return beat(clients, member, member.epoch + (step.isFuture ? 1000 : 0))
}

/** A static member leaves temporarily, unless `isFinal` is set. */
export async function consumerLeave(
  clients: Clients,
  step: MemberStep & { readonly isFinal?: true },
) {
  const member = clients.consumerMembers.get(memberClient(step))
  if (member === undefined || member.epoch === 0) return undefined
  member.isActive = false
  member.owned = []
  return beat(clients, member, member.instanceId === null || step.isFinal ? -1 : -2)
}

/** All members send heartbeats until the group is stable. */
export async function reconcile(clients: Clients, { group }: { readonly group: number }) {
  const members = [...clients.consumerMembers.values()].filter(m => m.group === group && m.isActive)
  if (members.length === 0) return undefined
  const request = { groupIds: [clients.groupId(group)], includeAuthorizedOperations: false }
  let errorCode = 0
  let hasTwoOwners = false
  const round = async () => {
    const before = JSON.stringify(members)
    for (const member of members) {
      errorCode ||= (await beat(clients, member, member.epoch)).errorCode
      const owned = members.flatMap(each => partitionNames(each.owned))
      hasTwoOwners ||= new Set(owned).size < owned.length
    }
    const [found] = (await clients.connections.request(consumerGroupDescribe, 1, request)).groups
    return { found, isUnchanged: JSON.stringify(members) === before }
  }
  // A static member that has left temporarily keeps its partitions, and keeps the group from becoming stable.
  const hasAbsent = (await round()).found?.members.some(({ memberEpoch }) => memberEpoch === -2)
  if (hasAbsent === true) return { errorCode, hasTwoOwners }
  const { found } = await until(
    round,
    ({ found, isUnchanged }) => errorCode !== 0 || (isUnchanged && found?.state === 'Stable'),
  )
  if (found === undefined || errorCode !== 0) return { errorCode }
  const subscriptions = new Set(found.members.map(m => m.subscribedTopicNames.toSorted().join()))
  const sizes = members.map(({ owned }) => partitionNames(owned).length).sort((a, b) => a - b)
  const isUniform = subscriptions.size === 1 && found.assignorName === 'uniform'
  const assigned = found.members.flatMap(({ assignment }) =>
    assignment.topics.flatMap(({ name, partitions }) => partitions.map(each => `${name}/${each}`)),
  )
  const described = found.members.map(({ assignment, targetAssignment, ...member }) => {
    const owned = members.find(({ memberId }) => memberId === member.memberId)?.owned ?? []
    return {
      ...member,
      hasTarget:
        partitionNames(targetAssignment.topics).join() === partitionNames(assignment.topics).join(),
      knowsAssignment: partitionNames(owned).join() === partitionNames(assignment.topics).join(),
      isSubscribed: assignment.topics.every(({ name }) =>
        member.subscribedTopicNames.includes(name),
      ),
    }
  })
  return {
    ...found,
    members: described,
    assigned,
    hasTwoOwners,
    sizes: isUniform ? sizes.join() : null,
  }
}

async function beat(clients: Clients, member: ConsumerMember, epoch: number, fields: object = {}) {
  const sender = { ...member, groupId: clients.groupId(member.group) }
  const request = { ...beatOf(sender, epoch), topics: epoch < 0 ? null : member.owned, ...fields }
  const response = await clients.connections.request(
    consumerGroupHeartbeat,
    member.version,
    request,
  )
  const { assignment, errorCode, memberEpoch, memberId } = response
  if (errorCode !== 0) return { errorCode }
  if (memberEpoch > 0) member.epoch = memberEpoch
  member.owned = assignment?.topics ?? member.owned
  return { errorCode, memberId, memberEpoch }
}

function partitionNames(topics: Assignment): readonly string[] {
  return topics.flatMap(({ partitions, topicId }) => partitions.map(i => `${topicId}/${i}`)).sort()
}
