// A consumer group member, which reads the partitions that the group assigns to it.
//
// Delivery is at least once, in offset order per partition. Handlers can take any amount of time, because membership
// depends only on the connection. This file delivers the records. Rebalancer follows the assignments, CommitTracker
// chooses the offsets to commit, and GroupMember and PartitionReader handle the protocol.

import { hasCode, invalidRequest } from '../../wire/errors.ts'
import { LogloomError } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { replayedTopicName } from '../../wire/topic-name.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, checkRun } from '../base/check-options.ts'
import { CloseDeadline, type CloseOptions } from '../base/close-deadline.ts'
import { closedError } from '../base/failures.ts'
import { yieldCheckFor } from '../base/handler-slice.ts'
import { interruptible } from '../base/interruptible.ts'
import { Notifier } from '../base/notifier.ts'
import { WriteTracker } from '../base/pending-writes.ts'
import {
  type TopicOrName,
  topicName,
  unwrapTopic,
  unwrapTopicField,
  type WithTypedTopic,
} from '../base/topic.ts'
import { nonNegativeInteger } from '../base/validate-number.ts'
import type { Connection } from '../connection/connection.ts'
import { type WindowBounds, windowShare } from '../reader/adaptive-window.ts'
import { type BatchOptions, batchOptions, resolveMaxRecords } from '../reader/batch-options.ts'
import { decoderOf, type ReadableTopic } from '../reader/decoder.ts'
import { readSettings } from '../reader/read-options.ts'
import { SubscriptionSet } from '../reader/subscription-set.ts'
import { CommitTracker } from './commit-tracker.ts'
import { ConsumerEvents, type ConsumerListener } from './consumer-events.ts'
import type { ConsumerSettings } from './consumer-options.ts'
import type { DeadLetters } from './dead-letter.ts'
import { DeadLetterPolicy, rejectTopicName } from './dead-letter-policy.ts'
import { GroupMember, type OffsetCommit, type OwnedPartition } from './group-member.ts'
import {
  type BatchContext,
  ConsumerBatch,
  ConsumerRecord,
  checkedOffset,
  type GroupBatch,
  type GroupRecord,
  type OffsetToCommit,
  type Origin,
  originOf,
  type TakenBatch,
} from './group-record.ts'
import { GroupReporter } from './group-reporter.ts'
import type { HeldPartition } from './held-partition.ts'
import { HeldPartitions } from './held-partitions.ts'
import { LoopBody } from './loop-body.ts'
import { MissingTopics } from './missing-topics.ts'
import { OffsetCommitter } from './offset-committer.ts'
import { type AnyBatch, PartitionReader } from './partition-reader.ts'
import { Rebalancer } from './rebalancer.ts'
import { RecordWrites } from './record-writes.ts'
import { type Handler, Runner, type RunOptions, runOptions, runRetryOptions } from './runner.ts'
import { separateSlowMembers } from './slow-partitions.ts'
import { StallCheck } from './stall-check.ts'

const storedOffset = ConsumerRecord.storedOffset

/**
 * A consumer group member with at-least-once delivery. Create one with {@link Client.consumer}, then consume it in one
 * of three ways: iterate over it with `for await`, iterate over {@link batches}, or call {@link run}.
 */
export class Consumer<V = string, K = string> {
  readonly #connection: Connection
  readonly #set: SubscriptionSet
  readonly #deadLetterPolicy: DeadLetterPolicy
  readonly #settings: ConsumerSettings
  readonly #onClosed: (consumer: Consumer<never, never>) => void
  readonly #held: HeldPartitions
  readonly #events: ConsumerEvents
  readonly #reporter: GroupReporter
  readonly #typed: ReadonlyMap<string, ReadableTopic>
  #member: GroupMember | undefined
  readonly #missingTopics: MissingTopics
  /** Aborts when closing begins. */
  readonly #stop = new AbortController()
  readonly #committer: OffsetCommitter
  readonly #writes: RecordWrites
  readonly #changed = new Notifier()
  readonly #stallCheck: StallCheck
  /** Partitions that may have a batch to deliver, longest-waiting first. Idle partitions are never visited. */
  readonly #ready = new Set<HeldPartition>()
  readonly #commits: CommitTracker
  readonly #rebalancer: Rebalancer
  #failure: Error | undefined
  #claimed = false
  #runner: Pick<Runner<V, K>, 'isByKey' | 'running'> | undefined
  /** The first record that the loop's body has. */
  #inBody: GroupRecord<V, K> | undefined
  #cancelTick: (() => void) | undefined
  #closing: Promise<void> | undefined
  #drained: Promise<void> = Promise.resolve()
  readonly #body: LoopBody
  readonly #closeDeadline: CloseDeadline

