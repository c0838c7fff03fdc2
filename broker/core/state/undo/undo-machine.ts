// Applies the commands of the history window, and records destructive commands as events
// (docs/internals/design/history.md).

import type { SettingChange } from '../../../../wire/responses/history.ts'
import { topicKind } from '../../../../wire/topic-kind.ts'
import type { ApplyFlags } from '../apply-flags.ts'
import type { Decision, ParsedCommand } from '../commands.ts'
import type { GroupConfigs } from '../groups/group-configs.ts'
import type { StateHash } from '../state-hash.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import type { TopicState } from '../topics/topics.ts'
import type { EventNote, UndoCommand } from './commands.ts'
import { EventList, type NewEvent } from './event-list.ts'
import { RestoreOperations } from './operations.ts'
import { RestorePoints } from './restore-points.ts'
import { type DigestSource, digestGroup, digestTopics } from './subject-digest.ts'

/** The point in the log just before a command. */
export interface Moment {
  position: number
  /** How many commands have taken effect at this position. */
  index: number
  /** See {@link entryTime}. */
  time: number
}

export interface UndoDependencies extends DigestSource {
  readonly flags: () => ApplyFlags
  readonly groupConfigs: GroupConfigs
  readonly hash: StateHash
}

type Config = Readonly<Record<string, string>>

/** In a cluster, log time is a median, and so lags by up to the interval of the heartbeats. */
const logTimeLagMsMax = 5000
/** The total length of the names and values in an event's `changes`. */
const changesLengthMax = 4000
const listedEndsMax = 100

/** When an entry was written: its broker's clock, as far as log time confirms it. */
export function entryTime(stamp: number, logTime: number): number {
  return Math.min(Math.max(stamp, logTime), logTime + logTimeLagMsMax)
}

export class UndoMachine {
  readonly points = new RestorePoints()
  readonly events = new EventList()
  readonly operations = new RestoreOperations()
  private readonly deps: UndoDependencies

  constructor(deps: UndoDependencies) {
    this.deps = deps
  }

  load(store: StateStore): void {
    this.points.load(store)
    this.events.load(store)
    this.operations.load(store)
  }

  apply(command: UndoCommand, { position, time }: Moment): void {
    const { points, operations } = this
    if (command.type === 'setWindow') points.setWindow(command, position)
    else if (command.type === 'cutHistory') {
      points.cut(command.before)
      // The cut overrides their floors.
      if (operations.running.length > 0) operations.advanceEpoch()
    } else if (
      command.type === 'addRestorePoint' &&
      (command.epoch ?? operations.epoch) === operations.epoch
    ) {
      // Each attempt of a running restore replays from its point again, however old that has become.
      const expiredBelow = operations.running.length > 0 ? 0 : command.expiredBelow
      points.add({ ...command.point, time, addedAt: position }, expiredBelow)
      for (const { revived } of operations.running) if (revived) points.extendTo(revived)
    }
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
    const details = this.deps.flags().recordsUndoDetails && this.detailsOf(command, note, affected)
    const decision = perform()
    if (!decision.ok || (ids.length > 0 && affected.length === 0)) return decision
    const changes = configBefore && findChanges(configBefore, this.configOf(command) ?? {})
    const count =
      startBefore === undefined ? note.count : (this.startOf(command) ?? 0) - startBefore
    if (changes?.length === 0 || count === 0) return decision
    const event: NewEvent = {
      kind,
      ...at,
      topicIds: affected.map(topic => topic.id),
      ...(principal !== undefined && { principal }),
      ...(named.length > 0 && { topics: named }),
      ...('group' in command && { group: command.group }),
      ...(changes && changes.flat().join('').length <= changesLengthMax && { changes }),
      ...(count !== undefined && { count }),
      ...details,
    }
    if (note.isMinor !== true || this.events.findContinued(event))
      hash.number(this.events.add(event))
    return decision
  }

  takeChanges(ops: StoreOp[]): void {
    this.points.takeChanges(ops)
    this.events.takeChanges(ops)
    this.operations.takeChanges(ops)
  }

  /** What an undo in place needs to know about the state before the command. */
  private detailsOf(
    command: ParsedCommand,
    { kind, request }: EventNote,
    affected: readonly TopicState[],
  ): Pick<NewEvent, 'request' | 'partition' | 'ends' | 'digest'> {
    const shared = request !== undefined && { request }
    if (command.type === 'deleteRecords') return { ...shared, partition: command.partition }
    if ('group' in command && kind !== 'alterGroup')
      return { digest: digestGroup(this.deps, command.group) }
    const [topic] = affected
    if (kind !== 'deleteTopic' || topic === undefined) return { ...shared, digest: '' }
    const ends = topic.partitions.map(({ next }) => next)
    // The digest does not cover the rows that applications keep for a topic.
    const isCovered = ['topic', 'table'].includes(topicKind(topic))
    return {
      ends: ends.length <= listedEndsMax ? ends : ends.reduce((a, b) => Math.max(a, b)),
      digest: isCovered ? digestTopics(this.deps, [topic.id]) : '',
    }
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
