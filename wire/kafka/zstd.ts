// Decompresses Zstandard with zlib, or with fzstd: in browsers, and where the output is needed in steps.
//
//   frame  28 b5 2f fd · descriptor · [window] · [dictionary] · [content size] ·
//          { u24 (size · type · last), block } … · [u32 checksum]
//
// fzstd allocates the window that the header declares and shifts all of it for each block. It is therefore fed one
// block at a time after a rewritten header whose window is no larger than the possible output, and frames with both
// many blocks and a large window are rejected.

import { Decompress } from 'fzstd'
import { platformCodecs } from '#platform'
import { corrupt } from '../batches/batch-body.ts'
import { viewOf } from '../bytes/view.ts'
import { type Decompressor, platformDecompressor, stepDecompressor } from './decompress.ts'
import { type OnOutput, OutputBuffer } from './output-buffer.ts'

const magic = 0xfd2f_b528
/** Magic number of a skippable frame; the last digit may vary. */
const skippable = 0x184d_2a50
const flag = { dictionary: 3, checksum: 4, reserved: 8, singleSegment: 0x20 } as const
const blockType = { raw: 0, repeated: 1, compressed: 2 } as const
const blockBytesMax = 128 << 10
/** Limit on the total window bytes shifted for one body: enough for 64 MiB in full blocks at compression level 19. */
const movedBytesMax = 2 ** 32

const zlib = platformDecompressor('zstd')

export const zstdDecompressor: Decompressor = platformCodecs.includes('zstd')
  ? {
      run: async (bytes, bytesMax) => zlib.run(checkFrames(bytes, bytesMax), bytesMax),
      runSync: (bytes, bytesMax) => zlib.runSync(checkFrames(bytes, bytesMax), bytesMax),
    }
  : stepDecompressor(zstdSteps)

/** zlib accepts bodies that other readers reject, such as one with trailing bytes. @returns `bytes` */
function checkFrames(bytes: Uint8Array, bytesMax: number): Uint8Array {
  for (const _frame of framesIn(bytes, bytesMax));
  return bytes
}

const isSkippable = (view: DataView, at: number): boolean =>
  (view.getUint32(at, true) & ~15) >>> 0 === skippable

export function* zstdSteps(
  bytes: Uint8Array,
  bytesMax: number,
  onFull?: OnOutput,
): Generator<void, Uint8Array> {
  const out = new OutputBuffer(4 * bytes.length, bytesMax, onFull)
  for (const frame of framesIn(bytes, bytesMax)) {
    const stream = new Decompress(chunk => out.literal(chunk, 0, chunk.length))
    stream.push(frame.header)
    let from = frame.start
    for (const end of frame.ends) {
      stream.push(bytes.subarray(from, end), end === frame.ends.at(-1))
      from = end
      yield
    }
  }
  return out.bytes()
}

/** The largest output that the headers allow. @throws BATCH_CORRUPT */
export function zstdBytesMax(bytes: Uint8Array): number {
  let total = 0
  // Nothing is decompressed, so the window has no limit to exceed.
  for (const { size } of framesIn(bytes, 0)) total += size
  return total
}

function* framesIn(bytes: Uint8Array, bytesMax: number): Generator<ZstdFrame, void> {
  const view = viewOf(bytes)
  for (let at = 0; at < bytes.length; ) {
    if (at + 8 <= bytes.length && isSkippable(view, at)) {
      at += 8 + view.getUint32(at + 4, true)
      continue
    }
    const frame = frameAt(view, at, bytesMax)
    yield frame
    at = (frame.ends.at(-1) as number) + frame.checksumBytes
  }
}

interface ZstdFrame {
  /** The header that replaces the frame's own. */
  readonly header: Uint8Array
  readonly start: number
  /** Ends of the blocks, each including its header. */
  readonly ends: readonly number[]
  readonly checksumBytes: number
  /** The largest possible output. */
  readonly size: number
}

function frameAt(view: DataView, begin: number, bytesMax: number): ZstdFrame {
  const remaining = view.byteLength - begin
  if (remaining < 6 || view.getUint32(begin, true) !== magic) corrupt('not a Zstandard frame')
  const flags = view.getUint8(begin + 4)
  if ((flags & (flag.dictionary | flag.reserved)) !== 0)
    corrupt('Zstandard dictionaries are not supported')
  const isSingle = (flags & flag.singleSegment) !== 0
  const sizeBytes = flags >>> 6 === 0 ? Number(isSingle) : 1 << (flags >>> 6)
  const start = begin + (isSingle ? 5 : 6) + sizeBytes
  const ends: number[] = []
  let size = 0
  for (let at = start, isLast = false; !isLast; ends.push(at)) {
    if (at + 3 > view.byteLength) corrupt('a Zstandard frame is truncated')
    const head = view.getUint16(at, true) | (view.getUint8(at + 2) << 16)
    const length = head >>> 3
    const type = (head >>> 1) & 3
    isLast = (head & 1) === 1
    if (type > blockType.compressed || length > blockBytesMax)
      corrupt('invalid Zstandard block header')
    size += type === blockType.compressed ? blockBytesMax : length
    at += 3 + (type === blockType.repeated ? 1 : length)
    if (at > view.byteLength) corrupt('a Zstandard block extends past the end')
  }
  const declared = isSingle ? size : windowBytes(view.getUint8(begin + 5))
  const exponent = Math.ceil(Math.log2(Math.max(1024, Math.min(declared, size, bytesMax))))
  const moved = ends.length * 2 ** exponent
  if (moved > movedBytesMax)
    corrupt(`too many Zstandard blocks (${ends.length}) for a window of ${2 ** exponent} bytes`)
  const header = Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0, (exponent - 10) << 3)
  return { header, start, ends, size, checksumBytes: (flags & flag.checksum) === 0 ? 0 : 4 }
}

/** RFC 8878, 3.1.1.1.2. */
function windowBytes(descriptor: number): number {
  const base = 2 ** (10 + (descriptor >>> 3))
  return base + (base / 8) * (descriptor & 7)
}
