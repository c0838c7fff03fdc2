// Merges consecutive small batches of either format into one native batch, in one pass (protocol.md 6.2). A reader pays
// several microseconds for each batch, which is far more than it pays for a small record.
//
//   stage(range)  tryMerge(…)  tryMerge(…)  stage(range)  tryMerge(…)  takeMerged(…)      all in one synchronous step
//
// Guarantees: the merged batch decodes to the same records as its parts. The broker has not validated their bodies, so
// a batch that is malformed or unusually encoded is left out, and the reader judges it as it is stored.

import { batchHeaderBytes, batchMagic, batchVersion } from '../../../wire/batches/batch.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { putU64 } from '../../../wire/bytes/u64.ts'
import {
  attribute,
  at as kafkaAt,
  kafkaHeaderBytes,
  kafkaVersion,
  wrapperBytes,
} from '../../../wire/kafka/kafka-batch.ts'
import {
  arrayTags,
  binaryTags,
  bytes,
  copy,
  inputAt,
  invalid,
  nativeAt,
  nil,
  readToken,
  stringTags,
  uint32,
  uint64,
  uintTags,
  view,
} from './scratch.ts'

/** A merged batch is complete at this size. The SDK decodes 64 KiB at a time. */
const mergedBytesMin = 56 << 10
/** The records follow the header and an array 16, which suffices because a record has at least five bytes. */
const recordsAt = batchHeaderBytes + 3
/** A sum of such a time and a delta is exact. */
const timestampMax = 2 ** 52
/** The 8-bit tags of msgpack. The 16-bit ones follow them. */
const [bin8, str8, uint8, array16] = [0xc4, 0xd9, 0xcc, 0xdc] as const
const recordTag = 0x94

/** The merged batch so far. Its base timestamp is that of its first part. */
const merged = { end: recordsAt, count: 0, baseTimestamp: 0, deltaMax: 0 }
/** The largest timestamp delta of the batch that is being added. */
const added = { deltaMax: 0 }

/** Copies the range of the log whose batches are merged next. */
export function stage(range: Uint8Array): void {
  bytes.set(range, inputAt)
}

/** Stages a single batch. @returns false if its CRC is wrong */
export function stageIfIntact(batch: Uint8Array): boolean {
  stage(batch)
  return view.getUint32(inputAt + nativeAt.crc) === crc32(batch.subarray(nativeAt.codec))
}

/** Whether the merged batch is large enough, or has a record with a timestamp after `time`. */
export function isMergedComplete(time: number): boolean {
  return merged.end >= mergedBytesMin || merged.baseTimestamp + merged.deltaMax > time
}

/**
 * Adds the records of the batch at this byte of the staged range. Its header MUST be valid and its CRC verified, since
 * the result gets a new one. It MUST NOT exceed 64 KiB.
 * @returns their number; 0, without any change, for a batch that is compressed, sparse, invalid or older than the first
 */
export function tryMerge(start: number, length: number, isFirst: boolean): number {
  const from = inputAt + start
  const kafka = from + wrapperBytes
  const isKafka = bytes[from + nativeAt.version] === kafkaVersion
  const attributes = isKafka ? view.getInt16(kafka + kafkaAt.attributes) : 0
  const count = view.getInt32(isKafka ? kafka + kafkaAt.count : from + nativeAt.count)
  const isPlain = isKafka
    ? (attributes & ~(attribute.logAppendTime | attribute.transactional)) === 0 &&
      view.getInt32(kafka + kafkaAt.lastOffsetDelta) === count - 1
    : bytes[from + nativeAt.codec] === 0 && ((bytes[from + nativeAt.flags] as number) & 1) === 0
  const hasOneTime = (attributes & attribute.logAppendTime) !== 0
  const timeAt = isKafka
    ? kafka + (hasOneTime ? kafkaAt.maxTimestamp : kafkaAt.baseTimestamp)
    : from + nativeAt.baseTimestamp
  const time = view.getInt32(timeAt) * 2 ** 32 + view.getUint32(timeAt + 4)
  if (!isPlain || time < 0 || time > timestampMax) return 0
  const distance = isFirst ? 0 : time - merged.baseTimestamp
  const to = isFirst ? recordsAt : merged.end
  added.deltaMax = isFirst ? 0 : merged.deltaMax
  const end = isKafka
    ? addKafka(kafka + kafkaHeaderBytes, from + length, to, count, distance, hasOneTime ? 0 : 1)
    : addNative(from + batchHeaderBytes, from + length, to, count, distance)
  if (end === invalid) return 0
  if (isFirst) merged.baseTimestamp = time
  merged.count = isFirst ? count : merged.count + count
  merged.deltaMax = added.deltaMax
  merged.end = end
  return count
}

