// Read access to the applied state and to the records of topics. A read is linearizable if it follows `fresh`.

import { missingEndOf } from '../../loglets/chain.ts'
import { deleteBatchesMax } from './engine/checkpoints/log-trimmer.ts'
import { expiredRecords, expiredUnread, lagRecords, oldestUnread } from './engine/group-lag.ts'
import { type PastResult, pastResult } from './engine/read/past-read.ts'
import type { PlannedReads } from './engine/read/planned-reads.ts'
import type { GapItem, ReadResult } from './engine/read/read-result.ts'
import type { OffsetSpec, Reader, ReadOptions } from './engine/read/reader.ts'
import type { FoundRecord, RecordLocation } from './engine/read/record-reads.ts'
import type { TimedOffset } from './engine/read/time-search.ts'
import type { Engine } from './engine.ts'
import type { SwitchRecord } from './load/history/switch-record.ts'
import type { ApplicationMachine, StateApplication } from './state/application.ts'
import type { PartitionOffset } from './state/commands.ts'
import { coordinatorOf } from './state/coordinator.ts'
import type { Claim } from './state/groups/claim.ts'
import type { Group } from './state/groups/group.ts'
import type { GroupConfig } from './state/groups/group-configs.ts'
import { type MemberView, memberViewOf } from './state/groups/member-view.ts'
import { readsTopic } from './state/groups/read-topics.ts'
import { findDivergence, findResumePoint, type ResumePoint } from './state/history/divergence.ts'
import type { History } from './state/history/history.ts'
import type { TimelineToken } from './state/history/timeline-token.ts'
import type { Producer, Producers } from './state/producers/producers.ts'
import type { SecurityView } from './state/security/security-registry.ts'
import { addTo, removeFrom } from './state/set-map.ts'
import type { DeliveryLimit } from './state/share/delivery-limit.ts'
import { type ShareGroup, topicPartitionKey } from './state/share/share-group.ts'
import { stateVersion } from './state/state-hash.ts'
import type { StateMachine } from './state/state-machine.ts'
import { isInactiveIn } from './state/topics/copies.ts'
import type { ManagedTopicIndex } from './state/topics/managed-topics.ts'
import { countSkipped, shiftOffset } from './state/topics/offset-jumps.ts'
import type { PastRange } from './state/topics/past.ts'
import type { RetentionDefaults } from './state/topics/retained-batches.ts'
import { estimateExpiredFraction } from './state/topics/retention-estimate.ts'
import { rulesOf } from './state/topics/topic-roles.ts'
import type { Jump } from './state/topics/topics.ts'
import {
  type IndexEntry,
  isVisible,
  type PartitionState,
  type TopicIdPartition,
  type TopicState,
} from './state/topics/topics.ts'
import type { TransactionRegistry } from './state/transactions/registry.ts'

export class StateView {
  protected readonly engine: Engine
  private readonly machine: StateMachine
  private readonly reader: Reader

  constructor(engine: Engine) {
    this.engine = engine
    this.machine = engine.machine
    this.reader = engine.reader
  }

  get applied(): number {
    return this.machine.applied
  }

  /** See {@link StateMachine.visiblePosition}. */
  get visiblePosition(): number {
    return this.machine.visiblePosition
  }

  get history(): History {
    return this.machine.history
  }

  /** The last switches of the log, oldest first. */
  get switchRecords(): readonly SwitchRecord[] {
    return this.machine.switches.all
  }

  /** See {@link findDivergence}. */
  findDivergence(token: TimelineToken, seen: number): ReturnType<typeof findDivergence> {
    return findDivergence(this.machine, token, seen)
  }

  /** See {@link findResumePoint}. */
  findResumePoint(
    token: TimelineToken,
    topic: TopicState,
    state: PartitionState,
    offset: number,
  ): ResumePoint {
    return findResumePoint(this.machine, token, topic, state, offset)
  }

  /** The end of the last range of the log that this broker knows to be lost or corrupt; 0 if there is none. */
  findLostEnd(): number {
    const { corruptRanges, options } = this.engine
    return Math.max(
      options.log.lastLostSegment()?.end ?? 0,
      missingEndOf(options.log.chain),
      Math.max(-1, ...corruptRanges.keys()) + 1,
    )
  }

  /** See {@link Reader.isLost}. A batch that is only unavailable is still durable, so it does not count as lost. */
  async isLost(
    { topicId, partition, offset }: PartitionOffset,
    scope: 'batch' | 'entry' = 'batch',
  ): Promise<boolean> {
    const state = this.machine.topics.partition(topicId, partition)
    try {
      return state !== undefined && (await this.reader.isLost(state, offset, scope))
    } catch (error) {
      const fields = { err: error, topicId, partition, offset }
      this.engine.options.logger?.warn(fields, 'could not read the original of a retried batch')
      return false
    }
  }

