// Runs the applications inside the state machine (application.ts): routes commands and topic hooks to their machines,
// and owns their rows.

import { ByteCache } from '../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../../../loglets/ports/node-memory-limit.ts'
import { isInternalTopicName } from '../../../wire/topic-name.ts'
import {
  type ApplicationHost,
  type ApplicationMachine,
  type ApplicationSnapshot,
  type CommandDefinition,
  isTopicChange,
  type LimitUsage,
  type PreparedAction,
  type StateApplication,
  type TopicChange,
  type TopicHooks,
  type TopicRules,
} from './application.ts'
import type { ApplyFlags } from './apply-flags.ts'
import type {
  ApplicationCommand,
  Command,
  Conditions,
  ParsedCommand,
  ParsedEntry,
  PartitionBatch,
  PublishAction,
} from './commands.ts'
import { type ApplyContext, type Outcome, type Rejection, rejected } from './decisions.ts'
import type { SummarizedBatch } from './entry/batch-summary.ts'
import { EntryFormatError, firstApplicationCode } from './entry/command-format.ts'
import type { ReplayMachine } from './replay-machine.ts'
import { StoredRows } from './rows/rows.ts'
import type { ShareMachine } from './share/share-machine.ts'
import type { StateHash } from './state-hash.ts'
import type { PendingCommit } from './steps.ts'
import type { StateStore } from './store/store.ts'
import type { TimeCorrection } from './time/corrections.ts'
import { internalTopicsIn, managedTopicsIn } from './topics/internal-topics.ts'
import type { TopicRegistry } from './topics/topic-registry.ts'
import { rulesOf } from './topics/topic-roles.ts'
import type { TopicState } from './topics/topics.ts'
import type { TouchedPartitions } from './topics/touched-partitions.ts'
import { unpackTrusted } from './trusted-frame.ts'

export interface ApplicationsDependencies {
  readonly topics: TopicRegistry
  readonly hash: StateHash
  readonly touched: TouchedPartitions
  readonly isHeld: (time: number) => boolean
  readonly caches: CachePool
  readonly time: ApplicationHost['time']
  readonly store: StateStore
  readonly shares: ShareMachine
  readonly replays: ReplayMachine
  readonly flags: () => ApplyFlags
}

interface CommandSpec extends CommandDefinition {
  readonly application: StateApplication
  readonly type: string
}

/** A batch that its topic's owner has accepted. Call it once the batch is appended. */
export type OpenedBatch = (baseOffset: number, context: ApplyContext) => void

const prefixMin = 32
const prefixMax = 127

export class Applications {
  /** Set whenever an application may have changed its rows. The caller clears it. */
  hasChanges = false
  readonly list: readonly StateApplication[]
  readonly rules: TopicRules[] = []
  private readonly deps: ApplicationsDependencies
  private readonly specs = new Map<number, CommandSpec>()
  /** By prefix. */
  private readonly rows = new Map<number, StoredRows>()
  private readonly machines = new Map<StateApplication, ApplicationMachine>()
  private readonly hooks = new Map<number, TopicHooks>()

  /** @throws if a prefix or a command code is out of range or used twice */
  constructor(list: readonly StateApplication[], deps: ApplicationsDependencies) {
    this.deps = deps
    this.list = list
    for (const application of list) {
      const { name, prefix, commands } = application
      if (prefix < prefixMin || prefix > prefixMax || this.rows.has(prefix))
        throw new Error(`${name}: prefix ${prefix} is out of range or in use`)
      this.rows.set(prefix, new StoredRows(deps.store, prefix, deps.hash))
      for (const [type, definition] of Object.entries(commands)) {
        const { code } = definition
        if (code < firstApplicationCode || code > 0xff || this.specs.has(code))
          throw new Error(`${name}: command code ${code} is out of range or in use`)
        this.specs.set(code, { ...definition, application, type })
      }
    }
  }

  /** Must be called once the topics are loaded. */
  load(): void {
    for (const application of this.list) {
      const { topics, topicRules } = this.machineOf(application)
      if (topicRules !== undefined) this.rules.push(topicRules)
      if (topics !== undefined) this.hooks.set(application.prefix, topics)
    }
  }

