// Decompresses LZ4 frames (lz4_Frame_format.md, lz4_Block_format.md 1.6). Integers are little-endian, and blocks may
// refer to earlier blocks.
//
//   frame  04 22 4d 18 · FLG · BD · [u64 content size] · [u32 dictionary] · HC ·
//          { u32 size, block, [u32 checksum] } … · u32 0 · [u32 checksum]
//   block  { token: literals, match length − 4 · [more literals] · literals · u16 distance · [more match] } …
//          The last sequence ends after its literals.
//
// Frame checksums are ignored, since the enclosing batch has its own.

import { corrupt } from '../batches/batch-body.ts'
import { viewOf } from '../bytes/view.ts'
import { type Decompressor, stepDecompressor } from './decompress.ts'
import { type OnOutput, OutputBuffer } from './output-buffer.ts'

const magic = 0x184d_2204
const flag = { contentChecksum: 4, contentSize: 8, blockChecksum: 16, dictionary: 1 } as const
const uncompressed = 0x8000_0000
/** Each further byte of a match length adds 255 bytes. */
const ratioMax = 255
/** Frames with blocks of 4 MiB mostly hold far less, so their first blocks are measured if they could exceed this. */
const impreciseBytes = 512 << 10
/** Match lengths are unbounded, so matches longer than this are copied in steps. */
const longMatchBytes = 32 << 10

export const lz4Decompressor: Decompressor = stepDecompressor(lz4Steps)

export function* lz4Steps(
  bytes: Uint8Array,
  bytesMax: number,
  onFull?: OnOutput,
): Generator<void, Uint8Array> {
  const out = new OutputBuffer(4 * bytes.length, bytesMax, onFull)
  for (const { block, isCompressed } of blocksIn(bytes)) {
    if (isCompressed) yield* decompressBlock(block, out)
    else out.literal(block, 0, block.length)
    if (out.shouldYield()) yield
  }
  return out.bytes()
}

/** An upper bound for the output. @throws BATCH_CORRUPT */
export function lz4BytesMax(bytes: Uint8Array): number {
  let total = 0
  for (const { block, blockBytesMax, isCompressed } of blocksIn(bytes)) {
    const bytesMax = isCompressed ? Math.min(blockBytesMax, ratioMax * block.length) : block.length
    const isImprecise = isCompressed && bytesMax > impreciseBytes && total < impreciseBytes * 16
    total += isImprecise ? measureBlock(block) : bytesMax
  }
  return total
}

/** The output size of a block, from its lengths alone. */
function measureBlock(block: Uint8Array): number {
  let [at, total] = [0, 0]
  const lengthFrom = (bits: number): number => {
    let length = bits
    for (let more = bits === 15 ? 255 : 0; more === 255; length += more) more = block[at++] ?? 0
    return length
  }
  while (at < block.length) {
    const token = block[at++] as number
    const literals = lengthFrom(token >>> 4)
    total += literals
    at += literals + 2
    if (at <= block.length) total += lengthFrom(token & 15) + 4
  }
  return total
}

/** Includes the empty block that ends each frame. */
function* blocksIn(
  bytes: Uint8Array,
): Generator<{ block: Uint8Array; blockBytesMax: number; isCompressed: boolean }, void> {
  const view = viewOf(bytes)
  const u32 = (at: number): number =>
    at + 4 <= bytes.length ? view.getUint32(at, true) : corrupt('an LZ4 frame is truncated')
  for (let at = 0; at < bytes.length; ) {
    if (u32(at) !== magic) corrupt('not an LZ4 frame')
    const flags = bytes[at + 4] ?? 0
    if (flags >>> 6 !== 1) corrupt(`LZ4 frame version ${flags >>> 6} is not 1`)
    if ((flags & flag.dictionary) !== 0) corrupt('LZ4 dictionaries are not supported')
    // The values 4 to 7 in BD stand for 64 KiB, 256 KiB, 1 MiB and 4 MiB.
    const blockBytesMax = 256 << (2 * (((bytes[at + 5] ?? 0) >>> 4) & 7))
    at += 7 + ((flags & flag.contentSize) === 0 ? 0 : 8)
    for (;;) {
      const size = u32(at)
      at += 4
      const length = size % uncompressed
      if (at + length > bytes.length) corrupt('an LZ4 block extends past the end')
      const block = bytes.subarray(at, at + length)
      yield { block, blockBytesMax, isCompressed: size < uncompressed }
      if (size === 0) break
      at += length + ((flags & flag.blockChecksum) === 0 ? 0 : 4)
    }
    if ((flags & flag.contentChecksum) !== 0) at += 4
  }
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
