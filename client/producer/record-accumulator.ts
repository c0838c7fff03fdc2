// Collects a producer's records in batches, by partition, and keeps them until they are acknowledged or time out.
//
// It loads partition counts, and repartitions the unsent records when a count changes. It knows nothing of the
// producer's API, of tracing or of atomic batches. Modeled on Kafka's RecordAccumulator.

import { checkTopicName, LogloomError, type RecordInput } from '../../wire/index.ts'
import { asLogloomError, isTransient, notSentError } from '../base/failures.ts'
import { Outcome, PendingTicket } from '../base/records.ts'
import type { Connection } from '../connection/connection.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import { BatchSet } from './batch-set.ts'
import { BufferPool } from './buffer-pool.ts'
import { Lane } from './lane.ts'
import { Linger } from './linger.ts'
import type { BatchConditions, OutgoingBatch } from './outgoing-batch.ts'
import { PartitionLane, type PartitionLaneOwner } from './partition-lane.ts'
import { ProduceSender } from './produce-sender.ts'
import { ProducerIdSource } from './producer-id.ts'
import { type ProducerSettings, type RejectedBatch, type SendOptions } from './producer-options.ts'
import { copyInput } from './record-input.ts'
import { decodeRecalled, recallStaleBatches, repartition } from './repartition.ts'
import { RouteCache, type RouteCacheOwner } from './route-cache.ts'
import { SendWindow } from './send-window.ts'
import { TopicRoute } from './topic-route.ts'

export interface AccumulatorOptions {
  readonly connection: Connection
  readonly metadata: MetadataCache
  readonly settings: ProducerSettings
  readonly ids: ProducerIdSource | undefined
  readonly window: SendWindow
  readonly isTransactional: boolean
  /** True if the linger follows the load. */
  readonly isAdaptive: boolean
  /** It must not throw. */
  readonly onRejected: (error: LogloomError, batch: RejectedBatch) => void
  /** Called when the last batch has settled. */
  readonly onIdle: () => void
}

export class RecordAccumulator {
  readonly routes: RouteCache
  readonly linger: Linger
  readonly #connection: Connection
  readonly #metadata: MetadataCache
  readonly #settings: ProducerSettings
  readonly #ids: ProducerIdSource | undefined
  readonly #window: SendWindow
  readonly #onRejected: AccumulatorOptions['onRejected']
  readonly #onIdle: () => void
  readonly #sender: ProduceSender
  readonly #unsettled = new BatchSet()
  readonly #owner: PartitionLaneOwner
  /** True between {@link resume} and {@link suspend}. */
  #retainsMetadata = false
  #cancelSweep: (() => void) | undefined
  #isClosed = false

