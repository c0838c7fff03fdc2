// Applies `revealTopics`: the hidden topics of a restore appear together, and one of them may replace the topic that
// has its name. Nothing changes unless all of that is possible.

import { isInternalTopicName, sourceTopicName } from '../../../../wire/topic-name.ts'
import {
  type ApplyContext,
  done,
  type Outcome,
  type Rejection,
  rejectedUnstored,
} from '../decisions.ts'
import { rangeOf } from '../restore/hidden-topics.ts'
import type { StateParts } from '../state-parts.ts'
import type { TopicMachine } from '../topics/topic-machine.ts'
import type { TopicState } from '../topics/topics.ts'
import type { TransactionMachine } from '../transactions/transaction-machine.ts'
import type { OperationCommand, ReplacedTopic } from './commands.ts'

export interface RevealDependencies extends StateParts {
  readonly transactions: TransactionMachine
  readonly topicMachine: Pick<TopicMachine, 'remove'>
}

export function revealTopics(
  deps: RevealDependencies,
  hidden: readonly TopicState[],
  { asOfTime, replaced }: OperationCommand & { readonly type: 'revealTopics' },
  context: ApplyContext,
): Outcome {
  const { topics, groups, applications, hash } = deps
  const { time, effectLsn: lsn } = context
  const live = replaced && topics.byId.get(replaced.topicId)
  const rejection =
    (replaced && checkReplaced(deps, hidden, replaced)) ??
    hidden.map(topic => checkHidden(deps, topic, hidden, live)).find(Boolean)
  if (rejection !== undefined) return rejection
  const lanesOf = live && (topics.laneTopics.get(live.id) ?? live.id)
  if (live !== undefined) deps.topicMachine.remove(live, context)
  for (const topic of hidden) {
    const { end } = rangeOf(topic, 0)
    const isSuccessor = topic.id === replaced?.successorId
    const lanes = isSuccessor && lanesOf !== undefined && { lanesOf }
    skipUnusedOffsets(deps, topic)
    const ranges = topic.partitions.map(({ partition, next }) => ({
      start: rangeOf(topic, partition).start,
      end: next,
    }))
    topics.reveal(topic, partition => ranges[partition] as (typeof ranges)[number], lsn)
    topics.setPast(topic, { time, lsn, ageMs: Math.max(0, time - asOfTime), end, ...lanes })
    hash.number(topic.id)
    if (isSuccessor) commitOffsets(deps, topic, replaced.offsets, time)
    if (!topics.byName.has(topic.name)) continue
    groups.topicCreated(topic, time)
    groups.startSubscribers(topic, time)
  }
  groups.topicsRestored(new Set(hidden.map(({ name }) => name)), context)
  for (const restore of new Set(hidden.map(topic => topic.restore?.id ?? '')))
    applications.restoreEnded(restore, true)
  return done
}

function checkReplaced(
  { topics, transactions }: RevealDependencies,
  hidden: readonly TopicState[],
  { topicId, successorId, ends }: ReplacedTopic,
): Rejection | undefined {
  const live = topics.byId.get(topicId)
  const isCopied =
    live?.partitions.length === ends.length &&
    live.partitions.every(({ partition, next }) => next === ends[partition]) &&
    hidden.some(({ id, name }) => id === successorId && name === live.name)
  return isCopied && !transactions.isOpenIn(topicId) ? undefined : incomplete(`topic ${topicId}`)
}

function checkHidden(
  { topics }: RevealDependencies,
  topic: TopicState,
  hidden: readonly TopicState[],
  replaced: TopicState | undefined,
): Rejection | undefined {
  const { name, partitions } = topic
  const source = sourceTopicName(name)
  const other = topics.byName.get(name) ?? topics.internal.get(name)
  if (other !== undefined && source !== replaced?.name)
    return rejectedUnstored('TOPIC_EXISTS', `topic ${name} already exists`, { topic: name })
  const hasSource = topics.byName.has(source) || hidden.some(each => each.name === source)
  const isWhole = partitions.every(({ partition, start, next }) => {
    const range = rangeOf(topic, partition)
    return start <= range.start && next >= range.end
  })
  return isWhole && (hasSource || !isInternalTopicName(name)) ? undefined : incomplete(name)
}

/** A group that had read a partition to its end must not lag by the offsets that the restore has skipped there. */
function skipUnusedOffsets({ topics, groups }: RevealDependencies, topic: TopicState): void {
  for (const group of groups.registry.onTopic(topic)) {
    for (const [partition, committed] of group.offsets.get(topic.id) ?? []) {
      const state = topic.partitions[partition]
      const { end } = rangeOf(topic, partition)
      if (state === undefined || committed.offset !== end || state.next === end) continue
      const offset = topics.entriesFrom(state, end).next().value?.base ?? state.next
      groups.registry.commit(group, topic.id, partition, { ...committed, offset })
    }
  }
}

function commitOffsets(
  { groups, hash }: RevealDependencies,
  { id }: TopicState,
  offsets: ReplacedTopic['offsets'],
  committedAt: number,
): void {
  for (const [name, partition, offset] of offsets) {
    const group = groups.registry.byName.get(name)
    if (group === undefined) continue
    groups.registry.commit(group, id, partition, { offset, metadata: '', committedAt })
    groups.changed(group)
    hash.number(offset)
  }
}

function incomplete(subject: string): Rejection {
  return rejectedUnstored('RESTORE_INCOMPLETE', `${subject} has changed during the restore`, {})
}
