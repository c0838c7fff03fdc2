// Steps that describe, list and delete groups.

import { consumerGroupDescribe } from '../../../../../wire/kafka/messages/consumer-groups.ts'
import {
  deleteGroups,
  describeGroups,
  listGroups as listGroupsApi,
} from '../../../../../wire/kafka/messages/groups.ts'
import { offsetFetch } from '../../../../../wire/kafka/messages/offsets.ts'
import type { Clients } from '../clients.ts'
import { until } from '../connections.ts'

export interface GroupStep {
  readonly version: number
  readonly group: number
}

/** Like Kafka's admin client, it tries ConsumerGroupDescribe first. */
export async function describeGroup(clients: Clients, { group, version }: GroupStep) {
  await noteGroupState(clients, group)
  const consumer = await describeConsumerGroup(clients, group)
  if (consumer?.errorCode === 0) {
    const members = consumer.members.map(({ instanceId, memberId, subscribedTopicNames }) => {
      return { memberId, instanceId, subscribedTopicNames }
    })
    return { errorCode: 0, type: 'consumer', isEmpty: consumer.state === 'Empty', members }
  }
  const classic = await describeClassicGroup(clients, group, version)
  for (const { memberId } of classic?.members ?? []) clients.memberIdSeen(memberId)
  return { ...classic, type: 'classic' }
}

export async function listGroups(
  clients: Clients,
  { types, version }: { readonly version: number; readonly types: readonly string[] },
) {
  for (const group of [0, 1]) await noteGroupState(clients, group)
  const response = await clients.connections.request(listGroupsApi, version, { states: [], types })
  const groups = response.groups
    .filter(({ groupId }) => groupId.startsWith(clients.prefix))
    // When a consumer group becomes stable depends on its assignment; `reconcile` compares that.
    .map(each => ({ ...each, state: each.state.replace(/Assigning|Reconciling/, 'Stable') }))
  return { ...response, groups }
}

export async function deleteGroup(clients: Clients, { group, version }: GroupStep) {
  await noteGroupState(clients, group)
  const request = { groupIds: [clients.groupId(group)] }
  const [result] = (await clients.connections.request(deleteGroups, version, request)).groups
  const pending = [...clients.transactions.values()].flatMap(each => [...each.pending])
  if (result?.errorCode === 0 && pending.some(key => key.startsWith(`${group}/`)))
    clients.lastingFacts.add('a group with pending offsets was deleted')
  return result
}

/** Notes the facts about the state of a classic group in Kafka. */
export async function noteGroupState(clients: Clients, group: number): Promise<void> {
  if (!clients.isKafka) return
  const { state } = (await describeClassicGroup(clients, group, 5)) ?? {}
  if (state === 'PreparingRebalance') clients.facts.add('the group is rebalancing')
  if (state !== 'Empty') return
  const request = { groupId: clients.groupId(group), topics: null }
  const { topics } = await clients.connections.request(offsetFetch, 7, request)
  if (topics.every(({ partitions }) => partitions.length === 0))
    clients.facts.add('a group has neither members nor offsets')
}

/**
 * If `leave` starts a rebalance without members, but with a pending one, Kafka completes it from a timer of 0 ms. This
 * waits for that timer.
 */
export async function withEmptyGroupBarrier<T>(
  clients: Clients,
  group: number,
  leave: () => Promise<T>,
): Promise<T> {
  const describe = () => describeClassicGroup(clients, group, 5)
  if (!clients.isKafka || (await describe())?.state === 'PreparingRebalance') return leave()
  const response = await leave()
  await until(describe, found => found?.state !== 'PreparingRebalance' || found.members.length > 0)
  return response
}

/** Whether the group has members of this protocol. */
export async function hasMembers(
  clients: Clients,
  group: number,
  protocol: 'classic' | 'consumer',
): Promise<boolean> {
  const consumer = await describeConsumerGroup(clients, group)
  if (consumer?.errorCode === 0) return protocol === 'consumer' && consumer.members.length > 0
  if (protocol === 'consumer') return false
  const { state = '' } = (await describeClassicGroup(clients, group, 5)) ?? {}
  return state !== 'Empty' && state !== 'Dead'
}

async function describeConsumerGroup(clients: Clients, group: number) {
  const request = { groupIds: [clients.groupId(group)], includeAuthorizedOperations: false }
  return (await clients.connections.request(consumerGroupDescribe, 1, request)).groups[0]
}

async function describeClassicGroup(clients: Clients, group: number, version: number) {
  const request = { groupIds: [clients.groupId(group)] }
  return (await clients.connections.request(describeGroups, version, request)).groups[0]
}
