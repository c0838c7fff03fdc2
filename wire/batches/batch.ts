// The record batch: a fixed header and a msgpack array of records, passed as one opaque block from producer to consumer
// (protocol.md 4.1 shows the layout).
//
// Guarantees: the header can be read without decoding the body. Decoding allocates no more than the header declares. A
// batch carries no topic or absolute offsets: its records are numbered from 0.

import { compress, decompress, decompressChunks, decompressSync, platformCodecs } from '#platform'
import { forEachChunkSliced, yieldIfNeeded } from '../async/time-slice.ts'
import { WeightedSemaphore } from '../async/weighted-semaphore.ts'
import { combineBytesMin, combineCrc, crc32, rememberCrc } from '../bytes/crc32.ts'
import { getU32, readI64, readU64 } from '../bytes/u64.ts'
import { viewOf } from '../bytes/view.ts'
import { invalidRequest, LogloomError } from '../errors.ts'
import { wireLimits } from '../limits.ts'
import { type BatchRecord, corrupt, noHeaders, readBody, syncBodyBytesMax } from './batch-body.ts'
import {
  BatchBuilder,
  type BatchProducer,
  batchHeaderBytes,
  type RecordInput,
  unlimited,
  writeProducer,
} from './batch-builder.ts'
import { BodyScan, decodedHeadersMax, type RecordWalk, visitWithoutHeaders } from './body-scan.ts'

export type { BatchRecord } from './batch-body.ts'
export { type BatchProducer, batchHeaderBytes } from './batch-builder.ts'
export type { RecordWalk } from './body-scan.ts'

export const batchMagic = 0xb1
export const batchVersion = 1
const flagSparse = 1
const flagKeyed = 2
const codecs = ['none', 'gzip', 'zstd'] as const

/** How the body is compressed. */
export type Codec = (typeof codecs)[number]

/** The codecs that this runtime can read and write. */
export const supportedCodecs: readonly Codec[] = ['none', ...platformCodecs]

/** The decoded header. Sizes are in bytes and timestamps in ms since 1970. */
export interface BatchHeader {
  readonly codec: Codec
  readonly sparse: boolean
  /** True if the producer states that every record has a key; false means unknown. */
  readonly keyed: boolean
  /** Stored size of the body, in bytes. */
  readonly bodyLength: number
  readonly count: number
  /** The number of offsets that the batch occupies: its record count, or more if it is sparse. */
  readonly span: number
  /** Size of the body before compression, in bytes. */
  readonly rawLength: number
  readonly baseSequence: number
  /** ms since 1970 */
  readonly baseTimestamp: number
  readonly maxTimestamp: number
  /** 0 if there is no producer id. */
  readonly producerId: number
  readonly producerEpoch: number
}

export interface EncodeBatchOptions {
  /** Timestamp for records without one, in ms. */
  readonly now: number
  readonly producer?: BatchProducer
  /** One per record, strictly increasing. Makes the batch sparse. */
  readonly offsetDeltas?: readonly number[]
  readonly span?: number
  /** Allows times before 1970, for a batch that is not stored. */
  readonly isSigned?: boolean
}

/**
 * Encodes records without compression. Their timestamps may be in any order.
 * @throws INVALID_REQUEST for an empty list, wrong types, or offset deltas that do not increase or that reach `span`;
 * NUMBER_OUT_OF_RANGE
 */
export function encodeBatch(
  records: readonly RecordInput[],
  options: EncodeBatchOptions,
): Uint8Array {
  const { now, producer, offsetDeltas } = options
  const isSparse = offsetDeltas !== undefined || options.span !== undefined
  const deltas = offsetDeltas ?? [...records.keys()]
  const span = options.span ?? (deltas.at(-1) ?? 0) + 1
  const isIncreasing = deltas.every((delta, i) => delta > (deltas[i - 1] ?? -1))
  if (deltas.length !== records.length || !isIncreasing || (deltas.at(-1) ?? 0) >= span)
    throw invalidRequest(
      `offset deltas must be one per record, strictly increasing and below the span ${span}`,
      { field: 'offsetDeltas' },
    )
  const baseTimestamp = records.reduce(
    (min, { timestamp = now }) => Math.min(min, timestamp),
    Number.POSITIVE_INFINITY,
  )
  const base = options.isSigned === true ? baseTimestamp : Math.max(0, baseTimestamp)
  const builder = new BatchBuilder({ ...unlimited, now, baseTimestamp: base })
  records.forEach((record, i) => builder.tryAppend(record, isSparse ? deltas[i] : undefined))
  return builder.build(producer, isSparse ? span : undefined)
}

