// One ShareFetch or ShareAcknowledge request in a share session. Its steps collect a result for each partition.
//
// Guarantees: acknowledgments are proposed before records are acquired, without waiting for them, so a fetch costs one
// round trip to the log. Acquired records that cannot be sent are released without counting a delivery.

import { allSliced, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import type { shareFetch } from '../../../wire/kafka/messages/share.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import type { AcquiredRun } from '../../core/state/share/acquire-records.ts'
import { type AckRun, ackTypes, internalAckTypes } from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import { shareRecordsPerFetchMax } from '../../core/state/share-limits.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { ReadContext, ShareContext } from '../../service/context.ts'
import { groupSettings } from '../../service/groups/group-config.ts'
import { appendOrTimeout } from '../../service/read/fetch.ts'
import { toClientError } from '../../service/request-pipeline.ts'
import { byPartition, type PartitionRuns } from '../../service/share/share-delivery.ts'
import { pollShareGroup } from '../../service/share/share-poll.ts'
import { type RequestContext, reportError } from '../api-handler.ts'
import { ApiError, kafkaCodeOf, kafkaError } from '../errors.ts'
import { AckParser, type AckTopics, notLocked, proposeAcks, proposeBrokerAcks } from './acks.ts'
import { addTopics } from './open-group.ts'
import { type AcquiredRange, type AcquiredRecords, readAcquired } from './records.ts'
import type { SessionTopic, ShareSession } from './sessions.ts'

type FetchRequest = RequestOf<typeof shareFetch>

export interface PartitionError {
  readonly code: number
  readonly message: string
}

export interface PartitionResult {
  readonly index: number
  fetchError?: PartitionError
  ackError?: PartitionError
  records: readonly Uint8Array[]
  acquiredRecords: readonly AcquiredRange[]
}

/** A partition that the request names, with the acknowledgments that the client may make. */
interface NamedPartition {
  readonly uuid: string
  readonly state: PartitionState
  readonly batches: AckTopics[number]['partitions'][number]['batches']
}

const batchOptimizedMode = 0
/** Delays a response with errors and no records, because clients retry immediately. */
const errorBackoffMs = 100

export class ShareExchange {
  /** By Kafka's topic id and partition. */
  readonly results = new Map<string, Map<number, PartitionResult>>()
  private readonly ctx: RequestContext<ReadContext & ShareContext>
  private readonly session: ShareSession
  private readonly named: NamedPartition[] = []
  private hasFetchErrors = false

  constructor(ctx: RequestContext<ReadContext & ShareContext>, session: ShareSession) {
    this.ctx = ctx
    this.session = session
  }

  /** Finds the partitions that the request names. @throws LOG_UNAVAILABLE */
  async resolve(topics: AckTopics): Promise<void> {
    const { topics: resolver } = this.ctx
    for (const { partitions, topicId: uuid } of topics) {
      const topic = await orError(() => resolver.findById(uuid))
      const failure = topic instanceof Error ? topic : await orError(() => this.authorize(topic))
      const topicError = failure && this.describe(failure)
      for (const { batches, index } of partitions) {
        await yieldIfNeeded()
        const result = this.resultOf(uuid, index)
        const state =
          topic instanceof Error ? topic : await orError(() => resolver.findPartition(topic, index))
        const error = topicError ?? (state instanceof Error ? this.describe(state) : undefined)
        // A denied partition joins the session too, since the client will not name it again.
        if (!(state instanceof Error))
          this.named.push({ uuid, state, batches: error ? [] : batches })
        if (error === undefined) continue
        result.fetchError = error
        if (batches.length > 0) result.ackError = error
        this.hasFetchErrors = true
      }
    }
  }

  /** Adds the named partitions to the session and removes the forgotten ones. @throws ApiError */
  updateSession(forgotten: FetchRequest['forgottenTopics']): void {
    const { topics } = this.session
    for (const { state, uuid } of this.named) {
      const topic = topics.get(state.topicId) ?? { uuid, partitions: new Set() }
      topics.set(state.topicId, topic)
      topic.partitions.add(state.partition)
    }
    const byUuid = new Map([...topics.values()].map(({ partitions, uuid }) => [uuid, partitions]))
    for (const { partitions, topicId } of forgotten)
      for (const partition of partitions) byUuid.get(topicId)?.delete(partition)
    this.ctx.shareSessions.resize(this.session)
  }

  /** Resolves once the acknowledgments are proposed. `applied` resolves once their results are known. */
  async acknowledge(isRenewAck: boolean): Promise<{ readonly applied: Promise<void> }> {
    const { context } = this.ctx
    const parser = new AckParser(context, this.session, isRenewAck)
    const proposed = new Map<string, PartitionResult>()
    const runs: AckRun[] = []
    for (const { batches, state, uuid } of this.named) {
      if (batches.length === 0) continue
      await yieldIfNeeded()
      const result = this.resultOf(uuid, state.partition)
      try {
        runs.push(...parser.parse(state, batches))
        proposed.set(topicPartitionKey(state.topicId, state.partition), result)
      } catch (error) {
        result.ackError = this.describe(error)
      }
    }
    const applied = proposeAcks(context, this.session, runs).then(
      refused => {
        for (const [topicId, partition, offset] of refused) {
          const result = proposed.get(topicPartitionKey(topicId, partition)) as PartitionResult
          result.ackError ??= this.describe(notLocked(offset))
        }
      },
      (cause: unknown) => {
        const error = this.describe(cause)
        for (const result of proposed.values()) result.ackError = error
      },
    )
    return { applied }
  }

  /** Waits up to `waitMs` for records. @throws AUTHORIZATION_FAILED for the group */
  async fetch(request: FetchRequest, waitMs: number): Promise<void> {
    const { call, caller, context } = this.ctx
    const { clock } = context.broker
    try {
      await this.subscribe()
      const deadline = clock.now() + (this.hasFetchErrors ? 0 : waitMs)
      // All acquired offsets may turn out to be gaps.
      while (await this.poll(request, deadline - clock.now())) {
        if (call.readBytes > 0 || this.hasFetchErrors || clock.now() >= deadline) break
        caller.output.release(call)
      }
      caller.output.release(call, call.readBytes)
    } catch (error) {
      if (kafkaCodeOf(error) === kafkaError.groupAuthorizationFailed) throw error
      const described = this.describe(error)
      for (const topic of this.session.topics.values()) this.failTopic(topic, described)
    }
    if (this.hasFetchErrors && call.readBytes === 0 && waitMs > 0 && !caller.isClosing)
      await appendOrTimeout(context, caller, [], Math.min(waitMs, errorBackoffMs))
  }

  /** Reports the session's topics that were deleted or are denied, and adds the others to the group. */
  private async subscribe(): Promise<void> {
    const { context } = this.ctx
    const { group: name, topics } = this.session
    const readable: TopicState[] = []
    for (const [id, each] of topics)
      try {
        const topic = context.broker.topicById(id)
        if (topic === undefined) {
          topics.delete(id)
          throw new ApiError(kafkaError.unknownTopicId, 'the topic was deleted')
        }
        this.authorize(topic)
        readable.push(topic)
      } catch (error) {
        this.failTopic(each, this.describe(error))
      }
    const missing = (): readonly TopicState[] =>
      readable.filter(({ id }) => context.broker.shareGroup(name)?.topics.has(id) !== true)
    if (missing().length === 0) return
    await this.ctx.topics.fresh()
    // Only a heartbeat creates the group.
    if (context.broker.shareGroup(name) !== undefined && missing().length > 0)
      await addTopics(context, name, missing())
  }

  /** @returns false if the wait has ended without an acquisition */
  private async poll(request: FetchRequest, waitMs: number): Promise<boolean> {
    const { call, caller, context } = this.ctx
    const { group, memberId, signal, topics } = this.session
    const { lockMs, recordLocksMax: locksMax, uncommitted } = groupSettings(context, group)
    // Like an assignment, this spreads a burst of records over the members. Only the coordinator knows their number.
    const members = this.ctx.groups.shareMembers.group(group)?.members.size ?? 1
    const partitions = [...topics.values()].reduce((sum, each) => sum + each.partitions.size, 0)
    const mayRead = (id: number): boolean =>
      caller.access?.may('topic', context.broker.topicById(id)?.name ?? '', 'read') !== false
    const polled = await pollShareGroup(context, caller, call, {
      lease: {
        group,
        memberId,
        maxRecords: Math.min(request.maxRecords, shareRecordsPerFetchMax),
        maxBytes: withinQuota(call.quota, request.maxBytes, context.settings.fetchBytesMax),
        lockMs,
        kafka: { wholeBatches: request.acquireMode === batchOptimizedMode, locksMax, uncommitted },
      },
      waitMs,
      signal,
      partitionsMax: Math.ceil(partitions / members),
      // As in Kafka, a limit of 0 does not even allow one batch.
      topicIds: () => new Set(request.maxBytes > 0 ? [...topics.keys()].filter(mayRead) : []),
      includes: ({ partition, topicId }) => topics.get(topicId)?.partitions.has(partition) === true,
      describeIncluded: () =>
        [...topics]
          .map(([id, { partitions: held }]) =>
            held.size === context.broker.topicById(id)?.partitions.length
              ? `${id}*${held.size}`
              : `${id}:${[...held.keys()].sort((a, b) => a - b).join()}`,
          )
          .join(' '),
    })
    if (polled !== undefined) await this.deliver(polled.acquired, uncommitted)
    return polled !== undefined
  }

  private async deliver(acquired: readonly AcquiredRun[], uncommitted: boolean): Promise<void> {
    const { ctx, session } = this
    session.unsent.add(acquired)
    // Reads that start together are joined.
    const reads = await allSliced(byPartition(acquired), async runs => ({
      runs,
      records: await readAcquired(ctx.context, runs, uncommitted).catch((error: unknown) => ({
        error,
      })),
    }))
    session.unsent.delete(acquired)
    const acks = reads.flatMap(({ records, runs }) => this.addRecords(runs, records))
    await proposeBrokerAcks(ctx.context, session, acks)
  }

  /** @returns the acknowledgments for the offsets that the member does not get */
  private addRecords(
    runs: PartitionRuns,
    records: AcquiredRecords | { readonly error: unknown },
  ): readonly AckRun[] {
    const { call, caller, context, metadata } = this.ctx
    const [[topicId, index]] = runs
    const topic = context.broker.topicById(topicId)
    if (topic === undefined) return []
    const result = this.resultOf(metadata.topicId(topic), index)
    if ('error' in records) {
      result.fetchError = this.describe(records.error)
      this.hasFetchErrors = true
    } else if (!this.session.signal.aborted && !caller.isClosing) {
      const { chunks, gaps, ranges } = records
      const bytes = chunks.reduce((sum, { length }) => sum + length, 0)
      const count = ranges.reduce((sum, each) => sum + each.lastOffset - each.firstOffset + 1, 0)
      result.records = chunks
      result.acquiredRecords = ranges
      call.readBytes += bytes
      context.stats.fetched(topic.name, count, bytes)
      return gaps.map(gap => [...gap, ackTypes.gap, 0])
    }
    const { undo } = internalAckTypes
    return runs.map(([, , first, count]) => [topicId, index, first, count, undo, 0])
  }

  /** @throws AUTHORIZATION_FAILED */
  private authorize({ name }: TopicState): undefined {
    this.ctx.caller.access?.require('topic', name, 'read')
  }

  private failTopic({ partitions, uuid }: SessionTopic, error: PartitionError): void {
    for (const index of partitions) this.resultOf(uuid, index).fetchError ??= error
    this.hasFetchErrors = true
  }

  private resultOf(uuid: string, index: number): PartitionResult {
    const partitions = this.results.get(uuid) ?? new Map<number, PartitionResult>()
    const result = partitions.get(index) ?? { index, records: [], acquiredRecords: [] }
    this.results.set(uuid, partitions.set(index, result))
    return result
  }

  private describe(cause: unknown): PartitionError {
    const error =
      cause instanceof ApiError ? cause : toClientError(this.ctx.context, cause, 'kafka share')
    reportError(this.ctx, 'shareFetch', error)
    const code = kafkaCodeOf(error)
    return { code: partitionCodes.get(code) ?? code, message: error.message }
  }
}

/** Replaces the codes that clients do not expect for a partition with ones that make them retry. */
const partitionCodes: ReadonlyMap<number, number> = new Map([
  [kafkaError.requestTimedOut, kafkaError.notLeaderOrFollower],
  [kafkaError.groupIdNotFound, kafkaError.unknownTopicOrPartition],
  [kafkaError.inconsistentGroupProtocol, kafkaError.unknownTopicOrPartition],
])

/** Returns an error that concerns one topic or partition. @throws errors that concern the whole request */
async function orError<T>(find: () => T | Promise<T>): Promise<T | Error> {
  try {
    return await find()
  } catch (error) {
    if (error instanceof ApiError || (error instanceof LogloomError && !error.retriable))
      return error
    throw error
  }
}
