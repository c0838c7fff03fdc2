// Formats read results as the items of `fetch` and `subscribe`, as batches or as records (protocol.md 6.2).

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import {
  type BatchRecord,
  type Codec,
  codecOf,
  supportedCodecs,
} from '../../../wire/batches/batch.ts'
import { decodedHeadersMax } from '../../../wire/batches/body-scan.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  isKafkaBatch,
  type KafkaCodec,
  kafkaCodecs,
  type StoredHeader,
} from '../../../wire/kafka/kafka-batch.ts'
import { walkStored } from '../../core/batches/stored-batch.ts'
import type { PastResult } from '../../core/engine/read/past-read.ts'
import type { GapItem, ReadItem, ReadResult } from '../../core/engine/read/read-result.ts'
import type { LargeRecordGate } from '../../core/load/large-record-gate.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { Caller } from '../caller.ts'
import type { FormatOptions } from '../requests.ts'

/** A gap as clients get it. Only decoding finds a `corrupt` one, and only a filter causes a `filtered` one. */
export interface ReportedGap extends Omit<GapItem, 'gap'> {
  readonly gap: GapItem['gap'] | 'corrupt' | 'filtered'
}

export interface ReportedRead extends Omit<PastResult, 'items'> {
  readonly items: readonly (ReadItem | ReportedGap)[]
}

export interface ReadFormat {
  /** A cache key: equal for formats that give the same result. */
  readonly name: string
  readonly records: boolean
  /** The most records that one push can hold. */
  readonly recordsMax: number
  readonly codecs: ReadonlySet<string>
  /** Kafka batches with these codecs are returned as stored. Others are converted. */
  readonly kafkaCodecs: readonly KafkaCodec[]
  /** Whether the reader accepts a native batch with times before 1970. */
  readonly hasSignedTimes: boolean
  /** True if no batch may be divided, as for a snapshot. */
  readonly isStored: boolean
  /** The topic's batch size limit, which raises the size limit of a decoded record. */
  readonly messageBytesMax?: number
}

/** The second argument is what the client has announced in its `hello`. */
export function readFormat(
  { format = 'batches', codecs: requested, stored }: FormatOptions,
  {
    kafkaCodecs: announced = [],
    readsSignedTimes,
  }: Pick<Caller, 'kafkaCodecs' | 'readsSignedTimes'> = {},
): ReadFormat {
  const hasSignedTimes = format === 'records' || readsSignedTimes === true
  const unconverted = stored === undefined ? announced : stored ? kafkaCodecs : []
  const codecs =
    requested === undefined ? allCodecs : allCodecs.filter(codec => requested.includes(codec))
  const name = `${format}:${codecs.join()}:${unconverted.join()}:${stored === true}:${hasSignedTimes}`
  const known = formats.get(name) ?? {
    name,
    records: format === 'records',
    recordsMax: format === 'records' ? new RecordBudget().recordsLeft : Infinity,
    codecs: new Set(codecs),
    kafkaCodecs: unconverted,
    hasSignedTimes,
    isStored: stored === true,
  }
  formats.set(name, known)
  return known
}

/** Whether a read may merge small batches. `asOf` hides some transactions by the producer in each batch's header. */
export function mayMerge(format: ReadFormat, state: PartitionState, asOf?: number): boolean {
  const hasTransactions = state.transactions !== undefined || state.historyFrom > 0
  const isAccepted = !format.isStored && (format.records || format.codecs.has('none'))
  return isAccepted && (asOf === undefined || !hasTransactions)
}

/** Subscriptions keep their format, so equal ones are shared. There are a few hundred at most. */
const formats = new Map<string, ReadFormat>()

const allCodecs = ['none', 'gzip', 'zstd'] as const satisfies readonly Codec[]

export interface FormattedItems {
  readonly items: Frame[]
  /** The next offset to read, which may be inside a batch that did not fit completely. */
  readonly next: number
}

/** Element limit for the records of a frame, below the protocol's limit for the whole frame. */
const recordElementsMax = 8000
const elementsPerRecord = 6
/** Soft limit on the keys, values and headers in a frame, because a small batch may decompress to a large size. */
export const recordBytesMax = 1 << 20
/** Largest single record that this format can return, unless the topic allows more or it is stored uncompressed. */
const singleRecordBytesMax = 4 << 20
/** Codecs that this broker can decompress. */
const brokerCodecs: ReadonlySet<string> = new Set(supportedCodecs)

/**
 * Converts items to the requested format. The `records` format is asynchronous and time-sliced, so the batches MUST
 * stay valid until it completes.
 * @throws UNSUPPORTED_CODEC
 */
export function formatItems(
  result: ReportedRead,
  from: number,
  format: ReadFormat,
  budget?: RecordBudget,
): FormattedItems | Promise<FormattedItems> {
  if (!format.records) return batchItems(result, format)
  const page = recordItems(result, from, format, budget)
  return budget?.finish === undefined ? page : page.then(budget.finish)
}

