// One partition's batch through its lifecycle: filled, closed, compressed, stamped, sent and possibly resent.
//
// Once it is closed, its records never change. Only the producer fields are rewritten if the lane assigns a new
// sequence number.

import {
  type BatchBuilder,
  type BatchRecord,
  type Codec,
  compressBatch,
  decodeBatch,
  type Frame,
  type LogloomError,
  type RecordInput,
  stampProducer,
} from '../../wire/index.ts'
import type { Lsn, Offset, TopicPartition } from '../base/positions.ts'
import { type BatchSlot, Outcome, sealedAndRetriedOf } from '../base/records.ts'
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

export class OutgoingBatch implements LaneItem {
  readonly outcome = new Outcome()
  readonly route: BatchRoute
  readonly deadlineMs: number
  readonly conditions: BatchConditions
  /** Its creation order within the partition. */
  order = 0
  /** On STALE_PARTITIONS, returns the batch to its owner. Absent with `expectOffset`, which is per partition. */
  readonly recall?: (error: LogloomError) => void
  /** Called on a rejection. Returns true if the batch was too large and will be split. */
  readonly split?: (error: LogloomError) => boolean
  /** Bytes counted against `maxInflightBytes`. */
  countedBytes = 0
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
  readonly #recycle: (bytes: Uint8Array) => void
  readonly #onSettled: (batch: OutgoingBatch) => void

  constructor(
    route: BatchRoute,
    deadlineMs: number,
    on: {
      readonly settled: (batch: OutgoingBatch) => void
      readonly recalled: (batch: OutgoingBatch, error: LogloomError) => void
      readonly tooLarge: (batch: OutgoingBatch, error: LogloomError) => void
      /** Recycles the buffer of a finished batch. */
      readonly recycle: (bytes: Uint8Array) => void
    },
    content: { builder: BatchBuilder } | { bytes: Uint8Array; count: number },
    conditions: BatchConditions = {},
  ) {
    this.route = route
    this.deadlineMs = deadlineMs
    this.conditions = conditions
    if (conditions.expectOffset === undefined) this.recall = error => on.recalled(this, error)
    this.#onSettled = on.settled
    this.#recycle = on.recycle
    if ('builder' in content) {
      this.#builder = content.builder
      this.split = error => {
        if (error.code !== 'MESSAGE_TOO_LARGE' || this.#count < 2) return false
        this.#preparing = true
        on.tooLarge(this, error)
        return true
      }
    } else {
      this.#bytes = content.bytes
      this.#count = content.count
      this.countedBytes = content.bytes.byteLength
    }
  }

  get count(): number {
    return this.#builder?.count ?? this.#count
  }

  /** True while it accepts records. */
  get open(): boolean {
    return this.#builder !== undefined
  }

  get ready(): boolean {
    return this.#bytes !== undefined && !this.#preparing
  }

  /** Bytes written so far, header included. */
  get builtBytes(): number {
    return this.#builder?.bytes ?? this.#bytes?.byteLength ?? 0
  }

  /** Adds a record, or returns false if the batch is full. @throws MESSAGE_TOO_LARGE if it can never fit */
  tryAppend(record: RecordInput): boolean {
    const isAppended = this.#builder?.tryAppend(record) ?? false
    if (isAppended && (record.key ?? null) !== null) this.#hasKeys = true
    return isAppended
  }

  /** Stops accepting records. With compression, `onReady` is called when it has finished. */
  close(codec: Codec, onReady: () => void): void {
    const builder = this.#builder
    if (!builder) return
    this.#count = builder.count
    const bytes = builder.build()
    this.#builder = undefined
    this.#bytes = bytes
    this.#ownsBuffer = codec === 'none'
    if (codec === 'none') return
    this.#preparing = true
    compressBatch(bytes, codec).then(
      compressed => {
        this.#bytes = compressed
        if (compressed !== bytes && !this.#isDecoded) this.#recycle(bytes)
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

  transmit(link: Link, stamp: Stamp | undefined): Promise<Frame> {
    const { topic, partition, acks, sender } = this.route
    let batch = this.#bytes as Uint8Array
    if (stamp && !isSameStamp(stamp, this.#stamped)) {
      // An earlier attempt may still be in a socket's send buffer, so stamp a copy.
      if (this.#attempts > 0) this.#bytes = batch = new Uint8Array(batch)
      const { producerId, producerEpoch, sequence } = stamp
      stampProducer(batch, { producerId, producerEpoch, baseSequence: sequence })
      this.#stamped = stamp
    }
    // With `acks: 0` a rejection would go unnoticed, and keyless records need no ordering.
    const partitions = this.#hasKeys && acks !== 0 ? this.conditions.partitions : undefined
    const { expectOffset } = this.conditions
    this.#attempts++
    return sender.send(link, { topic, partition, batch, partitions, expectOffset })
  }

  /** The records of a closed batch. */
  records(): Promise<readonly BatchRecord[]> {
    this.#isDecoded = true
    return decodeBatch(this.#bytes as Uint8Array)
  }

  /** Call this when the records have been moved to other batches. */
  move(slots: readonly BatchSlot[]): void {
    this.outcome.move(slots)
    this.#release()
  }

  succeed(response: Frame): void {
    const { topic, partition } = this.route
    const number = (key: string): number => {
      const value = response[key]
      return typeof value === 'number' ? value : -1
    }
    this.outcome.succeed({
      topic,
      partition,
      offset: number('offset') as Offset,
      lsn: number('lsn') as Lsn,
      timestamp: number('timestamp'),
      ...sealedAndRetriedOf(response),
    })
    // Recycle the buffer only after a single attempt. Other attempts may still be in a socket's send buffer.
    if (this.#ownsBuffer && this.#attempts === 1 && this.#bytes !== undefined)
      this.#recycle(this.#bytes)
    this.#release()
  }

  fail(error: LogloomError): void {
    this.outcome.fail(error)
    this.#release()
  }

  #release(): void {
    this.#bytes = undefined
    this.#builder = undefined
    this.#onSettled(this)
  }
}

function isSameStamp(a: Stamp, b: Stamp | undefined): boolean {
  return (
    a.sequence === b?.sequence &&
    a.producerId === b.producerId &&
    a.producerEpoch === b.producerEpoch
  )
}