  get liveSessions(): number {
    return this.machine.sessions.live.size
  }

  /** The state of an application. Call {@link fresh} first for a linearizable read. */
  machineOf<M extends ApplicationMachine>(application: StateApplication<M>): M {
    return this.machine.applications.machineOf(application)
  }

  /** The producer with this id, unless it has expired. */
  producer(id: number): Producer | undefined {
    return this.machine.producers.get(id)
  }

  /** The sequence state of each producer in the partitions that it has written to. */
  producerLanes(): ReturnType<Producers['allLanes']> {
    return this.machine.producers.allLanes()
  }

  topicByName(name: string): TopicState | undefined {
    return this.machine.topics.byName.get(name)
  }

  topicById(id: number): TopicState | undefined {
    const topic = this.machine.topics.byId.get(id)
    return topic !== undefined && rulesOf(topic).reportedIn === 'listing' ? topic : undefined
  }

  /** Like {@link topicById}, but also finds replay topics. It is for the delivery of records. */
  deliveredTopic(id: number): TopicState | undefined {
    const topic = this.machine.topics.byId.get(id)
    const reportedIn = topic && rulesOf(topic).reportedIn
    return reportedIn === 'listing' || reportedIn === 'lag' ? topic : undefined
  }

  /** The replay topics of a consumer group or a share group, by the name of their source. */
  replayTopics(group: string): ReadonlyMap<string, TopicState> {
    return this.machine.replays.topicsOf(group)
  }

  /** The other lookups by name never return a managed topic. */
  managedTopic(name: string): TopicState | undefined {
    const topic = this.managedTopics.byName.get(name)
    return topic === undefined || !isVisible(topic) ? undefined : topic
  }

  get managedTopics(): Omit<ManagedTopicIndex, 'add' | 'remove'> {
    return this.machine.topics.managed
  }

  /** The other lookups never return an application's internal topic. */
  internalTopic(name: string): TopicState | undefined {
    return this.machine.topics.internal.get(name)
  }

  topics(): Iterable<TopicState> {
    return this.machine.topics.byName.values()
  }

  /** Those of {@link topics} that ask for a key index. */
  get keyIndexedTopics(): ReadonlySet<TopicState> {
    return this.machine.topics.keyIndexed
  }

  /** Resolves a start position to an offset, now or as of `past`. See {@link Reader.offsetAt}. */
  offsetAt(
    topicId: number,
    partition: number,
    at: OffsetSpec,
    past?: PastRange,
  ): number | Promise<number> {
    return this.reader.offsetAt(topicId, partition, at, past)
  }

  /** The index entries of a partition from an offset on. Valid until the next entry is applied. */
  entriesFrom(state: PartitionState, offset: number): Iterable<IndexEntry> {
    return this.machine.topics.entriesFrom(state, offset)
  }

  /** An intermediate offset for deleting records below `before`, if there are too many batches for one command. */
  stepBelow(topicId: number, partition: number, before: number): number | undefined {
    const { topics } = this.machine
    const state = topics.partition(topicId, partition)
    if (state === undefined || before > state.next) return undefined
    let seen = 0
    for (const { base } of topics.entriesFrom(state, state.start)) {
      if (base >= before) return undefined
      if (deleteBatchesMax.isExceededBy(++seen)) return base
    }
    return undefined
  }

  /**
   * The size of the batch at an offset, which a read returns whole. To save the index lookup, it is 0 for a topic with
   * the default size limit.
   */
  batchBytesAt(topicId: number, partition: number, offset: number): number {
    const { topics } = this.machine
    if (topics.byId.get(topicId)?.config['max.message.bytes'] === undefined) return 0
    const state = topics.partition(topicId, partition)
    if (state === undefined || offset >= state.next) return 0
    return topics.floor(state, offset)?.length ?? 0
  }

  /** See {@link Reader.past}. */
  past(topicId: number, partition: number, position: number): PastRange {
    return this.reader.past(topicId, partition, position)
  }

  /** See {@link pastResult}. @throws UNKNOWN_TOPIC if the topic was deleted during the read */
  asOf(topicId: number, partition: number, position: number, read: ReadResult): PastResult {
    const past = { topics: this.machine.topics, history: this.machine.transactions.history }
    return pastResult(past, this.reader.partition(topicId, partition), position, read)
  }

  /** See `TopicRegistry.jumpsOf`. */
  jumpsOf(state: PartitionState): readonly Jump[] {
    return this.machine.topics.jumpsOf(state)
  }

