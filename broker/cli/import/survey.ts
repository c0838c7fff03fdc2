// What a dry run reports besides the topics: their sizes, and what an import leaves in Kafka.

import { checked, hasErrorName, KafkaError } from '../../../loglets/kafka/errors.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { describeLogDirs } from '../../../wire/kafka/messages/brokers.ts'
import {
  describeAcls,
  describeClientQuotas,
  describeUserScramCredentials,
} from '../../../wire/kafka/messages/security.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { formatList } from '../../../wire/text/list.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { formatBytes, formatDuration } from '../../../wire/text/units.ts'
import type { SourceCluster, SourceTopic } from './kafka-source.ts'
import type { Migration } from './migration.ts'
import { isUnsupported } from './optional-request.ts'
import { readOffsetsRetentionMs } from './source-settings.ts'
import type { TopicCopy } from './topic-copy.ts'

/** The value of Kafka's filters that matches all. */
const any = 1
/** Confluent Cloud may never respond to DescribeLogDirs. */
const surveyTimeoutMs = 10_000

/** The bytes on the leaders' disks, by topic. Empty if the source does not report them to this user. */
export async function readSizes(
  cluster: SourceCluster,
  topics: readonly SourceTopic[],
  warn: (message: string) => void,
): Promise<ReadonlyMap<string, number>> {
  try {
    return await sumSizes(cluster, topics)
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error
    if (!isUnsupported(error)) warn(`the sizes are unknown: ${error.message}`)
    return new Map()
  }
}

async function sumSizes(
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
    const response = cluster.connectionTo(nodeId, 'survey').send(describeLogDirs, { topics: led })
    const { logDirs } = await withSurveyTimeout(cluster, response)
    for (const { name, partitions } of logDirs.flatMap(each => each.topics))
      for (const { sizeBytes, isFuture } of partitions)
        if (!isFuture) sizes.set(name, (sizes.get(name) ?? 0) + sizeBytes)
  }
  return sizes
}

function withSurveyTimeout<T>(cluster: SourceCluster, response: Promise<T>): Promise<T> {
  return withTimeout(cluster.clock, surveyTimeoutMs, response, () => {
    cluster.disconnect('survey')
    throw new KafkaError(`${cluster.name} did not respond within ${surveyTimeoutMs} ms`)
  })
}

/** The omissions that need no further request, and that even a cutover reports. One sentence each. */
export function listKnownOmissions({ importer, groupListGap }: Migration): readonly string[] {
  const { skipped, copies } = importer
  const assumed = new Map<string, string[]>()
  for (const [name, { settings }] of copies)
    if (settings.assumed.length > 0)
      assumed.getOrInsertComputed(settings.assumed.join(', '), () => []).push(name)
  return [
    ...(skipped.length > 0
      ? [
          `the service's own topics ${formatList(skipped, 20)}: name with --topic those that you need`,
        ]
      : []),
    ...(groupListGap === undefined
      ? []
      : [`groups that are not listed, because ${groupListGap}: name all groups with --group`]),
    ...[...assumed].map(
      ([settings, names]) =>
        `settings of ${formatList(names, 10)} that are missing or invalid in Kafka: ` +
        `the copy gets ${settings}; change that with \`logloom topic alter\` after the import`,
    ),
  ]
}

/** A sentence, unless the source is known to keep the offsets of an empty group no longer than `localMs`. */
export async function compareOffsetsRetention(
  cluster: SourceCluster,
  localMs: number,
): Promise<readonly string[]> {
  const sourceMs = await withSurveyTimeout(cluster, readOffsetsRetentionMs(cluster)).catch(
    error => {
      // The sentence then says that it is unknown.
      if (!(error instanceof KafkaError)) throw error
    },
  )
  if (sourceMs !== undefined && sourceMs <= localMs) return []
  return [
    `the retention of group offsets, which is ${sourceMs === undefined ? 'unknown' : formatDuration(sourceMs)} ` +
      `in Kafka: here, a group that stays empty for ${formatDuration(localMs)} loses them (offsetsRetentionMs)`,
  ]
}

/** What does not carry over, one sentence each. */
export async function listOmissions(
  cluster: SourceCluster,
  copies: readonly TopicCopy[],
): Promise<readonly string[]> {
  return [
    ...(await describeAll('ACL', '`logloom acl`', () => listAcls(cluster))),
    ...(await describeAll('SCRAM user', '`logloom scram`', () => listUsers(cluster))),
    ...(await describeAll('client quota', '`logloom quota`', () => listQuotas(cluster))),
    ...copies.flatMap(omissionsOf),
  ]
}

function omissionsOf({ source: { name, partitions }, settings }: TopicCopy): readonly string[] {
  const notes = settings.ineffective.map(
    setting => `${setting} of ${name}, which has no effect here`,
  )
  if (partitions.some(({ stable, end }) => stable < end))
    notes.push(`the records of ${name} from its open transaction on, until that has ended`)
  if (Number(settings.config['max.message.bytes']) > wireLimits.topicBatchBytesMax)
    notes.push(
      `batches of ${name} above ${formatBytes(wireLimits.topicBatchBytesMax)}, if it has any: one stops the import`,
    )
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
    if (isUnsupported(error))
      return [`${noun}s, if there are any (this service does not list them)`]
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
