// Applies share group commands (KIP-932; KIP-1191 for dead letters). Many members consume one partition, and each
// record is locked to one member until it is acknowledged or the lock expires. Deterministic; uses log time.
//
// There is no member list. A lock ends by acknowledgment or timeout, so members need no heartbeats.

import type { TopicRules } from '../application.ts'
import type { ApplyFlags } from '../apply-flags.ts'
import { done, type Outcome, type Rejection, rejected, unknownTopic } from '../decisions.ts'
import { rememberedTopicsMax, withLatest } from '../groups/subscription-history.ts'
import type { StateHash } from '../state-hash.ts'
import { clockLeadMsMax } from '../time/corrections.ts'
import { markCopyUsed } from '../topics/copies.ts'
import { deleteReplayTopics } from '../topics/replay-topics.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import { lastStableOffset, type PartitionState, type TopicState } from '../topics/topics.ts'
import { type AcquireContext, acquireRecords } from './acquire-records.ts'
import {
  type AckRun,
  ackTypes,
  deferAckType,
  internalAckTypes,
  isolationAckTypes,
  type OffsetRun,
  type ProposerTime,
  type ShareAck,
  type ShareCommand,
} from './commands.ts'
import { stages } from './delivery.ts'
import type { DeliveryLimit } from './delivery-limit.ts'
import { holdersIn, type ShareGroup, topicPartitionKey } from './share-group.ts'
import { SharePartition } from './share-partition.ts'
import { ShareRegistry } from './share-registry.ts'

export class ShareMachine {
  readonly registry: ShareRegistry
  /** Names of the groups in which records may have become available. The caller clears it. */
  readonly touched = new Set<string>()
  private readonly topics: TopicRegistry
  private readonly hash: StateHash
  private readonly flags: () => ApplyFlags
  private readonly rules: () => readonly TopicRules[]

  constructor(
    registry: ShareRegistry,
    topics: TopicRegistry,
    hash: StateHash,
    flags: () => ApplyFlags,
    rules: () => readonly TopicRules[],
  ) {
    this.registry = registry
    this.topics = topics
    this.hash = hash
    this.flags = flags
    this.rules = rules
  }

  has(name: string): boolean {
    return this.registry.byName.has(name)
  }

  /** Whether share groups acquire no records of the topic. */
  isPaused(topicId: number): boolean {
    const topic = this.topics.byId.get(topicId)
    return topic !== undefined && this.rules().some(rules => rules.isPaused?.(topic))
  }

  readonly limitOf = (topicId: number): DeliveryLimit | undefined =>
    this.findRule(topicId, (rules, topic) => rules.deliveryLimit?.(topic))

  /** Whether an application keeps the group from expiring. */
  isPermanent({ name, topics }: ShareGroup): boolean {
    return [...topics]
      .flatMap(id => this.topics.byId.get(id) ?? [])
      .some(topic => this.rules().some(rules => rules.keepsGroup?.(topic, name)))
  }

  /** The topic for whose share group an application has reserved this name. */
  reservedFor(name: string): TopicState | undefined {
    return this.rules()
      .map(rules => rules.reservesGroup?.(name))
      .find(topic => topic !== undefined)
  }

  /** Whether apply rejects a new consumer group with this name. */
  isReserved(name: string): boolean {
    return this.flags().reservesGroups && this.reservedFor(name) !== undefined
  }

  /** `time` is log time, ms. */
  apply(command: ShareCommand, time: number): Outcome {
    if (command.type === 'openShareGroup') return this.open(command, time)
    if (command.type === 'sweepShareGroups') return this.sweep(command, time)
    const group = this.registry.byName.get(command.group)
    if (group === undefined) return unknownGroup(command.group)
    this.hash.string(group.name)
    this.markUsed(group, time)
    if (command.type === 'acquireRecords') return this.acquire(group, command, time)
    if (command.type === 'deleteShareOffsets') return this.dropTopics(group, command.topics, time)
    if (command.type === 'releaseRecords') return this.releaseAll(group, command)
    return this.acknowledge(group, command, proposerTime(command, time))
  }

