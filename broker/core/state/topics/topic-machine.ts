// Applies topic and partition commands (architecture.md 5.2). Deterministic; uses log time.
//
// Records that a snapshot still has to read are never dropped, and a relocated batch keeps its identity.

import { isCopy } from '../../../../wire/copies.ts'
import { isProtected, protectionMessage } from '../../../../wire/deletion-protection.ts'
import type { ServiceResponse } from '../../../../wire/responses/responses.ts'
import { isLongerThanDefault } from '../../config/retention-defaults.ts'
import type { Decision, ParsedCommand } from '../commands.ts'
import {
  type ApplyContext,
  accepted,
  rejected,
  unknownPartition,
  unknownTopic,
} from '../decisions.ts'
import type { History } from '../history/history.ts'
import type { LogMeter } from '../index/log-meter.ts'
import { type RestoreMachine, topicRestoring } from '../restore/restore-machine.ts'
import type { StateHash } from '../state-hash.ts'
import type { StateParts } from '../state-parts.ts'
import type { TransactionMachine } from '../transactions/transaction-machine.ts'
import type { RestoreOperations } from '../undo/operations.ts'
import { deleteInternalTopics } from './internal-topics.ts'
import { compacted, relocate } from './moved-batches.ts'
import { retained, retainedBatchesMax, startPast } from './retained-batches.ts'
import type { TopicRegistry } from './topic-registry.ts'
import {
  isHidden,
  mergeConfig,
  type PartitionState,
  partitionEpochsMax,
  partitionsMax,
  type TopicState,
} from './topics.ts'

type Of<T extends ParsedCommand['type']> = ParsedCommand & { readonly type: T }

export type TopicCommand = Of<
  | 'createTopic'
  | 'deleteTopic'
  | 'alterTopic'
  | 'addPartitions'
  | 'trim'
  | 'relocate'
  | 'compacting'
  | 'compacted'
  | 'deleteRecords'
  | 'retain'
>

export interface TopicDependencies extends StateParts {
  readonly history: Pick<History, 'hasBegun'>
  readonly restores: RestoreMachine
  readonly transactions: TransactionMachine
  readonly meter: LogMeter
  readonly operations: Pick<RestoreOperations, 'isLocked'>
}

export class TopicMachine {
  private readonly deps: TopicDependencies
  private readonly topics: TopicRegistry
  private readonly hash: StateHash

  constructor(deps: TopicDependencies) {
    this.deps = deps
    this.topics = deps.topics
    this.hash = deps.hash
  }

  /** `batchStarts` are the byte offsets of the command's batches in their entry. */
  apply(command: TopicCommand, batchStarts: readonly number[], context: ApplyContext): Decision {
    switch (command.type) {
      case 'createTopic':
        return this.create(command, context)
      case 'deleteTopic':
        return this.delete(command, context)
      case 'alterTopic':
        return this.alter(command, context)
      case 'addPartitions':
        return this.addPartitions(command, context)
      case 'trim':
        return this.trim(command, context)
      case 'relocate': {
        const isHeld = (topicId: number): boolean => this.isHeld(topicId, context)
        const moved = relocate(this.topics, command.moves, batchStarts, context.entryLsn, isHeld)
        for (const base of moved) this.hash.number(base)
        return accepted(context, { moved: moved.length, lsn: context.entryLsn, batchStarts })
      }
      case 'compacting':
        return accepted(context, {
          installed: !this.isHeld(command.topicId, context) && this.compacting(command),
        })
      case 'compacted': {
        const installed =
          !this.isHeld(command.topicId, context) && compacted(this.topics, command, context.time)
        if (installed) {
          this.hash.number(command.to)
          const { partition, topicId } = command
          const state = this.topics.partition(topicId, partition)
          if (state !== undefined) this.deps.transactions.history.compacted(state)
        }
        return accepted(context, { installed })
      }
      case 'deleteRecords':
        return this.deleteRecords(command, context)
      case 'retain':
        break
    }
    return this.retain(command, context)
  }

  /** Whether a snapshot or a restore may still have to read the topic's records, which then must not change. */
  private isHeld(topicId: number, { time }: ApplyContext): boolean {
    return this.deps.restores.holds.isActive(time) || this.deps.operations.isLocked(topicId)
  }

