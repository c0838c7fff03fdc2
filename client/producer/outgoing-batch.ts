// One partition's batch through its lifecycle: filled, closed, compressed, stamped, sent and possibly resent.
//
// Once it is closed, its records never change. Only the producer fields are rewritten if the lane assigns a new
// sequence number.

import type { BatchProducer } from '../../wire/batches/batch.ts'
import { hasCode } from '../../wire/errors.ts'
import {
  type BatchBuilder,
  type BatchRecord,
  type Codec,
  compressBatch,
  decodeBatch,
  type Frame,
  LogloomError,
  type RecordInput,
  stampProducer,
} from '../../wire/index.ts'
import type { Offset, TopicPartition } from '../base/positions.ts'
import { type Ack, ackOf, type BatchSlot, Outcome } from '../base/records.ts'
import type { Link } from '../connection/link.ts'
import type { LaneItem, Stamp } from './lane.ts'
import type { ProduceSender } from './produce-sender.ts'

/** A batch's destination and request settings. */
export interface BatchRoute extends TopicPartition {
  readonly acks: number
  readonly sender: Pick<ProduceSender, 'send'>
}

/** Preconditions and deadline of a batch. */
export interface BatchConditions {
  /** The batch takes effect only if this is the partition's next offset. */
  readonly expectOffset?: number | undefined
  /**
   * The partition count that the partitioner used. If it has changed, the broker rejects the batch and its records are
   * repartitioned. Undefined if the caller chose the partition.
   */
  readonly partitions?: number | undefined
  readonly deadlineMs?: number | undefined
}

/** A batch's owner. */
export interface BatchListener {
  settled(batch: OutgoingBatch): void
  recalled(batch: OutgoingBatch, error: LogloomError): void
  tooLarge(batch: OutgoingBatch, error: LogloomError): void
  /** Recycles the buffer of a finished batch. */
  recycle(bytes: Uint8Array): void
}

export class OutgoingBatch implements LaneItem {
  readonly outcome = new Outcome()
  readonly route: BatchRoute
  readonly deadlineMs: number
  readonly conditions: BatchConditions
  /** Its creation order within the partition. */
  order = 0
  /** Its position in the producer's `BatchSet`. */
  index = 0
  /** Bytes counted against `maxInflightBytes`. */
  countedBytes = 0
  /** True while it accepts records. */
  open = false
  /** On STALE_PARTITIONS, returns the batch to its owner. Absent with `expectOffset`, which is per partition. */
  readonly recall: ((error: LogloomError) => void) | undefined
  /** Set until the bytes are needed. They are built with their first stamp, so that the CRC is computed only once. */
  #builder: BatchBuilder | undefined
  #bytes: Uint8Array | undefined
  #count = 0
  #preparing = false
  #stamped: Stamp | undefined
  #attempts = 0
  /** True once the records have been decoded. They are views of the buffer, so it must not be reused. */
  #isDecoded = false
  #hasKeys = false
  /** True if the buffer was allocated by this producer. */
  #ownsBuffer = false
  readonly #isSplittable: boolean
  readonly #on: BatchListener

  constructor(
    route: BatchRoute,
    deadlineMs: number,
    on: BatchListener,
    content: { builder: BatchBuilder } | { bytes: Uint8Array; count: number },
    conditions: BatchConditions = {},
  ) {
    this.route = route
    this.deadlineMs = deadlineMs
    this.conditions = conditions
    if (conditions.expectOffset === undefined) this.recall = error => on.recalled(this, error)
    this.#on = on
    this.#isSplittable = 'builder' in content
    if ('builder' in content) {
      this.#builder = content.builder
      this.open = true
    } else {
      this.#bytes = content.bytes
      this.#count = content.count
      this.countedBytes = content.bytes.byteLength
    }
  }

  get count(): number {
    return this.#count
  }

  get ready(): boolean {
    return !this.open && !this.#preparing
  }

  /** Bytes written so far, header included. */
  get builtBytes(): number {
    return this.#builder?.bytes ?? this.#bytes?.byteLength ?? 0
  }