  /** Rejects an acknowledgment that is part of a publish, unless it can be applied in full. Has no side effects. */
  checkAck({ group: name, memberId, acks }: ShareAck): Rejection | undefined {
    const group = this.registry.byName.get(name)
    if (group === undefined) return unknownGroup(name)
    for (const ack of acks) {
      const [topicId, number, , , , , deliveryCount] = ack
      const partition = group.partitions.get(topicPartitionKey(topicId, number))
      for (const offset of offsetsOf(ack)) {
        if (partition?.isHeldBy(offset, memberId, deliveryCount) === true) continue
        const topic = this.topics.byId.get(topicId)?.name ?? topicId
        return rejected(
          'INVALID_RECORD_STATE',
          `offset ${offset} of ${topic}[${number}] is not locked by ${memberId} in share group ${name}: ` +
            'the lock has expired, or the record was already acknowledged',
          { group: name, memberId, topic, partition: number, offset },
        )
      }
    }
    return undefined
  }

  /** Applies an acknowledgment that passed {@link checkAck}. */
  applyAck(ack: ShareAck, time: number): void {
    const group = this.registry.byName.get(ack.group) as ShareGroup
    this.hash.string(group.name)
    this.markUsed(group, time)
    this.acknowledge(group, ack, time)
  }

  /** Must be called after a topic's settings have changed, which may have resumed it. */
  topicConfigured(topic: TopicState): void {
    for (const group of this.registry.onTopic(topic.id)) this.touched.add(group.name)
  }

  /** Makes the group, which MUST exist, read all partitions of its replay topic. */
  addReplayTopic(name: string, { id, partitions }: TopicState, time: number): void {
    const group = this.registry.byName.get(name) as ShareGroup
    if (!group.topics.has(id)) this.registry.subscribe(group, id)
    for (const { partition } of partitions) {
      if (group.partitions.has(topicPartitionKey(id, partition))) continue
      this.registry.add(group, new SharePartition(id, partition, 0))
    }
    this.markUsed(group, time)
    this.touched.add(name)
  }

  /** Must be called after a topic is deleted. */
  topicDeleted(topic: TopicState): void {
    for (const group of this.registry.onTopic(topic.id)) {
      this.registry.dropTopic(group, topic.id)
      this.registry.changed(group)
      this.touched.add(group.name)
    }
  }

  /** Resets the group's offsets. Rejected while any record is locked. */
  reset(
    name: string,
    offsets: readonly (readonly [topicId: number, partition: number, offset: number])[],
    time: number,
  ): Outcome {
    const group = this.registry.byName.get(name)
    if (group === undefined) return unknownGroup(name)
    const rejection = this.checkNoLocks(group, time)
    if (rejection !== undefined) return rejection
    for (const [topicId, number, offset] of offsets) {
      const state = this.topics.partition(topicId, number)
      if (state === undefined)
        return rejected('UNKNOWN_TOPIC', `topic ${topicId} has no partition ${number}`, { topicId })
      if (offset > state.next)
        return rejected('OFFSET_OUT_OF_RANGE', `offset ${offset} is beyond the end ${state.next}`, {
          start: state.start,
          end: state.next,
          actual: offset,
        })
    }
    this.hash.string(name)
    group.resets++
    // Usually the offsets list all partitions in order, which avoids a map lookup for each.
    const inOrder = group.partitions.values()
    let next = inOrder.next().value
    for (const [topicId, number, offset] of offsets) {
      if (!group.topics.has(topicId)) this.registry.subscribe(group, topicId)
      this.useTopic(group, topicId)
      const isNext = next?.topicId === topicId && next.partition === number
      const partition =
        (isNext ? next : group.partitions.get(topicPartitionKey(topicId, number))) ??
        this.registry.add(group, new SharePartition(topicId, number, offset))
      if (isNext) next = inOrder.next().value
      partition.reset(offset)
      this.registry.partitionChanged(group, partition)
      this.hash.number(offset)
    }
    this.registry.changed(group)
    this.touched.add(name)
    return done
  }

  /**
   * See {@link SharePartition.skip}. The group MUST read the topic.
   * @returns the number of skipped records that had been delivered, and the offsets `[from, to)` of the others
   */
  skip(
    group: ShareGroup,
    state: PartitionState,
    before: number,
    limit: number,
    time: number,
    onDelivered?: (offset: number) => void,
  ) {
    const { topicId, partition: number, start, next } = state
    const partition =
      group.partitions.get(topicPartitionKey(topicId, number)) ??
      this.registry.add(group, new SharePartition(topicId, number, start))
    partition.expire(time, group)
    const from = partition.end
    const delivered = partition.skip(Math.min(before, next), limit, onDelivered)
    this.registry.partitionChanged(group, partition)
    this.touched.add(group.name)
    this.hash.number(delivered)
    this.hash.number(partition.end)
    return { delivered, from, to: partition.end }
  }

