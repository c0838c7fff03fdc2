// What a restore under another name must check and rename: the workers' group of a job queue is named after it.

import { LogloomError } from './errors.ts'
import { failedTopicName, jobsConfigKey, workersGroupName } from './jobs.ts'
import { checkStreamName, isStreamTopic, streamNameOf } from './streams.ts'
import { checkNewTopicName } from './topic-name.ts'

interface TopicRow {
  readonly topic: string
  readonly config: Readonly<Record<string, string>>
}

/** @throws INVALID_TOPIC_NAME, INVALID_REQUEST */
export function checkTarget(source: string, target: string): void {
  if (!isStreamTopic(source)) return checkNewTopicName(target)
  if (isStreamTopic(target)) return checkStreamName(streamNameOf(target))
  throw new LogloomError('INVALID_REQUEST', `${source} is a stream: rename it to /${target}`)
}

/** The new names of the workers' groups of renamed job queues. */
export function renamedGroups(
  topics: readonly TopicRow[],
  selected: ReadonlyMap<number, string>,
): ReadonlyMap<string, string> {
  // A worker creates the topic of failed jobs, but leaves the settings of an existing queue as they are.
  const queues = new Set(
    topics.map(row => (row.config[jobsConfigKey] === 'true' ? row.topic : queueOf(row))),
  )
  const groups = new Map<string, string>()
  for (const [index, target] of selected) {
    const { topic } = topics[index] as TopicRow
    if (target !== topic && queues.has(topic))
      groups.set(workersGroupName(topic), workersGroupName(target))
  }
  return groups
}

/** The job queue whose failed jobs the topic holds, if any. */
export function queueOf({ topic, config }: TopicRow): string | undefined {
  const queue = topic.slice(0, topic.lastIndexOf('.'))
  return config[jobsConfigKey] === 'failed' && failedTopicName(queue) === topic ? queue : undefined
}