  /** Adds a record, or returns false if the batch is full. @throws MESSAGE_TOO_LARGE if it can never fit */
  tryAppend(record: RecordInput): boolean {
    if (!this.open || !this.#builder?.tryAppend(record)) return false
    this.#count++
    if ((record.key ?? null) !== null) this.#hasKeys = true
    return true
  }

  /** Stops accepting records. With compression, `onReady` is called when it has finished. */
  close(codec: Codec, onReady: () => void): void {
    if (!this.open) return
    this.open = false
    this.#ownsBuffer = codec === 'none'
    if (codec === 'none') return
    const bytes = this.#build()
    this.#preparing = true
    compressBatch(bytes, codec).then(
      compressed => {
        this.#bytes = compressed
        if (compressed !== bytes && !this.#isDecoded) this.#on.recycle(bytes)
        this.#preparing = false
        onReady()
      },
      () => {
        // Fall back to sending it uncompressed. Unsupported codecs were rejected when the producer was created.
        this.#preparing = false
        onReady()
      },
    )
  }

  #build(stamp?: Stamp): Uint8Array {
    if (this.#builder) {
      this.#bytes = this.#builder.build(stamp && producerOf(stamp))
      this.#builder = undefined
      this.#stamped = stamp
    }
    return this.#bytes as Uint8Array
  }

  /** Called on a rejection. Returns true if the batch was too large and will be split. */
  split(error: LogloomError): boolean {
    if (!this.#isSplittable || error.code !== 'MESSAGE_TOO_LARGE' || this.#count < 2) return false
    this.#preparing = true
    this.#on.tooLarge(this, error)
    return true
  }

  transmit(link: Link, stamp: Stamp | undefined): Promise<Frame> {
    const { topic, partition, acks, sender } = this.route
    let batch = this.#build(stamp)
    if (stamp && !isSameStamp(stamp, this.#stamped)) {
      // An earlier attempt may still be in a socket's send buffer, so stamp a copy.
      if (this.#attempts > 0) this.#bytes = batch = new Uint8Array(batch)
      stampProducer(batch, producerOf(stamp))
      this.#stamped = stamp
    }
    // With `acks: 0` a rejection would go unnoticed, and keyless records need no ordering.
    const partitions = this.#hasKeys && acks !== 0 ? this.conditions.partitions : undefined
    const { expectOffset } = this.conditions
    this.#attempts++
    const sent = sender.send(link, { topic, partition, batch, partitions, expectOffset })
    const isUnchecked = partitions === undefined && this.conditions.partitions !== undefined
    return isUnchecked && partition > 0 && this.recall ? sent.catch(rethrowAsStale) : sent
  }

  /** The records of a closed batch. */
  async records(): Promise<readonly BatchRecord[]> {
    this.#isDecoded = true
    return decodeBatch(this.#build())
  }

  /** Call this when the records have been moved to other batches. */
  move(slots: readonly BatchSlot[]): void {
    this.outcome.move(slots)
    this.#release()
  }

  succeed({ offset, lsn, timestamp, sealedAndRetried }: Frame): void {
    const position = { lsn: numberOf(lsn), timestamp: numberOf(timestamp), sealedAndRetried }
    this.outcome.succeed(ackOf(this.route, numberOf(offset) as Offset, position as Ack))
    // Recycle the buffer only after a single attempt. Other attempts may still be in a socket's send buffer.
    if (this.#ownsBuffer && this.#attempts === 1 && this.#bytes !== undefined)
      this.#on.recycle(this.#bytes)
    this.#release()
  }

  fail(error: LogloomError): void {
    this.outcome.fail(error)
    this.#release()
  }

  #release(): void {
    this.#bytes = undefined
    this.#builder = undefined
    this.open = false
    this.#on.settled(this)
  }
}

/** The partitioner chose a partition that no longer exists, because the topic was recreated with fewer. */
function rethrowAsStale(error: unknown): never {
  if (!hasCode(error, ['UNKNOWN_PARTITION'])) throw error
  const { message, details } = error
  if (typeof details['limit'] !== 'number') throw error
  const stale = { topic: details['topic'], partitions: details['limit'] }
  const hint = 'the topic was recreated with fewer partitions: send the records again'
  throw new LogloomError('STALE_PARTITIONS', message, stale, { cause: error, hint })
}

const numberOf = (value: unknown): number => (typeof value === 'number' ? value : -1)

function producerOf({ producerId, producerEpoch, sequence }: Stamp): BatchProducer {
  return { producerId, producerEpoch, baseSequence: sequence }
}

function isSameStamp(a: Stamp, b: Stamp | undefined): boolean {
  return (
    a.sequence === b?.sequence &&
    a.producerId === b.producerId &&
    a.producerEpoch === b.producerEpoch
  )
}