  delete(name: string, time: number): Outcome {
    const group = this.registry.byName.get(name)
    if (group === undefined) return unknownGroup(name)
    const rejection = this.checkNoLocks(group, time)
    if (rejection !== undefined) return rejection
    this.remove(group)
    return done
  }

  private open(command: ShareCommand & { type: 'openShareGroup' }, time: number): Outcome {
    const { group: name, topics, reset, deliveryCountLimit, keepsDead, subscription } = command
    const setsRules = command.keepsRules !== true || !this.has(name)
    for (const id of topics) if (!this.topics.byId.has(id)) return unknownTopic(id)
    const rejection = this.registry.byName.checkCapacity(name)
    if (rejection !== undefined) return rejection
    const group = this.registry.byName.get(name) ?? this.registry.create(name, time)
    this.markUsed(group, time)
    if (setsRules) {
      group.deliveryCountLimit = deliveryCountLimit
      group.keepsDead = keepsDead
    }
    this.hash.string(name)
    for (const id of topics) {
      this.useTopic(group, id)
      if (group.topics.has(id)) continue
      this.registry.subscribe(group, id)
      const topic = this.topics.byId.get(id) as TopicState
      const isNew = subscription !== undefined && group.subscribed.includes(topic.name)
      for (const state of topic.partitions) {
        const end =
          command.offsets?.[state.partition] ??
          (isNew || reset === 'earliest' ? state.start : lastStableOffset(state))
        this.registry.add(group, new SharePartition(id, state.partition, end))
        this.hash.number(end)
      }
    }
    if (subscription !== undefined)
      this.registry.setSubscribed(
        group,
        withLatest(group.subscribed, subscription, rememberedTopicsMax),
      )
    this.registry.changed(group)
    return done
  }

  private acquire(
    group: ShareGroup,
    command: ShareCommand & { type: 'acquireRecords' },
    time: number,
  ): Outcome {
    const { registry, topics, hash, limitOf } = this
    if (this.flags().marksKafkaShareGroups) group.isKafka = command.kafka !== undefined
    for (const [topicId] of command.partitions)
      if (group.topics.has(topicId)) this.useTopic(group, topicId)
    const partitions = command.partitions.filter(([topicId]) => !this.isPaused(topicId))
    const context: AcquireContext = {
      registry,
      topics,
      hash,
      time,
      now: proposerTime(command, time),
      limitOf,
      skipperOf: (topicId, partition) =>
        this.findRule(topicId, (rules, topic) =>
          rules.recordSkipper?.(topic, partition, group.name),
        ),
      countsExpired: this.flags().countsExpired,
    }
    return { ok: true, result: acquireRecords(context, group, { ...command, partitions }) }
  }

  /** The caller marks the group as changed. */
  private useTopic(group: ShareGroup, topicId: number): void {
    group.leftAt?.delete(topicId)
    if (this.flags().isolatesCopies) markCopyUsed(group, this.topics.byId.get(topicId))
  }

  private findRule<T>(
    topicId: number,
    read: (rules: TopicRules, topic: TopicState) => T | undefined,
  ): T | undefined {
    const topic = this.topics.byId.get(topicId)
    return (
      topic &&
      this.rules().reduce<T | undefined>((found, rules) => found ?? read(rules, topic), undefined)
    )
  }

  private acknowledge(group: ShareGroup, { memberId, acks }: ShareAck, time: number): Outcome {
    const rejectedRuns: [number, number, number, number][] = []
    for (const ack of acks) {
      const [topicId, number, , , , , deliveryCount] = ack
      const partition = group.partitions.get(topicPartitionKey(topicId, number))
      for (const offset of offsetsOf(ack)) {
        if (partition?.isHeldBy(offset, memberId, deliveryCount) === true) {
          this.acknowledgeOne(group, partition, offset, ack, time)
          continue
        }
        const last = rejectedRuns.at(-1)
        const isNext = last?.[0] === topicId && last[1] === number && last[2] + last[3] === offset
        if (isNext) last[3]++
        else rejectedRuns.push([topicId, number, offset, 1])
      }
      if (partition !== undefined) this.registry.partitionChanged(group, partition)
    }
    return { ok: true, result: rejectedRuns.length === 0 ? {} : { refused: rejectedRuns } }
  }

