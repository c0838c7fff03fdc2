// Applies the commands that concern consumer groups and share groups alike: their status (group-status.ts), and the
// deletion of their offsets in single topics. Deterministic; uses log time. All of them need `groupStatusLevel`.

import { done, type Outcome, type Rejection, rejected } from '../decisions.ts'
import type { ShareGroup } from '../share/share-group.ts'
import type { ShareMachine } from '../share/share-machine.ts'
import type { StateHash } from '../state-hash.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { TopicState } from '../topics/topics.ts'
import type { BalancedGroup } from './balance.ts'
import { claimKey } from './claim.ts'
import { memberCount } from './classic.ts'
import type { GroupStatusCommand } from './commands.ts'
import { committed, type Group } from './group.ts'
import type { GroupMachine } from './group-machine.ts'
import { forgetTopic, type GroupStatus } from './group-status.ts'
import { hasKnownSubscribers, hasSubscriber } from './subscribers.ts'

export interface StatusDependencies {
  readonly topics: TopicRegistry
  readonly groups: GroupMachine
  readonly shares: ShareMachine
  readonly hash: StateHash
}

type AnyGroup = BalancedGroup | ShareGroup
type Of<T extends GroupStatusCommand['type']> = GroupStatusCommand & { readonly type: T }

export function applyStatusCommand(
  deps: StatusDependencies,
  command: GroupStatusCommand,
  time: number,
): Outcome {
  const { groups, shares, topics, hash } = deps
  const { group: name } = command
  const group = groups.registry.byName.get(name) ?? shares.registry.byName.get(name)
  if (group === undefined)
    return rejected('UNKNOWN_GROUP', `group ${name} does not exist`, { group: name })
  hash.string(name)
  const existing = (ids: readonly number[]): readonly TopicState[] =>
    ids.flatMap(id => topics.byId.get(id) ?? [])
  switch (command.type) {
    case 'deleteGroupTopics':
      for (const topic of existing(command.topics))
        if (hasReader(group, topic)) return stillReads(name, topic.name)
      for (const topicId of command.topics) deleteTopicOffsets(deps, group, topicId)
      break
    case 'markLeftTopics': {
      const left = command.topics.filter(topicId => hasOffsets(group, topicId))
      group.leftAt = new Map(left.map(topicId => [topicId, group.leftAt?.get(topicId) ?? time]))
      hash.number(left.length)
      break
    }
    case 'sweepGroupStatus':
      for (const topic of existing(expiredTopics(group, time, command.retentionMs)))
        if (hasReader(group, topic)) group.leftAt?.delete(topic.id)
        else deleteTopicOffsets(deps, group, topic.id)
      if (hasOutdatedError(topics, group, time, command.retentionMs)) group.lastError = undefined
      break
    case 'recordGroupStarts':
      if ('holdings' in group) recordStarts(deps, group, command, time)
      break
    case 'recordGroupError':
      if (!topics.byId.has(command.error.topicId)) break
      group.lastError = { ...command.error, at: time }
      hash.number(command.error.offset)
  }
  if ('holdings' in group) groups.registry.changed(group)
  else shares.registry.changed(group)
  return done
}

/** The ids of the topics that the group left at least `retentionMs` ago. */
export function expiredTopics(
  { leftAt }: GroupStatus,
  time: number,
  retentionMs: number,
): readonly number[] {
  return [...(leftAt ?? [])].flatMap(([id, since]) => (time - since >= retentionMs ? id : []))
}

/** A message may quote its record, so it must not outlive it. */
export function hasOutdatedError(
  topics: TopicRegistry,
  { lastError }: GroupStatus,
  time: number,
  retentionMs: number,
): boolean {
  if (lastError === undefined) return false
  const { topicId, partition, offset, at } = lastError
  return (
    time - at >= retentionMs || offset < (topics.partition(topicId, partition)?.start ?? Infinity)
  )
}

/** The log knows only those workers of a queue that have locked records. */
export function hasReader(group: Group | ShareGroup, topic: TopicState): boolean {
  return 'holdings' in group
    ? hasSubscriber(group, topic) || (memberCount(group) > 0 && !hasKnownSubscribers(group))
    : group.partitions.values().some(({ topicId, held }) => topicId === topic.id && held > 0)
}

export function stillReads(group: string, topic: string): Rejection {
  const message = `group ${group} still reads ${topic}: stop its members, or remove the topic from their subscription`
  return rejected('GROUP_NOT_EMPTY', message, { group, topic })
}

function hasOffsets(group: AnyGroup, topicId: number): boolean {
  return ('holdings' in group ? group.offsets : group.topics).has(topicId)
}

function deleteTopicOffsets(deps: StatusDependencies, group: AnyGroup, topicId: number): void {
  forgetTopic(group, topicId)
  if ('holdings' in group) {
    const partitions = [...(group.offsets.get(topicId)?.keys() ?? [])].sort((a, b) => a - b)
    deps.groups.classic.deleteOffsets(
      group.name,
      partitions.map(partition => [topicId, partition]),
    )
  } else deps.shares.unsubscribe(group, [topicId])
}

function recordStarts(
  { topics, hash }: StatusDependencies,
  group: BalancedGroup,
  { generation, starts }: Of<'recordGroupStarts'>,
  time: number,
): void {
  group.starts ??= new Map()
  const known = group.starts
  for (const [key, { topicId }] of known) {
    const topic = topics.byId.get(topicId)
    if (topic === undefined || !hasSubscriber(group, topic)) known.delete(key)
  }
  for (const [topicId, partition, offset] of starts) {
    const key = claimKey(topicId, partition)
    if (topics.partition(topicId, partition) === undefined) continue
    if (committed(group, topicId, partition) !== undefined) continue
    if (generation <= (known.get(key)?.generation ?? -1)) continue
    known.set(key, { topicId, partition, offset, generation, at: time })
    hash.number(offset)
  }
}
