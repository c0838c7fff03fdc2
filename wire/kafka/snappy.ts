// Decompresses Snappy as Kafka clients send it: one raw block, or several in the framing of snappy-java (xerial).
//
//   raw     uvarint uncompressed length, then elements. The low two bits of the tag select a literal, or a match
//           with a distance of 1, 2 or 4 bytes.
//   xerial  82 "SNAPPY" 00 · i32 version · i32 compatible version · { i32 length, raw } …

import { corrupt } from '../batches/batch-body.ts'
import { viewOf } from '../bytes/view.ts'
import { type Decompressor, stepDecompressor } from './decompress.ts'
import { type OnOutput, OutputBuffer } from './output-buffer.ts'

const xerialMagic = [0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0]
const xerialHeaderBytes = 16

export const snappyDecompressor: Decompressor = stepDecompressor(snappySteps)

export function* snappySteps(
  bytes: Uint8Array,
  bytesMax: number,
  onFull?: OnOutput,
): Generator<void, Uint8Array> {
  const expected = isFramed(bytes) ? 4 * bytes.length : uvarint(bytes, 0).value
  const out = new OutputBuffer(expected, bytesMax, onFull)
  for (const block of blocksIn(bytes)) {
    yield* decompressRaw(block, out)
    if (out.shouldYield()) yield
  }
  return out.bytes()
}

/** The size of the output, as the blocks declare it. @throws BATCH_CORRUPT */
export function snappyBytesMax(bytes: Uint8Array): number {
  let total = 0
  for (const block of blocksIn(bytes)) total += uvarint(block, 0).value
  return total
}

const isFramed = (bytes: Uint8Array): boolean => xerialMagic.every((byte, i) => bytes[i] === byte)

function* blocksIn(bytes: Uint8Array): Generator<Uint8Array, void> {
  if (!isFramed(bytes)) {
    yield bytes
    return
  }
  const view = viewOf(bytes)
  for (let at = xerialHeaderBytes; at < bytes.length; ) {
    if (at + 4 > bytes.length) corrupt('a snappy frame ends inside a length')
    const end = at + 4 + view.getUint32(at)
    if (end > bytes.length) corrupt('a snappy block extends past the end')
    yield bytes.subarray(at + 4, end)
    at = end
  }
}

function* decompressRaw(bytes: Uint8Array, out: OutputBuffer): Generator<void, void> {
  const { value: length, next } = uvarint(bytes, 0)
  const end = out.length + length
  const byte = (at: number): number => bytes[at] ?? corrupt('a snappy block ends inside an element')
  let at = next
  while (at < bytes.length) {
    const tag = byte(at++)
    const kind = tag & 3
    if (kind === 0) {
      let size = (tag >>> 2) + 1
      if (size > 60) {
        const extra = size - 60
        size = 1
        for (let i = 0; i < extra; i++) size += byte(at++) * 2 ** (8 * i)
      }
      out.literal(bytes, at, size)
      at += size
    } else if (kind === 1) out.repeat(((tag >>> 5) << 8) | byte(at++), ((tag >>> 2) & 7) + 4)
    else {
      let distance = 0
      for (let i = 0; i < (kind === 2 ? 2 : 4); i++) distance += byte(at++) * 2 ** (8 * i)
      out.repeat(distance, (tag >>> 2) + 1)
    }
    if (out.length > end) break
    if (out.shouldYield()) yield
  }
  if (out.length !== end) corrupt(`a snappy block does not decompress to ${length} bytes`)
}

function uvarint(bytes: Uint8Array, start: number): { value: number; next: number } {
  let value = 0
  for (let i = 0; i < 5; i++) {
    const byte = bytes[start + i]
    if (byte === undefined) break
    value += (byte & 0x7f) * 2 ** (7 * i)
    if (byte < 0x80) return { value, next: start + i + 1 }
  }
  return corrupt('a snappy block has no valid length')
}
