// Rewrites an uncompressed native batch as a Kafka batch in one pass, without an object for a record or a field.
//
//   native   [key, value, [name, value, …] or nil, timestampDelta, offsetDelta?]            msgpack
//   Kafka    length, 0, timestampDelta, offsetDelta, key, value, count, name, value, …      zigzag varints
//
// Guarantees: the result equals that of `reencode` (convert.ts), byte for byte. The broker has not validated the body,
// so there is no result if it is malformed, unusually encoded, or too large for one step of a few milliseconds.
// `reencode` then converts it in time slices, or says what is wrong with it.

import { batchHeaderBytes, batchVersion } from '../../../wire/batches/batch.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { getU64 } from '../../../wire/bytes/u64.ts'
import { at, kafkaHeaderBytes } from '../../../wire/kafka/kafka-batch.ts'
import {
  arrayTags,
  binaryTags,
  bytes,
  copy,
  inputAt,
  inputBytesMax,
  invalid,
  nativeAt,
  readToken,
  stringTags,
  uint32,
  uint64,
  uintTags,
  view,
} from './scratch.ts'

/** `elements` are records and headers together. */
export const transcodeLimits = {
  bodyBytes: inputBytesMax - batchHeaderBytes,
  elements: 16_384,
} as const

/** The length, the attributes and both deltas. No other field is longer than in msgpack. */
const recordGrowthBytesMax = 4 + 1 + 8 + 5

/** Whether the stored batch at `start` has the format that the transcoder reads. */
export function isUncompressedNative(stored: Uint8Array, start: number): boolean {
  return stored[start + nativeAt.version] === batchVersion && stored[start + nativeAt.codec] === 0
}

/** An upper bound for the converted size of batches. A stored record has at least five bytes. */
export function transcodedBytesMax(
  storedBytes: number,
  records = Math.ceil(storedBytes / 5),
): number {
  return storedBytes + records * recordGrowthBytesMax
}

/**
 * The batch's header MUST be valid, and its CRC verified, since the result gets a new one.
 * @returns a Kafka batch with base offset 0, which is valid until the next call
 */
export function transcode(batch: Uint8Array): Uint8Array | undefined {
  if (!isUncompressedNative(batch, 0) || batch.length > inputBytesMax) return undefined
  bytes.set(batch, inputAt)
  const length = transcodeBatch(inputAt, inputAt + batch.length, 0)
  return length === 0 ? undefined : new Uint8Array(bytes.buffer, 0, length)
}

/**
 * Like {@link transcode} for the batches at `starts` of a range, which MUST NOT exceed the limit for one batch.
 * @returns the results one after another, and the length of each: 0 if there is none
 */
export function transcodeAll(
  range: Uint8Array,
  starts: readonly number[],
): { readonly output: Uint8Array; readonly lengths: readonly number[] } {
  bytes.set(range, inputAt)
  let end = 0
  const lengths = starts.map(start => {
    const length = transcodeBatch(inputAt + start, inputAt + range.length, end)
    end += length
    return length
  })
  return { output: new Uint8Array(bytes.buffer, 0, end), lengths }
}

/** @returns the length of the output at `to`, or 0 */
function transcodeBatch(from: number, inputEnd: number, to: number): number {
  if (!isUncompressedNative(bytes, from)) return 0
  const length = batchHeaderBytes + view.getUint32(from + nativeAt.bodyLength)
  const count = view.getUint32(from + nativeAt.count)
  if (count > transcodeLimits.elements || from + length > inputEnd) return 0
  if (to + transcodedBytesMax(length, count) > inputAt) return 0
  const end = transcodeRecords(from, (from + length) | 0, to + kafkaHeaderBytes)
  if (end === invalid) return 0
  view.setFloat64(to + at.baseOffset, 0)
  view.setInt32(to + at.length, end - to - at.leaderEpoch)
  view.setInt32(to + at.leaderEpoch, 0)
  view.setInt8(to + at.magic, 2)
  view.setInt16(to + at.attributes, 0)
  view.setInt32(to + at.lastOffsetDelta, view.getInt32(from + nativeAt.span) - 1)
  // In both formats, the maximum timestamp follows the base timestamp.
  copy(to + at.baseTimestamp, from + nativeAt.baseTimestamp, 16, false)
  for (let i = at.producerId; i < at.count; i += 2) view.setInt16(to + i, -1)
  view.setInt32(to + at.count, count)
  view.setUint32(to + at.crc, crc32c(bytes.subarray(to + at.attributes, end)))
  return end - to
}

