// Counts the failures of consumer groups and share groups, and collects the counts of all brokers (protocol.md 10.6).
//
// Only members know that a handler has failed, so they report it. The counts have no error messages, because those may
// hold secrets: see last-errors.ts. The broker itself counts what members cannot report.

import { defaultDeadLetterTopic } from '../../../wire/dead-letters.ts'
import {
  type FailureCount,
  type GroupFailure,
  shortenError,
} from '../../../wire/responses/group-failures.ts'
import type { Unbranded } from '../../../wire/responses/responses.ts'
import { checkTopicName, isTopicName, replayedTopicName } from '../../../wire/topic-name.ts'
import type { ClassicOffset } from '../../core/state/groups/commands.ts'
import { committed, type Group } from '../../core/state/groups/group.ts'
import { hasSubscriber } from '../../core/state/groups/subscribers.ts'
import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { ClusterContext, GroupContext, OpHandler } from '../context.ts'
import { callBrokers } from '../share/call-brokers.ts'
import { checkGroupName } from '../validation.ts'
import { type Counter, countFailure } from './count-failure.ts'
import { checkStoredGroupName } from './groups.ts'

type Failure = Unbranded<GroupFailure>

const verb = 'group.failures'

export const reportFailures: OpHandler<'reportFailures', GroupContext & ClusterContext> = (
  context,
  request,
  { access },
) => {
  const group = checkGroupName(request.group)
  for (const { topic } of request.failures) checkTopicName(replayedTopicName(topic))
  for (const failure of request.failures) countFailure(context, group, failure)
  const last = request.failures.findLast(({ message }) => message !== undefined)
  const topicId = last && context.broker.topicByName(replayedTopicName(last.topic))?.id
  if (last && topicId !== undefined && access?.may('topic', last.topic, 'read') !== false) {
    const { kind, partition, offset, message = '', deadLetterTopic = '' } = last
    context.lastErrors.add(group, {
      kind,
      topicId,
      partition,
      offset,
      message: shortenError(message),
      ...(isTopicName(deadLetterTopic) && { deadLetterTopic }),
    })
  }
  return {}
}

/** Omits a failure whose latest record is in a topic that the caller may not describe. */
export const describeFailures: OpHandler<
  'describeFailures',
  GroupContext & ClusterContext
> = async (context, request, caller) => {
  const group = checkStoredGroupName(context, request.group)
  const { broker, lastErrors } = context
  const [replies] = await Promise.all([callBrokers(context, verb, { group }), broker.fresh()])
  // A broker that is down has no counts.
  const remote = replies.flatMap(reply =>
    reply.status === 'fulfilled' ? ((reply.value?.['failures'] ?? []) as readonly Failure[]) : [],
  )
  const byKind = new Map<string, Failure>()
  for (const failure of [...localFailures(context, group), ...remote].sort((a, b) => a.at - b.at)) {
    const count = failure.count + (byKind.get(failure.kind)?.count ?? 0)
    byKind.set(failure.kind, { ...failure, count })
  }
  const failures = [...byKind.values()].filter(
    ({ topic }) => caller.access?.mayDescribe('topic', topic) !== false,
  )
  const state = broker.group(group) ?? broker.shareGroup(group)
  const lastError = state && lastErrors.describe(state, caller)
  const deadLetterTopics = (state ? deadLetterTopicsOf(context, state) : []).filter(
    topic => caller.access?.mayDescribe('topic', topic) !== false,
  )
  return {
    failures: failures.sort((a, b) => b.at - a.at),
    ...(lastError && { lastError }),
    ...(deadLetterTopics.length > 0 && { deadLetterTopics }),
  }
}

/** The topic that the last error names, and a queue's default ones. An application's group has its own tools. */
function deadLetterTopicsOf(
  { broker, lastErrors }: GroupContext,
  group: Group | ShareGroup,
): readonly string[] {
  if (broker.reservedGroupTopic(group.name) !== undefined) return []
  const sources =
    'holdings' in group ? [] : [...group.topics].flatMap(id => broker.topicById(id) ?? [])
  const names = [
    lastErrors.of(group)?.deadLetterTopic ?? '',
    ...sources.map(({ name }) => defaultDeadLetterTopic(name)),
  ]
  return [...new Set(names)].filter(name => broker.topicByName(name) !== undefined)
}

/** Responds to the other brokers. @returns a function that ends this */
export function serveFailures(context: GroupContext & ClusterContext): () => void {
  const stop = context.cluster?.net.handle(verb, async (_, { group }) => ({
    failures: typeof group === 'string' ? localFailures(context, group) : [],
  }))
  return stop ?? (() => {})
}

function localFailures({ stats }: Counter, group: string): readonly Failure[] {
  return [...(stats.groupFailures.groups.get(group)?.byKind.values() ?? [])]
}

/**
 * For a Kafka client's commit. Such a client resets its position without a report, and never says how far it had read,
 * so the count includes records that it had processed but not committed.
 * @returns a function to call once the commit has succeeded
 */
export function watchSkippedRecords(
  context: Counter,
  name: string,
  offsets: readonly ClassicOffset[],
): () => void {
  const { broker } = context
  const group = broker.group(name)
  const skipped: Unbranded<FailureCount>[] = []
  for (const [topicId, partition, next] of offsets) {
    const offset = group && committed(group, topicId, partition)?.offset
    const topic = broker.topicById(topicId)
    const start = topic?.partitions[partition]?.start ?? 0
    // kafkajs commits a negative offset when it resets its position.
    if (topic === undefined || offset === undefined || (next >= 0 && next < start)) continue
    const count = broker.expiredRecords(topicId, partition, offset)
    if (count > 0) skipped.push({ kind: 'expired', count, topic: topic.name, partition, offset })
  }
  return () => {
    for (const failure of skipped) countFailure(context, name, failure)
  }
}

/**
 * For the deletion of a topic, which also deletes the offsets in it. It concerns the groups that read it, and have
 * members or unread records there. An idle worker is no member, so it reports the deletion itself.
 * @returns a function to call once the topic is deleted
 */
export function watchReadersOf(context: Counter, topicId: number): () => void {
  const { broker } = context
  const topic = broker.topicById(topicId)
  if (topic === undefined) return () => {}
  const readers: [group: string, partition: number, offset: number][] = []
  const { groups, shareGroups } = broker.groupsOn(topic)
  for (const group of groups) {
    const offsets = [...(group.offsets.get(topicId) ?? [])]
    const behind = offsets.find(([at, { offset }]) => broker.lagRecords(topicId, at, offset) > 0)
    const [partition = 0, commit] = behind ?? offsets[0] ?? []
    if (behind !== undefined || hasSubscriber(group, topic))
      readers.push([group.name, partition, commit?.offset ?? 0])
  }
  for (const group of shareGroups) {
    const behind = topic.partitions.find(
      each => broker.shareLag(group, topicId, each.partition) > 0,
    )
    const share = behind && group.partitions.get(topicPartitionKey(topicId, behind.partition))
    if (share !== undefined) readers.push([group.name, share.partition, share.start])
  }
  return () => {
    for (const [group, partition, offset] of readers)
      countFailure(context, group, {
        kind: 'topic-deleted',
        count: 1,
        topic: topic.name,
        partition,
        offset,
      })
  }
}
