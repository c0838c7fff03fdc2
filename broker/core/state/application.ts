// The state side of an application (architecture.md 5.6): a deterministic state machine that shares the log with the
// topics. It keeps its state in `Rows`, so it needs no code to store, load, hash or checkpoint it.
//
// Everything here runs inside apply. It must be synchronous, use only log time, and reject bad input instead of
// throwing. The details of a rejection are hashed as JSON, so they may hold only numbers and strings.

import type { ByteCache } from '../../../loglets/cache/byte-cache.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import type { ApplyFlags } from './apply-flags.ts'
import type { ApplicationCommand, Conditions, ParsedCommand, PartitionOffset } from './commands.ts'
import type { ApplyContext, Outcome, Rejection } from './decisions.ts'
import type { Rows } from './rows/rows.ts'
import type { RecordSkipper } from './share/acquisition.ts'
import type { DeliveryLimit } from './share/delivery-limit.ts'
import type { ShareGroup } from './share/share-group.ts'
import type { ShareRegistry } from './share/share-registry.ts'
import type { TimeCorrection, TimeCorrections } from './time/corrections.ts'
import type { LogTime } from './time/log-time.ts'
import type { PartitionState, TopicState, TopicStatus } from './topics/topics.ts'

export type { Rows }

export interface StateApplication<M extends ApplicationMachine = ApplicationMachine> {
  readonly name: string
  /** The first byte of its keys in the store, from 32 to 127. It never changes. */
  readonly prefix: number
  /** By command type. */
  readonly commands: Readonly<Record<string, CommandDefinition>>
  /** What users call its rows, if they can delete them to free space. */
  readonly contents?: string
  /** The status that a managed topic's config implies. At most one application has managed topics. */
  readonly statusOf?: (topic: TopicState) => TopicStatus
  /** Called whenever a state has been loaded. It must not write rows. */
  open(host: ApplicationHost): M
}

export interface CommandDefinition {
  /** From 128 to 255. It never changes. */
  readonly code: number
  /** The feature level that it needs, if the previous release lacks it. */
  readonly level?: number
  /** Its changes to rows then need no undo, which makes them cheaper. */
  readonly isNeverRejected?: true
}

export interface ApplicationHost {
  readonly rows: Rows
  readonly topics: TopicView
  readonly internalTopics: InternalTopics
  readonly managedTopics: ManagedTopics
  /** The share groups, which it must not change. */
  readonly shares: Pick<ShareRegistry, 'byName' | 'onTopic'>
  /** See `ShareMachine.skip`. A later rejection of the command does not undo this. */
  skipRecords(
    group: ShareGroup,
    partition: PartitionState,
    before: number,
    limit: number,
    time: number,
    onDelivered?: (offset: number) => void,
  ): { readonly delivered: number; readonly from: number; readonly to: number }
  /** See `ReplayMachine.open`. */
  openReplayTopic(group: string, source: TopicState, context: ApplyContext): Outcome
  /** The rules of apply at the log's current position. */
  flags(): ApplyFlags
  /** Whether a snapshot is running at this log time. It may read the topics that existed at its start. */
  isHeld(time: number): boolean
  /** Log time, and what waits because of a jump of the clock. */
  time(): Pick<LogTime, 'now' | 'wait'>
  /**
   * A cache in the broker's memory budget, of at most `bytesMax` without a memory limit. Its contents differ between
   * brokers, so no decision may depend on them.
   */
  createCache<V>(name: string, bytesMax: number): ApplicationCache<V>
  /** The machine of an application that this one depends on. */
  machine<N extends ApplicationMachine>(other: StateApplication<N>): N
}

export type ApplicationCache<V> = ByteCache<string, V>

export interface TopicView {
  /** Includes topics that are being restored. */
  readonly byId: ReadonlyMap<number, TopicState>
  readonly byName: ReadonlyMap<string, TopicState>
  readonly partitionCount: number
  readonly nextTopicId: number
  readonly timeCorrections: Pick<TimeCorrections, 'latest'>
  /** The index entry that starts at `base`. Below the partition's start, the result differs between brokers. */
  at(partition: PartitionState, base: number): { readonly count: number } | undefined
}

/**
 * Topics for data that an application derives from a source topic, and that is too large for rows. Clients cannot list
 * or change them, and retention skips them. They are deleted, backed up and restored with their source.
 */
export interface InternalTopics {
  get(source: TopicState, suffix: string): TopicState | undefined
  /** The suffix must be unused, and have a role (topic-roles.ts). Rejecting the command later does not undo this. */
  create(
    source: TopicState,
    suffix: string,
    topic: { readonly partitions: number; readonly config: TopicState['config'] },
    context: ApplyContext,
  ): TopicState | Rejection
  delete(topic: TopicState): void
}

/** See topics/managed-topics.ts. A later rejection of the command does not undo a change. */
export interface ManagedTopics {
  /** Includes a topic that is being created or restored. */
  get(name: string): TopicState | undefined
  /** The name must be unused, and the cluster below its partition limit. */
  create(name: string, config: TopicState['config'], context: ApplyContext): TopicState
  /** Adds to its config, and wakes its readers. */
  configure(topic: TopicState, config: TopicState['config']): void
  delete(topic: TopicState): void
}

