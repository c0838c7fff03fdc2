// What a restore under another name must check and rename: the workers' group of a job queue is named after it.

import { LogloomError } from '../../../wire/errors.ts'
import { failedTopicName, jobsConfigKey, workersGroupName } from '../../../wire/jobs.ts'
import { checkStreamName, isStreamTopic, streamNameOf } from '../../../wire/streams.ts'
import { checkNewTopicName } from '../../../wire/topic-name.ts'
import type { ChunkType } from './format.ts'
import {
  groupConfigRow,
  packPage,
  parseGroupConfigs,
  parseShareGroups,
  shareGroupRow,
  type TopicRow,
} from './rows.ts'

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

/** Applies the result of {@link renamedGroups} to a page of any type. */
export function renameGroups(
  type: ChunkType,
  page: Uint8Array,
  names: ReadonlyMap<string, string>,
): Uint8Array {
  if (names.size === 0) return page
  const rename = (group: string): string => names.get(group) ?? group
  if (type === 'shares') {
    return packPage(
      parseShareGroups(page).map(row => shareGroupRow({ ...row, group: rename(row.group) })),
    )
  }
  if (type !== 'groupConfigs') return page
  return packPage(
    parseGroupConfigs(page).map(([group, config]) => groupConfigRow([rename(group), config])),
  )
}

/** The job queue whose failed jobs the topic holds, if any. */
export function queueOf({ topic, config }: TopicRow): string | undefined {
  const queue = topic.slice(0, topic.lastIndexOf('.'))
  return config[jobsConfigKey] === 'failed' && failedTopicName(queue) === topic ? queue : undefined
}