  /** @returns whether the pass may continue */
  private compacting({ partition: number, to, topicId }: Of<'compacting'>): boolean {
    const partition = this.topics.partition(topicId, number)
    if (partition === undefined) return false
    if (to <= Math.max(partition.start, partition.compacting?.to ?? 0)) return true
    const last = this.topics.floor(partition, to - 1)
    if (last === undefined) return true
    const lsn = Math.max(last.effectLsn, partition.compacting?.lsn ?? 0)
    this.topics.setCompacting(partition, { to, lsn })
    if (partition.transactions !== undefined)
      this.deps.transactions.history.ends.compacted(partition, lsn)
    this.hash.number(lsn)
    return true
  }

  private create(command: Of<'createTopic'>, context: ApplyContext): Decision {
    const existing = this.topics.byName.get(command.topic)
    if (existing !== undefined) {
      if (!command.ifNotExists)
        return rejected('TOPIC_EXISTS', `topic ${command.topic} already exists`, {
          topic: command.topic,
        })
      return accepted(context, topicResult(existing, false))
    }
    const hidden = this.topics.hidden.get(command.topic)
    if (hidden !== undefined) return topicRestoring(hidden.name, hidden.restore?.id ?? '')
    const tooMany = this.tooManyPartitions(command.partitions)
    if (tooMany !== undefined) return tooMany
    const { partitions, config } = command
    const topic = this.topics.create(
      command.topic,
      partitions,
      config,
      context.time,
      context.effectLsn,
    )
    this.topics.skipToFirstOffset(topic.partitions)
    this.hash.string(topic.name)
    this.hash.number(topic.id)
    this.deps.groups.topicCreated(topic, context.time)
    this.deps.applications.topicCreated(topic)
    return accepted(context, topicResult(topic, true))
  }

  private delete({ topicId }: Of<'deleteTopic'>, context: ApplyContext): Decision {
    const topic = this.topics.byId.get(topicId)
    if (topic === undefined) return unknownTopic(topicId)
    if (isProtected(topic))
      return rejected('TOPIC_PROTECTED', protectionMessage(topic.name), { topic: topic.name })
    this.remove(topic, context)
    return accepted(context, {
      topic: topic.name,
      topicId: topic.id,
    } satisfies ServiceResponse<'deleteTopic'>)
  }

  /** Deletes the topic with all that belongs to it. */
  remove(topic: TopicState, context: ApplyContext): void {
    this.topics.delete(topic)
    // Groups read the replay topics among the internal ones.
    for (const each of [topic, ...deleteInternalTopics(this.topics, topic)]) {
      this.deps.groups.topicDeleted(each, context.time)
      this.deps.shares.topicDeleted(each)
    }
    this.deps.transactions.topicDeleted(topic)
    this.deps.applications.topicDeleted(topic)
    this.deps.touched.addAll(topic.partitions)
  }

  private alter({ topicId, config, unset }: Of<'alterTopic'>, context: ApplyContext): Decision {
    const topic = this.topics.byId.get(topicId)
    if (topic === undefined) return unknownTopic(topicId)
    this.configure(topic, mergeConfig(topic.config, config, unset), context)
    this.deps.shares.topicConfigured(topic)
    return accepted(context, {
      topic: topic.name,
      config: topic.config,
    } satisfies ServiceResponse<'alterTopic'>)
  }

  private addPartitions(command: Of<'addPartitions'>, context: ApplyContext): Decision {
    const { topicId, partitions, config, unset } = command
    const topic = this.topics.byId.get(topicId)
    if (topic === undefined) return unknownTopic(topicId)
    const { length } = topic.partitions
    if (partitions <= length)
      return rejected(
        'INVALID_PARTITIONS',
        `${topic.name} has ${length} partitions: the new count must be higher, got ${partitions}`,
        { topic: topic.name, limit: length, actual: partitions },
      )
    if (topic.epochs.length >= partitionEpochsMax)
      return rejected(
        'LIMIT_EXCEEDED',
        `the partition count of ${topic.name} has already been set ${partitionEpochsMax} times (partitionEpochsMax)`,
        { topic: topic.name, limit: partitionEpochsMax, actual: topic.epochs.length + 1 },
      )
    const tooMany = this.tooManyPartitions(partitions - length)
    if (tooMany !== undefined) return tooMany
    this.topics.addPartitions(topic, partitions, context.effectLsn)
    this.topics.skipToFirstOffset(topic.partitions.slice(length))
    this.hash.number(topicId)
    this.hash.number(partitions)
    this.deps.groups.partitionsAdded(topic, length, context.time)
    this.configure(topic, mergeConfig(topic.config, config, unset), context)
    // Readers of the old partitions must learn of the new ones.
    this.deps.touched.addAll(topic.partitions)
    return accepted(context, {
      topic: topic.name,
      config: topic.config,
      partitions,
    } satisfies ServiceResponse<'alterTopic'>)
  }