/** The items in the `batches` format. @throws UNSUPPORTED_CODEC */
export function batchItems(result: ReportedRead, format: ReadFormat): FormattedItems {
  const items: Frame[] = []
  for (const item of result.items) {
    if (item.kind === 'gap') {
      items.push(gapItem(item))
      continue
    }
    const codec = unacceptedCodec(item.batch, format.codecs)
    // Return the preceding items first. The next read starts here and fails.
    if (codec !== undefined && items.length > 0) return { items, next: item.offset }
    if (codec !== undefined) throw unsupported(codec, format.codecs)
    const { offset, lsn, timestamp, batch } = item
    items.push({ offset, lsn, timestamp, batch })
  }
  return { items, next: result.next }
}

async function recordItems(
  result: ReportedRead,
  from: number,
  format: ReadFormat,
  budget?: RecordBudget,
  singleBytesMax = singleRecordBytesMax,
): Promise<FormattedItems> {
  const frame = new RecordFrame(budget)
  const { items } = frame
  for (const item of result.items) {
    if (item.kind === 'gap') {
      frame.addGap(gapItem(item))
      continue
    }
    const codec = unacceptedCodec(item.batch, brokerCodecs)
    if (codec !== undefined && items.length > 0) return { items, next: item.offset }
    if (codec !== undefined) throw unsupported(codec, brokerCodecs)
    const before = frame.mark()
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
    let next = Math.max(from, item.offset)
    /** A point-in-time read also reports the offsets that compaction has removed from within the batch. */
    const skipTo = (offset: number): void => {
      if (result.compacted !== undefined && offset > next)
        frame.addGap({ gap: 'compacted', offset: next, next: offset })
      next = offset + 1
    }
    const limit = Math.max(singleBytesMax, format.messageBytesMax ?? 0, item.batch.length)
    try {
      await walkStored(item.batch, {
        from: from - item.offset,
        recordBytesMax: limit,
        visit: (record, bytes) => {
          const offset = item.offset + record.offsetDelta
          skipTo(offset)
          return frame.tryAdd(offset, record, bytes, limit)
        },
        visitWithoutHeaders: ({ offsetDelta }, headerCount) => {
          skipTo(item.offset + offsetDelta)
          return frame.stopAtHeaders(item.offset + offsetDelta, headerCount)
        },
      })
      if (frame.stoppedAt === undefined) skipTo(item.offset + item.span)
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'BATCH_CORRUPT') throw error
      // Discard all records of this batch.
      frame.reset(before)
      items.push({
        gap: 'corrupt',
        offset: Math.max(from, item.offset),
        next: item.offset + item.span,
      })
    }
    const gate = budget?.largeRecords
    // Only the first record fails, so the budget is still unused.
    if (frame.error !== undefined && gate !== undefined && gate.bytesMax > limit)
      return gate.run(() => recordItems(result, from, format, budget, gate.bytesMax))
    if (frame.error !== undefined) throw frame.error
    if (frame.stoppedAt !== undefined) return { items, next: frame.stoppedAt }
  }
  return { items, next: result.next }
}

/** Keys, values and headers are valid only during the call. */
export type DecodedRecord = Omit<BatchRecord, 'offsetDelta'> & { readonly offset: number }

export interface RecordBudgetOptions {
  readonly elementsMax?: number
  readonly recordsMax?: number
  /** Converts a record; default: copies it. */
  readonly convert?: (record: DecodedRecord) => Frame
  /** Completes the converted items, and may drop the last ones. */
  readonly finish?: (page: FormattedItems) => Promise<FormattedItems>
  /** Admits a record above `singleRecordBytesMax`, for a protocol that has no `batches` format to read it with. */
  readonly largeRecords?: LargeRecordGate
}

function copyOf({ headers, key, offset, timestamp, value }: DecodedRecord): Frame {
  return {
    offset,
    timestamp,
    key: key && new Uint8Array(key),
    value: value && new Uint8Array(value),
    headers: Object.fromEntries(
      Array.from(new Map(headers), ([name, bytes]) => [name, new Uint8Array(bytes)]),
    ),
  }
}

/** The remaining capacity of one frame or HTTP page, whose records may come from several reads. */
export class RecordBudget {
  readonly elementsMax: number
  readonly recordsMax: number
  records = 0
  /** The exclusive end offset of the current read. */
  until = Number.MAX_SAFE_INTEGER
  elements = 0
  bytes = 0
  /** True if a record did not fit. */
  isFull = false

  readonly convert: (record: DecodedRecord) => Frame
  readonly finish: RecordBudgetOptions['finish']
  readonly largeRecords: LargeRecordGate | undefined

