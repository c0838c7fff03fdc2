// Decompresses LZ4 frames (lz4_Frame_format.md, lz4_Block_format.md 1.6). Integers are little-endian, and blocks may
// refer to earlier blocks.
//
//   frame  04 22 4d 18 · FLG · BD · [u64 content size] · [u32 dictionary] · HC ·
//          { u32 size, block, [u32 checksum] } … · u32 0 · [u32 checksum]
//   block  { token: literals, match length − 4 · [more literals] · literals · u16 distance · [more match] } …
//          The last sequence ends after its literals.
//
// Frame checksums are ignored, since the enclosing batch has its own.

import { runSliced } from '../async/time-slice.ts'
import { corrupt } from '../batches/batch-body.ts'
import { viewOf } from '../bytes/view.ts'
import type { Decompressor } from './decompress.ts'
import { OutputBuffer } from './output-buffer.ts'

const magic = 0x184d_2204
const flag = { contentChecksum: 4, contentSize: 8, blockChecksum: 16, dictionary: 1 } as const
const uncompressed = 0x8000_0000
/** Match lengths are unbounded, so matches longer than this are copied in steps. */
const longMatchBytes = 32 << 10

export const decompressLz4: Decompressor = (bytes, bytesMax) => runSliced(lz4Steps(bytes, bytesMax))

export function* lz4Steps(bytes: Uint8Array, bytesMax: number): Generator<void, Uint8Array> {
  const view = viewOf(bytes)
  const u32 = (at: number): number =>
    at + 4 <= bytes.length ? view.getUint32(at, true) : corrupt('an LZ4 frame is truncated')
  const out = new OutputBuffer(4 * bytes.length, bytesMax)
  for (let at = 0; at < bytes.length; ) {
    if (u32(at) !== magic) corrupt('not an LZ4 frame')
    const flags = bytes[at + 4] ?? 0
    if (flags >>> 6 !== 1) corrupt(`LZ4 frame version ${flags >>> 6} is not 1`)
    if ((flags & flag.dictionary) !== 0) corrupt('LZ4 dictionaries are not supported')
    at += 7 + ((flags & flag.contentSize) === 0 ? 0 : 8)
    for (;;) {
      const size = u32(at)
      at += 4
      if (size === 0) break
      const length = size % uncompressed
      if (at + length > bytes.length) corrupt('an LZ4 block extends past the end')
      if (size >= uncompressed) out.literal(bytes, at, length)
      else yield* decompressBlock(bytes.subarray(at, at + length), out)
      at += length + ((flags & flag.blockChecksum) === 0 ? 0 : 4)
      if (out.shouldYield()) yield
    }
    if ((flags & flag.contentChecksum) !== 0) at += 4
    if (out.shouldYield()) yield
  }
  return out.bytes()
}

function* decompressBlock(block: Uint8Array, out: OutputBuffer): Generator<void, void> {
  let at = 0
  const byte = (): number => block[at++] ?? corrupt('an LZ4 block ends inside a sequence')
  /** Reads a length: four bits, and further bytes if all four are set. */
  const lengthFrom = (bits: number): number => {
    let length = bits
    if (bits === 15)
      for (let more = 255; more === 255; ) {
        more = byte()
        length += more
      }
    return length
  }
  while (at < block.length) {
    const token = byte()
    const literals = lengthFrom(token >>> 4)
    out.literal(block, at, literals)
    at += literals
    if (at === block.length) return
    const distance = byte() | (byte() << 8)
    const length = lengthFrom(token & 15) + 4
    if (length > longMatchBytes) yield* out.repeatInSteps(distance, length)
    else out.repeat(distance, length)
    if (out.shouldYield()) yield
  }
}
