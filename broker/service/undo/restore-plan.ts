// Decides how a restore is done, from the present state alone. The list of events, a dry run and the restore itself
// share this decision (docs/internals/design/restore.md).

import { createHash } from 'node:crypto'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { checkTarget } from '../../../wire/renames.ts'
import type { RestoreSelection, TopicKind } from '../../../wire/responses/history.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { describeIfBoundToOffsets, describeKind, topicKind } from '../../../wire/topic-kind.ts'
import { sourceTopicName } from '../../../wire/topic-name.ts'
import type { StateView } from '../../core/api.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { PastTarget, RestoreRequest } from '../../core/state/undo/commands.ts'
import type { StoredEvent } from '../../core/state/undo/event-list.ts'
import { operationKeyPrefix } from '../../core/state/undo/operations.ts'

export type PlanView = Pick<StateView, 'topicByName' | 'managedTopic' | 'internalTopic'>

/** An undo in the live topics. Without an event, it is of all that was deleted from them since the moment. */
export interface InPlacePlan {
  readonly mode: 'records' | 'rows'
  readonly topics: readonly TopicState[]
  readonly event: StoredEvent | undefined
}

export interface RecreatePlan {
  readonly mode: 'recreate'
  /** Present if the request selects just what this event has deleted or changed. */
  readonly event: StoredEvent | undefined
  /** The topic whose deletion is undone under its own name. It may replace a newer topic of that name. */
  readonly undeleted: string | undefined
}

export type RestorePlan = InPlacePlan | RecreatePlan | { readonly mode: 'undone' }

const selectedMax = 1000

/** `event` is that of the target. @throws INVALID_REQUEST, INVALID_TOPIC_NAME */
export function requestOf(
  selection: RestoreSelection,
  target: PastTarget,
  event: StoredEvent | undefined,
): Omit<RestoreRequest, 'isDryRun'> {
  const isEmpty = (selection.topics?.length ?? 0) + (selection.groups?.length ?? 0) === 0
  const given = isEmpty ? subjectsOf(event) : selection
  const [topics, groups] = [[...new Set(given.topics)].sort(), [...new Set(given.groups)].sort()]
  const count = topics.length + groups.length
  if (count === 0)
    throw invalidRequest('a restore needs topics or groups, or an event that has some', {
      field: 'topics',
      hint: '`logloom history` lists recent changes, each with its command',
    })
  if (count > selectedMax)
    throw invalidRequest(`a restore can select ${selectedMax} topics and groups, not ${count}`, {
      field: 'topics',
      hint: 'restore them in parts, or through `logloom snapshot create --as-of`',
    })
  const rename = Object.entries(selection.rename ?? {}).filter(([from, to]) => from !== to)
  for (const [from, to] of rename) {
    if (topics.includes(from)) checkTarget(from, to)
    else if (!groups.includes(from))
      throw invalidRequest(`rename names ${from}, which is not restored`, { field: 'rename' })
  }
  const names = topics.map(name => [name, targetName({ rename }, name)])
  const [duplicate] = [...Map.groupBy(names, ([, to]) => to)].filter(([, all]) => all.length > 1)
  if (duplicate !== undefined)
    throw invalidRequest(`two topics would have the name ${duplicate[0]}`, { field: 'rename' })
  const hash = createHash('sha256').update(JSON.stringify([target, names]))
  return {
    key: operationKeyPrefix + hash.digest('hex').slice(0, 32),
    target,
    ...(event && { event: event.id }),
    topics,
    groups,
    rename: rename.sort(([a], [b]) => (a < b ? -1 : 1)),
    replaceOffsets: selection.replaceOffsets === true,
  }
}

/** The topics or the group that a restore of the event selects. */
export function subjectsOf(event: StoredEvent | undefined): RestoreSelection {
  if (event === undefined || event.kind === 'alterGroup') return {}
  if (event.group !== undefined) return { groups: [event.group] }
  return event.topics === undefined ? {} : { topics: event.topics.map(({ name }) => name) }
}

export function targetName({ rename }: Pick<RestoreRequest, 'rename'>, name: string): string {
  return rename.find(([from]) => from === name)?.[1] ?? name
}

export function findTopic(view: PlanView, name: string): TopicState | undefined {
  return sourceTopicName(name) === name
    ? (view.topicByName(name) ?? view.managedTopic(name))
    : view.internalTopic(name)
}

/** Whether an equal request has created the topic. */
export function isRestoredBy(topic: TopicState | undefined, { key }: { key: string }): boolean {
  return topic?.restore?.id.startsWith(key) === true
}

/**
 * Whether a restore has brought back a topic that is older than the event. Its records must not be appended to those
 * of a topic that the event has deleted: they are the same ones, or older.
 */