  /** The number of offsets in `[from, to)` that are in a jump. */
  countSkipped(state: PartitionState, from: number, to: number): number {
    return countSkipped(this.jumpsOf(state), from, to)
  }

  /** See {@link shiftOffset}. */
  shiftOffset(state: PartitionState, offset: number, count: number): number {
    return shiftOffset(this.jumpsOf(state), offset, count)
  }

  /** See {@link Reader.lostBetween}. */
  lostBetween(topicId: number, partition: number, from: number, to: number): readonly GapItem[] {
    return this.reader.lostBetween(topicId, partition, from, to)
  }

  /** See {@link Reader.recordAtTime}. */
  recordAtTime(
    state: PartitionState,
    time: number | 'newest',
    uncommitted: boolean,
  ): Promise<TimedOffset | undefined> {
    return this.reader.recordAtTime(state, time, uncommitted)
  }

  /** Reads many partitions together. */
  get plannedReads(): PlannedReads {
    return this.reader.planned
  }

  /** See {@link Reader.read}. */
  read(
    topicId: number,
    partition: number,
    from: number,
    maxBytes: number,
    until?: number,
    options?: ReadOptions,
  ): ReadResult | Promise<ReadResult> {
    return this.reader.read(topicId, partition, from, maxBytes, until, options)
  }

  /** See {@link Reader.readRecords}. */
  readRecords(
    state: PartitionState,
    locations: readonly RecordLocation[],
  ): Promise<readonly FoundRecord[]> {
    return this.reader.readRecords(state, locations)
  }

  /** Returns a predicate for whether an open transaction has a pending offset commit for the group and a partition. */
  pendingOffsets(group: string): (topicId: number, partition: number) => boolean {
    return this.machine.transactions.pendingOffsets(group)
  }

  /** The transactions of producers with a transactional id. */
  get transactions(): Pick<TransactionRegistry, 'get' | 'all' | 'open' | 'openAt' | 'openCount'> {
    return this.machine.transactions.registry
  }

  /** The producer with this transactional id, which must include its principal prefix. */
  producerNamed(transactionalId: string): Producer | undefined {
    return this.machine.producers.named(transactionalId)
  }

  /** See `Producers.enforcesSequence`. */
  enforcesSequence(producerId: number, epoch: number, target: TopicIdPartition): boolean {
    return this.machine.producers.enforcesSequence(producerId, epoch, target)
  }

  /** Calls `listener` when the partition's bounds or its topic's partitions change. Call the result to unsubscribe. */
  onAppend(topicId: number, partition: number, listener: () => void): () => void {
    const state = this.reader.partition(topicId, partition)
    addTo(this.engine.listeners, state, listener)
    return () => removeFrom(this.engine.listeners, state, listener)
  }

  /** The consumer group with this name, if it exists. */
  group(name: string): Group | undefined {
    return this.machine.groups.registry.byName.get(name)
  }

  /** Topics that are being restored and are not yet visible to clients. */
  hiddenTopics(): Iterable<TopicState> {
    return this.machine.topics.hidden.values()
  }

  /** Topics created by a restore, hidden or not, by their index in the archive. */
  restoredTopics(restore: string): ReadonlyMap<number, TopicState> {
    return this.machine.restores.topicsOf(restore)
  }

  /** See {@link memberViewOf}. */
  memberView(group: string, memberId: string, claims?: ReadonlySet<Claim>): MemberView | undefined {
    return memberViewOf(this.group(group), memberId, this.machine.topics, claims)
  }

  groups(): Iterable<Group> {
    return this.machine.groups.registry.byName.values()
  }

  /** Groups whose members use Kafka's classic group protocol. */
  classicGroups(): Iterable<Group> {
    return this.machine.groups.registry.classic
  }

  /** Changes whenever a group's coordinator may have changed. */
  get term(): number {
    return this.machine.sessions.term
  }

  /** The Kafka coordinator for a group or transactional id; undefined while no broker has a session. */
  coordinator(name: string): { readonly node: string; readonly isSelf: boolean } | undefined {
    const found = coordinatorOf(this.machine.sessions, name)?.session
    if (found === undefined) return undefined
    return { node: found.node, isSelf: found.id === this.engine.proposer.sessionId }
  }

  /**
   * Calls `listener` when the member's assignment changes or it leaves the group. The listener returns the number of
   * partitions that it checked. Returns a function that removes the listener.
   */
  onMember(group: string, memberId: string, listener: () => number): () => void {
    return this.engine.memberWatch.on(group, memberId, listener)
  }

  /** The configs of the groups that have any, by name. */
  get groupConfigs(): ReadonlyMap<string, GroupConfig> {
    return this.machine.groupConfigs.byName
  }

