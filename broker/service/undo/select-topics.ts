// Selects the topics of a past state that a restore creates again, with their new names and settings.

import { copyOfConfigKey } from '../../../wire/copies.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { checkTarget } from '../../../wire/renames.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { companionTopics, pausedConfig, topicKind } from '../../../wire/topic-kind.ts'
import { sourceTopicName } from '../../../wire/topic-name.ts'
import type { PastState } from '../../core/engine/undo/rebuild-past.ts'
import { restorableTopics } from '../../core/snapshot/past-snapshot.ts'
import { cleanupPolicy, numberOf } from '../../core/state/topics/topic-policy.ts'
import { isHidden, type TopicState } from '../../core/state/topics/topics.ts'
import type { RestoreRequest } from '../../core/state/undo/commands.ts'
import type { HandlerContext } from '../context.ts'
import { findTopic, isRestoredBy, targetName, topicExists } from './restore-plan.ts'

export interface SelectedTopic {
  /** In the past state. */
  readonly past: TopicState
  readonly name: string
  /** The settings that it gets in addition. */
  readonly config: Readonly<Record<string, string>>
  /** Whether an equal request has restored it. */
  readonly isDone: boolean
  readonly isPaused?: boolean
}

export interface Selection {
  /** Includes internal topics. */
  readonly topics: readonly SelectedTopic[]
  /** See `RestoreReport.kept`. */
  readonly kept: readonly string[]
  /** By selected group, the replayed dead letters that it had not finished and gets again. */
  readonly replays: ReadonlyMap<string, number>
  readonly warnings: readonly string[]
}

/** A copy is there to be read, whatever retention its original had. */
const copyRetentionMsMin = 86_400_000

/** `undeleted` is as in the plan. @throws UNKNOWN_TOPIC, TOPIC_EXISTS, CONFLICT */
export function selectPastTopics(
  context: HandlerContext,
  request: RestoreRequest,
  state: PastState,
  undeleted: string | undefined,
): Selection {
  const { broker } = context
  const all = restorableTopics(state.machine)
  const sources = new Map<string, SelectedTopic>()
  const [kept, warnings]: [string[], string[]] = [[], []]
  const add = (past: TopicState, name: string, isPaused: boolean): void => {
    const copy = name === past.name ? {} : copyConfig(context, past)
    if ('retention.ms' in copy || 'retention.bytes' in copy)
      warnings.push(
        `${name} has a longer retention than ${past.name} had, so that it keeps its records`,
      )
    const config = { ...copy, ...(isPaused && pausedConfig) }
    const isDone = isRestoredBy(findTopic(broker, name), request)
    sources.set(past.name, { past, name, config, isDone, isPaused })
  }
  for (const from of request.topics) {
    const past = all.get(from)
    if (past === undefined) throw didNotExist(state, 'UNKNOWN_TOPIC', from)
    // No work can have been finished in a topic since its deletion.
    const hasWorkers =
      topicKind(past) === 'queue' || state.machine.shares.registry.onTopic(past.id).length > 0
    add(past, targetName(request, from), hasWorkers && from !== undeleted)
  }
  for (const { past: queue, name: queueName } of sources.values()) {
    const past = all.get(companionTopics(queue)[0] ?? '')
    if (past === undefined || sources.has(past.name)) continue
    const [name = ''] = companionTopics({ ...queue, name: queueName })
    if (name !== past.name) checkTarget(past.name, name)
    const live = findTopic(broker, name)
    if (live === undefined || isRestoredBy(live, request)) add(past, name, false)
    // A topic's deletion leaves its companion, which must not prevent its restore.
    else if (name === past.name) kept.push(name)
    else throw topicExists(past.name, live)
  }
  const topics = [...all.values()].flatMap((past): SelectedTopic | [] => {
    const source = sources.get(sourceTopicName(past.name))
    if (source === undefined || source.past === past) return source ?? []
    const name = source.name + past.name.slice(source.past.name.length)
    return { past, name, config: {}, isDone: source.isDone }
  })
  const replays = new Map<string, number>()
  for (const group of request.groups.filter(name => targetName(request, name) === name)) {
    for (const { past, records } of findLostReplays(context, state, group)) {
      if (sources.get(sourceTopicName(past.name))?.name === sourceTopicName(past.name)) continue
      // The original gets them, not the copy.
      if (sources.has(sourceTopicName(past.name)))
        topics.splice(
          topics.findIndex(each => each.past === past),
          1,
        )
      topics.push({ past, name: past.name, config: {}, isDone: false })
      replays.set(group, (replays.get(group) ?? 0) + records)
    }
  }
  return { topics, kept, replays, warnings }
}

function copyConfig({ settings }: HandlerContext, past: TopicState): Record<string, string> {
  const kind = topicKind(past)
  if (kind === 'stream') return {}
  const expires = kind !== 'table' && cleanupPolicy(past).delete
  const ms = numberOf(past, 'retention.ms', settings.logRetentionMs)
  const bytes = numberOf(past, 'retention.bytes', settings.logRetentionBytes)
  return {
    [copyOfConfigKey]: past.config[copyOfConfigKey] ?? past.name,
    ...(expires &&
      ms >= 0 &&
      ms < copyRetentionMsMin && { 'retention.ms': `${copyRetentionMsMin}` }),
    ...(expires && bytes >= 0 && { 'retention.bytes': '-1' }),
  }
}

/** The group's replay topics of then that had unfinished records, and were deleted with the group. */
function findLostReplays(
  { broker }: HandlerContext,
  { machine }: PastState,
  group: string,
): readonly { readonly past: TopicState; readonly records: number }[] {
  return [...machine.replays.topicsOf(group)].flatMap(([sourceName, past]) => {
    const [source, live] = [machine.topics.byName.get(sourceName), broker.topicByName(sourceName)]
    const records = past.partitions.reduce(
      (sum, { partition, start, next }) =>
        sum + next - Math.max(start, machine.replays.trimLimit(past, partition)),
      0,
    )
    const isSame =
      live?.id === source?.id || (live?.restore && live.createdAt === source?.createdAt)
    if (records === 0 || !isSame || broker.internalTopic(past.name) !== undefined) return []
    const current = broker.replayTopics(group).get(sourceName)
    // An interrupted attempt has given the group offsets in its hidden topic.
    if (current === undefined || isHidden(current)) return { past, records }
    throw new LogloomError(
      'CONFLICT',
      `group ${group} cannot get its ${pluralize(records, 'replayed dead letter')} of ${sourceName} again, ` +
        'because others have been replayed to it since',
      { group },
      {
        hint: `let it finish those, run \`${shellCommand(['logloom', 'group', 'delete', group])}\`, and try again`,
      },
    )
  })
}

export function didNotExist(
  { moment: { position, time } }: PastState,
  code: 'UNKNOWN_TOPIC' | 'UNKNOWN_GROUP',
  name: string,
): LogloomError {
  const isGroup = code === 'UNKNOWN_GROUP'
  return new LogloomError(
    code,
    `${isGroup ? 'group ' : ''}${name} did not exist at position ${position} (${new Date(time).toISOString()})`,
    isGroup ? { group: name } : { topic: name },
    { hint: 'check the name, or choose another moment: `logloom history` lists deletions' },
  )
}
