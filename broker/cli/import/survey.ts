// What a dry run reports besides the topics: their sizes, and what an import leaves in Kafka.

import { checked, hasErrorName } from '../../../loglets/kafka/errors.ts'
import { describeLogDirs } from '../../../wire/kafka/messages/brokers.ts'
import { zeroUuid } from '../../../wire/kafka/messages/records.ts'
import {
  describeAcls,
  describeClientQuotas,
  describeUserScramCredentials,
} from '../../../wire/kafka/messages/security.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { formatList } from '../base/table.ts'
import type { SourceCluster, SourceTopic } from './kafka-source.ts'
import { listAllGroups } from './source-groups.ts'
import type { TopicCopy } from './topic-copy.ts'

/** The value of Kafka's filters that matches all. */
const any = 1

/** The bytes on the leaders' disks, by topic. Empty if the user may not describe the cluster. */
export async function readSizes(
  cluster: SourceCluster,
  topics: readonly SourceTopic[],
): Promise<ReadonlyMap<string, number>> {
  const sizes = new Map<string, number>()
  for (const nodeId of new Set(
    topics.flatMap(({ partitions }) => partitions.map(each => each.leaderId)),
  )) {
    const led = topics.map(({ name, partitions }) => {
      return {
        name,
        partitions: partitions.filter(each => each.leaderId === nodeId).map(each => each.index),
      }
    })
    const { logDirs } = await cluster
      .connectionTo(nodeId, 'admin')
      .send(describeLogDirs, { topics: led })
    for (const { name, partitions } of logDirs.flatMap(each => each.topics))
      for (const { sizeBytes, isFuture } of partitions)
        if (!isFuture) sizes.set(name, (sizes.get(name) ?? 0) + sizeBytes)
  }
  return sizes
}

/** What does not carry over, one sentence each. */
export async function listOmissions(
  cluster: SourceCluster,
  copies: readonly TopicCopy[],
): Promise<readonly string[]> {
  const shareGroups = (await listAllGroups(cluster))
    .filter(({ type }) => type === 'share')
    .map(each => each.group)
  return [
    ...(await describeAll('ACL', '`logloom acl`', () => listAcls(cluster))),
    ...(await describeAll('SCRAM user', '`logloom scram`', () => listUsers(cluster))),
    ...(await describeAll('client quota', '`logloom quota`', () => listQuotas(cluster))),
    ...(shareGroups.length > 0
      ? [`the positions of the share groups ${formatList(shareGroups)}`]
      : []),
    ...copies.flatMap(omissionsOf),
  ]
}

function omissionsOf({ source: { name, id, partitions }, settings }: TopicCopy): readonly string[] {
  const notes = settings.ineffective.map(
    setting => `${setting} of ${name}, which has no effect here`,
  )
  if (partitions.some(({ stable, end }) => stable < end))
    notes.push(`the records of ${name} from its open transaction on, until that has ended`)
  if (Number(settings.config['max.message.bytes']) > wireLimits.topicBatchBytesMax)
    notes.push(
      `batches of ${name} above ${formatBytes(wireLimits.topicBatchBytesMax)}, if it has any: one stops the import`,
    )
  if (id === zeroUuid)
    notes.push(`${name} has no topic id, so only its last records show whether it was recreated`)
  return notes
}

/** `list` gives the owner of each. */
async function describeAll(
  noun: string,
  command: string,
  list: () => Promise<readonly string[]>,
): Promise<readonly string[]> {
  try {
    const found = await list()
    const owners = formatList([...new Set(found)], 10)
    return found.length === 0
      ? []
      : [`${pluralize(found.length, noun)} (${owners}): see ${command}`]
  } catch (error) {
    if (hasErrorName(error, 'SECURITY_DISABLED')) return []
    const reason = hasErrorName(error, 'CLUSTER_AUTHORIZATION_FAILED')
      ? 'this Kafka user may not list them'
      : `they cannot be listed: ${(error as Error).message}`
    return [`${noun}s, if there are any (${reason})`]
  }
}

async function listAcls(cluster: SourceCluster): Promise<readonly string[]> {
  const filter = { resourceType: any, patternType: any, operation: any, permissionType: any }
  const response = await cluster.sendToAny(describeAcls, {
    ...filter,
    resourceName: null,
    principal: null,
    host: null,
  })
  return checked('the ACLs', response).resources.flatMap(({ acls }) =>
    acls.map(({ principal }) => principal),
  )
}

/** With `users: null`, Kafka 4.4 never responds to a user who lacks the permission. */
async function listUsers(cluster: SourceCluster): Promise<readonly string[]> {
  return checked(
    'the users',
    await cluster.sendToAny(describeUserScramCredentials, { users: [] }),
  ).users.map(({ name }) => name)
}

async function listQuotas(cluster: SourceCluster): Promise<readonly string[]> {
  const response = await cluster.sendToAny(describeClientQuotas, { components: [], strict: false })
  return (checked('the quotas', response).entries ?? []).map(({ entity }) =>
    entity.map(({ entityName }) => entityName ?? '<default>').join('/'),
  )
}
