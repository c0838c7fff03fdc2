// Which topics of an archive a restore selects, and their new names. What is named after a topic follows it: its
// internal topics and, for a job queue, the topic of failed jobs.

import { LogloomError } from '../../../wire/errors.ts'
import { failedTopicName } from '../../../wire/jobs.ts'
import { checkTarget, queueOf } from '../../../wire/renames.ts'
import { sourceTopicName } from '../../../wire/topic-name.ts'
import type { TopicRow } from '../../core/snapshot/rows.ts'
import { roleOfName, roleRules } from '../../core/state/topics/topic-roles.ts'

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

/**
 * Returns a predicate for the topics in archive order. It skips the canary topic unless it is named, since the broker
 * creates its own, and the topics in `kept`.
 */
export function topicFilter(
  { topics = [], rename = {} }: TopicSelection,
  kept: readonly string[],
): (row: TopicRow) => boolean {
  if (topics.length === 0)
    return ({ topic }) =>
      roleRules[roleOfName(topic)].restored !== 'ifNamed' || Object.hasOwn(rename, topic)
  const names = new Set(topics)
  return row => {
    if (topics.includes(queueOf(row) ?? '') && !kept.includes(row.topic)) names.add(row.topic)
    return names.has(sourceTopicName(row.topic))
  }
}