  /** Use {@link Client.consumer} instead. */
  constructor(
    connection: Connection,
    deadLetters: DeadLetters,
    settings: ConsumerSettings,
    onClosed: (consumer: Consumer<never, never>) => void,
  ) {
    this.#connection = connection
    this.#reporter = new GroupReporter(connection, settings)
    this.#events = new ConsumerEvents(connection.clock, this.#reporter, settings.rebalanceTimeoutMs)
    this.#settings = settings
    this.#onClosed = onClosed
    this.#held = new HeldPartitions(settings.groupId)
    this.#set = new SubscriptionSet(connection, partitions => this.#window(partitions))
    this.#committer = new OffsetCommitter(connection, settings.groupId, this.#reporter, () =>
      this.#joined(),
    )
    connection.writes ??= new WriteTracker()
    this.#writes = new RecordWrites({
      tracker: connection.writes,
      reporter: this.#reporter,
      held: this.#held.byKey,
      seek: ({ topic, partition }, offset) => this.seek(topic, partition, offset),
      stop: error => this.#fail(error),
    })
    const { onInvalid } = settings
    this.#deadLetterPolicy = new DeadLetterPolicy(
      deadLetters,
      typeof onInvalid === 'function'
        ? { ...settings, onInvalid: this.#writes.wrap(onInvalid) }
        : settings,
      connection,
      this.#reporter,
    )
    this.#stallCheck = new StallCheck(connection, this.#events, settings.stalledAfterMs)
    this.#body = new LoopBody(connection.clock)
    this.#closeDeadline = new CloseDeadline(connection.clock)
    this.#typed = new Map(settings.topics.map(topic => [topicName(topic), topic]))
    this.#missingTopics = new MissingTopics(connection, [...this.#typed.keys()], this.#stop.signal)
    const shared = {
      held: this.#held,
      clock: connection.clock,
      committer: this.#committer,
      fail: (error: Error) => this.#fail(error),
    }
    this.#commits = new CommitTracker({
      ...shared,
      settings,
      hasRunner: () => this.#runner !== undefined,
      onReadable: held => {
        this.#ready.add(held)
        this.#changed.notify()
      },
    })
    this.#rebalancer = new Rebalancer({
      ...shared,
      events: this.#events,
      reporter: this.#reporter,
      writes: this.#writes,
      commits: this.#commits,
      autoCommit: settings.autoCommit,
      ready: this.#ready,
      changed: this.#changed,
      closing: this.#stop.signal,
      member: () => this.#member,
      begin: held => this.#begin(held),
    })
  }

  get groupId(): string {
    return this.#settings.groupId
  }

  /** The partitions currently assigned to this member. */
  get assignment(): readonly OwnedPartition[] {
    return this.#held.assigned.map(({ topic, partition, generation }) => ({
      topic,
      partition,
      generation,
    }))
  }

  /** The next offset to be delivered, or undefined if the partition is unassigned or has not started yet. */
  position(topic: TopicOrName, partition: number): number | undefined {
    return this.#held.matching(topic, partition)[0]?.position
  }

  /**
   * Adds an event listener. A rebalance waits for async listeners of `assigned`, `revoked` and `lost`, for most of
   * `rebalanceTimeoutMs`. If one of `assigned` rejects, the consumer stops with that error.
   * @returns a function that removes it
   */
  on<T extends keyof ConsumerListener>(type: T, listener: ConsumerListener[T]): () => void {
    return this.#events.on(type, listener)
  }

  /**
   * Joins the group without waiting for the first record to be requested. Resolves once the first assignment, which may
   * be empty, has arrived.
   */
  async join(): Promise<void> {
    this.#start()
    while (!this.#events.hasAssignment) {
      if (this.#failure !== undefined) throw this.#failure
      if (this.#closing !== undefined) throw closedError('consumer')
      await this.#changed.wait()
    }
  }

  /**
   * Iterates over records. Leaving the loop closes the consumer.
   *
   * With `autoCommit`, a record counts as processed when the next one is requested. The current record does not count
   * if the loop ends by `break`, `return` or an exception, because the consumer cannot tell these apart. Call `await
   * record.commit()` before leaving the loop to avoid a redelivery.
   */
  [Symbol.asyncIterator](): AsyncGenerator<GroupRecord<V, K>, void, void> {
    return interruptible(
      this.#iterate(taken => this.#deliverSingly(taken), true),
      () => this.#onLoopExit(),
    )
  }

  /**
   * Iterates over batches of consecutive records from one partition. With `autoCommit`, a batch counts as processed
   * when the next one is requested. Leaving the loop closes the consumer.
   *
   * With `one`, each batch holds a single record. Use only one of iteration, `batches` and {@link run}, and only once.
   */
  batches(
    options: BatchOptions & { readonly one?: boolean } = {},
  ): AsyncGenerator<GroupBatch<V, K>, void, void> {
    checkOptions({ ...batchOptions, names: { ...batchOptions.names, one: true } }, options)
    const isSingle = options.one === true
    const maxRecords = resolveMaxRecords(options)
    const deliver = (taken: TakenBatch) =>
      isSingle ? this.#deliverSingleBatches(taken) : this.#deliverBatches(taken, maxRecords)
    return interruptible(this.#iterate(deliver, isSingle), () => this.#onLoopExit())
  }

  #onLoopExit(): void {
    this.#body.end()
    void this.close()
  }

  /** Yields the records or batches into which `deliver` turns each batch that is taken. */
  async *#iterate<T extends GroupRecord<V, K> | GroupBatch<V, K>>(
    deliver: (taken: TakenBatch) => Iterable<T>,
    isSingle: boolean,
  ): AsyncGenerator<T, void, void> {
    this.#claim()
    const { tracing } = this.#connection
    const yieldIfNeeded = yieldCheckFor(this.#connection.clock)
    const group = this.groupId
    /** Ends the span that covers the application's processing. */
    let endSpan: (() => void) | undefined
    try {
      for (;;) {
        const received = tracing?.startReceive()
        const taken = this.#poll() ?? (await this.#take())
        if (taken === undefined) return
        const { held, seekEpoch } = taken
        received?.({ group, records: taken.records })
        for (const item of deliver(taken)) {
          const records = recordsOf<V, K>(item)
          endSpan = tracing?.startProcess({ group, records, isSingle })
          const writes = this.#writes.tracker.openWindow()
          this.#body.begin()
          const first = records[0] as GroupRecord<V, K>
          const offset = storedOffset(first)
          this.#inBody = first
          yield item
          this.#writes.add(held, offset, seekEpoch, writes)
          this.#inBody = undefined
          endSpan?.()
          endSpan = undefined
          held.finish(offset, seekEpoch)
          this.#body.end()
          const nextSlice = yieldIfNeeded()
          if (nextSlice === undefined) continue
          this.#onYield()
          await nextSlice
        }
      }
    } finally {
      endSpan?.()
      this.#body.end()
      await this.close()
    }
  }

  *#deliverSingleBatches(taken: TakenBatch): Generator<GroupBatch<V, K>> {
    const { records, source } = taken
    for (const record of this.#deliverSingly(taken)) {
      yield new ConsumerBatch(
        taken,
        [record],
        record === records.at(-1) ? source.next : storedOffset(record) + 1,
        false,
      )
    }
  }

  /** Like {@link #deliverSingly}, for batches of at most `maxRecords`. */
  *#deliverBatches(taken: TakenBatch, maxRecords: number): Generator<GroupBatch<V, K>> {
    const { held, records, source } = taken
    for (let from = 0; from < records.length && this.#mayDeliver(taken, from); from += maxRecords) {
      const part = records.slice(from, from + maxRecords) as GroupRecord<V, K>[]
      const next = source.records[from + maxRecords]?.offset ?? source.next
      const first = storedOffset(part[0] as GroupRecord<V, K>)
      held.deliver(first, next, storedOffset(part.at(-1) as GroupRecord<V, K>))
      yield new ConsumerBatch(taken, part, next, true)
    }
  }

  /** Whether delivery may continue at index `from`. If the partition is paused, the rest is put back. */
  #mayDeliver({ held, seekEpoch, source }: TakenBatch, from: number): boolean {
    const state = this.#closing === undefined ? held.stateOf(seekEpoch) : 'over'
    if (state === 'paused') held.putBack(source, from)
    return state === 'ready'
  }

  /** Takes the partition's next batch, and marks all its records as delivered. */
  #takeWhole(held: HeldPartition): TakenBatch | undefined {
    const source = held.take(this.#connection.clock.nowMs())
    if (source === undefined) return undefined
    for (const { offset } of source.records) held.deliver(offset, source.next)
    return this.#open(held, source)
  }

  /**
   * Yields the records until the partition is paused or revoked. The rest is kept for later, or left to the partition's
   * next owner.
   */
  *#deliverSingly(taken: TakenBatch): Generator<GroupRecord<V, K>> {
    const { held, records, source } = taken
    for (let i = 0; i < records.length && this.#mayDeliver(taken, i); i++) {
      const record = records[i] as GroupRecord<V, K>
      const offset = storedOffset(record)
      held.deliver(offset, i === records.length - 1 ? source.next : offset + 1)
      yield record
    }
  }

  /**
   * Calls `handler` for each record until the consumer is closed. Records with the same key are processed in order, and
   * different keys in parallel up to `concurrency`.
   * @throws the handler's error if retries are exhausted and there is no `deadLetter`; that record is not committed
   */
  async run(handler: Handler<V, K>, options: RunOptions = {}): Promise<void> {
    checkRun(runOptions, handler, options, runRetryOptions)
    const { deadLetter } = options
    const onFailure = this.#deadLetterPolicy.forHandler(
      typeof deadLetter === 'function'
        ? this.#writes.wrap(rejectTopicName(deadLetter))
        : deadLetter,
      [...this.#typed.keys()],
    )
    const traced = this.#connection.tracing?.wrapHandler(this.groupId, handler) ?? handler
    const runner = new Runner<V, K>(traced, options, {
      onFailure,
      writes: this.#writes,
      reporter: this.#reporter,
      changed: this.#changed,
      ready: this.#ready,
      take: held => this.#takeWhole(held),
      inputError: () => this.#failure,
      onStarved: () => this.#set.suspendBlocked(),
      onYield: () => this.#onYield(),
      maxBytes: this.#settings.maxBytes,
      clock: this.#connection.clock,
      signal: this.#stop.signal,
    })
    this.#claim()
    this.#deadLetterPolicy.onFailure = onFailure
    // If `join` was called earlier, partitions of the dead-letter topic may already be assigned.
    for (const held of this.#held.byKey.values())
      if (this.#deadLetterPolicy.isDeadLetterTopic(held.topic)) held.stop()
    this.#runner = runner
    this.#set.onBacklog = separateSlowMembers(this.#connection.clock, () => runner.isFast)
    const running = runner.run()
    // One failure ends the run, but other handlers may still be running.
    this.#drained = running.catch(() => runner.drained())
    try {
      await running
    } finally {
      await this.close()
    }
  }

  /**
   * Commits offsets:
   * - without an argument, of everything processed so far
   * - given a record or batch, up to and including it
   * - given `{ topic, partition, offset }` or an array of them, exactly those offsets
   * @throws STALE_GENERATION or UNKNOWN_MEMBER, in which case nothing was committed; INVALID_REQUEST
   */
  async commit(
    target?:
      | WithTypedTopic<OffsetToCommit, 'topic'>
      | GroupBatch<unknown, unknown>
      | readonly WithTypedTopic<OffsetToCommit, 'topic'>[],
  ): Promise<void> {
    if (target === undefined) return this.#committer.commitProcessed(this.#commits.uncommitted())
    const offsets = (Array.isArray(target) ? target : [target]) as readonly OffsetToCommit[]
    const commits = offsets.flatMap((each): readonly OffsetCommit[] => {
      const { topic, partition, offset, metadata } = checkedOffset(
        unwrapTopicField<OffsetToCommit, 'topic'>(each, 'topic'),
      )
      const origin = originOf(each)
      if (origin !== undefined) {
        origin.check()
        return this.#commits.withReplays(origin.commit)
      }
      const { generation } = this.#held.find(topic, partition)
      const commit = { topic, partition, generation, offset, ...withoutUndefined({ metadata }) }
      return this.#commits.withReplays(commit, true)
    })
    this.#writes.onCommitRequest(commits)
    if (commits.length > 0) await this.#committer.commit(commits)
  }

  /**
   * Pauses delivery from a topic or one of its partitions until {@link resume} is called. The partitions stay assigned,
   * running handlers finish, retries wait, and a batch that {@link batches} has already yielded is not cut short. The
   * pause of a topic also applies to partitions that are assigned later.
   */
  pause(topic: TopicOrName, partition?: number): void {
    const matching = this.#held.matching(topic, partition)
    for (const held of matching) held.paused = true
    const name = unwrapTopic(topic)
    const isRead = this.#typed.has(name) || this.#settings.pattern !== undefined
    if (partition === undefined && isRead) this.#rebalancer.pausedTopics.add(name)
    else if (matching.length === 0 && this.#closing === undefined) {
      const what = partition === undefined ? name : `${name}[${partition}]`
      warnOnce(
        'pause',
        name,
        () => `pause has no effect, because this member is not assigned ${what}`,
      )
    }
  }

  /** Resumes delivery after {@link pause}, starting with the next undelivered record. */
  resume(topic: TopicOrName, partition?: number): void {
    this.#rebalancer.pausedTopics.delete(unwrapTopic(topic))
    for (const held of this.#held.matching(topic, partition)) {
      held.paused = false
      this.#ready.add(held)
      if (held.partner !== undefined) this.#ready.add(held.partner)
    }
    this.#changed.notify()
  }

  /**
   * Moves a partition's position to `offset`, or to the first record after it. Records that were already delivered can
   * still be committed with their own `commit`.
   * @throws STALE_GENERATION if the partition is not assigned to this member; INVALID_REQUEST
   */
  seek(topic: TopicOrName, partition: number, offset: number): void {
    nonNegativeInteger('offset', offset)
    const held = this.#held.find(topic, partition)
    held.seek(offset)
    // A commit that is in flight would otherwise prevent the commit of a lower offset.
    this.#joined().afterCommits(() => {
      held.committed = undefined
    })
    this.#begin(held)
  }

  /**
   * Used by {@link Client.transaction}. Calls `send` with the request fields that commit `offsets`, while no other
   * commit of this member is in flight. Each offset carries the generation in which its records were delivered, so the
   * commit is rejected if the partition was lost since then, even if it has been reassigned to this member.
   */
  async transact<R>(
    offsets: readonly OffsetCommit[],
    send: (commit: Readonly<Record<string, unknown>>) => Promise<R>,
  ): Promise<R> {
    const commits = offsets.flatMap(commit => this.#commits.withReplays(commit))
    this.#writes.onCommitRequest(commits)
    return this.#joined().withCommit(commits, send)
  }

  /**
   * Shuts the consumer down gracefully within `timeoutMs` (default 30000). It stops delivering records, waits for
   * in-flight work, commits what was processed (with `autoCommit`), leaves the group and ends iteration.
   *
   * Handlers and loop bodies may call this. To avoid deadlock, a call without `timeoutMs` waits at most one second if
   * it comes from a handler or while a loop body is running. The shutdown then completes in the background.
   *
   * Idempotent. A later call can shorten the timeout.
   */
  close(options: CloseOptions = {}): Promise<void> {
    this.#closeDeadline.shorten(options)
    const hasTimeout = options.timeoutMs !== undefined
    this.#closing ??= this.#close(hasTimeout)
    return hasTimeout ? this.#closing : this.#body.waitUnlessReentrant(this.#closing)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Resolves when a {@link close} has completed, including any part that continued in the background. */
  async whenClosed(): Promise<void> {
    await this.#closing
  }

  async #close(hasTimeout: boolean): Promise<void> {
    const deadline = this.#closeDeadline
    this.#cancelTick?.()
    this.#stop.abort()
    this.#changed.notify()
    for (const held of this.#held.byKey.values()) held.stop()
    // Let running handlers, the loop body and listeners finish.
    const work = [this.#drained, this.#body.ended(hasTimeout), this.#events.settled()]
    await deadline.wait(Promise.all(work), deadline.work)
    this.#events.close()
    const all = this.#held.all
    const reason = closedError('consumer')
    for (const held of all) held.abort.abort(reason)
    // Commit even if reading a partition failed. Partitions lost with the membership are no longer in the list.
    if (this.#settings.autoCommit) await this.#committer.commitAtClose(all, deadline)
    this.#reporter.close()
    await this.#member?.close(deadline)
    deadline.end()
    this.#body.end()
    this.#held.byKey.clear()
    this.#onClosed(this as unknown as Consumer<never, never>)
  }

  /** Pushes that arrive during a yield keep the queue from running empty, which must not shrink the window. */
  #onYield(): void {
    this.#set.window.size.emptied()
  }

  #claim(): void {
    if (this.#claimed) throw invalidRequest('a consumer can only be used once: create another one')
    this.#claimed = true
    this.#start()
    this.#deadLetterPolicy.open()
  }

  #start(): void {
    if (this.#closing !== undefined) throw closedError('consumer')
    if (this.#member !== undefined) return
    this.#member = new GroupMember(this.#connection, this.#settings, {
      onAssignment: assignment => {
        this.#rebalancer.assign(assignment)
        void this.#missingTopics.report(this.#held)
      },
      onLost: error => this.#rebalancer.lose(this.#held.all, error),
      beforeCommit: offsets => this.#writes.beforeCommit(offsets),
      excluded: () => this.#deadLetterPolicy.topics,
      onCrashes: warning => this.#reporter.warn('crashed', () => warning),
      onCommitted: offsets => this.#commits.onCommitted(offsets),
      onFailed: error => {
        // Abort the in-flight records, since none of them can be committed anymore.
        this.#rebalancer.lose(this.#held.all, error)
        this.#fail(error)
      },
    })
    this.#tick()
  }

  /** Starts reading, unless that has happened, a listener is running, or the partition has been stopped. */
  #begin(held: HeldPartition): void {
    // A close has stopped only the partitions that were assigned when it began.
    if (this.#closing !== undefined) held.stop()
    if (!held.isStarted && !held.isPreparing) this.#read(held, held.position)
  }

  #fail(error: Error): void {
    if (this.#closing === undefined) this.#failure ??= error ?? new Error(String(error))
    this.#changed.notify()
  }

  #read(held: HeldPartition, offset: number | undefined): void {
    const { autoOffsetReset, read } = this.#settings
    const { partition } = held
    const topic = replayedTopicName(held.topic)
    if (this.#deadLetterPolicy.isDeadLetterTopic(topic)) return
    if (offset === undefined && autoOffsetReset === 'error') {
      this.#fail(
        new LogloomError(
          'OFFSET_OUT_OF_RANGE',
          `group ${this.groupId} has no committed offset for ${topic}[${partition}], and autoOffsetReset is error`,
          { topic, partition },
          { hint: 'set autoOffsetReset to earliest or latest, or reset the group offsets' },
        ),
      )
      return
    }
    const from =
      offset ??
      (autoOffsetReset === 'earliest'
        ? 'beginning'
        : (this.#rebalancer.resumes.get(held.key) ?? 'end'))
    this.#rebalancer.resumes.delete(held.key)
    const onInvalid = this.#deadLetterPolicy.forReader(held.abort, () => reader.stored)
    const reader: PartitionReader = new PartitionReader(this.#connection, held, {
      from,
      set: this.#set,
      window: this.#window(this.#held.byKey.size),
      settings: { ...readSettings([topic], { onInvalid, ...read }), onGap: this.#reporter.onGap },
      decoder: decoderOf(this.#typed.get(topic) ?? topic, read),
      keepsBytes: () => this.#deadLetterPolicy.needsBytes,
      onStart: start => {
        held.onStart(start)
        held.lastDeliveryMs = this.#connection.clock.nowMs()
        this.#commits.onStart(held, start, offset === undefined)
      },
      onReadable: () => {
        this.#ready.add(held)
        this.#changed.notify()
      },
      onError: error => void this.#onReadError(held, error as Error),
    })
    held.read(reader)
  }

  /** `run` decodes ahead, so a bad record ends it only once the partition's earlier records have been processed. */
  async #onReadError(held: HeldPartition, error: Error): Promise<void> {
    // The topic was deleted or replaced, which also ends the assignment. After a reconnect, that news can come later.
    if (hasCode(error, ['UNKNOWN_TOPIC', 'UNKNOWN_PARTITION'])) return
    const isRecordError = error instanceof LogloomError && error.details['offset'] !== undefined
    if (isRecordError && this.#runner !== undefined) {
      const { seekEpoch } = held
      // The batch that is being taken is not in flight yet.
      await Promise.resolve()
      await held.idle()
      if (held.stateOf(seekEpoch) === 'over') return
    }
    if (this.#failure === undefined && this.#closing === undefined)
      this.#fail(this.#reporter.onReadError(held, error))
  }

  /** A partition's share of the bytes that are queued and in flight. */
  #window(partitions: number): WindowBounds {
    const bytes = Math.floor(this.#settings.maxBytes / Math.max(1, partitions))
    return windowShare(bytes, bytes)
  }

  /** The next batch, or undefined once the consumer is closed. */
  async #take(): Promise<TakenBatch | undefined> {
    while (this.#closing === undefined) {
      const taken = this.#poll()
      if (taken !== undefined) return taken
      if (this.#closing === undefined) await this.#changed.wait()
    }
    return undefined
  }

  /** The next batch that is available now, round-robin across partitions. @throws the consumer's failure */
  #poll(): TakenBatch | undefined {
    for (const held of this.#ready) {
      if (this.#closing !== undefined || this.#failure !== undefined) break
      this.#ready.delete(held)
      if (held.paused || held.revoking) continue
      const source = held.take(this.#connection.clock.nowMs())
      if (held.hasBuffered) this.#ready.add(held)
      if (source !== undefined) return this.#open(held, source)
    }
    if (this.#closing === undefined && this.#failure !== undefined) throw this.#failure
    this.#set.suspendBlocked()
    return undefined
  }

  #open(held: HeldPartition, source: AnyBatch): TakenBatch {
    const { seekEpoch } = held
    const { signal } = held.abort
    const memberId = this.#member?.id
    this.#writes.onBatch(held, source.next, this.#runner !== undefined)
    const context: BatchContext = {
      stored: source.stored,
      originAt: (next, isBatch) => this.#originAt(held, memberId, next, isBatch),
      commitAt: (next, isBatch) => this.#commitAt(this.#originAt(held, memberId, next, isBatch)),
    }
    const records = source.records.map(record => new ConsumerRecord(record, signal, context))
    if (held.isReplay)
      for (const record of records) held.replayCommits?.onTaken(record.offset, storedOffset(record))
    else if (this.#events.has('lag')) this.#events.lag(held, source.end - source.next)
    return { held, context, seekEpoch, records, source }
  }

  #originAt(
    held: HeldPartition,
    memberId: string | undefined,
    next: number,
    isBatch: boolean,
  ): Origin {
    const { topic, partition, generation } = held
    const offset = next - 1
    const check = (): void => {
      if (isBatch || !this.#runner?.isByKey || held.isFirst(offset)) return
      throw new LogloomError(
        'INVALID_REQUEST',
        `${topic}[${partition}]: ${offset} cannot be committed while earlier records are in flight`,
        { topic, partition, offset },
        { hint: "run with order: 'partition', with concurrency 1, or leave commits to autoCommit" },
      )
    }
    return {
      consumer: this,
      commit: { topic, partition, generation, offset: next, memberId },
      check,
    }
  }

  async #commitAt({ check, commit }: Origin): Promise<void> {
    check()
    const commits = this.#commits.withReplays(commit)
    this.#writes.onCommitRequest(commits)
    await this.#committer.commit(commits)
  }

  #joined(): GroupMember {
    if (this.#member === undefined) throw closedError('consumer')
    return this.#member
  }

  /** Periodically auto-commits and checks for hung handlers and for paused and stalled partitions. */
  #tick(): void {
    const { clock } = this.#connection
    const { autoCommitIntervalMs, stalledAfterMs } = this.#settings
    this.#cancelTick = clock.schedule(Math.min(autoCommitIntervalMs, stalledAfterMs), () => {
      if (this.#closing !== undefined) return
      this.#commits.onTick()
      const inBody = this.#inBody === undefined ? [] : [this.#inBody]
      this.#reporter.check(this.#runner?.running ?? inBody, this.#held.byKey.values())
      // The check costs requests, and its only result is an event.
      if (this.#events.has('stalled')) void this.#stallCheck.run(this.#held.assigned)
      this.#tick()
    })
  }
}

function recordsOf<V, K>(item: GroupRecord<V, K> | GroupBatch<V, K>): readonly GroupRecord<V, K>[] {
  return 'records' in item ? item.records : [item]
}