  constructor(options: AccumulatorOptions) {
    const { connection, metadata, settings } = options
    const { clock, requestTimeoutMs } = connection
    this.#connection = connection
    this.#metadata = metadata
    this.#settings = settings
    this.#ids = options.ids
    this.#window = options.window
    this.#onRejected = options.onRejected
    this.#onIdle = options.onIdle
    this.routes = new RouteCache(clock, this.#routeOwner(options.isTransactional))
    this.#sender = new ProduceSender({
      acks: settings.acks,
      requestTimeoutMs,
      clock,
      autoCreate: metadata.usesAutoCreation,
      hasAck: topic => this.routes.get(topic)?.hasAck === true,
      onCompleted: latencyMs => this.linger.onCompleted(latencyMs),
    })
    const load = {
      inFlight: () => this.#sender.inFlight,
      prefersLargeBatches: () => settings.codec !== 'none' || connection.wasThrottled,
    }
    this.linger = new Linger(settings.lingerMs, clock, options.isAdaptive ? load : undefined)
    this.#owner = this.#laneOwner()
  }

  get isIdle(): boolean {
    if (this.#unsettled.items.length > 0) return false
    for (const route of this.routes.values()) if (!route.isIdle) return false
    return true
  }

  /** Adds a record for which there is space. `overhead` is counted in addition to its size. */
  add(
    topic: string,
    input: RecordInput,
    o: SendOptions,
    ticket: PendingTicket,
    overhead: number,
  ): void {
    const route = this.routes.use(topic)
    const { partition } = o
    const expectOffset = o.expect?.offset
    const waits = route.pending.length > 0 || route.loading !== undefined
    if (!waits && partition !== undefined) {
      this.#bind(ticket, this.#append(route, partition, input, { expectOffset }), overhead)
      return
    }
    const partitions = waits ? undefined : this.#metadata.partitions(route.name)
    route.partitionCount ??= partitions
    // After partitions are added, records partitioned with the old count must go first.
    if (partitions !== undefined && route.partitionCount === partitions) {
      this.#bind(
        ticket,
        this.#assignPartition(route, input, { expectOffset, partitions }),
        overhead,
      )
      return
    }
    const bytes = (input.key?.length ?? 0) + (input.value?.length ?? 0) + Math.max(64, overhead)
    const deadlineMs = this.#owner.deadlineMs()
    this.#window.reserve(bytes)
    const record = copyInput(input)
    route.pending.push({ record, partition, expectOffset, ticket, bytes, overhead, deadlineMs })
    route.loading ??= this.#load(route)
    this.#armSweep()
  }

  /** Adds an encoded batch of `count` records, and takes ownership of its bytes. */
  addEncoded(topic: string, partition: number, bytes: Uint8Array, count: number): Outcome {
    return this.#lane(this.routes.use(topic), partition).addEncoded(bytes, count).outcome
  }

  /** Rejects a record that is not in a batch. */
  reject(
    topic: string,
    ticket: PendingTicket,
    error: LogloomError,
    partition: number | undefined,
  ): void {
    const outcome = new Outcome()
    outcome.fail(error)
    ticket.bind(outcome, 0)
    this.#onRejected(error, { topic, partition: partition ?? -1, count: 1 })
  }

  /** Sends what has waited for a connection. */
  pump(): void {
    for (const lane of this.#lanes()) lane.lane.pump()
  }

  /** Keeps the metadata of its topics in the client's cache. */
  resume(): void {
    this.#retainsMetadata = true
    for (const { name } of this.routes.values()) this.#metadata.retain(name)
  }

  /** Releases that metadata and stops the timer, so that nothing in the client refers to it. */
  suspend(): void {
    this.#retainsMetadata = false
    this.#cancelSweep?.()
    this.#cancelSweep = undefined
    for (const { name } of this.routes.values()) this.#metadata.release(name)
  }

  /** Forgets the sequence numbers, for a new producer ID. It must be idle. */
  resetLanes(): void {
    for (const route of this.routes.values()) route.lanes.length = 0
  }

  /** Rejects all unsettled records with `error`, also those that wait for buffer space. */
  close(error: LogloomError): void {
    this.#isClosed = true
    for (const lane of this.#lanes()) lane.closeOpen()
    this.linger.stop()
    this.routes.close()
    this.#window.close(error)
    for (const route of this.routes.values()) {
      this.#rejectPending(route, error)
      route.progress.notify()
    }
    for (const lane of this.#lanes()) lane.lane.close(error)
  }

  /** Resolves when the records that it has now have settled. Suspend the linger first. */
  async flush(): Promise<void> {
    await Promise.all([...this.routes.values()].map(route => route.drained()))
    await this.#outcomes()
  }

  /** Sends lingering batches if nothing in flight would otherwise free buffer space. */
  releaseIfStalled(): void {
    for (const batch of this.#unsettled.items) if (!batch.open) return
    this.linger.releaseAll()
  }

  /** Resolves when all current batches have settled. */
  async #outcomes(): Promise<void> {
    let open = this.#unsettled.items.length
    if (open === 0) return
    await new Promise<void>(resolve => {
      for (const batch of this.#unsettled.items) {
        batch.outcome.whenSettled(() => {
          if (--open === 0) resolve()
        })
      }
    })
  }

  /** Binds a ticket to its record, which is the last one in `batch`. */
  #bind(ticket: PendingTicket, batch: OutgoingBatch, overhead: number): void {
    ticket.bind(batch.outcome, batch.count - 1)
    batch.countedBytes += overhead
    this.#window.reserve(overhead)
  }

  /** Loads the partition count, repartitions records that used another count, then batches the pending records. */
  async #load(route: TopicRoute): Promise<void> {
    try {
      const { name, lanes } = route
      const partitions = await this.#awaitStaleBatches(route)
      if (partitions === undefined) return
      const recalled = await decodeRecalled(lanes)
      if (this.#isClosed) return
      route.loading = undefined
      route.partitionCount = partitions
      repartition(
        lanes,
        recalled,
        (record, deadlineMs) => this.#assignPartition(route, record, { partitions, deadlineMs }),
        ({ route: { partition } }, cause) => {
          const error = asLogloomError(cause)
          this.#onRejected(error, { topic: name, partition, count: 1 })
          return error
        },
      )
      this.#assignPending(route, partitions)
    } catch (cause) {
      route.loading = undefined
      const error = asLogloomError(cause)
      // The lookup timed out, but later records may have time left.
      if (isTransient(error) && !this.#isClosed) {
        this.#expirePending(route, this.#connection.clock.nowMs(), error)
        if (route.hasWaiting) route.loading = this.#load(route)
      } else this.#rejectPending(route, error)
    }
  }

  /** Resolves with the partition count once no batch that used another count is in flight. Undefined after close. */
  async #awaitStaleBatches(route: TopicRoute): Promise<number | undefined> {
    const { deliveryTimeoutMs: timeoutMs } = this.#settings
    for (;;) {
      const partitions = await this.#metadata.loadOrCreate(route.name, { timeoutMs })
      if (this.#isClosed) return undefined
      if (!recallStaleBatches(route.lanes, partitions)) return partitions
      await route.progress.wait()
    }
  }

  #assignPending(route: TopicRoute, partitions: number): void {
    const pending = route.pending
    route.pending = []
    let held = 0
    for (const { record, partition, expectOffset, ticket, bytes, overhead } of pending) {
      try {
        const batch =
          partition === undefined
            ? this.#assignPartition(route, record, { expectOffset, partitions })
            : this.#append(route, partition, record, { expectOffset })
        this.#bind(ticket, batch, overhead)
      } catch (error) {
        this.reject(route.name, ticket, asLogloomError(error), partition)
      }
      held += bytes
    }
    route.dequeued(pending)
    // Release last, so that records waiting for buffer space are ordered after the pending ones.
    this.#window.release(held)
  }

  /** Appends a record to the partition chosen by the partitioner, and returns its batch. */
  #assignPartition(
    route: TopicRoute,
    record: RecordInput,
    conditions: BatchConditions & { readonly partitions: number },
  ): OutgoingBatch {
    return this.#append(route, route.choose(record, conditions.partitions), record, conditions)
  }

  #append(
    route: TopicRoute,
    partition: number,
    record: RecordInput,
    conditions: BatchConditions,
  ): OutgoingBatch {
    const lane = this.#lane(route, partition)
    return conditions.expectOffset === undefined
      ? lane.add(record, conditions)
      : lane.addAlone(record, conditions)
  }

  #rejectPending(route: TopicRoute, error: LogloomError): void {
    for (const lane of route.lanes)
      for (const batch of lane?.recalled.splice(0) ?? []) batch.fail(error)
    const pending = route.pending
    route.pending = []
    for (const { ticket, bytes, partition } of pending) {
      this.reject(route.name, ticket, error, partition)
      this.#window.release(bytes)
    }
    route.dequeued(pending)
  }

  #routeOwner(isTransactional: boolean): RouteCacheOwner {
    return {
      create: name => {
        checkTopicName(name)
        if (this.#retainsMetadata) this.#metadata.retain(name)
        return new TopicRoute(name, this.#settings.partitioner, this.#connection.clock.random())
      },
      // With a transactional ID, a new producer ID would fence this producer's other lanes, or its successor.
      canEvict: route => !isTransactional || route.lanes.length === 0,
      onEvicted: route => {
        // A new lane starts at sequence 0. With the old ID, the broker would take its first batch for a duplicate.
        if (route.lanes.length > 0) this.#ids?.rotate()
        if (this.#retainsMetadata) this.#metadata.release(route.name)
      },
    }
  }

  #lane(route: TopicRoute, partition: number): PartitionLane {
    let lane = route.lanes[partition]
    if (!lane) {
      if (!Number.isSafeInteger(partition) || partition < 0) {
        const message = `partition ${String(partition)} of ${route.name}: partitions are numbered from 0`
        throw new LogloomError('UNKNOWN_PARTITION', message)
      }
      const { acks } = this.#settings
      const key = { topic: route.name, partition, acks, sender: this.#sender }
      const sequenced = new Lane(this.#connection, this.#ids, `${route.name}-${partition}`)
      lane = new PartitionLane(key, sequenced, this.#owner)
      route.lanes[partition] = lane
    }
    return lane
  }

  *#lanes(): Generator<PartitionLane> {
    for (const route of this.routes.values()) {
      for (const lane of route.lanes) if (lane) yield lane
    }
  }

  #laneOwner(): PartitionLaneOwner {
    const { acks, batchSize, codec, deliveryTimeoutMs, maxRequestSize } = this.#settings
    const { clock } = this.#connection
    return {
      batchSize,
      codec,
      buffers: new BufferPool(),
      // Without acks, the broker's rejection would go unnoticed.
      batchBytesMax: topic =>
        Math.min(
          maxRequestSize,
          acks === 0
            ? Math.max(this.#metadata.batchBytesMax(topic), this.#metadata.defaultBatchBytesMax)
            : this.#metadata.anyBatchBytesMax,
        ),
      topicBytesMax: topic => this.#metadata.batchBytesMax(topic),
      deadlineMs: () => clock.nowMs() + deliveryTimeoutMs,
      wallMs: () => clock.wallMs(),
      opened: (lane, batch) => {
        this.#unsettled.add(batch)
        if (lane.open === batch) this.linger.add(lane, batch)
        this.#armSweep()
      },
      closed: lane => {
        const { topic, partition } = lane.route
        const partitions = this.#metadata.partitions(topic)
        if (partitions !== undefined) this.routes.get(topic)?.advanceSticky(partition, partitions)
      },
      reserve: bytes => this.#window.reserve(bytes),
      settled: batch => {
        this.#unsettled.delete(batch)
        const { error } = batch.outcome
        if (error) {
          const { topic, partition } = batch.route
          this.#metadata.updateFromError(topic, error)
          this.#onRejected(error, { topic, partition, count: batch.count })
        }
        const route = this.routes.get(batch.route.topic)
        if (route && batch.outcome.first) route.hasAck = true
        this.#window.release(batch.countedBytes)
        route?.progress.notify()
        if (this.#unsettled.items.length === 0) this.#onIdle()
      },
      tooLarge: ({ route: { topic } }, error) => this.#metadata.updateFromError(topic, error),
      recalled: ({ route: { topic } }, error) => {
        this.#metadata.updateFromError(topic, error)
        const route = this.routes.use(topic)
        const partitions = this.#metadata.partitions(topic)
        // Recall immediately, so that later records cannot overtake these.
        if (partitions !== undefined) recallStaleBatches(route.lanes, partitions)
        route.loading ??= this.#load(route)
        route.progress.notify()
        this.#armSweep()
      },
    }
  }

  /** One timer enforces all delivery timeouts. It runs only while records are outstanding. */
  #armSweep(): void {
    if (this.#cancelSweep || this.#isClosed) return
    const { clock } = this.#connection
    const periodMs = Math.min(1000, Math.max(5, this.#settings.deliveryTimeoutMs / 20))
    this.#cancelSweep = clock.schedule(periodMs, () => {
      this.#cancelSweep = undefined
      const nowMs = clock.nowMs()
      for (const lane of this.#lanes()) {
        // Records share their batch's deadline, so close the batch after a tenth of the timeout.
        const leftMs = (lane.open?.deadlineMs ?? Number.POSITIVE_INFINITY) - nowMs
        if (lane.isOverdue && leftMs < 0.9 * this.#settings.deliveryTimeoutMs) lane.closeOpen()
        if (!lane.lane.idle) lane.lane.expire(nowMs)
        lane.recalled = lane.recalled.filter(batch => !this.#failIfExpired(batch, nowMs))
      }
      let waiting = this.#unsettled.items.length
      for (const route of this.routes.values()) {
        this.#expirePending(route, nowMs)
        waiting += route.pending.length
      }
      if (waiting > 0) this.#armSweep()
      else this.#onIdle()
    })
  }

  /** Fails a recalled batch if its deadline has passed. */
  #failIfExpired(batch: OutgoingBatch, nowMs: number): boolean {
    const { deadlineMs, route } = batch
    if (deadlineMs > nowMs) return false
    const message = `${route.topic}: not written before the delivery timeout, because partitions were added`
    const { lastError, link } = this.#connection
    batch.fail(notSentError(message, lastError, link !== undefined))
    return true
  }

  /** `cause` is the error from the partition lookup, if any. */
  #expirePending(route: TopicRoute, nowMs: number, cause?: LogloomError): void {
    const due = route.pending.findIndex(({ deadlineMs }) => deadlineMs > nowMs)
    const expired = route.pending.splice(0, due < 0 ? route.pending.length : due)
    for (const { ticket, bytes, partition } of expired) {
      const message = `timed out while looking up the partitions of ${route.name}`
      const { lastError, link } = this.#connection
      const error = cause ?? notSentError(message, lastError, link !== undefined)
      this.reject(route.name, ticket, error, partition)
      this.#window.release(bytes)
    }
    route.dequeued(expired)
  }
}
