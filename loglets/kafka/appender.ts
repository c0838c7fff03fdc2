// Appends to one partition: group commit, pipelining, and retries across leader changes.
//
// The appender is an idempotent producer (KIP-98). Kafka stores a batch only after its predecessor, and returns the
// first offset for a duplicate, so a batch with an unknown outcome can be sent again.
//
// Kafka also stores records after a seal. A batch is therefore acked only once no seal is known to precede it. That is
// free if it starts at the known tail, as it does for a single writer; otherwise it takes a search for the seal.

import { initProducerId } from '../../wire/kafka/messages/transactions.ts'
import {
  type AppendOutcome,
  type Entry,
  LogletClosedError,
  LogletError,
  LogletLostError,
  LogletRefusedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  position,
} from '../contract.ts'
import type { PendingAppend } from '../pending-append.ts'
import type { TailWatch } from '../tail-watch.ts'
import { checked, hasErrorName } from './errors.ts'
import type { Partition, Produced } from './partition.ts'
import { type BatchId, encodeBatch } from './record-batch.ts'

interface Batch {
  readonly appends: readonly PendingAppend[]
  readonly records: readonly Uint8Array[]
  /** The known tail before the first attempt. */
  readonly offsetMin: number
  /** The attempt in flight. */
  response: Promise<Produced> | undefined
  /** The number of attempts that may have stored the batch. */
  uncertain: number
}

/** A read returns whole batches, so they are only as large as throughput requires. One entry may be larger. */
const batchBytesMax = 1 << 20
/** Kafka recognizes the last five batches of a producer. */
const inFlightMax = 4
/** A smaller batch waits while two are in flight, because Kafka handles them one after another. */
const smallInFlightMax = 2
const backlogBytesMax = 256 << 20
/** For this many batches after another writer's, each batch is followed by a search for the seal. */
const sharedBatches = 16

export class Appender {
  readonly channel = Symbol('produce')
  /** When the last batch was acked. */
  ackedAt = Number.NEGATIVE_INFINITY
  private readonly partition: Partition
  private readonly watch: TailWatch
  private readonly refreshTail: () => Promise<void>
  private readonly queue: PendingAppend[] = []
  private queuedBytes = 0
  private backlogBytes = 0
  private readonly batches: Batch[] = []
  private nextId: BatchId | undefined
  /** Kafka accepts any sequence from a producer that it does not know, so pipelining starts after an ack. */
  private isPipelining = false
  private lastEnd: number | undefined
  private sharedLeft = 0
  private running: Promise<void> | undefined
  private readonly stopping = new AbortController()

  /** `refreshTail` makes one attempt to merge the linearizable tail into `watch`. */
  constructor(partition: Partition, watch: TailWatch, refreshTail: () => Promise<void>) {
    this.partition = partition
    this.watch = watch
    this.refreshTail = refreshTail
  }

  /** True if another handle has appended recently. */
  get isShared(): boolean {
    return this.sharedLeft > 0
  }

  /** Resolves when all appends have settled; undefined if they have. */
  get drained(): Promise<void> | undefined {
    return this.running
  }

  append(entry: Entry, bytes: number): Promise<Position> {
    const { aborted, reason } = this.stopping.signal
    if (aborted) return Promise.reject(withOutcome(reason, 'refused'))
    if (this.backlogBytes + bytes > backlogBytesMax)
      return Promise.reject(
        new LogletRefusedError(
          'backlog',
          `${this.backlogBytes} bytes are waiting for ${this.partition.name}, the limit is ${backlogBytesMax}`,
        ),
      )
    this.backlogBytes += bytes
    this.queuedBytes += bytes
    return new Promise((resolve, reject) => {
      // Appends of the same tick share a batch.
      if (this.queue.push({ entry, bytes, resolve, reject }) === 1)
        queueMicrotask(() => this.send())
      this.running ??= this.run()
    })
  }

  /** Rejects all current and later appends. Only the first call counts. */
  stop(error: LogletError): void {
    this.stopping.abort(error)
    this.rejectAll(error)
  }

  private async run(): Promise<void> {
    await Promise.resolve()
    while (this.batches.length > 0 || this.queue.length > 0)
      try {
        await this.partition.retry(() => this.commitFirst(), this.stopping.signal)
      } catch (error) {
        this.rejectAll(error)
      }
    this.running = undefined
  }

  /** Makes one attempt to ack the oldest batch. */
  private async commitFirst(): Promise<void> {
    const { cluster } = this.partition.topic
    this.nextId ??= await this.newProducer()
    const wasPipelined = this.batches[0]?.response !== undefined
    this.send(true)
    const [batch] = this.batches
    if (batch?.response === undefined) return
    try {
      const produced = await batch.response
      await this.verify(batch, produced)
      if (this.batches[0] === batch) this.ack(batch, produced.offset)
    } catch (error) {
      this.isPipelining = false
      for (const each of this.batches) each.response = undefined
      // The batches behind it may still be on their way, and would delay its retry.
      if (this.batches.length > 1) cluster.disconnect(this.channel)
      // Its predecessors are all stored, so Kafka has lost the producer's state. `rejectAll` replaces the producer.
      if (
        !wasPipelined &&
        hasErrorName(error, 'OUT_OF_ORDER_SEQUENCE_NUMBER', 'UNKNOWN_PRODUCER_ID')
      )
        throw new LogletUnavailableError((error as Error).message, error)
      throw error
    }
  }

