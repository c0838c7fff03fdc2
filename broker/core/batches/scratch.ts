// The memory in which batches are rewritten without an object for a record or a field (transcode.ts, merge.ts). Its
// content is valid only within one synchronous step.
//
//   0 │ output …      inputAt │ a copy of the input …      copying between two buffers would take a view for each field

import { isUtf8 } from 'node:buffer'
import { batchHeaderBytes } from '../../../wire/batches/batch.ts'

export const inputBytesMax = batchHeaderBytes + (1 << 20)
/** The output may be larger than the input. */
export const inputAt = inputBytesMax + (288 << 10)
/** Bounds are checked after each field, so a few tags and numbers may be read beyond the input. */
const paddingBytes = 64

/** See protocol.md 4.1. */
export const nativeAt = {
  version: 1,
  crc: 4,
  codec: 8,
  flags: 9,
  bodyLength: 12,
  count: 16,
  span: 20,
  rawLength: 24,
  baseTimestamp: 32,
  maxTimestamp: 40,
} as const
/** A shorter field is copied faster by a loop than by a call. */
const copyCallBytesMin = 32
/** The largest number in a token. As a timestamp delta, it is three days. */
const numberMax = 2 ** 28 - 1
/** The sections of `tokens`. */
export const uintTags = 0
export const arrayTags = 256
export const stringTags = 512
export const binaryTags = 768
/** Tags of msgpack. */
export const nil = 0xc0
export const uint32 = 0xce
export const uint64 = 0xcf
/** Stands for an unexpected tag or a number that is too large. A null field has the length -1. */
export const invalid = -2

export const bytes = new Uint8Array(inputAt + inputBytesMax + paddingBytes)
export const view = new DataView(bytes.buffer)
/** For each expected type and tag, the result of {@link readToken}; only its size if a number follows the tag. */
const tokens = makeTokens()

/** Reads a tag and its number. @returns the number or `invalid`, times 8, plus the count of bytes read */
export function readToken(from: number, tags: number): number {
  const token = tokens[tags + (bytes[from] as number)] as number
  const size = token & 7
  if (size === 1) return token
  const value = view.getInt32(from + 1) >>> (40 - 8 * size)
  return ((value > numberMax ? invalid : value) << 3) | size
}

/** May write three bytes too many. @returns false for a name that is not UTF-8 */
export function copy(to: number, from: number, length: number, isName: boolean): boolean {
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