/**
 * Rewrites the producer fields in place and updates the CRC incrementally, so the new CRC still covers the body as it
 * was originally encoded. The old CRC must be correct.
 * @throws NUMBER_OUT_OF_RANGE
 */
export function stampProducer(batch: Uint8Array, producer: BatchProducer): void {
  const view = viewOf(batch)
  const head = batch.subarray(8, batchHeaderBytes)
  const before = crc32(head)
  writeProducer(batch, 0, producer)
  // CRCs are linear: a change in the header changes the CRC in the same way, whatever follows.
  const change = (before ^ crc32(head)) >>> 0
  view.setUint32(4, combineCrc(change, view.getUint32(4), batch.length - batchHeaderBytes))
}

/**
 * Compresses a batch, preserving its records and producer fields. Returns the input if compression saves nothing.
 * `gzipLevel` applies only in Node.
 */
export async function compressBatch(
  batch: Uint8Array,
  codec: Codec,
  gzipLevel?: number,
): Promise<Uint8Array> {
  if (codec === 'none' || readBatchHeader(batch).codec !== 'none') return batch
  requireCodec(codec)
  const body = await compress(codec, batch.subarray(batchHeaderBytes), gzipLevel)
  return body.length < batch.length - batchHeaderBytes ? withBody(batch, body, codec) : batch
}

/** A copy of the batch in which `body` holds the same records in another codec. */
export function withBody(batch: Uint8Array, body: Uint8Array, codec: Codec): Uint8Array {
  const result = new Uint8Array(batchHeaderBytes + body.length)
  result.set(batch.subarray(0, batchHeaderBytes))
  result.set(body, batchHeaderBytes)
  const view = viewOf(result)
  view.setUint8(8, codecs.indexOf(codec))
  view.setUint32(12, body.length)
  view.setUint32(4, crc32(result.subarray(8)))
  return result
}

/** Reads the header and checks its structure, but not the CRC or the body. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export function readBatchHeader(batch: Uint8Array): BatchHeader {
  if (batch.length < batchHeaderBytes)
    corrupt(`the batch has ${batch.length} bytes, less than its header (${batchHeaderBytes})`)
  if (batch[0] !== batchMagic) corrupt(`magic is 0x${batch[0]?.toString(16)}, not 0xb1`)
  if (batch[1] !== batchVersion) corrupt(`batch version ${batch[1]} is not ${batchVersion}`)
  const codec = codecs[batch[8] as number]
  if (codec === undefined)
    throw new LogloomError('UNSUPPORTED_CODEC', `unknown codec ${batch[8]}`, {
      codec: batch[8],
    })
  const flags = batch[9] as number
  if (
    (getU32(batch, 0) & 0xffff) !== 0 ||
    (getU32(batch, 8) & 0xffff) !== 0 ||
    getU32(batch, 60) !== 0 ||
    (flags & ~(flagSparse | flagKeyed)) !== 0
  )
    corrupt('a reserved field is not zero')
  const header: BatchHeader = {
    codec,
    sparse: (flags & flagSparse) !== 0,
    keyed: (flags & flagKeyed) !== 0,
    bodyLength: getU32(batch, 12),
    count: getU32(batch, 16),
    span: getU32(batch, 20),
    rawLength: getU32(batch, 24),
    baseSequence: getU32(batch, 28),
    baseTimestamp: baseTimestampOf(batch),
    maxTimestamp: safeU64(batch, 40),
    producerId: safeU64(batch, 48),
    producerEpoch: getU32(batch, 56),
  }
  const { bodyLength, count, span, rawLength } = header
  if (bodyLength !== batch.length - batchHeaderBytes)
    corrupt(`bodyLength is ${bodyLength}, the body has ${batch.length - batchHeaderBytes} bytes`)
  if (count < 1) corrupt('count is 0')
  if (header.sparse ? span < count : span !== count) corrupt(`span is ${span} for ${count} records`)
  if (codec === 'none' && rawLength !== bodyLength)
    corrupt(`rawLength is ${rawLength}, bodyLength ${bodyLength}`)
  if (header.maxTimestamp < header.baseTimestamp)
    corrupt(`maxTimestamp ${header.maxTimestamp} is before baseTimestamp ${header.baseTimestamp}`)
  if (header.baseSequence >= 2 ** 31)
    corrupt(`baseSequence ${header.baseSequence} is not below 2^31`)
  return header
}

/** The codec of a batch whose header was already validated. @throws UNSUPPORTED_CODEC */
export function codecOf(batch: Uint8Array): Codec {
  return codecs[batch[8] as number] ?? readBatchHeader(batch).codec
}