export interface ApplicationMachine {
  /** A rejection undoes the command's changes to rows, but not to the machine's own fields. */
  apply?(command: { readonly type: string }, context: ApplyContext): Outcome
  /** For a command that is the `action` of a publish. Has no side effects, since the publish may still be rejected. */
  prepare?(command: { readonly type: string }, context: ApplyContext): PreparedAction | Rejection
  readonly topics?: TopicHooks
  readonly topicRules?: TopicRules
  /** For `health`, which warns before a limit is reached. */
  limits?(): readonly LimitUsage[]
  /** The heap that brokers keep for its rows, such as timers (heap-size.ts). Apply must not read it. */
  readonly heapBytes?: number
  /** Log positions were lost, with any commands of this application. */
  lost?(): void
  /** The log is a copy, whose original may or may not have continued. */
  copied?(): void
  /** Log time has stepped forward or back, or was confirmed. */
  timeCorrected?(correction: TimeCorrection): void
  /** For state that is not derived from topics. Undefined if there is none. It runs outside apply. */
  snapshot?(): ApplicationSnapshot | undefined
  /** A restore was finished or dropped, and so must be the pages that it brought. */
  restoreEnded?(restore: string, isFinished: boolean): void
}

export type LimitUsage = readonly [items: string, used: number, limit: number, remedy?: string]

/** Runs once the publish has appended its other batches. @returns the decision's result */
export type PreparedAction = (publish: ActionPublish) => Frame

export interface ActionPublish {
  /** The base offsets of the other batches. */
  readonly offsets: readonly PartitionOffset[]
  /** Appends the action's batch with this index. */
  append(index: number): PartitionOffset
}

/** The state at the time of the call, although apply continues while the pages are read. */
export interface ApplicationSnapshot {
  /**
   * Each page must fit into one request. `ApplicationService.restorePage` gets them back in order. A page with a
   * `topicId` is restored with that topic, and then has its new id.
   */
  readonly pages: Iterable<
    Frame & { readonly items: readonly unknown[]; readonly topicId?: number }
  >
  close(): void
}

/** For an application that reads topics outside apply, so that their batches need not be inline. Sees all topics. */
export interface TopicRules extends Pick<TopicHooks, 'checkChange' | 'deleted'> {
  /** Also called when a restore creates a hidden topic. */
  created?(topic: TopicState): void
  /** Retention and trims keep the partition's records from this offset on. Infinity for no limit. */
  trimLimit(topic: TopicState, partition: number): number
  /**
   * A retention time that nobody has set keeps the partition's records from this offset on. Only the maintenance leader
   * asks, outside apply, so the answer may depend on what that broker has read.
   */
  unfinishedFrom?(topic: TopicState, partition: number): number
  /** For `health`: the unfinished work that keeps the topic from expiring, and the commands that end it. */
  describeUnfinished?(topic: TopicState): string | undefined
  /** Whether share groups acquire no records of the topic. */
  isPaused?(topic: TopicState): boolean
  /** Limits the deliveries of each share group of the topic. */
  deliveryLimit?(topic: TopicState): DeliveryLimit | undefined
  /** Called before a group acquires records of the partition. Undefined if it skips none. */
  recordSkipper?(topic: TopicState, partition: number, group: string): RecordSkipper | undefined
  /** Whether this share group of the topic never expires. */
  keepsGroup?(topic: TopicState, group: string): boolean
  /** The topic for whose share group this name is reserved. */
  reservesGroup?(group: string): TopicState | undefined
}

const topicChanges = [
  'createTopic',
  'restoreTopic',
  'alterTopic',
  'addPartitions',
  'deleteRecords',
] as const
const topicChangeTypes: ReadonlySet<string> = new Set(topicChanges)

/** The commands that set a topic's configuration or change what it may hold. */
export type TopicChange = ConfigChange | { readonly type: 'addToTransaction' }
type ConfigChange = Extract<ParsedCommand, { readonly type: (typeof topicChanges)[number] }>

export function isTopicChange(command: ParsedCommand): command is ConfigChange {
  return topicChangeTypes.has(command.type)
}

/** For an application whose state is derived from records. */
export interface TopicHooks<Opened = unknown> {
  /** Must not change during the life of a topic. */
  owns(topic: TopicState): boolean
  /** Called for all topics, owned or not. For a command that creates one, `topic` has its name already. */
  checkChange?(command: TopicChange, topic: TopicState | undefined): Rejection | undefined
  /** Tests the value given to {@link conditionsOf}, before the publish changes anything. */
  checkConditions?(conditions: unknown, context: ApplyContext): Rejection | undefined
  /** Decodes a batch. All batches of a command are opened before anything changes. `Opened` has no field `ok`. */
  open(topic: TopicState, batch: Uint8Array): Opened | Rejection
  /** Called for each batch that is produced, published or restored, but not for one that is relocated. */
  appended(topic: TopicState, baseOffset: number, opened: Opened, context: ApplyContext): void
  /** Must take bounded time, however large the topic is. */
  deleted(topic: TopicState): void
}

/**
 * Builds the proposal for a command of an application. All brokers decode it from the same bytes, so a field that is
 * undefined reaches `apply` as null. `rows` is the number of rows that it reads or writes, if that can be large.
 */
export function commandOf(
  application: StateApplication,
  { type, ...fields }: Frame & { readonly type: string },
  options: Pick<
    ApplicationCommand,
    'producer' | 'rows' | 'isUrgent' | 'isBulk' | 'usesHeadroom' | 'freesSpace' | 'heapGrowth'
  > = {},
): ApplicationCommand {
  const code = application.commands[type]?.code
  if (code === undefined) throw new Error(`${application.name} has no command ${type}`)
  return { type: 'application', code, payload: packFrame(fields), ...options }
}

/** Builds the `conditions` of a publish. `rows` is the number of rows that they cover. See {@link commandOf}. */
export function conditionsOf(application: StateApplication, value: object, rows = 0): Conditions {
  return { application: application.prefix, payload: packFrame(value as Frame), rows }
}