  constructor({
    elementsMax = recordElementsMax,
    convert = copyOf,
    finish,
    recordsMax = Number.POSITIVE_INFINITY,
    largeRecords,
  }: RecordBudgetOptions = {}) {
    this.elementsMax = elementsMax
    this.recordsMax = recordsMax
    this.convert = convert
    this.finish = finish
    this.largeRecords = largeRecords
  }

  /** Upper limit for the number of records that still fit. */
  get recordsLeft(): number {
    const { elements, elementsMax, records, recordsMax } = this
    return Math.min(recordsMax - records, Math.ceil((elementsMax - elements) / elementsPerRecord))
  }
}

interface FrameMark {
  readonly items: number
  readonly records: number
  readonly elements: number
  readonly bytes: number
}

/** Collects only the records that fit in a frame, so that a decompressed batch is never retained as a whole. */
class RecordFrame {
  readonly items: Frame[] = []
  /** Offset of the first record that did not fit, if any. */
  stoppedAt: number | undefined
  /** The error if the first record is too large. */
  error: LogloomError | undefined
  private readonly budget: RecordBudget

  constructor(budget = new RecordBudget()) {
    this.budget = budget
  }

  addGap(gap: Frame): void {
    this.items.push(gap)
    this.budget.elements += elementsPerRecord
  }

  mark(): FrameMark {
    const { bytes, elements, records } = this.budget
    return { items: this.items.length, records, elements, bytes }
  }

  reset({ items, records, elements, bytes }: FrameMark): void {
    this.items.length = items
    this.budget.records = records
    this.budget.elements = elements
    this.budget.bytes = bytes
    this.budget.isFull = false
    this.stoppedAt = undefined
    this.error = undefined
  }

  /** Ends the frame before a record with too many headers to decode, which is an error if it is the first. */
  stopAtHeaders(offset: number, actual: number): false {
    const { budget } = this
    if (offset >= budget.until || budget.elements > 0) {
      this.stoppedAt = offset
      budget.isFull ||= offset < budget.until
      return false
    }
    this.error = new LogloomError(
      'MESSAGE_TOO_LARGE',
      `the record at offset ${offset} has ${actual} headers, the limit is ${decodedHeadersMax} ` +
        '(decodedElementsMax): continue at the next offset',
      { limit: decodedHeadersMax, actual, offset },
    )
    return false
  }

  /** @returns false if the walk should stop */
  tryAdd(offset: number, record: BatchRecord, recordBytes: number, limit: number): boolean {
    const { timestamp, key, value, headers } = record
    const { budget } = this
    if (offset >= budget.until) {
      this.stoppedAt = offset
      return false
    }
    const elements = budget.elements + elementsPerRecord + headers.length
    const bytes = budget.bytes + recordBytes
    const isFull =
      elements > budget.elementsMax || bytes > recordBytesMax || budget.records >= budget.recordsMax
    if (isFull && budget.elements > 0) {
      this.stoppedAt = offset
      budget.isFull = true
      return false
    }
    if (recordBytes > limit) {
      this.error = new LogloomError(
        'MESSAGE_TOO_LARGE',
        `the record at offset ${offset} has ${recordBytes} bytes, but format "records" allows ` +
          `${limit}: read it with format "batches", or raise the topic's max.message.bytes`,
        { limit, actual: recordBytes, offset },
      )
      return false
    }
    budget.records++
    budget.elements = elements
    budget.bytes = bytes
    this.items.push(budget.convert({ offset, timestamp, key, value, headers }))
    return true
  }
}

/** The number of records in the batches, which may be more than a response has of them. */
export function countRecords(result: ReportedRead): number {
  return result.items.reduce((sum, item) => sum + (item.kind === 'batch' ? item.count : 0), 0)
}

export function batchBytesOf(items: ReadResult['items']): number {
  return items.reduce((sum, item) => sum + (item.kind === 'batch' ? item.batch.length : 0), 0)
}

/** A gap as in protocol.md 6.2. */
export function gapItem({ gap, offset, next, cause, shortJump }: ReportedGap): Frame {
  return { gap, offset, next, ...(cause && { cause }), ...(shortJump && { shortJump }) }
}

/** The batch's codec if the client does not accept it. */
function unacceptedCodec(
  batch: Uint8Array,
  accepted: ReadonlySet<string>,
): StoredHeader['codec'] | undefined {
  // The broker can decompress all Kafka codecs, and has converted those that the client cannot.
  if (isKafkaBatch(batch)) return undefined
  const codec = codecOf(batch)
  return accepted.has(codec) ? undefined : codec
}

function unsupported(codec: StoredHeader['codec'], accepted: ReadonlySet<string>): LogloomError {
  return new LogloomError(
    'UNSUPPORTED_CODEC',
    `the next batch uses ${codec}, but the reader accepts only ${[...accepted].join(', ')}`,
    { codec },
  )
}
