// What `logloom.jobs` means for a topic: it is never compacted, and it keeps its unfinished jobs.

import {
  failedTopicName,
  jobsConfigKey,
  keepsJobsConfigKey,
  workersGroupName,
} from '../../../../wire/jobs.ts'
import type { ApplicationHost, TopicChange } from '../../../core/state/application.ts'
import { type Rejection, rejected } from '../../../core/state/decisions.ts'
import { topicPartitionKey } from '../../../core/state/share/share-group.ts'
import { mergeConfig, type TopicState } from '../../../core/state/topics/topics.ts'
import { nextUnresolved } from './failed-jobs.ts'
import type { JobStore } from './job-store.ts'

/** The offset of the oldest job that a share group has not finished, or of the oldest unresolved failure. */
export function oldestUnfinished(
  host: ApplicationHost,
  store: JobStore,
  topic: TopicState,
  partition: number,
): number {
  const role = topic.config[jobsConfigKey]
  if (role === undefined || !host.flags().enforcesJobTopics) return Infinity
  if (role === 'failed')
    return nextUnresolved(store, topic.id, topic.partitions[partition]?.start ?? 0)
  // The first worker starts at the first job.
  if (host.shares.byName.get(workersGroupName(topic.name))?.topics.has(topic.id) !== true) return 0
  const key = topicPartitionKey(topic.id, partition)
  let oldest = Infinity
  for (const group of host.shares.onTopic(topic.id))
    oldest = Math.min(oldest, group.partitions.get(key)?.start ?? 0)
  return oldest
}

/** Like {@link oldestUnfinished}, for an ordinary topic. Only its workers count, because other groups read records. */
export function oldestKept(
  { shares }: ApplicationHost,
  topic: TopicState,
  partition: number,
): number {
  if (topic.config[keepsJobsConfigKey] !== 'true') return Infinity
  const workers = shares.byName.get(workersGroupName(topic.name))
  return workers?.partitions.get(topicPartitionKey(topic.id, partition))?.start ?? 0
}

export function describeUnfinished({ config, name }: TopicState): string | undefined {
  const role = config[jobsConfigKey]
  if (role === undefined)
    return config[keepsJobsConfigKey] === 'true'
      ? `unfinished jobs: start a worker, or run \`logloom topic alter ${name} --config retention.ms=7d\``
      : undefined
  if (role !== 'failed')
    return `unfinished jobs: start a worker, or give them up with \`logloom job clear ${name}\``
  const queue = name.slice(0, -failedTopicName('').length)
  return `failed jobs: run \`logloom job retry ${queue} --all\`, or \`logloom job discard ${queue} --all\``
}

/** Returns the rejection for a command, or undefined. `topic` is the existing topic that it names. */
export function checkJobTopicChange(
  command: TopicChange,
  topic: TopicState | undefined,
  trimLimit: (topic: TopicState, partition: number) => number,
): Rejection | undefined {
  if (command.type === 'createTopic')
    return checkConfig(command.topic, command.config, command.partitions)
  if (topic === undefined || command.type === 'restoreTopic') return undefined
  if ('config' in command) {
    const config = mergeConfig(topic.config, command.config, command.unset)
    const partitions = 'partitions' in command ? command.partitions : topic.partitions.length
    return checkConfig(topic.name, config, partitions)
  }
  const isTrim = command.type === 'deleteRecords' && command.forced !== true
  if (!isTrim || topic.config[jobsConfigKey] !== 'true') return undefined
  const { partition, before } = command
  const { start = 0, next = 0 } = topic.partitions[partition] ?? {}
  const limit = Math.max(start, trimLimit(topic, partition))
  if (before <= limit || before > next) return undefined
  return rejected(
    'POLICY_VIOLATION',
    `${topic.name}[${partition}] has an unfinished job at offset ${limit}, so it cannot be trimmed to ${before}: ` +
      `let its groups finish the jobs, reset their offsets, or unset ${jobsConfigKey}`,
    { topic: topic.name, limit, actual: before },
  )
}

function checkConfig(
  topic: string,
  config: TopicState['config'],
  partitions: number,
): Rejection | undefined {
  const role = config[jobsConfigKey]
  if (role === undefined) return undefined
  if ((config['cleanup.policy'] ?? 'delete') !== 'delete')
    return rejected(
      'INVALID_CONFIG',
      `${topic}: a topic of jobs cannot be compacted: use cleanup.policy=delete`,
      { topic, key: 'cleanup.policy' },
    )
  if (role !== 'failed' || partitions === 1) return undefined
  return rejected(
    'INVALID_PARTITIONS',
    `${topic}: a topic of failed jobs has exactly one partition, not ${partitions}`,
    { topic, limit: 1, actual: partitions },
  )
}
