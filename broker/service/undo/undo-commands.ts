// Describes an event of the history, and builds the commands that undo it. It asks what a restore would ask before its
// replay, so that it lists no command that is bound to fail.

import { originalNameOf } from '../../../wire/copies.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import type {
  HistoryEvent,
  ListedEvent,
  RestoreSelection,
  SettingChange,
} from '../../../wire/responses/history.ts'
import { formatList } from '../../../wire/text/list.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { formatExactDuration } from '../../../wire/text/units.ts'
import { describeKind } from '../../../wire/topic-kind.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { BrokerCore } from '../../core/api.ts'
import { undoInPlaceLevel } from '../../core/state/feature-level.ts'
import { memberCount } from '../../core/state/groups/classic.ts'
import { parseRestoreSource } from '../../core/state/restore/restore-source.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { PastTarget } from '../../core/state/undo/commands.ts'
import type { StoredEvent } from '../../core/state/undo/event-list.ts'
import {
  findTopic,
  isRestoredFromBefore,
  planRestore,
  requestOf,
  subjectsOf,
} from './restore-plan.ts'
import { mayDelete } from './undo-removals.ts'

type Words = readonly string[]

interface Undo extends Pick<ListedEvent, 'restore' | 'obstacle'> {
  readonly commands: readonly Words[]
}

/** It leaves room for the suffixes of the topics that belong to a table or a queue. */
const renamedLengthMax = 200

/** The topics that restores of the past have created, by the log position that they went back to. */
export type RestoredTopics = ReadonlyMap<number | undefined, readonly TopicState[]>

export function restoredTopics(broker: BrokerCore): RestoredTopics {
  const topics = Iterator.from(broker.topics()).filter(({ restore }) => restore?.past !== undefined)
  return Map.groupBy(topics, ({ restore }) => parseRestoreSource(restore?.id ?? '')?.position)
}

/** `checkReach` is from `RestoreChecks.prepareReachCheck`. */
export function listEvent(
  broker: BrokerCore,
  stored: StoredEvent,
  checkReach: (target: PastTarget) => void,
  restored: RestoredTopics,
): ListedEvent {
  const { id, kind, time, position, principal, topics, group, changes, count } = stored
  const event = {
    id,
    kind,
    time,
    position,
    ...withoutUndefined({ principal, topics, group, changes, count }),
  }
  if (isUndone(broker, stored))
    return { ...event, summary: `${summarize(event)} (restored)`, undo: [], isUndone: true }
  const { commands, ...rest } = undoOf(broker, stored, checkReach)
  const copies = (restored.get(position) ?? []).filter(copy =>
    topics?.some(({ name }) => name !== copy.name && name === originalNameOf(copy)),
  )
  const copied =
    copies.length === 0 ? '' : ` (restored as ${formatList(copies.map(({ name }) => name))})`
  // All that is on offer is another copy.
  if (copied !== '' && rest.restore?.rename !== undefined)
    return { ...event, summary: summarize(event) + copied, undo: [] }
  const running = broker.undo.operations.running.find(each => each.event === id && !each.isDryRun)
  const undo = commands.map(words => shellCommand(['logloom', ...words]))
  return {
    ...event,
    summary: summarize(event) + copied,
    undo,
    ...rest,
    ...(running && { restoring: running.id }),
  }
}

/** Deleted topics must still be back under their names, as of the moment of their deletion. */
function isUndone(broker: BrokerCore, event: StoredEvent): boolean {
  const { kind, topics = [], position } = event
  if (kind !== 'deleteTopic') return event.isUndone === true
  return topics.every(({ name }) => {
    const topic = findTopic(broker, name)
    // The undo of another deletion may have replaced it since.
    if (event.isUndone && isRestoredFromBefore(topic, event)) return true
    const restore = topic?.restore
    return restore?.past !== undefined && parseRestoreSource(restore.id)?.position === position
  })
}

function summarize({ kind, topics = [], group = '', changes, count = 0 }: HistoryEvent): string {
  const subject = topics.map(describeKind).join(', ')
  const changed = changes === undefined ? '' : `: ${changes.map(describeChange).join(', ')}`
  const summaries: Record<HistoryEvent['kind'], string> = {
    deleteTopic: `deleted ${subject}`,
    alterTopic: `changed ${subject}${changed}`,
    trimTopic: `trimmed ${pluralize(count, 'offset')} of ${subject}`,
    rewriteRows: `changed or deleted rows throughout ${subject}`,
    clearQueue: `cleared ${subject}`,
    deleteGroup: `deleted group ${group}`,
    resetGroup: `reset the offsets of group ${group}`,
    alterGroup: `changed group ${group}${changed}`,
    trimLog: `trimmed the log before position ${count}`,
    setWindow: `set the history window${changed}`,
  }
  return summaries[kind]
}

function describeChange([name, before, after]: SettingChange): string {
  if (name === 'windowMs' || name === 'mirrorWindowMs') {
    const [from, to] = [before, after].map(ms =>
      ms === '0' ? 'off' : formatExactDuration(Number(ms)),
    )
    return `${name === 'windowMs' ? 'log' : 'mirror'} from ${from} to ${to}`
  }
  return `${name} from ${before ?? 'the default'} to ${after ?? 'the default'}`
}