  /** The share group with this name, if it exists. */
  shareGroup(name: string): ShareGroup | undefined {
    return this.machine.shares.registry.byName.get(name)
  }

  shareGroups(): Iterable<ShareGroup> {
    return this.machine.shares.registry.byName.values()
  }

  /** The share group's unfinished records in the partition: undelivered, locked, or awaiting redelivery. */
  shareLag(group: ShareGroup, topicId: number, partition: number): number {
    const share = group.partitions.get(topicPartitionKey(topicId, partition))
    if (share === undefined) return 0
    return share.records.size + this.lagRecords(topicId, partition, share.end)
  }

  /** The topic for whose share group this name is reserved, unless a consumer group already has it. */
  reservedGroupTopic(name: string): TopicState | undefined {
    return this.group(name) === undefined ? this.machine.shares.reservedFor(name) : undefined
  }

  /** Whether share groups acquire no records of the topic. */
  isSharePaused(topicId: number): boolean {
    return this.machine.shares.isPaused(topicId)
  }

  /** The limit on the deliveries of each share group of the topic. */
  shareLimit(topicId: number): DeliveryLimit | undefined {
    return this.machine.shares.limitOf(topicId)
  }

  /** Calls `listener` when the share group may have new records available. Returns a function that unsubscribes. */
  onShareGroup(name: string, listener: () => void): () => void {
    return this.engine.shareWatch.on(name, listener)
  }

  /** API keys, ACLs and quotas. */
  get security(): SecurityView {
    return this.machine.security.registry
  }

  /** The node that owns the session, if the session is live. */
  nodeOfSession(session: number | undefined): string | undefined {
    return session === undefined ? undefined : this.machine.sessions.live.get(session)?.node
  }

  /** Age of the oldest record at or after `offset`, ms; 0 if there is none. */
  lagMs(topicId: number, partition: number, offset: number): number {
    const state = this.reader.partition(topicId, partition)
    const appendedAt = oldestUnread(this.machine.topics, state, offset)
    return appendedAt === undefined ? 0 : Math.max(0, this.engine.clockGuard.now - appendedAt)
  }

  /** Number of records at or after `offset`. Unlike `lagMs`, it usually needs no index lookup. */
  lagRecords(topicId: number, partition: number, offset: number): number {
    return lagRecords(this.machine.topics, this.reader.partition(topicId, partition), offset)
  }

  /** Estimates the fraction of a partition that retention would delete now. `topic` may have other settings. */
  expiredFraction(
    topic: TopicState,
    partition: PartitionState,
    defaults: RetentionDefaults,
  ): number {
    const { topics, applications } = this.machine
    return estimateExpiredFraction(topics, {
      topic,
      partition,
      defaults,
      time: this.engine.clockGuard.now,
      trimLimit: applications.trimLimit(topic, partition.partition),
      countFrom: offset => lagRecords(topics, partition, offset),
    })
  }

  /** Number of records at or after `offset` that retention or a trim has deleted. */
  expiredRecords(topicId: number, partition: number, offset: number): number {
    return expiredRecords(this.machine.topics, this.reader.partition(topicId, partition), offset)
  }

  /** Number of records that were deleted before the group read them, and that it has not skipped yet. */
  expiredUnread(group: Group, topicId: number, partition: number): number {
    const state = this.reader.partition(topicId, partition)
    return expiredUnread(this.machine.topics, group, state, this.engine.clockGuard.now)
  }

  /** Whether reports must ignore the group's offsets in the topic. See {@link isInactiveIn}. */
  isInactiveIn(group: Group | ShareGroup, topicId: number): boolean {
    return isInactiveIn(this.machine.topics, group, topicId)
  }

  /** Whether the group's offsets or partitions in the topic count for its lag. See {@link readsTopic}. */
  readsTopic(group: Group | ShareGroup, topicId: number): boolean {
    return readsTopic(this.machine.topics, group, topicId)
  }

  /** The consumer groups and share groups that read the topic. */
  groupsOn(topic: TopicState): {
    readonly groups: readonly Group[]
    readonly shareGroups: readonly ShareGroup[]
  } {
    const { groups, shares } = this.machine
    const isActive = (group: Group | ShareGroup): boolean => this.readsTopic(group, topic.id)
    return {
      groups: groups.registry.onTopic(topic).filter(isActive),
      shareGroups: shares.registry.onTopic(topic.id).filter(isActive),
    }
  }

  stateHash(): { readonly hash: string; readonly applied: number; readonly version: number } {
    return { hash: this.machine.digest(), applied: this.machine.applied, version: stateVersion }
  }
}