  /** Sends as many batches as the window allows. Only `commitFirst` may send one that has no acked predecessor. */
  private send(mustSendFirst = false): void {
    const window = this.isPipelining ? inFlightMax : Number(mustSendFirst)
    for (let i = 0; i < window; i++) {
      const isDue = i < smallInFlightMax ? this.queue.length > 0 : this.queuedBytes >= batchBytesMax
      const batch = this.batches[i] ?? (isDue ? this.nextBatch() : undefined)
      if (batch === undefined) return
      if (batch.response !== undefined) continue
      batch.uncertain++
      batch.response = this.partition.produce(this.channel, batch.records, this.isShared)
      batch.response.catch(error => {
        if (error instanceof LogletError && error.outcome === 'refused') batch.uncertain--
      })
    }
  }

  private nextBatch(): Batch {
    const { queue } = this
    const id = this.nextId as BatchId
    let [count, bytes] = [0, 0]
    for (const append of queue) {
      if (count > 0 && bytes + append.bytes > batchBytesMax) break
      count++
      bytes += append.bytes
    }
    const appends = queue.splice(0, count)
    this.queuedBytes -= bytes
    this.nextId = { ...id, sequence: (id.sequence + count) % 2 ** 31 }
    const entries = appends.map(({ entry }) => entry)
    const records = encodeBatch(entries, Math.floor(this.partition.topic.cluster.clock.wall()), id)
    const batch = {
      appends,
      records,
      offsetMin: this.watch.tail,
      response: undefined,
      uncertain: 0,
    }
    this.batches.push(batch)
    return batch
  }

  /** Returns if the batch may be acked. If a seal precedes it, `refreshTail` stops this appender. */
  private async verify({ offsetMin }: Batch, { offset, isBeforeSeal }: Produced): Promise<void> {
    if (offset < offsetMin) {
      const error = truncatedError(this.partition, offset, offsetMin)
      this.stop(error)
      throw error
    }
    if (offset <= this.watch.tail || isBeforeSeal) return
    await this.refreshTail()
    if (offset > this.watch.tail && !this.watch.sealed)
      throw truncatedError(this.partition, this.watch.tail, offset)
  }

  private ack({ appends, offsetMin }: Batch, offset: number): void {
    const followsOwnBatch = offset === (this.lastEnd ?? offsetMin)
    this.sharedLeft = followsOwnBatch ? Math.max(0, this.sharedLeft - 1) : sharedBatches
    this.lastEnd = offset + appends.length
    this.ackedAt = this.partition.topic.cluster.clock.now()
    this.isPipelining = true
    this.batches.shift()
    appends.forEach(({ bytes, resolve }, i) => {
      this.backlogBytes -= bytes
      resolve(position(offset + i))
    })
    this.watch.merge(this.lastEnd, false)
  }

  private async newProducer(): Promise<BatchId> {
    const request = { transactionalId: null, transactionTimeoutMs: 0 }
    const response = await this.partition.topic.cluster.sendToAny(initProducerId, request)
    const { producerId, producerEpoch } = checked(this.partition.name, response)
    return { producerId, producerEpoch, sequence: 0 }
  }

  private rejectAll(error: unknown): void {
    for (const { appends, uncertain } of this.batches.splice(0))
      for (const { reject } of appends)
        reject(withOutcome(error, uncertain === 0 ? 'refused' : 'unknown'))
    for (const { reject } of this.queue.splice(0)) reject(withOutcome(error, 'refused'))
    this.queuedBytes = 0
    this.backlogBytes = 0
    this.nextId = undefined
    this.isPipelining = false
  }
}

/** The error for a partition that ends below an offset that was committed. */
export function truncatedError({ name }: Partition, end: number, known: number): LogletLostError {
  return new LogletLostError(
    `${name} ends at offset ${end}, but had ${known} records: Kafka lost acknowledged writes, ` +
      'in an unclean leader election or a power failure',
    'unknown',
  )
}

function withOutcome(error: unknown, outcome: AppendOutcome): LogletError {
  const { message } = error as Error
  if (error instanceof LogletSealedError) return new LogletSealedError(message, outcome)
  if (error instanceof LogletClosedError) return new LogletClosedError(message, outcome)
  if (error instanceof LogletLostError) return new LogletLostError(message, outcome)
  if (outcome === 'refused' && hasErrorName(error, 'MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE'))
    return new LogletRefusedError('too-large', message, error)
  return new LogletUnavailableError(message, error, outcome)
}