  private configure(topic: TopicState, config: TopicState['config'], { time }: ApplyContext): void {
    const wasCopy = isCopy(topic)
    this.topics.configure(topic, config)
    if (isCopy(topic) !== wasCopy) this.deps.groups.copyStatusChanged(topic, time)
  }

  private tooManyPartitions(added: number): Decision | undefined {
    const { partitionCount } = this.topics
    if (partitionCount + added <= partitionsMax) return undefined
    return rejected(
      'LIMIT_EXCEEDED',
      `the cluster allows at most ${partitionsMax} partitions and has ${partitionCount}`,
      { limit: partitionsMax, actual: partitionCount + added },
    )
  }

  private retain(command: Of<'retain'>, context: ApplyContext): Decision {
    if (command.chosen !== undefined) {
      const times = Object.entries({ ...this.topics.longRetention, ...command.chosen })
      this.topics.longRetention = Object.fromEntries(
        times.filter(([, ms]) => isLongerThanDefault(ms)),
      )
      this.hash.fields(this.topics.longRetention)
    }
    let budget = command.batchesMax
    for (const [topicId, number, unfinishedFrom] of command.partitions) {
      const topic = this.topics.byId.get(topicId)
      const partition = topic?.partitions[number]
      if (topic === undefined || partition === undefined || isHidden(topic)) continue
      if (this.isHeld(topicId, context)) continue
      const limit = budget ?? retainedBatchesMax
      const { from, batches } = retained(
        this.topics,
        topic,
        partition,
        command,
        context.time,
        limit,
        this.deps.applications.trimLimit(topic, number),
        unfinishedFrom,
      )
      if (budget !== undefined) budget -= batches
      this.advanceStart(partition, from, context)
    }
    return accepted(context)
  }

  /** Deletes each batch stored below `before`, and all earlier records of its partition. With `clean`, none exist. */
  private trim({ before, clean }: Of<'trim'>, context: ApplyContext): Decision {
    if (clean === true) {
      this.topics.locations.prune(before)
      this.deps.meter.prune(before)
      return accepted(context)
    }
    for (const topic of this.topics.byId.values())
      for (const partition of topic.partitions)
        this.advanceStart(partition, startPast(this.topics, partition, before), context)
    return accepted(context)
  }

  private deleteRecords(command: Of<'deleteRecords'>, context: ApplyContext): Decision {
    const { topicId, partition: number, before } = command
    const topic = this.topics.byId.get(topicId)
    if (topic === undefined) return unknownTopic(topicId)
    const partition = topic.partitions[number]
    if (partition === undefined) return unknownPartition(topic, number)
    const { start, next: end } = partition
    if (before > end)
      return rejected('OFFSET_OUT_OF_RANGE', `offset ${before} is beyond the end ${end}`, {
        start,
        end,
        actual: before,
      })
    this.advanceStart(partition, before, context)
    return accepted(context, {
      partition: number,
      startOffset: partition.start,
    } satisfies ServiceResponse<'deleteRecords'>)
  }

  /** Advances the partition's start to `offset`, unless it is already higher. */
  private advanceStart(
    partition: PartitionState,
    offset: number,
    { effectLsn }: ApplyContext,
  ): void {
    if (offset <= partition.start) return
    if (this.deps.history.hasBegun) this.topics.listJumps(partition, offset)
    this.topics.trim(partition, offset, effectLsn)
    this.deps.transactions.history.trimmed(partition, effectLsn)
    this.hash.number(offset)
    this.deps.touched.add(partition)
  }
}

function topicResult(topic: TopicState, created: boolean): ServiceResponse<'createTopic'> {
  return { topic: topic.name, topicId: topic.id, partitions: topic.partitions.length, created }
}