/** The declared size of a compressed body after decompression, or else 0. Validates nothing. */
export function decompressedBytesOf(batch: Uint8Array): number {
  return batch[8] === 0 ? 0 : getU32(batch, 24)
}

/**
 * Runs all checks that a broker can make without decoding the body.
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC, MESSAGE_TOO_LARGE (also if the body would decompress to more than
 * `batchRawBytesMax`)
 */
export function checkBatch(batch: Uint8Array, options: { readonly bytesMax: number }): BatchHeader {
  const { bytesMax } = options
  if (batch.length > bytesMax)
    tooLarge(`the batch has ${batch.length} bytes`, bytesMax, batch.length, 'max.message.bytes')
  const header = verifyBatch(batch)
  // The log entry's CRC covers these bytes too, so cache this CRC to avoid reading the body twice.
  if (batch.length >= combineBytesMin)
    rememberCrc(batch, combineCrc(crc32(batch.subarray(0, 8)), getU32(batch, 4), batch.length - 8))
  const { rawLength } = header
  const rawMax = wireLimits.batchRawBytesMax
  if (rawLength > rawMax)
    tooLarge(`the body has ${rawLength} bytes uncompressed`, rawMax, rawLength, 'batchRawBytesMax')
  const { batchElementsMax } = wireLimits
  if (header.count > batchElementsMax)
    tooLarge(
      `the batch has ${header.count} records`,
      batchElementsMax,
      header.count,
      'batchElementsMax',
    )
  return header
}

/**
 * Keys and values are views of the batch or of its decompressed body. Returns a promise only for a compressed body that
 * exceeds `syncBodyBytesMax`, or that the runtime cannot decompress synchronously.
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC, synchronously or through the promise
 */
export function decodeBatch(
  batch: Uint8Array,
): readonly BatchRecord[] | Promise<readonly BatchRecord[]> {
  return decodeBody(batch, verifyBatch(batch))
}

function decodeBody(batch: Uint8Array, header: BatchHeader): ReturnType<typeof decodeBatch> {
  const body = batch.subarray(batchHeaderBytes)
  const { codec } = header
  if (codec === 'none') return readBody(body, header)
  const rawLength = checkDecompressible(codec, header)
  const fail = (error: unknown): never => decompressionFailed(codec, rawLength, error as Error)
  if (decompressSync === undefined || Math.max(rawLength, body.length) > syncBodyBytesMax)
    return decompressionMemory.run(rawLength, () =>
      decompress(codec, body, rawLength).then(raw => readDecompressed(raw, header), fail),
    )
  let raw: Uint8Array
  try {
    raw = decompressSync(codec, body, rawLength)
  } catch (error) {
    return fail(error)
  }
  return readDecompressed(raw, header)
}

