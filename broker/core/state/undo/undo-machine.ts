// Applies the commands of the history window, and records destructive commands as events
// (docs/internals/design/history.md).

import type { SettingChange } from '../../../../wire/responses/history.ts'
import { topicKind } from '../../../../wire/topic-kind.ts'
import type { Decision, ParsedCommand } from '../commands.ts'
import type { GroupConfigs } from '../groups/group-configs.ts'
import type { StateHash } from '../state-hash.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { EventNote, UndoCommand } from './commands.ts'
import { EventList } from './event-list.ts'
import { RestorePoints } from './restore-points.ts'

/** The point in the log just before a command. */
export interface Moment {
  position: number
  /** How many commands have taken effect at this position. */
  index: number
  /** See {@link entryTime}. */
  time: number
}

export interface UndoDependencies {
  readonly topics: TopicRegistry
  readonly groupConfigs: GroupConfigs
  readonly hash: StateHash
}

type Config = Readonly<Record<string, string>>

/** In a cluster, log time is a median, and so lags by up to the interval of the heartbeats. */
const logTimeLagMsMax = 5000
/** The total length of the names and values in an event's `changes`. */
const changesLengthMax = 4000

/** When an entry was written: its broker's clock, as far as log time confirms it. */
export function entryTime(stamp: number, logTime: number): number {
  return Math.min(Math.max(stamp, logTime), logTime + logTimeLagMsMax)
}

export class UndoMachine {
  readonly points = new RestorePoints()
  readonly events = new EventList()
  private readonly deps: UndoDependencies

  constructor(deps: UndoDependencies) {
    this.deps = deps
  }

  load(store: StateStore): void {
    this.points.load(store)
    this.events.load(store)
  }

  apply(command: UndoCommand, { position, time }: Moment): void {
    const { points } = this
    if (command.type === 'setWindow') points.setWindow(command, position)
    else if (command.type === 'cutHistory') points.cut(command.before)
    else if (command.type === 'addRestorePoint')
      points.add({ ...command.point, time, addedAt: position }, command.expiredBelow)
    this.deps.hash.number(points.settings.windowMs)
    this.deps.hash.number(points.all.length)
  }

  /** Calls `perform`, and records the command's effect. */
  record(command: ParsedCommand, note: EventNote, at: Moment, perform: () => Decision): Decision {
    const { topics, hash } = this.deps
    const { kind, principal } = note
    const ids = note.topicIds ?? ('topicId' in command ? [command.topicId] : [])
    const affected = ids.flatMap(id => topics.byId.get(id) ?? [])
    const named = affected.map(topic => ({ name: topic.name, kind: topicKind(topic) }))
    const [configBefore, startBefore] = [this.configOf(command), this.startOf(command)]
    const decision = perform()
    if (!decision.ok || (ids.length > 0 && affected.length === 0)) return decision
    const changes = configBefore && findChanges(configBefore, this.configOf(command) ?? {})
    const count =
      startBefore === undefined ? note.count : (this.startOf(command) ?? 0) - startBefore
    if (changes?.length === 0 || count === 0) return decision
    const id = this.events.add({
      kind,
      ...at,
      topicIds: affected.map(topic => topic.id),
      ...(principal !== undefined && { principal }),
      ...(named.length > 0 && { topics: named }),
      ...('group' in command && { group: command.group }),
      ...(changes && changes.flat().join('').length <= changesLengthMax && { changes }),
      ...(count !== undefined && { count }),
    })
    hash.number(id)
    return decision
  }

  takeChanges(ops: StoreOp[]): void {
    this.points.takeChanges(ops)
    this.events.takeChanges(ops)
  }

  /** The settings that the command changes; undefined for any other command. */
  private configOf(command: ParsedCommand): Config | undefined {
    const { topics, groupConfigs } = this.deps
    if (command.type === 'alterTopic' || command.type === 'addPartitions')
      return topics.byId.get(command.topicId)?.config
    if (command.type === 'alterGroupConfig') return groupConfigs.byName.get(command.group) ?? {}
    if (command.type !== 'setWindow') return undefined
    const { windowMs, mirrorWindowMs } = this.points.settings
    return { windowMs: String(windowMs), mirrorWindowMs: String(mirrorWindowMs) }
  }

  private startOf(command: ParsedCommand): number | undefined {
    if (command.type !== 'deleteRecords') return undefined
    return this.deps.topics.partition(command.topicId, command.partition)?.start
  }
}

function findChanges(before: Config, after: Config): readonly SettingChange[] {
  const [old, current] = [new Map(Object.entries(before)), new Map(Object.entries(after))]
  return [...new Set([...old.keys(), ...current.keys()])]
    .sort()
    .map((name): SettingChange => [name, old.get(name) ?? null, current.get(name) ?? null])
    .filter(([, from, to]) => from !== to)
}