export function isRestoredFromBefore(topic: TopicState | undefined, event: StoredEvent): boolean {
  return topic?.restore !== undefined && topic.createdAt < event.time
}

/** Whether the request selects what the event has deleted or changed, no more and no less. */
export function selectsEvent(
  { topics, groups }: Pick<RestoreRequest, 'topics' | 'groups'>,
  event: StoredEvent | undefined,
): boolean {
  const subjects = subjectsOf(event)
  const isSame = (a: readonly string[], b: readonly string[] = []): boolean =>
    a.length === b.length && b.every(name => a.includes(name))
  return event !== undefined && isSame(topics, subjects.topics) && isSame(groups, subjects.groups)
}

/** @throws TOPIC_EXISTS */
export function planRestore(
  view: PlanView,
  request: Omit<RestoreRequest, 'isDryRun'>,
  event: StoredEvent | undefined,
): RestorePlan {
  const { topics: names, groups, rename } = request
  const own = selectsEvent(request, event) ? event : undefined
  // A deleted topic is back for as long as it exists.
  if (own?.isUndone && own.kind !== 'deleteTopic' && rename.length === 0) return { mode: 'undone' }
  const live = names.flatMap(name => findTopic(view, targetName(request, name)) ?? [])
  if (live.length === names.length && groups.length + rename.length === 0) {
    const plan = planInPlace(live, request.target, event)
    if (plan !== undefined) return plan
  }
  const [deleted] = event?.kind === 'deleteTopic' ? (event.topics ?? []) : []
  const isUndeleted = deleted && names.includes(deleted.name)
  const undeleted = isUndeleted && targetName(request, deleted.name) === deleted.name && deleted
  for (const name of names) {
    const topic = findTopic(view, targetName(request, name))
    if (topic === undefined || isRestoredBy(topic, request)) continue
    if (!undeleted || name !== undeleted.name) throw topicExists(name, topic)
    if (event !== undefined && isRestoredFromBefore(topic, event)) {
      if (own?.isUndone) return { mode: 'undone' }
      throw topicExists(name, topic, `${name} has already been restored with older records`)
    }
    checkReplaceable(undeleted.kind, topic)
  }
  return { mode: 'recreate', event: own, undeleted: undeleted ? undeleted.name : undefined }
}

function planInPlace(
  topics: readonly TopicState[],
  target: PastTarget,
  event: StoredEvent | undefined,
): InPlacePlan | undefined {
  const isSubject = topics.every(({ id }) => event?.topicIds.includes(id))
  const kinds = new Set(topics.map(topicKind))
  if (event !== undefined && isSubject) {
    // Before `undoInPlaceLevel`, only the first commit of a statement was marked.
    if (event.kind === 'rewriteRows' && event.digest !== undefined)
      return { mode: 'rows', topics, event }
    if (event.kind === 'alterTopic' && event.changes !== undefined)
      return { mode: 'records', topics, event }
    if (event.kind === 'trimTopic' && !kinds.has('table')) return { mode: 'records', topics, event }
  }
  const mayHaveExisted = ({ epochs, restore }: TopicState): boolean =>
    'time' in target
      ? (restore?.past?.time ?? 0) <= target.time
      : (epochs[0]?.lsn ?? 0) <= target.position
  const isPlain = kinds.size === 1 && kinds.has('topic')
  return isPlain &&
    topics.every(mayHaveExisted) &&
    !(event?.kind === 'deleteTopic' && isNamed(event, topics))
    ? { mode: 'records', topics, event: undefined }
    : undefined
}

function isNamed({ topics: subjects = [] }: StoredEvent, topics: readonly TopicState[]): boolean {
  return topics.some(topic => subjects.some(({ name }) => name === topic.name))
}

/** The records of the newer topic must mean the same at other offsets. @throws TOPIC_EXISTS */
export function checkReplaceable(deleted: TopicKind, live: TopicState): void {
  const kind = topicKind(live)
  const bound = describeIfBoundToOffsets(live)
  if (bound === undefined && (kind === 'topic' || kind === deleted)) return
  const subject = bound ?? describeKind({ ...live, kind })
  throw topicExists(
    live.name,
    live,
    `${subject} was created again, and cannot be joined with the old one`,
  )
}

export function topicExists(
  from: string,
  live: TopicState,
  message = `${live.name} exists, and a restore overwrites nothing`,
): LogloomError {
  const separator = topicKind(live) === 'table' ? '_' : '-'
  const other = shellCommand(['--rename', `${from}=${live.name}${separator}restored`])
  const hint =
    `to keep both, add ${other}. To undo a deletion or a change under this name, ` +
    'run the command that `logloom history` lists for it'
  return new LogloomError('TOPIC_EXISTS', message, { topic: live.name }, { hint })
}