function readDecompressed(raw: Uint8Array, header: BatchHeader): readonly BatchRecord[] {
  if (raw.length !== header.rawLength)
    corrupt(`the body decompresses to ${raw.length} bytes, rawLength is ${header.rawLength}`)
  return readBody(raw, header)
}

/**
 * Passes the records selected by `walk` to its `visit` callback. Large bodies are streamed, so memory use stays low
 * regardless of the decompressed size. Keys, values and headers are valid only during the callback.
 * @throws BATCH_CORRUPT, possibly after some records were visited; UNSUPPORTED_CODEC
 */
export async function walkBatch(batch: Uint8Array, walk: RecordWalk): Promise<void> {
  const header = verifyBatch(batch)
  const { codec, count } = header
  const body = batch.subarray(batchHeaderBytes)
  const isSmall = header.rawLength <= smallBatchBytesMax && count <= smallBatchRecordsMax
  if (codec === 'none' && isSmall) return visitAll(readBody(body, header), walk)
  const scan = new BodyScan(header, walk)
  if (codec === 'none') await scanChunks([body], scan)
  else {
    const rawLength = checkDecompressible(codec, header)
    if (isSmall) {
      // Callers cannot tell from the stored size how much work a batch is.
      await yieldIfNeeded()
      return visitAll(await decodeBody(batch, header), walk)
    }
    await decompressionMemory.run(Math.min(rawLength, scanBytes + walk.recordBytesMax), () =>
      scanChunks(bodyChunks(codec, body, header), scan),
    )
  }
  scan.end()
}

/** Smaller bodies are decoded in one step, which is faster than streaming and takes about a millisecond. */
const smallBatchBytesMax = 1 << 20
const smallBatchRecordsMax = 4096

function visitAll(records: readonly BatchRecord[], walk: RecordWalk): void {
  const { from, recordBytesMax, headersMax = decodedHeadersMax } = walk
  for (const record of records) {
    if (record.offsetDelta < from) continue
    const headerCount = record.headers.length
    const decoded = headerCount > headersMax ? { ...record, headers: noHeaders } : record
    const bytes = bytesOf(decoded)
    const fits = bytes <= recordBytesMax
    const visited = fits ? decoded : { ...record, key: null, value: null, headers: noHeaders }
    const continues =
      decoded === record
        ? walk.visit(visited, bytes)
        : visitWithoutHeaders(walk, visited, headerCount)
    if (!continues) return
  }
}

function bytesOf({ key, value, headers }: BatchRecord): number {
  let bytes = (key?.length ?? 0) + (value?.length ?? 0)
  for (const [name, headerValue] of headers) {
    bytes += (ascii.test(name) ? name : utf8.encode(name)).length + headerValue.length
  }
  return bytes
}

const ascii = /^[ -~]*$/
const utf8 = /* @__PURE__ */ new TextEncoder()

/**
 * Finds the first record without a key in a batch whose header was already validated. Memory use stays low regardless
 * of the decompressed size.
 * @returns its index, or -1
 * @throws BATCH_CORRUPT for a malformed body, UNSUPPORTED_CODEC
 */
export async function findKeyless(batch: Uint8Array, header: BatchHeader): Promise<number> {
  const body = batch.subarray(batchHeaderBytes)
  const { codec, rawLength } = header
  const scan = new BodyScan(header)
  if (codec === 'none') {
    if (header.count <= smallBatchRecordsMax) scan.add(body)
    else await scanChunks([body], scan)
  } else {
    checkDecompressible(codec, header)
    await decompressionMemory.run(Math.min(rawLength, scanBytes), () =>
      scanChunks(bodyChunks(codec, body, header), scan),
    )
  }
  scan.end()
  return scan.keyless
}

/** Approximate memory that a scan needs. */
const scanBytes = 1 << 20

/** Each header is an object, so only one scan at a time may keep more than this across time slices. */
const heldHeadersMax = 4096
const manyHeadersLock = /* @__PURE__ */ new WeightedSemaphore(1)

