// Finds the consumer groups of an import's source, and their coordinators. A service may list groups without their
// states, list only those with members, or not list them at all.

import { checked, hasErrorName, KafkaError } from '../../../loglets/kafka/errors.ts'
import type { Connection } from '../../../loglets/kafka/port.ts'
import { findCoordinator } from '../../../wire/kafka/messages/cluster.ts'
import { listGroups } from '../../../wire/kafka/messages/groups.ts'
import type { SourceCluster } from './kafka-source.ts'
import { ifSupported } from './optional-request.ts'

export interface ListedGroup {
  readonly group: string
  /** `classic`, `consumer`, `share` or `streams`. */
  readonly type: string
  /** Undefined if the source has not said. */
  readonly hasMembers: boolean | undefined
  /** False if it was looked up by its name, so it may not exist. */
  readonly isListed: boolean
  /** Replaces a connection that has been closed. */
  readonly coordinator: () => Connection
}

export interface GroupList {
  readonly groups: readonly ListedGroup[]
  /** Why groups may be missing, although the user may describe them. */
  readonly gap: string | undefined
}

/** Later versions have another layout. */
const findOneCoordinator = { ...findCoordinator, versions: [0, 3] } as const
const eventHubsHost = /\.servicebus\.(windows|usgovcloudapi|chinacloudapi)\./i

/** The groups that the user may describe. Each node lists those that it coordinates. */
export async function listAllGroups(cluster: SourceCluster): Promise<GroupList> {
  const { brokers, topics } = await cluster.metadata(['__consumer_offsets'])
  if (topics[0]?.partitions.some(({ leaderId }) => leaderId < 0))
    throw new KafkaError('some groups have no coordinator')
  const lists = await Promise.all(brokers.map(({ nodeId }) => listGroupsOfNode(cluster, nodeId)))
  const unlisted = lists.filter(each => each === undefined).length
  if (unlisted > 0 && unlisted < lists.length)
    throw new KafkaError('some nodes do not list their groups')
  // Behind a gateway, each node may list all groups.
  const byName = new Map(lists.flatMap(each => each ?? []).map(each => [each.group, each]))
  const groups = [...byName.values()].sort((a, b) => (a.group < b.group ? -1 : 1))
  if (unlisted > 0) return { groups, gap: 'this service does not list groups' }
  const names = [cluster.id, ...cluster.address.hosts, ...brokers.map(({ host }) => host)]
  const isEventHubs = names.some(name => eventHubsHost.test(name))
  return {
    groups,
    gap: isEventHubs ? 'Event Hubs may not list a group without members' : undefined,
  }
}

/** A group that no node lists. Undefined if the user may not describe it, or the source has no groups. */
export async function lookUpGroup(
  cluster: SourceCluster,
  group: string,
): Promise<ListedGroup | undefined> {
  try {
    const found = await ifSupported(cluster, async () =>
      checked(
        `the coordinator of the group ${group}`,
        await cluster.sendToAny(findOneCoordinator, { key: group }),
      ),
    )
    if (found === undefined) return undefined
    const coordinator = () => cluster.connectionTo(found.nodeId, 'groups')
    return { group, type: 'classic', hasMembers: undefined, isListed: false, coordinator }
  } catch (error) {
    if (hasErrorName(error, 'GROUP_AUTHORIZATION_FAILED')) return undefined
    throw error
  }
}

async function listGroupsOfNode(
  cluster: SourceCluster,
  nodeId: number,
): Promise<readonly ListedGroup[] | undefined> {
  const coordinator = () => cluster.connectionTo(nodeId, 'groups')
  const response = await ifSupported(cluster, async () =>
    checked(
      `the groups of Kafka node ${nodeId}`,
      await coordinator().send(listGroups, { states: [], types: [] }),
    ),
  )
  return response?.groups.map(({ groupId, type, state }) => ({
    group: groupId,
    type: type.toLowerCase() || 'classic',
    hasMembers: state === '' ? undefined : !/^(empty|dead)$/i.test(state),
    isListed: true,
    coordinator,
  }))
}
