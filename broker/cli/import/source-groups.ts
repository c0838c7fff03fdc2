// Reads the groups of the imported topics: their offsets, and whether they have members.

import { checked, codeOf } from '../../../loglets/kafka/errors.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { consumerGroupDescribe } from '../../../wire/kafka/messages/consumer-groups.ts'
import { describeGroups } from '../../../wire/kafka/messages/groups.ts'
import { offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import { describeShareGroupOffsets } from '../../../wire/kafka/messages/share-admin.ts'
import { readSubscription } from '../../core/state/groups/consumer-protocol.ts'
import { listTopics, type SourceCluster } from './kafka-source.ts'
import type { ListedGroup } from './listed-groups.ts'
import { isUnsupported } from './optional-request.ts'

export interface GroupOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

export interface SourceGroup {
  readonly group: string
  /** Its offsets are start offsets: the records below them are finished. */
  readonly isShare: boolean
  /** Only in the imported topics. */
  readonly offsets: readonly GroupOffset[]
  readonly hasMembers: boolean
  /** A transaction has sent offsets, and has not ended. */
  readonly hasPendingOffsets: boolean
}

/** null for all. */
type Partitions =
  readonly { readonly name: string; readonly partitions: readonly number[] }[] | null

/** Later versions have another layout, and add nothing that is needed. */
const offsetFetch7 = { ...offsetFetch, versions: [2, 7] } as const
const requestsInFlightMax = 32

/** The groups among `listed` that have offsets in the topics, or members that subscribe to one. */
export async function readGroups(
  cluster: SourceCluster,
  listed: readonly ListedGroup[],
  topics: ReadonlySet<string>,
): Promise<readonly SourceGroup[]> {
  if (topics.size === 0) return []
  const found = new Map<ListedGroup, SourceGroup>()
  // A service that does not list a group may not know its partitions either, but still has its offsets.
  const named = listed.every(({ isListed }) => isListed)
    ? null
    : await listPartitions(cluster, topics)
  await forEachConcurrentDrained(listed, requestsInFlightMax, async each => {
    const partitions = each.isListed ? null : named
    const isShare = each.type === 'share'
    const stable = await (isShare
      ? readStartOffsets(each, topics)
      : readOffsets(each, topics, partitions, true))
    const offsets = stable ?? (await readOffsets(each, topics, partitions, false)) ?? []
    const hasPendingOffsets = stable === undefined
    const hasOffsets = offsets.length > 0 || hasPendingOffsets
    const isKnown = each.hasMembers === false || (each.hasMembers && hasOffsets)
    const subscriptions = isKnown ? [] : await readSubscriptions(each)
    const hasMembers = each.hasMembers ?? subscriptions.length > 0
    if (hasOffsets || subscriptions.flat().some(topic => topics.has(topic)))
      found.set(each, { group: each.group, isShare, offsets, hasMembers, hasPendingOffsets })
  })
  return listed.flatMap(each => found.get(each) ?? [])
}

async function listPartitions(
  cluster: SourceCluster,
  names: ReadonlySet<string>,
): Promise<Partitions> {
  const topics = await listTopics(cluster, [...names], () => true)
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ index }) => index),
  }))
}

/** Undefined if `requireStable` is set and a transaction has pending offsets. */
async function readOffsets(
  { group, coordinator }: ListedGroup,
  topics: ReadonlySet<string>,
  partitions: Partitions,
  requireStable: boolean,
): Promise<readonly GroupOffset[] | undefined> {
  const subject = `the offsets of the group ${group}`
  const response = await coordinator().send(offsetFetch7, {
    groupId: group,
    topics: partitions,
    requireStable,
  })
  if (response.errorCode === codeOf('GROUP_ID_NOT_FOUND')) return []
  const rows = checked(subject, response)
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
    .sort(byPartition)
}

async function readStartOffsets(
  { group, coordinator }: ListedGroup,
  topics: ReadonlySet<string>,
): Promise<readonly GroupOffset[]> {
  const subject = `the offsets of the share group ${group}`
  const { groups } = await coordinator().send(describeShareGroupOffsets, {
    groups: [{ groupId: group, topics: null }],
  })
  return checked(subject, groups[0])
    .topics.filter(({ name }) => topics.has(name))
    .flatMap(({ name, partitions }) =>
      partitions
        .filter(row => checked(subject, row).startOffset >= 0)
        .map(row => ({ topic: name, partition: row.index, offset: row.startOffset, metadata: '' })),
    )
    .sort(byPartition)
}

const byPartition = (a: GroupOffset, b: GroupOffset): number =>
  a.topic.localeCompare(b.topic) || a.partition - b.partition

/** The topics of each member. Empty if the source does not describe groups. */
async function readSubscriptions(listed: ListedGroup): Promise<readonly (readonly string[])[]> {
  const { group, type, coordinator } = listed
  const subject = `the members of the group ${group}`
  const request = { groupIds: [group], includeAuthorizedOperations: false }
  try {
    if (type === 'consumer') {
      const { groups } = await coordinator().send(consumerGroupDescribe, request)
      return checked(subject, groups[0]).members.map(member => [
        ...member.subscribedTopicNames,
        ...member.targetAssignment.topics.map(({ name }) => name),
      ])
    }
    if (type !== 'classic') return []
    const { groups } = await coordinator().send(describeGroups, request)
    if (groups[0]?.errorCode === codeOf('GROUP_ID_NOT_FOUND')) return []
    const { members, protocolType } = checked(subject, groups[0])
    const isConsumer = ['consumer', ''].includes(protocolType)
    return members.map(({ metadata }) => (isConsumer ? readSubscription(metadata) : []))
  } catch (error) {
    if (isUnsupported(error)) return []
    throw error
  }
}