async function scanChunks(
  chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
  scan: BodyScan,
): Promise<void> {
  let unlock: (() => void) | undefined
  const lock = async (): Promise<void> => {
    unlock = await manyHeadersLock.acquire(1)
  }
  const add = (part: Uint8Array): Promise<void> | undefined => {
    scan.add(part)
    return unlock === undefined && scan.heldHeaders > heldHeadersMax ? lock() : undefined
  }
  try {
    for await (const chunk of chunks) await forEachChunkSliced(chunk, add)
  } finally {
    unlock?.()
  }
}

async function* bodyChunks(
  codec: 'gzip' | 'zstd',
  body: Uint8Array,
  { rawLength }: BatchHeader,
): AsyncGenerator<Uint8Array, void> {
  let size = 0
  try {
    for await (const chunk of decompressChunks(codec, body, rawLength)) {
      size += chunk.length
      if (size > rawLength) break
      yield chunk
    }
  } catch (error) {
    decompressionFailed(codec, rawLength, error as Error)
  }
  if (size !== rawLength)
    corrupt(`the body decompresses to at least ${size} bytes, rawLength is ${rawLength}`)
}

/** Bounds the memory used for decompressed bodies across all callers. */
const decompressionMemory = new WeightedSemaphore(wireLimits.batchRawBytesMax)

/** Decodes an uncompressed batch. @throws BATCH_CORRUPT, or UNSUPPORTED_CODEC if it is compressed */
export function decodeBatchSync(batch: Uint8Array): readonly BatchRecord[] {
  const header = verifyBatch(batch)
  if (header.codec !== 'none')
    throw new LogloomError('UNSUPPORTED_CODEC', `a ${header.codec} batch needs decodeBatch`, {
      codec: header.codec,
    })
  return readBody(batch.subarray(batchHeaderBytes), header)
}

/** Validates the header and the CRC, as every read from storage must. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export function verifyBatch(batch: Uint8Array): BatchHeader {
  const header = readBatchHeader(batch)
  const stored = getU32(batch, 4)
  const actual = crc32(batch.subarray(8))
  if (stored !== actual) corrupt(`CRC-32 is ${hex(actual)}, the header says ${hex(stored)}`)
  return header
}

/** @throws BATCH_CORRUPT */
export function decompressionFailed(codec: Codec, rawLength: number, cause: Error): never {
  throw new LogloomError(
    'BATCH_CORRUPT',
    `${codec} body does not decompress to ${rawLength} bytes: ${cause.message}`,
    {},
    { cause },
  )
}

/** Returns the declared decompressed size. Checks its limit again, because the batch may not come from a broker. */
function checkDecompressible(codec: Codec, { rawLength }: BatchHeader): number {
  requireCodec(codec)
  if (rawLength > wireLimits.batchRawBytesMax)
    corrupt(`rawLength is ${rawLength}, the limit is ${wireLimits.batchRawBytesMax}`)
  return rawLength
}

/** @throws UNSUPPORTED_CODEC */
export function requireCodec(codec: Codec): void {
  if (!supportedCodecs.includes(codec))
    throw new LogloomError('UNSUPPORTED_CODEC', `this runtime does not support ${codec}`, { codec })
}

/** Negative only in a batch that the broker has converted for a reader. */
function baseTimestampOf(batch: Uint8Array): number {
  const value = readI64(batch, 32)
  return value < 0 && Number.isSafeInteger(value) ? value : safeU64(batch, 32)
}

function safeU64(batch: Uint8Array, at: number): number {
  const value = readU64(batch, at)
  if (!Number.isSafeInteger(value)) corrupt(`the number at byte ${at} is beyond 2^53 - 1`)
  return value
}

function hex(value: number): string {
  return `0x${value.toString(16).padStart(8, '0')}`
}

function tooLarge(what: string, limit: number, actual: number, name: string): never {
  throw new LogloomError('MESSAGE_TOO_LARGE', `${what}, the limit is ${limit} (${name})`, {
    limit,
    actual,
  })
}
