// Tracks when the client of an unfinished restore or import was last active, so that an abandoned one can be reported
// and dropped (topics/topic-roles.ts). Deterministic; uses log time.
//
// The time is stored with the hidden topics. That of a restore is the latest among them.

import type { ApplyContext } from '../decisions.ts'
import type { SummarizedBatch } from '../entry/batch-summary.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import { rulesOf } from '../topics/topic-roles.ts'
import type { TopicState } from '../topics/topics.ts'
import type { SnapshotCommand } from './commands.ts'

type Command = SnapshotCommand<SummarizedBatch>

/** Each change rewrites the topic's row. */
const resolutionMs = 250

/** Call it after the command has been accepted. */
export function recordActivity(
  topics: TopicRegistry,
  command: Command,
  { time, effectLsn }: ApplyContext,
): void {
  const topic = topicOf(topics, command)
  if (topic === undefined || rulesOf(topic).erasedBy !== 'abandonment') return
  if (time - activeAtOf(topics, [topic]) >= resolutionMs)
    topics.setActivity(topic, { time, lsn: effectLsn })
}

/** Whether the command drops an abandoned restore, whose client has returned since the proposal. */
export function isOutdatedDrop(topics: TopicRegistry, command: Command, time: number): boolean {
  if (command.type !== 'dropRestore' || command.idleMs === undefined) return false
  const restored = topics.restores.get(command.restore)?.values() ?? []
  return time - activeAtOf(topics, restored) < command.idleMs
}

/** The log time of the latest request for these topics; -Infinity if all were before `undoInPlaceLevel`. */
export function activeAtOf(topics: TopicRegistry, restored: Iterable<TopicState>): number {
  let latest = -Infinity
  for (const { activity } of restored)
    if (activity !== undefined)
      latest = Math.max(latest, topics.timeCorrections.correct(activity.time, activity.lsn))
  return latest
}

function topicOf(topics: TopicRegistry, command: Command): TopicState | undefined {
  if (command.type === 'restoreBatches') return topics.byId.get(command.topicId)
  if (command.type === 'restoreTopic') return topics.hidden.get(command.topic)
  if (command.type !== 'restoreState') return undefined
  // The order of the map is that of the ids on each broker.
  const restored = topics.restores.get(command.restore)?.values() ?? []
  return Iterator.from(restored).find(topic => rulesOf(topic).erasedBy === 'abandonment')
}