/**
 * It is one function with its positions in local variables, which takes a third less time than a reader and a writer.
 * @returns the end of the output, or `invalid`
 */
function transcodeRecords(batchAt: number, inputEnd: number, outputAt: number): number {
  const count = view.getInt32(batchAt + nativeAt.count)
  // A span that Kafka cannot represent is negative here, so no record is within it.
  const span = view.getInt32(batchAt + nativeAt.span)
  const sparse = (view.getUint8(batchAt + nativeAt.flags) & 1) !== 0
  const deltaMax = Number.MAX_SAFE_INTEGER - getU64(view, batchAt + nativeAt.baseTimestamp)
  let from = batchAt + batchHeaderBytes
  let token = readToken(from, arrayTags)
  if (token >> 3 !== count) return invalid
  from += token & 7
  let elements = count
  let lastOffsetDelta = -1
  let start = outputAt
  // The size of a record's prefix is known only after its fields. It is usually the same as for the previous record.
  let prefixBytes = 5
  for (let i = 0; i < count; i++) {
    if (bytes[from++] !== (sparse ? 0x95 : 0x94)) return invalid
    const fieldsAt = start + prefixBytes
    let to = fieldsAt
    for (let field = 0, fields = 2; field < fields; field++) {
      const isName = field >= 2 && (field & 1) === 0
      token = readToken(from, isName ? stringTags : binaryTags)
      from += token & 7
      const length = token >> 3
      if (length < (field < 2 ? -1 : 0) || length > inputEnd - from) return invalid
      to = writeVarint(to, length)
      if (length > 0) {
        if (!copy(to, from, length, isName)) return invalid
        from += length
        to += length
      }
      if (field !== 1) continue
      token = readToken(from, arrayTags)
      from += token & 7
      const items = token >> 3
      elements += items >> 1
      if (items < 0 || (items & 1) !== 0 || elements > transcodeLimits.elements) return invalid
      fields += items
      to = writeVarint(to, items >> 1)
    }
    token = readToken(from, uintTags)
    const timestampAt = from
    const timestampDelta = token >> 3
    const isWide = timestampDelta === invalid
    from += bytes[from] === uint64 ? 9 : token & 7
    token = sparse ? readToken(from, uintTags) : i << 3
    from += token & 7
    const offsetDelta = token >> 3
    if (isWide ? readWide(timestampAt) > deltaMax : timestampDelta > deltaMax) return invalid
    if (offsetDelta <= lastOffsetDelta || offsetDelta >= span) return invalid
    lastOffsetDelta = offsetDelta
    const fieldBytes = to - fieldsAt
    // A wide delta is measured by writing it after the record.
    const deltaBytes = isWide ? writeWide(to, timestampAt) - to : varintBytes(timestampDelta)
    const size = 1 + deltaBytes + varintBytes(offsetDelta) + fieldBytes
    prefixBytes = varintBytes(size) + size - fieldBytes
    if (start + prefixBytes !== fieldsAt) bytes.copyWithin(start + prefixBytes, fieldsAt, to)
    to = writeVarint(start, size)
    bytes[to] = 0
    to = isWide ? writeWide(to + 1, timestampAt) : writeVarint(to + 1, timestampDelta)
    start = writeVarint(to, offsetDelta) + fieldBytes
  }
  return from === inputEnd ? start : invalid
}

/** For a value that is not negative. */
function varintBytes(value: number): number {
  return ((39 - Math.clz32(value)) / 7) | 0
}

/** @returns the end of the varint */
function writeVarint(start: number, value: number): number {
  let to = start
  let rest = (value << 1) ^ (value >> 31)
  for (; rest >= 0x80; rest >>= 7) bytes[to++] = rest | 0x80
  bytes[to] = rest
  return to + 1
}

/** Reads an integer that does not fit into a token. @returns Infinity for another tag */
function readWide(from: number): number {
  if (bytes[from] === uint32) return view.getUint32(from + 1)
  return bytes[from] === uint64 ? getU64(view, from + 1) : Number.POSITIVE_INFINITY
}

/** Like {@link writeVarint} for the wide integer at `from`. */
function writeWide(start: number, from: number): number {
  let to = start
  let rest = 2 * readWide(from)
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes[to++] = (rest % 0x80) | 0x80
  bytes[to] = rest
  return to + 1
}