  machineOf<M extends ApplicationMachine>(application: StateApplication<M>): M {
    const known = this.machines.get(application)
    if (known !== undefined) return known as M
    if (!this.list.includes(application))
      throw new Error(`the application ${application.name} is not registered`)
    const machine = application.open({
      rows: this.rows.get(application.prefix) as StoredRows,
      topics: this.deps.topics,
      internalTopics: internalTopicsIn(this.deps.topics, this.deps.hash),
      managedTopics: managedTopicsIn(this.deps.topics, this.deps.hash, this.deps.touched),
      isHeld: this.deps.isHeld,
      time: this.deps.time,
      shares: this.deps.shares.registry,
      skipRecords: (...range) => this.deps.shares.skip(...range),
      openReplayTopic: (...target) => this.deps.replays.open(...target),
      flags: this.deps.flags,
      createCache: (name, bytes) =>
        new ByteCache({ pool: this.deps.caches, name, bytesMax: scaleToMemoryLimit(bytes) }),
      machine: other => this.machineOf(other),
    })
    this.machines.set(application, machine)
    return machine
  }

  /** See {@link StoredRows.writtenBytes}. */
  get writtenBytes(): number {
    let bytes = 0
    for (const rows of this.rows.values()) bytes += rows.writtenBytes
    return bytes
  }

  /** @throws EntryFormatError */
  specOf({ code }: Pick<ApplicationCommand, 'code'>): CommandSpec {
    const spec = this.specs.get(code)
    if (spec !== undefined) return spec
    throw new EntryFormatError(`command type ${code} is newer than this broker supports`)
  }

  /** Stops the node at an entry for an unknown application, before any of it is applied. @throws EntryFormatError */
  requireKnown({ commands }: ParsedEntry): void {
    for (const { command } of commands) {
      if (command.type === 'application') this.specOf(command)
      if (command.type === 'publish' && command.action !== undefined) this.specOf(command.action)
      const prefix = command.type === 'publish' ? command.conditions?.application : undefined
      if (prefix !== undefined && this.hooks.get(prefix)?.checkConditions === undefined)
        throw new EntryFormatError(
          `conditions of type ${prefix} are newer than this broker supports`,
        )
    }
  }

  /** Marks a proposal as inline if apply needs its records. The flag comes first: a leading spread is slow in V8. */
  markInline(command: Command): Command {
    if (command.type === 'produce' || command.type === 'restoreBatches')
      return this.isOwned(command.topicId) ? { inline: true, ...command } : command
    if (command.type === 'publish' && command.batches.some(({ topicId }) => this.isOwned(topicId)))
      return { inline: true, ...command }
    return command
  }

  apply(command: ApplicationCommand, context: ApplyContext): Outcome {
    const { application, type, isNeverRejected } = this.specOf(command)
    const machine = this.machineOf(application)
    if (machine.apply === undefined) throw new Error(`${application.name} cannot apply ${type}`)
    this.hasChanges = true
    const fields = Object.assign(unpackTrusted(command.payload), { type })
    if (isNeverRejected === true) return machine.apply(fields, context)
    // A machine may call those that depend on it, and they write their own rows.
    for (const rows of this.rows.values()) rows.beginCommand()
    const outcome = machine.apply(fields, context)
    for (const rows of this.rows.values()) rows.endCommand(outcome.ok)
    return outcome
  }

  /** See {@link ApplicationMachine.prepare}. */
  prepare(action: PublishAction, context: ApplyContext): PreparedAction | Rejection {
    const { application, type } = this.specOf(action)
    const machine = this.machineOf(application)
    if (machine.prepare === undefined) throw new Error(`${application.name} cannot prepare ${type}`)
    this.hasChanges = true
    return machine.prepare(Object.assign(unpackTrusted(action.payload), { type }), context)
  }

  checkChange(command: ParsedCommand): Rejection | undefined {
    if (!(isTopicChange(command) || command.type === 'addToTransaction') || !this.isEnabled)
      return undefined
    for (const topic of this.topicsOf(command))
      for (const hooks of [...this.hooks.values(), ...this.rules]) {
        const rejection = hooks.checkChange?.(command, topic)
        if (rejection !== undefined) return rejection
      }
    return undefined
  }

  /** The topics that a command changes. A new topic is undefined, unless its name is taken. */
  private topicsOf(command: ParsedCommand & TopicChange): readonly (TopicState | undefined)[] {
    const { byId, byName } = this.deps.topics
    if ('topic' in command) return [byName.get(command.topic)]
    const ids = 'topicId' in command ? [command.topicId] : command.partitions.map(([id]) => id)
    return ids.flatMap(id => byId.get(id) ?? [])
  }

  checkConditions(
    { application, payload }: Conditions,
    context: ApplyContext,
  ): Rejection | undefined {
    return this.hooks.get(application)?.checkConditions?.(unpackTrusted(payload), context)
  }