  private acknowledgeOne(
    group: ShareGroup,
    partition: SharePartition,
    offset: number,
    [, , , , type, ms]: AckRun,
    time: number,
  ): void {
    this.hash.number(offset)
    this.hash.number(type)
    if (type === ackTypes.renew) {
      partition.renew(offset, time + ms)
      return
    }
    if (type === isolationAckTypes.start || type === isolationAckTypes.startAlone) {
      partition.setStage(offset, type === isolationAckTypes.start ? stages.started : stages.alone)
      return
    }
    if (type === ackTypes.release) partition.release(offset, ms, time, group)
    else if (type === deferAckType) partition.defer(offset, ms, time, group)
    else if (type === internalAckTypes.undo) partition.undo(offset)
    else if (type === internalAckTypes.deadLetter) partition.deadLetter(offset, time, group)
    else if (type === isolationAckTypes.deadLettered) partition.finish(offset, 'deadLettered')
    else {
      const outcome = type === ackTypes.accept ? 'acknowledged' : 'archived'
      partition.finish(offset, type === ackTypes.gap ? 'gap' : outcome)
    }
    // The record is available again, or the partition may have capacity for a new one.
    this.touched.add(group.name)
  }

  private releaseAll(
    group: ShareGroup,
    { memberId, except }: ShareCommand & { type: 'releaseRecords' },
  ): Outcome {
    const kept = new Set<string>()
    for (const run of except)
      for (const offset of offsetsOf(run))
        kept.add(`${topicPartitionKey(run[0], run[1])}/${offset}`)
    let released = 0
    for (const partition of group.partitions.values()) {
      const key = topicPartitionKey(partition.topicId, partition.partition)
      const count = partition.releaseAll(memberId, offset => kept.has(`${key}/${offset}`))
      if (count === 0) continue
      released += count
      this.registry.partitionChanged(group, partition)
    }
    this.hash.number(released)
    if (released > 0) this.touched.add(group.name)
    return { ok: true, result: { released } }
  }

  private dropTopics(group: ShareGroup, topicIds: readonly number[], time: number): Outcome {
    const rejection = this.checkNoLocks(group, time)
    if (rejection !== undefined) return rejection
    this.unsubscribe(group, topicIds)
    return done
  }

  /** Removes the topics with their offsets. The caller checks for locks, and marks the group as changed. */
  unsubscribe(group: ShareGroup, topicIds: readonly number[]): void {
    for (const id of topicIds) {
      if (!group.topics.has(id)) continue
      const name = this.topics.byId.get(id)?.name
      this.registry.setSubscribed(
        group,
        group.subscribed.filter(each => each !== name),
      )
      this.registry.dropTopic(group, id)
      this.hash.number(id)
    }
    group.resets++
    this.touched.add(group.name)
  }

  private sweep(
    { groups, retentionMs }: ShareCommand & { type: 'sweepShareGroups' },
    time: number,
  ): Outcome {
    for (const name of groups) {
      const group = this.registry.byName.get(name)
      if (group === undefined) continue
      this.hash.string(name)
      this.expire(group, time)
      const isUnused = time - group.usedAt >= retentionMs && holdersIn(group).size === 0
      if (isUnused && !this.isPermanent(group)) this.remove(group)
    }
    return done
  }

  private expire(group: ShareGroup, time: number): void {
    for (const partition of group.partitions.values()) {
      if (!partition.expire(time, group)) continue
      this.registry.partitionChanged(group, partition)
      this.touched.add(group.name)
    }
  }

  private checkNoLocks(group: ShareGroup, time: number): Rejection | undefined {
    this.expire(group, time)
    const holders = holdersIn(group)
    if (holders.size === 0) return undefined
    return rejected(
      'GROUP_NOT_EMPTY',
      `${holders.size} members have locked records in share group ${group.name}: stop them first`,
      { group: group.name, actual: holders.size },
    )
  }

  private remove(group: ShareGroup): void {
    deleteReplayTopics(this.topics, group.topics)
    this.registry.delete(group)
    this.touched.add(group.name)
    this.hash.string(group.name)
  }

  private markUsed(group: ShareGroup, time: number): void {
    group.usedAt = time
    this.registry.changed(group)
  }
}

/** Bounded, because log time may have been corrected since the proposal. */
function proposerTime({ now }: ProposerTime, time: number): number {
  return Math.min(Math.max(now ?? time, time), time + clockLeadMsMax)
}

function* offsetsOf(run: OffsetRun | AckRun): Generator<number> {
  for (let offset = run[2]; offset < run[2] + run[3]; offset++) yield offset
}

function unknownGroup(name: string): Rejection {
  return rejected('UNKNOWN_GROUP', `share group ${name} does not exist`, { group: name })
}
