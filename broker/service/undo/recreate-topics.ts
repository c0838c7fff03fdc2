// Restores topics and groups as they were at a past moment. The topics are hidden until they are complete, and appear
// together (docs/internals/design/restore.md).

import type { RestoredTopic, RestoreReport } from '../../../wire/responses/restores.ts'
import { topicKind } from '../../../wire/topic-kind.ts'
import { isInternalTopicName } from '../../../wire/topic-name.ts'
import type { PastState } from '../../core/engine/undo/rebuild-past.ts'
import type { ReplayOptions } from '../../core/past-builder.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { StoredEvent } from '../../core/state/undo/event-list.ts'
import { describeSubject } from '../../core/state/undo/operations.ts'
import { digestGroup, digestTopics } from '../../core/state/undo/subject-digest.ts'
import type { ServiceContext } from '../context.ts'
import { BatchIndexer } from './batch-indexer.ts'
import { HiddenTopics, type PendingTopic } from './hidden-topics.ts'
import { checkNoReplays, sizeOf, TopicReplacement } from './replace-topic.ts'
import type { RestoreAttempt, RestoreResult } from './restore-attempt.ts'
import { restoreGroups } from './restore-groups.ts'
import { checkReplaceable, type RecreatePlan } from './restore-plan.ts'
import { type SelectedTopic, selectPastTopics } from './select-topics.ts'

type Attempt = RestoreAttempt<ServiceContext>

/** @throws HISTORY_UNAVAILABLE, UNKNOWN_TOPIC, UNKNOWN_GROUP, TOPIC_EXISTS, CONFLICT, STORAGE_FULL, … */
export function recreateTopics(attempt: Attempt, plan: RecreatePlan): Promise<RestoreResult> {
  const { context, operation } = attempt
  return attempt.withPast(async (builder, source) => {
    const state = await builder.replay(source, operation.target, {
      verify: verifierOf(plan.event),
      subject: describeSubject(operation),
    })
    await context.broker.undo.checks.refresh()
    const selection = selectPastTopics(context, operation, state, plan.undeleted)
    const indexer = new BatchIndexer(attempt, source)
    const hidden = await HiddenTopics.check(attempt, state, indexer, selection.topics)
    const { groups, changed } = await restoreGroups(attempt, state, selection, true)
    const undeleted = hidden.pending.find(({ name }) => name === plan.undeleted)
    const live = undeleted && findReplaced(attempt, undeleted)
    const { position, time } = state.moment
    const listed = selection.topics.filter(({ name }) => !isInternalTopicName(name))
    const topics = listed.map(each => describeTopic(each, live && sizeOf(live).records, plan))
    const { kept, warnings } = selection
    let report: RestoreReport = { position, time, topics, groups, kept, warnings }
    const needs = {
      ...indexer.needs,
      copiedBytes: indexer.needs.copiedBytes + (live ? sizeOf(live).bytes : 0),
      partitions: hidden.pending.reduce((sum, { past }) => sum + past.partitions.length, 0),
    }
    // An earlier attempt has revealed the topics, and knew more about them.
    if (hidden.pending.length === 0) report = operation.report ?? report
    const hasChanges = hidden.pending.length + changed > 0
    if (!hasChanges || !(await attempt.approve(report, needs, indexer.lowest)))
      return { report, hasChanges }
    if (hidden.pending.length > 0) {
      await hidden.create()
      await hidden.fill()
      await skipIssuedOffsets(attempt, state, hidden, indexer)
      // From now on, no client can create the topic.
      const newer = undeleted && findReplaced(attempt, undeleted)
      const replacement = newer && new TopicReplacement(attempt, hidden, undeleted, newer)
      const existed = (name: string): boolean => state.machine.groups.registry.byName.has(name)
      const replaced = await replacement?.run(indexer, existed)
      report = {
        ...report,
        topics: listed.map(each => describeTopic(each, replacement?.appended, plan)),
      }
      const reveal = { type: 'revealTopics', id: operation.id, asOfTime: time } as const
      await Promise.all([
        attempt.update({ report }),
        attempt.propose({ ...reveal, ...(replaced && { replaced }) }),
      ])
    }
    await restoreGroups(attempt, state, selection, false)
    return { report, hasChanges }
  })
}

function verifierOf(event: StoredEvent | undefined): ReplayOptions['verify'] {
  if (!event?.digest) return undefined
  const { digest, group, topicIds } = event
  return machine =>
    digest === (group === undefined ? digestTopics(machine, topicIds) : digestGroup(machine, group))
}

/** The topic that has taken the name of the deleted one. @throws TOPIC_EXISTS, CONFLICT */
function findReplaced(attempt: Attempt, { past, name }: PendingTopic): TopicState | undefined {
  const live = attempt.context.broker.topicByName(name)
  if (live === undefined) return undefined
  checkReplaceable(topicKind(past), live)
  checkNoReplays(attempt, live)
  return live
}

/**
 * A topic of the same name has issued more offsets after the moment, before it was deleted. Its readers may hold them,
 * and a lock's fencing tokens are such offsets, so they are not issued again.
 */
async function skipIssuedOffsets(
  { context, operation }: Attempt,
  { moment }: PastState,
  hidden: HiddenTopics,
  indexer: BatchIndexer,
): Promise<void> {
  const deletions = context.broker.undo.events.filter(
    ({ id, ends, position }) =>
      ends !== undefined && position >= moment.position && id !== operation.event,
  )
  for (const topic of hidden.pending) {
    if (topic.name !== topic.past.name || topicKind(topic.past) === 'stream') continue
    const own = deletions.filter(({ topics }) => topics?.[0]?.name === topic.name)
    const { id, partitions } = hidden.topicOf(topic)
    for (const { partition, next } of partitions) {
      const issued = own.map(({ ends }) =>
        typeof ends === 'number' ? ends : (ends?.[partition] ?? 0),
      )
      if (Math.max(...issued) > next) await indexer.skip(id, partition, next, Math.max(...issued))
    }
  }
  await indexer.flush()
}

function describeTopic(
  { past, name, isPaused = false }: SelectedTopic,
  appended: number | undefined,
  { undeleted }: RecreatePlan,
): RestoredTopic {
  return {
    topic: name,
    from: past.name,
    kind: topicKind(past),
    partitions: past.partitions.length,
    ...sizeOf(past),
    paused: isPaused,
    ...(name === undeleted && appended !== undefined && { appended }),
  }
}