  /** Opens the batches of owned topics; the result has holes for the others. Has no side effects. */
  openBatches(
    command: { readonly inline?: true },
    batches: readonly Pick<PartitionBatch<SummarizedBatch>, 'topicId' | 'batch'>[],
  ): readonly (OpenedBatch | undefined)[] | Rejection {
    const all: (OpenedBatch | undefined)[] = []
    for (const batch of batches) {
      const opened = this.openBatch(command, batch)
      if (typeof opened === 'object') return opened
      all.push(opened)
    }
    return all
  }

  /** Like {@link openBatches}, for one batch. */
  openBatch(
    command: { readonly inline?: true },
    { topicId, batch }: Pick<PartitionBatch<SummarizedBatch>, 'topicId' | 'batch'>,
  ): OpenedBatch | Rejection | undefined {
    const topic = this.deps.topics.byId.get(topicId)
    const owner = topic && this.ownerOf(topic)
    if (topic === undefined || owner === undefined || batch.length === 0) return undefined
    // Decided by the flag, because the proposer has the records even if other brokers do not.
    if (command.inline !== true)
      return rejected('INVALID_RECORD', `a batch for ${topic.name} must be inline`, { topicId })
    const opened = owner.open(topic, batch as Uint8Array)
    if ((opened as Partial<Rejection> | undefined)?.ok === false) return opened as Rejection
    return (baseOffset, context) => {
      this.hasChanges = true
      owner.appended(topic, baseOffset, opened, context)
    }
  }

  /** The offset from which the partition's records must be kept; Infinity if all may be deleted. */
  trimLimit(topic: TopicState, partition: number): number {
    if (rulesOf(topic).erasedBy === 'source') return this.deps.replays.trimLimit(topic, partition)
    let limit = isInternalTopicName(topic.name) ? 0 : Number.POSITIVE_INFINITY
    for (const rules of this.rules) limit = Math.min(limit, rules.trimLimit(topic, partition))
    return limit
  }

  /** See {@link TopicRules.unfinishedFrom}. Infinity if the topic has its own retention time. */
  unfinishedFrom(topic: TopicState, partition: number): number {
    let from = Number.POSITIVE_INFINITY
    if (topic.config['retention.ms'] !== undefined) return from
    for (const rules of this.rules)
      from = Math.min(from, rules.unfinishedFrom?.(topic, partition) ?? from)
    return from
  }

  topicCreated(topic: TopicState): void {
    for (const rules of this.rules) rules.created?.(topic)
  }

  topicDeleted(topic: TopicState): void {
    const { writtenBytes } = this
    for (const rules of this.rules) rules.deleted(topic)
    this.hasChanges ||= this.writtenBytes > writtenBytes
    const owner = this.ownerOf(topic)
    this.hasChanges ||= owner !== undefined
    owner?.deleted(topic)
  }

  lost(): void {
    this.hasChanges = true
    if (!this.deps.flags().reportsLosses) return
    for (const application of this.list) this.machineOf(application).lost?.()
  }

  copied(): void {
    this.hasChanges = true
    for (const application of this.list) this.machineOf(application).copied?.()
  }

  timeCorrected(correction: TimeCorrection): void {
    this.hasChanges = true
    for (const application of this.list) this.machineOf(application).timeCorrected?.(correction)
  }

  get heapBytes(): number {
    let bytes = 0
    for (const machine of this.machines.values()) bytes += machine.heapBytes ?? 0
    return bytes
  }

  limits(): readonly LimitUsage[] {
    return this.list.flatMap(application => this.machineOf(application).limits?.() ?? [])
  }

  /** By application name. The caller must close them. */
  snapshots(): ReadonlyMap<string, ApplicationSnapshot> {
    const snapshots = new Map<string, ApplicationSnapshot>()
    for (const application of this.list) {
      const snapshot = this.machineOf(application).snapshot?.()
      if (snapshot !== undefined) snapshots.set(application.name, snapshot)
    }
    return snapshots
  }

  restoreEnded(restore: string, isFinished: boolean): void {
    this.hasChanges = true
    for (const application of this.list)
      this.machineOf(application).restoreEnded?.(restore, isFinished)
  }

  takeChanges(): readonly PendingCommit[] {
    return [...this.rows.values()].map(rows => rows.takeChanges())
  }

  private get isEnabled(): boolean {
    return this.deps.flags().runsTopicHooks
  }

  /** Whether an application owns the topic. */
  isOwned(topicId: number): boolean {
    const topic = this.deps.topics.byId.get(topicId)
    return topic !== undefined && this.ownerOf(topic) !== undefined
  }

  private ownerOf(topic: TopicState): TopicHooks | undefined {
    for (const hooks of this.hooks.values()) if (hooks.owns(topic) && this.isEnabled) return hooks
    return undefined
  }
}
