// Reads the consumer groups of the imported topics: their committed offsets, and whether they have members.

import { checked, codeOf, KafkaError } from '../../../loglets/kafka/errors.ts'
import type { Connection } from '../../../loglets/kafka/port.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { consumerGroupDescribe } from '../../../wire/kafka/messages/consumer-groups.ts'
import { describeGroups, listGroups } from '../../../wire/kafka/messages/groups.ts'
import { offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import { readSubscription } from '../../state/groups/consumer-protocol.ts'
import type { SourceCluster } from './kafka-source.ts'

export interface GroupOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

export interface SourceGroup {
  readonly group: string
  /** Only in the imported topics. */
  readonly offsets: readonly GroupOffset[]
  readonly hasMembers: boolean
  /** A transaction has sent offsets, and has not ended. */
  readonly hasPendingOffsets: boolean
}

export interface ListedGroup {
  readonly group: string
  /** `classic`, `consumer`, `share` or `streams`. */
  readonly type: string
  readonly protocolType: string
  readonly hasMembers: boolean
  readonly coordinator: Connection
}

/** Later versions have another layout, and add nothing that is needed. */
const offsetFetch7 = { ...offsetFetch, versions: [7, 7] } as const
const requestsInFlightMax = 32

/** The groups that the user may describe. Each node lists those that it coordinates. */
export async function listAllGroups(cluster: SourceCluster): Promise<readonly ListedGroup[]> {
  const { brokers, topics } = await cluster.metadata(['__consumer_offsets'])
  if (topics[0]?.partitions.some(({ leaderId }) => leaderId < 0))
    throw new KafkaError('some groups have no coordinator')
  const lists = brokers.map(async ({ nodeId }) => {
    const coordinator = cluster.connectionTo(nodeId, 'groups')
    const response = await coordinator.send(listGroups, { states: [], types: [] })
    return checked(`the groups of Kafka node ${nodeId}`, response).groups.map(
      ({ groupId, type, protocolType, state }): ListedGroup => ({
        group: groupId,
        type: type.toLowerCase() || 'classic',
        protocolType,
        hasMembers: !/^(empty|dead)$/i.test(state),
        coordinator,
      }),
    )
  })
  return (await Promise.all(lists)).flat().sort((a, b) => (a.group < b.group ? -1 : 1))
}

/** The groups among `listed` that have offsets in the topics, or members that subscribe to one. */
export async function readGroups(
  listed: readonly ListedGroup[],
  topics: ReadonlySet<string>,
): Promise<readonly SourceGroup[]> {
  const found = new Map<ListedGroup, SourceGroup>()
  const candidates = listed.filter(({ type }) => type !== 'share')
  await forEachConcurrentDrained(candidates, requestsInFlightMax, async each => {
    const { group, hasMembers } = each
    const stable = await readOffsets(each, topics, true)
    const offsets = stable ?? (await readOffsets(each, topics, false)) ?? []
    const hasPendingOffsets = stable === undefined
    const usesTopics =
      offsets.length > 0 ||
      hasPendingOffsets ||
      (hasMembers && (await subscriptionOf(each)).some(topic => topics.has(topic)))
    if (usesTopics) found.set(each, { group, offsets, hasMembers, hasPendingOffsets })
  })
  return listed.flatMap(each => found.get(each) ?? [])
}

/** Undefined if `requireStable` is set and a transaction has pending offsets. */
async function readOffsets(
  { group, coordinator }: ListedGroup,
  topics: ReadonlySet<string>,
  requireStable: boolean,
): Promise<readonly GroupOffset[] | undefined> {
  const subject = `the offsets of the group ${group}`
  const request = { groupId: group, topics: null, requireStable }
  const rows = checked(subject, await coordinator.send(offsetFetch7, request))
    .topics.filter(({ name }) => topics.has(name))
    .flatMap(({ name, partitions }) => partitions.map(each => ({ topic: name, ...each })))
  if (rows.some(({ errorCode }) => errorCode === codeOf('UNSTABLE_OFFSET_COMMIT'))) return undefined
  return rows
    .filter(row => checked(subject, row).offset >= 0)
    .map(({ topic, index, offset, metadata }) => ({
      topic,
      partition: index,
      offset,
      metadata: metadata ?? '',
    }))
    .sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition)
}

async function subscriptionOf({
  group,
  type,
  protocolType,
  coordinator,
}: ListedGroup): Promise<readonly string[]> {
  const subject = `the members of the group ${group}`
  const request = { groupIds: [group], includeAuthorizedOperations: false }
  if (type === 'consumer') {
    const { groups } = await coordinator.send(consumerGroupDescribe, request)
    return checked(subject, groups[0]).members.flatMap(member => [
      ...member.subscribedTopicNames,
      ...member.targetAssignment.topics.map(({ name }) => name),
    ])
  }
  if (type !== 'classic' || protocolType !== 'consumer') return []
  const { groups } = await coordinator.send(describeGroups, request)
  return checked(subject, groups[0]).members.flatMap(({ metadata }) => readSubscription(metadata))
}
