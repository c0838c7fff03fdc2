// Describes an event of the history, and builds the commands that undo it, given what exists now.

import type { HistoryEvent, ListedEvent, SettingChange } from '../../../wire/responses/history.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { formatExactDuration } from '../../../wire/text/units.ts'
import { describeKind } from '../../../wire/topic-kind.ts'
import type { StateView } from '../../core/api.ts'
import { parseRestoreSource } from '../../core/state/restore/restore-source.ts'
import type { StoredEvent } from '../../core/state/undo/event-list.ts'

type View = Pick<StateView, 'topicByName' | 'managedTopic' | 'group' | 'shareGroup'>
type Words = readonly string[]

/** It leaves room for the suffixes of the topics that belong to a table or a queue. */
const renamedLengthMax = 200
/** Changing these may delete records. */
const deletingSettings =
  /^(retention\.|cleanup\.policy$|delete\.retention\.ms$|(min|max)\.compaction\.lag\.ms$)/

export function listEvent(view: View, stored: StoredEvent): ListedEvent {
  const { index: _index, topicIds: _topicIds, lastTime: _lastTime, ...event } = stored
  if (isUndone(view, stored))
    return { ...event, summary: `${summarize(event)} (restored)`, undo: [] }
  const undo = undoOf(view, stored).map(words => shellCommand(['logloom', ...words]))
  return { ...event, summary: summarize(event), undo }
}

/** Whether deleted topics are back under their names, as of the moment of their deletion. */
function isUndone(view: View, { kind, topics = [], position }: StoredEvent): boolean {
  return (
    kind === 'deleteTopic' &&
    topics.every(({ name }) => {
      const restore = (view.topicByName(name) ?? view.managedTopic(name))?.restore
      return restore?.past !== undefined && parseRestoreSource(restore.id)?.position === position
    })
  )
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

function undoOf(view: View, event: StoredEvent): readonly Words[] {
  const { id, kind, group, changes } = event
  const before = ['--before', String(id)]
  if (kind === 'setWindow') {
    return (changes ?? []).map(([name, ms]) => [
      'history',
      'set',
      ms === '0' ? 'off' : formatExactDuration(Number(ms)),
      ...(name === 'windowMs' ? [] : ['--mirror']),
    ])
  }
  // Only Kafka's tools change the settings of a group.
  if (kind === 'alterGroup') return []
  if (kind === 'trimLog') return [['snapshot', 'create', `before-${id}.snapshot`, ...before]]
  if (group !== undefined) {
    const exists = (view.group(group) ?? view.shareGroup(group)) !== undefined
    return [['restore', '--group', group, ...before, ...(exists ? ['--replace-offsets'] : [])]]
  }
  const restore = restoreTopics(view, event, before)
  if (kind !== 'alterTopic' || changes === undefined) return [restore]
  const mayHaveDeleted = changes.some(([name]) => deletingSettings.test(name))
  return [...revertSettings(view, event, changes), ...(mayHaveDeleted ? [restore] : [])]
}

/** A restore overwrites nothing, so a name that is in use gets a suffix. */
function restoreTopics(view: View, { id, topics = [] }: StoredEvent, before: Words): Words {
  const selected = topics.flatMap(({ name, kind }) => [
    kind === 'stream' ? '--topic' : `--${kind}`,
    name,
  ])
  const renamed = topics.flatMap(({ name, kind }) => {
    if ((view.topicByName(name) ?? view.managedTopic(name)) === undefined) return []
    // SQL needs no quotes for a name with underscores.
    const suffix = kind === 'table' ? `_before_${id}` : `-before-${id}`
    return ['--rename', `${name}=${name.slice(0, renamedLengthMax - suffix.length)}${suffix}`]
  })
  return ['restore', ...selected, ...before, ...renamed]
}

function revertSettings(
  view: View,
  event: StoredEvent,
  changes: readonly SettingChange[],
): readonly Words[] {
  const name = event.topics?.[0]?.name ?? ''
  if (view.topicByName(name)?.id !== event.topicIds[0]) return []
  const flags = changes.flatMap(([key, value]) =>
    value === null ? ['--unset', key] : ['--config', `${key}=${value}`],
  )
  return [['topic', 'alter', name, ...flags]]
}
