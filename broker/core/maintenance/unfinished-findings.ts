// Reports what has outlived its retention because it is unfinished, since that grows until someone decides about it.

import { originalNameOf } from '../../../wire/copies.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { isChosen, retentionMsDefault } from '../config/retention-defaults.ts'
import type { BrokerSettings } from '../engine/broker-options.ts'
import { oldestUnread } from '../engine/group-lag.ts'
import { type Finding, finding } from '../host/health.ts'
import { memberCount } from '../state/groups/classic.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { Steps } from '../state/steps.ts'
import { numberOf } from '../state/topics/topic-policy.ts'
import type { TopicState } from '../state/topics/topics.ts'
import { groupSparedBy, queueSparedBy, tombstoneReader } from './unread-groups.ts'

const shownMax = 10

export function* findUnfinished(
  machine: StateMachine,
  settings: BrokerSettings,
  now: () => number,
): Steps<readonly Finding[]> {
  const groups = isChosen(settings, 'offsetsRetentionMs')
    ? []
    : yield* sparedGroups(machine, settings.offsetsRetentionMs, now)
  const topics: string[] = []
  for (const topic of machine.topics.byName.values()) {
    const text =
      (yield* describeTopic(machine, settings, topic, now())) ??
      (yield* describeTombstones(machine, topic, now()))
    if (text !== undefined) topics.push(text)
  }
  return [...abridged(topics, 'more topic'), ...abridged(groups, 'more idle group')].map(text =>
    finding('UNFINISHED_WORK_KEPT', text),
  )
}

function abridged(texts: readonly string[], noun: string): readonly string[] {
  if (texts.length <= shownMax) return texts
  const rest = `the same holds for ${pluralize(texts.length - shownMax, noun)}`
  return [...texts.slice(0, shownMax), rest]
}

function* sparedGroups(
  { groups, shares, topics }: StateMachine,
  retentionMs: number,
  now: () => number,
): Steps<readonly string[]> {
  const texts: string[] = []
  const add = (type: string, name: string): void => {
    const command = shellCommand(['logloom', 'group', 'delete', name])
    texts.push(
      `${type} ${name} has been idle for more than ${formatDuration(retentionMs)}, and stays so that it skips no ` +
        `records: start it, or run \`${command}\``,
    )
  }
  for (const group of groups.registry.byName.values()) {
    const isIdle = memberCount(group) === 0 && now() - group.emptySince >= retentionMs
    if (isIdle && groupSparedBy(topics, group) === 'active') add('group', group.name)
    yield
  }
  for (const group of shares.registry.byName.values()) {
    const isIdle = now() - group.usedAt >= retentionMs && !shares.isPermanent(group)
    if (isIdle && queueSparedBy(topics, group) === 'active') add('queue', group.name)
    yield
  }
  return texts
}

/** Undefined unless unfinished work in the topic is older than its retention. */
function* describeTopic(
  { applications, topics }: StateMachine,
  settings: BrokerSettings,
  topic: TopicState,
  now: number,
): Steps<string | undefined> {
  yield
  const work = applications.rules.map(rules => rules.describeUnfinished?.(topic)).find(Boolean)
  const ms = numberOf(topic, 'retention.ms', settings.logRetentionMs)
  if (work === undefined || ms < 0) return undefined
  const isSpared = !isChosen(settings, 'logRetentionMs')
  const original = originalNameOf(topic)
  // The retention of a copy starts with its restore, and its work is not meant to be finished.
  const copiedAt = original === undefined ? 0 : (topic.restore?.past?.time ?? 0)
  const reason =
    original === undefined
      ? work
      : `a copy of the unfinished work of ${original}: run \`logloom topic delete ${topic.name}\``
  for (const state of topic.partitions) {
    const from = Math.min(
      applications.trimLimit(topic, state.partition),
      isSpared ? applications.unfinishedFrom(topic, state.partition) : Infinity,
    )
    const appendedAt = oldestUnread(topics, state, from)
    if (appendedAt !== undefined && now - Math.max(appendedAt, copiedAt) > ms)
      return `${topic.name} keeps records for longer than ${formatDuration(ms)}, because it has ${reason}`
    yield
  }
  return undefined
}

/** Undefined unless a group has left the topic unread for long, as one does that runs with other topics. */
function* describeTombstones(
  machine: StateMachine,
  topic: TopicState,
  now: number,
): Steps<string | undefined> {
  for (const state of topic.partitions) {
    if (state.compaction.tombstones === 0) continue
    const reader = tombstoneReader(machine, topic, state)
    const appendedAt = reader && oldestUnread(machine.topics, state, reader.offset)
    if (reader !== undefined && now - (appendedAt ?? now) > retentionMsDefault)
      return (
        `${topic.name} keeps its tombstones, because group ${reader.group} has not read them: let it read the topic, ` +
        `or run \`logloom topic alter ${topic.name} --config delete.retention.ms=1d\``
      )
    yield
  }
  return undefined
}
