// Rewrites an uncompressed native batch as a Kafka batch in one pass, without an object for a record or a field.
//
//   native   [key, value, [name, value, …] or nil, timestampDelta, offsetDelta?]            msgpack
//   Kafka    length, 0, timestampDelta, offsetDelta, key, value, count, name, value, …      zigzag varints
//
// Guarantees: the result equals that of `reencode` (convert.ts), byte for byte. The broker has not validated the body,
// so there is no result if it is malformed, unusually encoded, or too large for one step of a few milliseconds.
// `reencode` then converts it in time slices, or says what is wrong with it.

import { isUtf8 } from 'node:buffer'
import { type BatchHeader, batchHeaderBytes } from '../../wire/batches/batch.ts'
import { crc32cOfRange } from '../../wire/bytes/crc32c.ts'
import { getU64, setU64 } from '../../wire/bytes/u64.ts'
import { at, kafkaHeaderBytes } from '../../wire/kafka/kafka-batch.ts'

/** `elements` are records and headers together. */
export const transcodeLimits = { bodyBytes: 1 << 20, elements: 32_768 } as const

/** The length, the attributes and both deltas. No other field is longer than in msgpack. */
const recordGrowthBytesMax = 4 + 1 + 8 + 5
const inputAt =
  kafkaHeaderBytes + transcodeLimits.bodyBytes + transcodeLimits.elements * recordGrowthBytesMax
/** Bounds are checked after each field, so a few tags and numbers may be read beyond the input. */
const paddingBytes = 64
/** A shorter field is copied faster by a loop than by a call. */
const copyCallBytesMin = 32
/** The largest number in a token. As a timestamp delta, it is three days. */
const numberMax = 2 ** 28 - 1
/** The sections of `tokens`. */
const uintTags = 0
const arrayTags = 256
const stringTags = 512
const binaryTags = 768
/** Tags of msgpack. */
const nil = 0xc0
const uint32 = 0xce
const uint64 = 0xcf
/** Stands for an unexpected tag or a number that is too large. A null field has the length -1. */
const invalid = -2

/** The output, followed by a copy of the input: copying between two buffers would take a view for each field. */
const memory = new ArrayBuffer(
  inputAt + batchHeaderBytes + transcodeLimits.bodyBytes + paddingBytes,
)
const bytes = new Uint8Array(memory)
const view = new DataView(memory)
/** For each expected type and tag, the result of {@link readToken}; only its size if a number follows the tag. */
const tokens = makeTokens()

// The header fields that are the same for all batches. The attributes and the leader epoch stay zero.
bytes[at.magic] = 2
bytes.fill(0xff, at.producerId, at.count)

/**
 * The caller MUST have verified the batch's CRC, since the result gets a new one.
 * @returns a Kafka batch with base offset 0, which is read-only and valid until the next call
 */
export function transcode(batch: Uint8Array, header: BatchHeader): Uint8Array | undefined {
  const { baseTimestamp, bodyLength, codec, count, maxTimestamp, span } = header
  if (codec !== 'none' || bodyLength > transcodeLimits.bodyBytes) return undefined
  if (count > transcodeLimits.elements || span > 2 ** 31) return undefined
  bytes.set(batch, inputAt)
  const end = transcodeRecords(header, inputAt + batch.length)
  if (end === invalid) return undefined
  view.setInt32(at.length, end - at.leaderEpoch)
  view.setInt32(at.lastOffsetDelta, span - 1)
  setU64(view, at.baseTimestamp, baseTimestamp)
  setU64(view, at.maxTimestamp, maxTimestamp)
  view.setInt32(at.count, count)
  view.setUint32(at.crc, crc32cOfRange(view, at.attributes, end))
  return new Uint8Array(memory, 0, end)
}

/**
 * It is one function with its positions in local variables, which takes a third less time than a reader and a writer.
 * @returns the end of the output, or `invalid`
 */
function transcodeRecords(header: BatchHeader, inputEnd: number): number {
  const { baseTimestamp, count, span, sparse } = header
  const deltaMax = Number.MAX_SAFE_INTEGER - baseTimestamp
  let from = inputAt + batchHeaderBytes
  let token = readToken(from, arrayTags)
  if (token >> 3 !== count) return invalid
  from += token & 7
  let elements = count
  let lastOffsetDelta = -1
  let start = kafkaHeaderBytes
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

/** Reads a tag and its number. @returns the number or `invalid`, times 8, plus the count of bytes read */
function readToken(from: number, tags: number): number {
  const token = tokens[tags + (bytes[from] as number)] as number
  const size = token & 7
  if (size === 1) return token
  const value = view.getInt32(from + 1) >>> (40 - 8 * size)
  return ((value > numberMax ? invalid : value) << 3) | size
}

/** May write three bytes too many. @returns false for a name that is not UTF-8 */
function copy(to: number, from: number, length: number, isName: boolean): boolean {
  if (length >= copyCallBytesMin && !isName) {
    bytes.copyWithin(to, from, from + length)
    return true
  }
  let bits = 0
  let word = 0
  for (let i = 0; i < length; i += 4) {
    bits |= word
    word = view.getInt32(from + i, true)
    view.setInt32(to + i, word, true)
  }
  // The shift drops the bytes after the field.
  bits |= word << (8 * (-length & 3))
  return !isName || (bits & 0x80808080) === 0 || isUtf8(bytes.subarray(from, from + length))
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

function makeTokens(): Int16Array {
  const table = new Int16Array(4 * 256).fill((invalid << 3) | 1)
  const setFixed = (first: number, count: number): void => {
    for (let value = 0; value < count; value++) table[first + value] = (value << 3) | 1
  }
  setFixed(uintTags, 128)
  setFixed(arrayTags + 0x90, 16)
  setFixed(arrayTags + nil, 1)
  setFixed(stringTags + 0xa0, 32)
  table[binaryTags + nil] = (-1 << 3) | 1
  table.set([2, 3, 5], binaryTags + 0xc4)
  table.set([2, 3, 5], uintTags + 0xcc)
  table.set([2, 3, 5], stringTags + 0xd9)
  table.set([3, 5], arrayTags + 0xdc)
  return table
}
