// Shares reads between subscriptions, so that data is read and encoded only once. One append wakes all consumers at the
// tail of a partition, and they need the same batches: they share the encoded items, and often the whole message.
//
// Guarantees: a read is shared only within one event loop iteration, and only if each consumer would have received
// exactly the same. Shared bytes in send buffers are not limited here: `outputBytesMax` counts them for every
// connection.

import { runSoon } from '../../../loglets/ports/timers.ts'
import { packBatchItems } from '../../../wire/batches/batch-items.ts'
import { packField } from '../../../wire/frames/frame.ts'
import type { SharedMessage } from '../../../wire/transport/binary-frame.ts'
import type { BrokerCore } from '../../core/api.ts'
import { allocate, type ReadResult } from '../../core/engine/read/read-result.ts'
import { copyBatches } from '../../core/engine/read/reader.ts'
import type { TopicIdPartition } from '../../core/state/topics/topics.ts'
import type { BatchConverter } from './batch-converter.ts'
import {
  type FormattedItems,
  formatItems,
  type ReadFormat,
  type ReportedRead,
  recordBytesMax,
} from './items.ts'
import { responseBytesOf } from './read-size.ts'
import { type SentTraffic, sentTraffic } from './sent-traffic.ts'

/** Batches of at least this size are not copied. For smaller ones, a separate write would cost more. */
const zeroCopyBytesMin = 8 * 1024

/** The items of one read, encoded as a frame field. */
export interface PackedRead {
  readonly packed: readonly Uint8Array[]
  /** Batches and gaps; 0 if there was nothing to read. */
  readonly items: number
  readonly next: number
  readonly end: number
  /** Bytes of batches. */
  readonly bytes: number
  readonly sent: SentTraffic
  /** See `PastResult`. */
  readonly compacted: boolean
  /** Its last item then has no log position. */
  readonly endsWithGap: boolean
  /** The whole messages that carry this read, by subscription. Undefined until a second subscriber gets it. */
  messages: Map<number | string, SharedMessage> | undefined
}

export interface PendingRead extends Promise<PackedRead> {
  /** The size of its records once they are decoded, if their batches were cached. */
  readonly decodedBytes?: number
}

/** Encodes a result. `isOwned`: its batches stay valid, so large ones need no copy. */
export type Pack = (
  result: ReportedRead,
  from: number,
  format: ReadFormat,
  isOwned: boolean,
) => PackedRead | Promise<PackedRead>

export interface ReadParams extends TopicIdPartition {
  readonly from: number
  /** The end offset, unless the read follows the partition's. */
  readonly until: number | undefined
  /** The log position of a point-in-time read. */
  readonly asOf?: number | undefined
  readonly format: ReadFormat
  /** Default: {@link packRead}. It MUST be the same for all formats of one name. */
  readonly pack?: Pack | undefined
}

interface CachedRead {
  readonly maxBytes: number
  /** What a limit has to allow for the same result, if all that was available was read. */
  readonly wholeBytes: number
  readonly read: PackedRead | Promise<PackedRead>
}

export class SharedReads {
  private readonly broker: BrokerCore
  private readonly converter: BatchConverter
  private readonly defer: (fn: () => void) => void
  private cache: Map<string, CachedRead> | undefined

  /** `defer` runs a function at the end of this event loop iteration. */
  constructor(
    broker: BrokerCore,
    converter: BatchConverter,
    defer: (fn: () => void) => void = fn => runSoon(broker.clock, fn),
  ) {
    this.broker = broker
    this.converter = converter
    this.defer = defer
  }

  /**
   * Synchronous if the tail cache has all the data and nothing has to be decoded.
   * @throws the errors of {@link BrokerCore.read}, and UNSUPPORTED_CODEC
   */
  read(params: ReadParams, maxBytes: number, merges: boolean): PackedRead | PendingRead {
    const { topicId, partition, from, until, format } = params
    const key = until === undefined ? `${topicId}/${partition}/${from}/${format.name}` : undefined
    const cached = key === undefined ? undefined : this.cache?.get(key)
    if (cached !== undefined && (cached.maxBytes === maxBytes || cached.wholeBytes <= maxBytes)) {
      if (!(cached.read instanceof Promise)) cached.read.messages ??= new Map()
      return cached.read
    }
    const options = { recordsMax: format.recordsMax, merges }
    const found = this.broker.read(topicId, partition, from, maxBytes, until, options)
    // An asynchronous result is ours to keep. A synchronous one is a view of the tail cache and must be copied now.
    if (found instanceof Promise) return found.then(result => this.pack(params, result, true))
    const read = this.pack(params, found, false)
    if (format.records) {
      const decodedBytes = responseBytesOf(found, format)
      void Object.assign(read, { decodedBytes })
      // Each event stream copies its text, so each must pass the `LargeRecordGate`.
      if (decodedBytes > recordBytesMax) return read
    }
    const wholeBytes = found.next === found.end ? found.bytes : Infinity
    if (key !== undefined) this.store(key, { maxBytes, wholeBytes, read })
    return read
  }

  /** Encodes a result as {@link read} does, without sharing it. @throws UNSUPPORTED_CODEC */
  pack(params: ReadParams, found: ReadResult, isOwned: boolean): PackedRead | Promise<PackedRead> {
    const { asOf, format, from, pack = packRead, partition, topicId } = params
    const read = asOf === undefined ? found : this.broker.asOf(topicId, partition, asOf, found)
    if (format.records) return pack(isOwned ? read : copyBatches(read), from, format, true)
    const result = this.converter.asNative(topicId, partition, read, from, format)
    return result instanceof Promise
      ? result.then(converted => pack(converted, from, format, true))
      : pack(result, from, format, isOwned)
  }

  private store(key: string, cached: CachedRead): void {
    if (this.cache === undefined) {
      this.cache = new Map()
      this.defer(() => {
        this.cache = undefined
      })
    }
    this.cache.set(key, cached)
  }
}

/** The {@link Pack} of the WebSocket protocol. */
export function packRead(
  result: ReportedRead,
  from: number,
  format: ReadFormat,
  isOwned: boolean,
): PackedRead | Promise<PackedRead> {
  const formatted = formatItems(result, from, format)
  const packed = (page: FormattedItems): PackedRead => {
    // Node pools small buffers. Those are copied into their message, so a send buffer does not retain them.
    const chunks = format.records
      ? [packField(page.items)]
      : packBatchItems(page.items, isOwned ? zeroCopyBytesMin : Infinity, allocate)
    return describeRead(result, page, sentTraffic(result, from, page, format), chunks)
  }
  return formatted instanceof Promise ? formatted.then(packed) : packed(formatted)
}

/** `page` is the part of the result that was encoded. */
export function describeRead(
  result: ReportedRead,
  page: FormattedItems,
  sent: SentTraffic,
  packed: readonly Uint8Array[],
): PackedRead {
  return {
    packed,
    items: result.items.length,
    next: page.next,
    end: result.end,
    bytes: result.bytes,
    sent,
    compacted: result.compacted === true,
    endsWithGap: page.items.at(-1)?.['gap'] !== undefined,
    messages: undefined,
  }
}