function undoOf(
  broker: BrokerCore,
  event: StoredEvent,
  checkReach: (target: PastTarget) => void,
): Undo {
  const { id, kind, changes, position, index } = event
  if (kind === 'setWindow') return { commands: (changes ?? []).map(revertWindow) }
  // Only Kafka's tools change the settings of a group.
  if (kind === 'alterGroup') return { commands: [] }
  if (kind === 'trimLog')
    return { commands: [['snapshot', 'create', `before-${id}.snapshot`, '--before', `${id}`]] }
  const alter = revertSettings(broker, event)
  if (kind === 'alterTopic' && changes !== undefined && !mayDelete(changes)) {
    const isLive = broker.topicByName(event.topics?.[0]?.name ?? '')?.id === event.topicIds[0]
    return { commands: alter, ...(alter.length > 0 && isLive && { restore: subjectsOf(event) }) }
  }
  const { restore, obstacle } = selectionOf(broker, event)
  try {
    broker.levels.require('a restore', undoInPlaceLevel)
    checkReach({ position, index })
  } catch (error) {
    if (!(error instanceof LogloomError)) throw error
    const isFinal = error.code === 'HISTORY_UNAVAILABLE'
    return {
      commands: isFinal ? alter : [...alter, wordsOf(event, restore)],
      obstacle: error.message,
    }
  }
  // A copy leaves the settings as they are.
  const commands = [...(restore.rename === undefined ? [] : alter), wordsOf(event, restore)]
  return {
    commands,
    restore,
    ...withoutUndefined({ obstacle: obstacle ?? findCaveat(broker, event) }),
  }
}

/** What cannot be undone in place is restored as a copy, whose name gets a suffix. */
function selectionOf(
  broker: BrokerCore,
  event: StoredEvent,
): { restore: RestoreSelection; obstacle?: string } {
  const { id, group, position, index, topics = [] } = event
  const selection = subjectsOf(event)
  if (group !== undefined) {
    const exists = (broker.group(group) ?? broker.shareGroup(group)) !== undefined
    return { restore: { ...selection, ...(exists && { replaceOffsets: true }) } }
  }
  try {
    const plan = planRestore(broker, requestOf(selection, { position, index }, event), event)
    // Without the event, it would only put deleted records back.
    if (plan.mode !== 'records' || plan.event !== undefined) return { restore: selection }
  } catch (error) {
    if (!hasCode(error, ['TOPIC_EXISTS'])) throw error
  }
  const renamed = topics.flatMap(({ name, kind }): [string, string][] => {
    if (findTopic(broker, name) === undefined) return []
    // SQL needs no quotes for a name with underscores.
    const suffix = kind === 'table' ? `_before_${id}` : `-before-${id}`
    return [[name, name.slice(0, renamedLengthMax - suffix.length) + suffix]]
  })
  const restore = { ...selection, rename: Object.fromEntries(renamed) }
  return {
    restore,
    obstacle: 'this cannot be undone in place, so the command restores a copy from just before it',
  }
}

/** What may make the restore fail, or leave records out. */
function findCaveat(broker: BrokerCore, event: StoredEvent): string | undefined {
  const { id, group, position, topics = [] } = event
  const name = topics[0]?.name
  const deletion = broker.undo.events.findLast(
    each => each.id > id && each.kind === 'deleteTopic' && each.topics?.[0]?.name === name,
  )
  if (deletion !== undefined && !isUndone(broker, deletion))
    return `${name} was deleted later: undo event ${deletion.id} first, to keep the records written in between`
  const state = group === undefined ? undefined : broker.group(group)
  const members = state === undefined ? 0 : memberCount(state)
  if (members > 0) return `stop the group's ${pluralize(members, 'member')} first`
  const { firstCorruption = Infinity } = broker.undo.checks
  return group === undefined && firstCorruption < position
    ? `the log is corrupt at position ${firstCorruption}: --dry-run shows whether that affects these records`
    : undefined
}

function wordsOf({ id, topics = [] }: StoredEvent, selection: RestoreSelection): Words {
  const { groups = [], rename = {}, replaceOffsets } = selection
  return [
    'restore',
    ...topics.flatMap(({ name, kind }) =>
      groups.length > 0 ? [] : [kind === 'stream' ? '--topic' : `--${kind}`, name],
    ),
    ...groups.flatMap(name => ['--group', name]),
    '--before',
    `${id}`,
    ...Object.entries(rename).flatMap(([from, to]) => ['--rename', `${from}=${to}`]),
    ...(replaceOffsets === true ? ['--replace-offsets'] : []),
  ]
}

function revertWindow([name, ms]: SettingChange): Words {
  const window = ms === '0' ? 'off' : formatExactDuration(Number(ms))
  return ['history', 'set', window, ...(name === 'windowMs' ? [] : ['--mirror'])]
}

function revertSettings(broker: BrokerCore, event: StoredEvent): readonly Words[] {
  const { topics, topicIds, changes } = event
  const name = topics?.[0]?.name ?? ''
  const live = broker.topicByName(name)
  // A topic that was deleted and restored since has another id, and may have the wrong settings again.
  const hasChanges = (): boolean =>
    isRestoredFromBefore(live, event) &&
    changes?.every(([key, , after]) => (live?.config[key] ?? null) === after) === true
  if (changes === undefined || (live?.id !== topicIds[0] && !hasChanges())) return []
  const flags = changes.flatMap(([key, value]) =>
    value === null ? ['--unset', key] : ['--config', `${key}=${value}`],
  )
  return [['topic', 'alter', name, ...flags]]
}
