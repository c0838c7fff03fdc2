// A producer's state for one topic: its partition lanes, its partitioner, and the records waiting for the partition
// count.
//
// Records reach their partitions in the order in which they were added, including those added before the count was
// known. Partitioning matches Kafka's: murmur2 of the key, or sticky partitioning for keyless records (KIP-480).

import { invalidRequest } from '../../wire/errors.ts'
import { partitionForKey, type RecordInput } from '../../wire/index.ts'
import { pluralize } from '../../wire/text/plural.ts'
import { Notifier } from '../base/notifier.ts'
import type { PendingTicket } from '../base/records.ts'
import type { PartitionLane } from './partition-lane.ts'
import type { Partitioner } from './producer-options.ts'

/** A record waiting for its topic's partition count. */
export interface PendingRecord {
  readonly record: RecordInput
  readonly partition: number | undefined
  readonly expectOffset: number | undefined
  readonly ticket: PendingTicket
  readonly bytes: number
  /** Memory overhead of the sender's promise, which is still counted once the record is in a batch. */
  readonly overhead: number
  readonly deadlineMs: number
  /** Called when the record is no longer pending. */
  onDequeued?: () => void
}

const encoder = new TextEncoder()

export class TopicRoute {
  readonly name: string
  readonly lanes: (PartitionLane | undefined)[] = []
  pending: PendingRecord[] = []
  /** Set while the partition count is being loaded or records are being repartitioned. */
  loading: Promise<void> | undefined
  /** The partition count that the partitioner last used. */
  partitionCount: number | undefined
  /** True once a batch has been acknowledged. */
  hasAck = false
  /** The number of records in atomic batches that have not settled. */
  atomicRecords = 0
  /** Notified when a batch settles or is recalled, and on close. */
  readonly progress = new Notifier()
  readonly #partitioner: Partitioner | undefined
  #sticky: number

  /** `start` in `[0, 1)` determines the first partition for keyless records. */
  constructor(name: string, partitioner: Partitioner | undefined, start: number) {
    this.name = name
    this.#partitioner = partitioner
    this.#sticky = Math.floor(start * 2 ** 20)
  }

  /** True if records are waiting for the partition count or for repartitioning. */
  get hasWaiting(): boolean {
    return this.pending.length > 0 || this.lanes.some(lane => (lane?.recalled.length ?? 0) > 0)
  }

  /** True if every record for the topic has settled. */
  get isIdle(): boolean {
    if (this.loading !== undefined || this.atomicRecords > 0 || this.hasWaiting) return false
    return this.lanes.every(
      lane => lane === undefined || (lane.open === undefined && lane.lane.idle),
    )
  }

  /** Resolves once the currently pending records have been batched or rejected. */
  async drained(): Promise<void> {
    const last = this.pending.at(-1)
    if (last === undefined) return
    await new Promise<void>(resolve => {
      const { onDequeued } = last
      last.onDequeued = () => (onDequeued?.(), resolve())
    })
  }

  /** Call this when the records are no longer pending. */
  dequeued(records: readonly PendingRecord[]): void {
    for (const { onDequeued } of records) onDequeued?.()
  }

  /** Chooses a partition. @throws INVALID_REQUEST if the caller's partitioner returns an invalid one */
  choose(record: RecordInput, partitions: number): number {
    const key = record.key ?? null
    if (!this.#partitioner) {
      if (partitions === 1) return 0
      return key === null
        ? this.#sticky % partitions
        : partitionForKey(borrowBytes(key), partitions)
    }
    const chosen = this.#partitioner(this.name, key === null ? null : keyBytes(key), partitions)
    if (Number.isSafeInteger(chosen) && chosen >= 0 && chosen < partitions) return chosen
    const message = `partitioner returned ${String(chosen)}, but ${this.name} has ${pluralize(partitions, 'partition')}`
    throw invalidRequest(message)
  }

  /** Call this when a batch for `partition` closes. If it was the sticky partition, switches to the next one. */
  advanceSticky(partition: number, partitions: number): void {
    if (this.#sticky % partitions === partition) this.#sticky++
  }
}

function keyBytes(key: string | Uint8Array): Uint8Array {
  return typeof key === 'string' ? encoder.encode(key) : key
}

const scratch = new Uint8Array(128)
/** The prefixes of `scratch`, by length. */
const scratchViews: Uint8Array[] = []

/** Like {@link keyBytes}, but valid only until the next call, which saves allocating a buffer for a short ASCII key. */
function borrowBytes(key: string | Uint8Array): Uint8Array {
  const { length } = key
  if (typeof key !== 'string' || length > scratch.length) return keyBytes(key)
  for (let i = 0; i < length; i++) {
    const code = key.charCodeAt(i)
    if (code > 0x7f) return keyBytes(key)
    scratch[i] = code
  }
  scratchViews[length] ??= scratch.subarray(0, length)
  return scratchViews[length]
}