/** Completes the merged batch. It has no producer. */
export function takeMerged(allocate: (bytes: number) => Uint8Array): Uint8Array {
  const { baseTimestamp, count, deltaMax, end } = merged
  bytes.fill(0, 0, batchHeaderBytes)
  bytes[0] = batchMagic
  bytes[nativeAt.version] = batchVersion
  view.setUint32(nativeAt.bodyLength, end - batchHeaderBytes)
  view.setUint32(nativeAt.rawLength, end - batchHeaderBytes)
  view.setUint32(nativeAt.count, count)
  view.setUint32(nativeAt.span, count)
  putU64(bytes, nativeAt.baseTimestamp, baseTimestamp)
  putU64(bytes, nativeAt.maxTimestamp, baseTimestamp + deltaMax)
  bytes[batchHeaderBytes] = array16
  view.setUint16(batchHeaderBytes + 1, count)
  view.setUint32(nativeAt.crc, crc32(bytes.subarray(nativeAt.codec, end)))
  const batch = allocate(end)
  batch.set(bytes.subarray(0, end))
  return batch
}

/** `scale` is 0 if the records' own timestamps do not count. @returns the end of the output, or `invalid` */
function addKafka(
  inputStart: number,
  inputEnd: number,
  outputAt: number,
  count: number,
  distance: number,
  scale: number,
): number {
  let from = inputStart
  let to = outputAt
  for (let i = 0; i < count; i++) {
    let token = readVarint(from)
    from += token & 7
    const end = from + (token >> 3)
    if (end <= from || end > inputEnd) return invalid
    // The record's attributes are unused.
    token = readVarint(++from)
    from += token & 7
    const delta = distance + scale * (token >> 3)
    if (delta < 0 || token === tooLong) return invalid
    token = readVarint(from)
    from += token & 7
    if (token >> 3 !== i) return invalid
    bytes[to++] = recordTag
    for (let field = 0, fields = 2; field < fields; field++) {
      const isName = field >= 2 && (field & 1) === 0
      token = readVarint(from)
      from += token & 7
      if (token >> 3 < (isName ? 0 : -1) || from + (token >> 3) > end) return invalid
      // The native format has no null for a header's value.
      const length = Math.max(0, token >> 3)
      if (token < 0 && field < 2) bytes[to++] = nil
      else to = writeSized(to, isName ? str8 : bin8, length)
      if (!copy(to, from, length, isName)) return invalid
      from += length
      to += length
      if (field !== 1) continue
      token = readVarint(from)
      from += token & 7
      const items = 2 * (token >> 3)
      if (items < 0 || from + items > end) return invalid
      fields += items
      bytes[to++] = items === 0 ? nil : items < 16 ? 0x90 | items : array16
      if (items >= 16) view.setUint16((to += 2) - 2, items)
    }
    if (from !== end) return invalid
    to = writeDelta(to, delta)
  }
  return from === inputEnd ? to : invalid
}

/** Like {@link addKafka}. Only the timestamp delta of a record changes. */
function addNative(
  inputStart: number,
  inputEnd: number,
  outputAt: number,
  count: number,
  distance: number,
): number {
  let token = readToken(inputStart, arrayTags)
  if (token >> 3 !== count) return invalid
  let from = inputStart + (token & 7)
  let to = outputAt
  for (let i = 0; i < count; i++) {
    const start = from
    if (bytes[from++] !== recordTag) return invalid
    for (let field = 0, fields = 2; field < fields; field++) {
      token = readToken(from, field >= 2 && (field & 1) === 0 ? stringTags : binaryTags)
      from += (token & 7) + Math.max(0, token >> 3)
      if (token >> 3 < (field < 2 ? -1 : 0) || from > inputEnd) return invalid
      if (field !== 1) continue
      token = readToken(from, arrayTags)
      from += token & 7
      if (token < 0 || (token & 8) !== 0) return invalid
      fields += token >> 3
    }
    copy(to, start, from - start, false)
    to += from - start
    token = readToken(from, uintTags)
    from += token & 7
    const delta = distance + (token >> 3)
    if (token < 0 || delta < 0) return invalid
    to = writeDelta(to, delta)
  }
  return from === inputEnd ? to : invalid
}

/** As a length, an offset or a count, it fails all checks. */
const tooLong = (-(2 ** 28) << 3) | 4

/** Like {@link readToken} for a zigzag varint of Kafka. @returns `tooLong` if it has more than four bytes */
function readVarint(from: number): number {
  let value = 0
  for (let size = 0; size < 4; size++) {
    const byte = bytes[from + size] as number
    value |= (byte & 127) << (7 * size)
    if (byte < 128) return (((value >>> 1) ^ -(value & 1)) << 3) | (size + 1)
  }
  return tooLong
}

/** Writes a number below 2¹⁶ after its tag. @returns the end */
function writeSized(to: number, tag8: number, value: number): number {
  const isShort = value < 256
  bytes[to] = isShort ? tag8 : tag8 + 1
  view.setUint16(to + 1, isShort ? value << 8 : value)
  return to + (isShort ? 2 : 3)
}

function writeDelta(to: number, delta: number): number {
  if (delta > added.deltaMax) added.deltaMax = delta
  if (delta >= 128 && delta < 2 ** 16) return writeSized(to, uint8, delta | 0)
  bytes[to] = delta < 128 ? delta : delta < 2 ** 32 ? uint32 : uint64
  if (delta < 128) return to + 1
  if (delta < 2 ** 32) view.setUint32(to + 1, delta)
  else putU64(bytes, to + 1, delta)
  return to + (delta < 2 ** 32 ? 5 : 9)
}
