// Shares reads between subscriptions, so that data is read and encoded only once. One append wakes all consumers at the
// tail of a partition, and they need the same batches: they share the encoded items, and often the whole message.
//
// Guarantees: a read is shared only within one event loop iteration, and only if each consumer would have received
// exactly the same. Shared bytes in send buffers are not limited here: `outputBytesMax` counts them for every
// connection.

import { runSoon } from '../../../loglets/ports/timers.ts'
import { packItemsContiguous, packItemsZeroCopy } from '../../../wire/batches/batch-items.ts'
import { type Frame, packField } from '../../../wire/frames/frame.ts'
import type { SharedMessage } from '../../../wire/transport/binary-frame.ts'
import type { BrokerCore } from '../../core/api.ts'
import type { PastResult } from '../../core/engine/read/past-read.ts'
import { detachFromCache } from '../../core/engine/read/reader.ts'
import type { TopicIdPartition } from '../../core/state/topics/topics.ts'
import type { BatchConverter } from './batch-converter.ts'
import {
  countRecords,
  formatItems,
  type ReadFormat,
  RecordBudget,
  type ReportedRead,
} from './items.ts'
import type { PartitionReader } from './sequential-reader.ts'

/** Batches of at least this average size are not copied. For smaller ones, a separate write would cost more. */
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
  readonly records: number
  /** See {@link PastResult}. */
  readonly compacted: boolean
  /** Its last item then has no log position. */
  readonly endsWithGap: boolean
  /** The whole messages that carry this read, by subscription. Undefined until a second subscriber gets it. */
  messages: Map<number | string, SharedMessage> | undefined
}

export interface ReadParams extends TopicIdPartition {
  readonly from: number
  readonly maxBytes: number
  /** The end offset of a point-in-time read. */
  readonly until: number | undefined
  /** The log position of a point-in-time read. */
  readonly asOf?: number | undefined
  readonly format: ReadFormat
  /** The reader of this partition, for callers that read sequentially. */
  readonly reader?: Pick<PartitionReader, 'read'> | undefined
}

interface CachedRead {
  readonly maxBytes: number
  readonly read: PackedRead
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
  read(params: ReadParams): PackedRead | Promise<PackedRead> {
    const { topicId, partition, from, maxBytes, until, format, reader } = params
    const isShared = until === undefined && !format.records
    const key = isShared ? `${topicId}/${partition}/${from}/${format.name}` : ''
    const cached = isShared ? this.cache?.get(key) : undefined
    if (cached !== undefined && isSame(cached, maxBytes)) {
      cached.read.messages ??= new Map()
      return cached.read
    }
    const recordsMax = format.records ? new RecordBudget().recordsLeft : undefined
    const found =
      reader === undefined
        ? this.broker.read(topicId, partition, from, maxBytes, until, { recordsMax })
        : reader.read(from, maxBytes, { until, recordsMax })
    const result = this.convert(params, this.applyAsOf(params, found))
    // An asynchronous result is ours to keep. A synchronous one is a view of the tail cache and must be copied now.
    if (result instanceof Promise) return result.then(found => packRead(found, from, format, true))
    const read = packRead(result, from, format, false)
    if (isShared && !(read instanceof Promise)) this.store(key, { maxBytes, read })
    return read
  }

  private applyAsOf(params: ReadParams, result: Read | Promise<Read>): Read | Promise<Read> {
    const { asOf, partition, topicId } = params
    if (asOf === undefined) return result
    const filter = (read: Read): Read => this.broker.asOf(topicId, partition, asOf, read)
    return result instanceof Promise ? result.then(filter) : filter(result)
  }

  /** Converts the batches that the client cannot read. The `records` format needs no conversion. */
  private convert(params: ReadParams, result: Read | Promise<Read>): Read | Promise<Read> {
    const { format, from, partition, topicId } = params
    if (format.records) return detachFromCache(result)
    if (result instanceof Promise)
      return result.then(found => this.converter.asNative(topicId, partition, found, from, format))
    return this.converter.asNative(topicId, partition, result, from, format)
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

/** True if a read limited to `maxBytes` would have returned the same. */
function isSame({ maxBytes: cachedMaxBytes, read }: CachedRead, maxBytes: number): boolean {
  if (cachedMaxBytes === maxBytes) return true
  // Everything available was read, and it fits.
  return read.next === read.end && read.bytes <= maxBytes
}

type Read = PastResult

/** Node pools small buffers. Those are copied into their message, so a send buffer does not retain them. */
const packPooled = (items: readonly Frame[]): Uint8Array =>
  packItemsContiguous(items, bytes => Buffer.allocUnsafe(bytes))

/** `isOwned`: the batches stay valid, so large ones need no copy. */
export function packRead(
  result: ReportedRead,
  from: number,
  format: ReadFormat,
  isOwned: boolean,
): PackedRead | Promise<PackedRead> {
  const formatted = formatItems(result, from, format)
  const packWhole = format.records ? packField : packPooled
  const isZeroCopy =
    isOwned && !format.records && result.bytes >= result.items.length * zeroCopyBytesMin
  const packed = ({ items, next }: Awaited<typeof formatted>): PackedRead => ({
    packed: isZeroCopy ? packItemsZeroCopy(items) : [packWhole(items)],
    items: result.items.length,
    next,
    end: result.end,
    bytes: result.bytes,
    records: countRecords(result),
    compacted: result.compacted === true,
    endsWithGap: items.at(-1)?.['gap'] !== undefined,
    messages: undefined,
  })
  return formatted instanceof Promise ? formatted.then(packed) : packed(formatted)
}
