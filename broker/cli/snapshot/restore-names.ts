// Which topics of an archive a restore selects, and their new names. What is named after a topic follows it: its
// internal topics and, for a job queue, the topic of failed jobs and the workers' group.

import { LogloomError } from '../../../wire/errors.ts'
import { failedTopicName, jobsConfigKey, workersGroupName } from '../../../wire/jobs.ts'
import { checkStreamName, isStreamTopic, streamNameOf } from '../../../wire/streams.ts'
import { checkNewTopicName, sourceTopicName } from '../../../wire/topic-name.ts'
import type { ChunkType } from '../../core/snapshot/format.ts'
import {
  groupConfigRow,
  packPage,
  parseGroupConfigs,
  parseShareGroups,
  shareGroupRow,
  type TopicRow,
} from '../../core/snapshot/rows.ts'
import { canaryTopic } from '../../metrics/canary.ts'

export interface TopicSelection {
  /** Topics to restore, by their names in the archive. Default: all. */
  readonly topics?: readonly string[] | undefined
  /** Prepended to each topic name. */
  readonly prefix?: string | undefined
  /** Maps archive names to new names. */
  readonly rename?: Readonly<Record<string, string>> | undefined
}

/** Maps archive topic indexes to their names in the cluster. @throws INVALID_REQUEST, INVALID_TOPIC_NAME */
export function selectTopics(
  topics: readonly TopicRow[],
  o: TopicSelection,
  kept: readonly string[],
): ReadonlyMap<number, string> {
  const { topics: requested, prefix = '', rename = {} } = o
  const names = new Set(topics.map(({ topic }) => sourceTopicName(topic)))
  for (const name of [...(requested ?? []), ...Object.keys(rename)])
    if (!names.has(name))
      throw new LogloomError(
        'UNKNOWN_TOPIC',
        `the archive has no topic ${JSON.stringify(name)}`,
        { topic: name },
        { hint: 'list its topics with --dry-run' },
      )
  const selected = new Map<number, string>()
  const taken = new Set<string>()
  const targets = new Map(Object.entries(rename))
  const isSelected = topicFilter(o, kept)
  for (const [index, row] of topics.entries()) {
    if (!isSelected(row)) continue
    const { topic } = row
    const queue = targets.get(queueOf(row) ?? '')
    if (queue !== undefined && !targets.has(topic)) targets.set(topic, failedTopicName(queue))
    const source = sourceTopicName(topic)
    const target = targets.get(source) ?? source.replace(/^\/?/, slash => slash + prefix)
    if (target !== source) checkTarget(source, target)
    const name = `${target}${topic.slice(source.length)}`
    if (taken.has(name))
      throw new LogloomError('INVALID_REQUEST', `two topics would have the name ${name}`, {
        topic: name,
      })
    taken.add(name)
    selected.set(index, name)
  }
  return selected
}

/** @throws INVALID_TOPIC_NAME, INVALID_REQUEST */
export function checkTarget(source: string, target: string): void {
  if (!isStreamTopic(source)) return checkNewTopicName(target)
  if (isStreamTopic(target)) return checkStreamName(streamNameOf(target))
  throw new LogloomError('INVALID_REQUEST', `${source} is a stream: rename it to /${target}`)
}

/**
 * Returns a predicate for the topics in archive order. It skips the canary topic unless it is named, since the broker
 * creates its own, and the topics in `kept`.
 */
export function topicFilter(
  { topics = [], rename = {} }: TopicSelection,
  kept: readonly string[],
): (row: TopicRow) => boolean {
  if (topics.length === 0)
    return ({ topic }) => topic !== canaryTopic || Object.hasOwn(rename, topic)
  const names = new Set(topics)
  return row => {
    if (topics.includes(queueOf(row) ?? '') && !kept.includes(row.topic)) names.add(row.topic)
    return names.has(sourceTopicName(row.topic))
  }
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
function queueOf({ topic, config }: TopicRow): string | undefined {
  const queue = topic.slice(0, topic.lastIndexOf('.'))
  return config[jobsConfigKey] === 'failed' && failedTopicName(queue) === topic ? queue : undefined
}
